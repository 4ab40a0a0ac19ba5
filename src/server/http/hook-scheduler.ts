import type { IncomingMessage } from 'node:http';
import { yieldToEventLoop } from '../../core/platform/index.ts';
import { unavailable } from '../util/http-error.ts';
import type { AccessAction, Hook, HookResult } from './authorization.ts';
import type { OpenResponses } from './open-responses.ts';

/** The most concurrent hook calls of one HTTP request. */
const MAX_CALLS = 16;
/** The requests that are calling the hook share this many concurrent calls equally. Each gets at least one. */
const SHARED_CALLS = 128;
/** After about this many calls, all running calls of a request yield. A hook without I/O would hold the thread. */
const CALLS_PER_TURN = 256;

/** The hook calls of one HTTP request. */
type Calls = {
  running: number;
  started: number;
  readonly waiting: (() => void)[];
  /** The actions for which the hook has returned 401. The credentials of a request cannot improve. */
  readonly refused: Map<AccessAction, HookResult>;
  user: string | undefined;
};

/**
 * Shares the `authorize` hook fairly between requests. A list, a batch or a stream can need thousands of calls, and a
 * hook often waits for a small pool of database connections.
 */
export class HookScheduler {
  readonly #hook: Hook;
  readonly #responses: OpenResponses;
  readonly #requests = new WeakMap<IncomingMessage, Calls>();
  /** The number of requests with a running call. */
  #active = 0;

  constructor(hook: Hook, responses: OpenResponses) {
    this.#hook = hook;
    this.#responses = responses;
  }

  /** Calls the hook when the request has its turn. @throws HttpError 429 if its client has gone, or too many are waiting */
  readonly call: Hook = async (call, deps) => {
    // A response unpins the request, so a call after that must not pin it again.
    if (!this.#requests.has(deps.request)) this.#responses.pin(deps.request);
    const calls = this.#callsOf(deps.request);
    const { action } = call.question;
    await new Promise<void>((start) => {
      calls.waiting.push(start);
      this.#startWaiting(calls);
    });
    try {
      calls.started += 1;
      if (calls.started % CALLS_PER_TURN >= CALLS_PER_TURN - MAX_CALLS) await yieldToEventLoop();
      if (deps.request.socket.destroyed) throw unavailable('the connection is closed', 429);
      const result = calls.refused.get(action) ?? (await this.#hook(call, deps));
      if ('deny' in result && result.status === 401) calls.refused.set(action, result);
      if ('limit' in result) this.#responses.markAuthorized(deps.request);
      if ('user' in result) calls.user ??= result.user;
      return result;
    } finally {
      calls.running -= 1;
      if (calls.running === 0) this.#active -= 1;
      this.#startWaiting(calls);
    }
  };

  /** Returns the user that the hook has named for this request, if it has. */
  findUser(request: IncomingMessage): string | undefined {
    return this.#requests.get(request)?.user;
  }

  #callsOf(request: IncomingMessage): Calls {
    const known = this.#requests.get(request);
    if (known !== undefined) return known;
    const calls: Calls = { running: 0, started: 0, waiting: [], refused: new Map(), user: undefined };
    this.#requests.set(request, calls);
    return calls;
  }

  #startWaiting(calls: Calls): void {
    const share = Math.min(MAX_CALLS, Math.ceil(SHARED_CALLS / this.#active));
    while (calls.running < share && calls.waiting.length > 0) {
      if (calls.running === 0) this.#active += 1;
      calls.running += 1;
      calls.waiting.shift()?.();
    }
  }
}
