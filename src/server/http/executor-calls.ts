import type { IncomingMessage } from 'node:http';
import { LRUCache } from 'lru-cache';
import type { ActorCalls } from '../actors/executor/calls.ts';
import type { Executor } from '../actors/executor/executor.ts';
import type { CallResult } from '../actors/executor/protocol.ts';
import type { ActorTypes } from '../actors/model/actor-types.ts';
import { unavailable } from '../util/http-error.ts';
import { type Authorize, createHook, type Hook, type HookCall, type HookResult } from './authorization.ts';

/** The calls through which the HTTP server runs user code in the executor: schemas and the `authorize` hook. */

/** The fields of an HTTP request that the `authorize` hook gets in the executor. Equal `id`s share one object. */
type RequestCopy = Pick<IncomingMessage, 'method' | 'url'> & {
  readonly id: number;
  readonly remoteAddress: string | undefined;
};

/** The state of an `authorize` call in the executor: finished, or waiting for `resumeHook` to pass it a snapshot. */
type HookProgress =
  | { readonly result: HookResult }
  | { readonly waitingId: number; readonly type: string; readonly id: string };

/** The maximum number of request copies that the executor caches, so that calls for one request share an object. */
const MAX_REQUESTS = 1000;

export function createServerCalls(types: ActorTypes) {
  return {
    describeSchemas: async () => (await import('./json-schemas.ts')).describeSchemas(types),
    ...createHookCalls(types),
  };
}

type ServerCalls = ReturnType<typeof createServerCalls> & ActorCalls;

/**
 * Calls a function in the executor.
 * @returns the function's result, or the error message if the user's code has failed
 * @throws HttpError 503 if the executor is unavailable
 */
export async function callExecutor<Method extends keyof ServerCalls>(
  executor: Executor,
  method: Method,
  argument: Parameters<ServerCalls[Method]>[0],
): Promise<CallResult<Awaited<ReturnType<ServerCalls[Method]>>>> {
  type Result = CallResult<Awaited<ReturnType<ServerCalls[Method]>>>;
  const returned = await new Promise<Result>((resolve) => executor.call(method, argument, resolve as never));
  if (returned.failure !== undefined && returned.isLost) throw unavailable(returned.failure);
  return returned;
}

/** Creates the functions that run the `authorize` hook inside the executor. `createRemoteHook` calls them. */
function createHookCalls(types: ActorTypes) {
  const hook = createHook(types.authorize as Authorize, types.codec);
  const requests = new LRUCache<number, IncomingMessage>({ max: MAX_REQUESTS });
  const waiting = new Map<number, (snapshot: string | null | undefined) => Promise<HookProgress>>();
  let lastId = 0;
  const getRequest = ({ id, remoteAddress, ...fields }: RequestCopy, { headers }: HookCall) => {
    const request =
      requests.get(id) ?? ({ ...fields, headers, socket: { remoteAddress } } as IncomingMessage);
    requests.set(id, request);
    return request;
  };
  return {
    runHook({
      call,
      request,
    }: {
      readonly call: HookCall;
      readonly request: RequestCopy;
    }): Promise<HookProgress> {
      return new Promise((resolve) => {
        let snapshot: Promise<string | null> | undefined;
        const read = (type: string, id: string) => {
          snapshot ??= new Promise((done) => {
            lastId += 1;
            waiting.set(lastId, (text) => {
              // `undefined` means that the node failed to read the actor and ended the request, so abandon the hook.
              if (text === undefined) return Promise.resolve({ result: { stack: '' } });
              done(text);
              return ended;
            });
            resolve({ waitingId: lastId, type, id });
          });
          return snapshot;
        };
        const ended = hook(call, { request: getRequest(request, call), read }).then((result) => ({ result }));
        void ended.then(resolve);
      });
    },
    resumeHook({
      waitingId,
      snapshot,
    }: {
      readonly waitingId: number;
      readonly snapshot: string | null | undefined;
    }) {
      const resume = waiting.get(waitingId);
      waiting.delete(waitingId);
      if (resume === undefined) throw new Error('its executor has restarted');
      return resume(snapshot);
    },
  };
}

/** Returns a proxy for an `authorize` hook that runs in an executor process. The hook gets a request without a body. */
export function createRemoteHook(executor: Executor): Hook {
  const ids = new WeakMap<IncomingMessage, number>();
  return async (call, { request, read }) => {
    const id = ids.get(request) ?? executor.createId();
    const { method, url, socket } = request;
    ids.set(request, id);
    let returned = await callExecutor(executor, 'runHook', {
      call,
      request: { id, method, url, remoteAddress: socket?.remoteAddress },
    });
    if (returned.failure === undefined && 'waitingId' in returned.value) {
      const { waitingId, type, id: actor } = returned.value;
      const snapshot = await read(type, actor).catch((error) => {
        executor.call('resumeHook', { waitingId, snapshot: undefined }, () => {});
        throw error;
      });
      returned = await callExecutor(executor, 'resumeHook', { waitingId, snapshot });
    }
    if (returned.failure !== undefined) return { stack: returned.failure };
    return (returned.value as Extract<HookProgress, { result: HookResult }>).result;
  };
}
