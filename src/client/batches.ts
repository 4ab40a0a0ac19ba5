import type { Json } from '../../machines/json.ts';
import type { ClusterNode } from './nodes.ts';
import { after, nowMs } from './platform.ts';
import type { Request } from './request.ts';
import { type RawResponse, toRawResponse } from './responses.ts';

/** The response to one attempt, or the error of `fetch`. */
export type Exchanged = RawResponse | { readonly error: unknown };

type Call = {
  readonly node: ClusterNode;
  readonly request: Request;
  /** Null when the caller has its response, or waits no longer. */
  done: ((result: Exchanged) => void) | null;
  /** Ends the HTTP request that carries the call, if no other call needs it. */
  leave: (() => void) | null;
};

/** While so many HTTP requests are open, further calls wait for the end of one, but at most for `LINGER_MS`. */
const MAX_OPEN = 2;
const LINGER_MS = 4;
/** The limits of one batch. Nodes take 256 calls and 1 MiB, and a character may need six bytes with its escape. */
const MAX_CALLS = 256;
const MAX_LENGTH = 160_000;
/** About the characters of a call besides its path and its body. */
const CALL_LENGTH = 60;
/** The client sends no batch for so long after a proxy has refused one. */
const REFUSED_MS = 60_000;

/**
 * Sends concurrent calls in few HTTP requests, through `POST /batch`. A single call goes as the request that it is, and
 * at once. An HTTP request costs the client and the node more than the write that it carries.
 */
export class Batches {
  readonly #send: (node: ClusterNode, request: Request, signal: AbortSignal) => Promise<Response>;
  #waiting: Call[] = [];
  #open = 0;
  #isDue = false;
  #stopLingering: (() => void) | null = null;
  #refusedUntilMs = 0;

  constructor(send: (node: ClusterNode, request: Request, signal: AbortSignal) => Promise<Response>) {
    this.#send = send;
  }

  /**
   * Sends a request to one node, once.
   * @param mayShare whether it may be part of a batch
   * @returns a function that gives up on the response
   */
  exchange(node: ClusterNode, request: Request, mayShare: boolean, done: Call['done']): () => void {
    const call: Call = { node, request, done, leave: null };
    if (mayShare && lengthOf(call) < MAX_LENGTH / 4) {
      this.#waiting.push(call);
      this.#schedule();
    } else void this.#transmit([call]);
    return () => {
      call.done = null;
      call.leave?.();
    };
  }

  #schedule(): void {
    if (this.#isDue) return;
    if (this.#open >= MAX_OPEN) {
      this.#stopLingering ??= after(LINGER_MS, this.#flush);
      return;
    }
    this.#isDue = true;
    queueMicrotask(this.#flush);
  }

  readonly #flush = (): void => {
    this.#stopLingering?.();
    [this.#stopLingering, this.#isDue] = [null, false];
    const most = nowMs() < this.#refusedUntilMs ? 1 : MAX_CALLS;
    let [batch, length] = [[] as Call[], 0];
    for (const call of this.#waiting.splice(0)) {
      if (call.done === null) continue;
      const fits = batch.length < most && length + lengthOf(call) <= MAX_LENGTH;
      if (batch.length > 0 && !(fits && batch[0]?.node === call.node)) {
        void this.#transmit(batch);
        [batch, length] = [[], 0];
      }
      batch.push(call);
      length += lengthOf(call);
    }
    if (batch.length > 0) void this.#transmit(batch);
  };

  async #transmit(calls: readonly Call[]): Promise<void> {
    const [{ node, request }] = calls as [Call];
    const controller = new AbortController();
    let wanted = calls.length;
    const leave = () => --wanted === 0 && controller.abort();
    for (const call of calls) call.leave = leave;
    let result: Exchanged;
    this.#open += 1;
    try {
      const response = await this.#send(node, calls.length > 1 ? batchOf(calls) : request, controller.signal);
      result = toRawResponse(response, await response.text());
    } catch (error) {
      result = { error };
    }
    this.#open -= 1;
    const results = calls.length > 1 ? resultsIn(result, calls.length) : [result];
    if (results === null) this.#refusedUntilMs = nowMs() + REFUSED_MS;
    for (const [position, call] of calls.entries()) {
      if (results !== null) call.done?.(results[position]!);
      else if (call.done !== null) void this.#transmit([call]);
    }
    if (this.#waiting.length > 0) this.#schedule();
  }
}

function lengthOf({ request: { path, body = '' } }: Call): number {
  return CALL_LENGTH + path.length + body.length;
}

function batchOf(calls: readonly Call[]): Request {
  const list = calls.map(({ request: { method, path, headers, body } }) => ({ method, path, headers, body }));
  return { type: 'batch', key: '', method: 'POST', path: '/batch', body: JSON.stringify(list) };
}

/** The result of each call of a batch; null if the batch was refused as such, so that the calls must go one by one. */
function resultsIn(result: Exchanged, count: number): readonly Exchanged[] | null {
  if ('error' in result || result.status >= 500 || result.status === 429) return Array(count).fill(result);
  if (result.status !== 200 || !Array.isArray(result.body) || result.body.length !== count) return null;
  type Item = { readonly status: number; readonly headers?: Record<string, string>; readonly body?: Json };
  return (result.body as readonly Item[]).map((item) => ({
    status: item?.status,
    header: (name) => item?.headers?.[name] ?? null,
    body: item?.body,
    text: '',
  }));
}
