import type { Json } from '../../machines/util/json.ts';
import { parseJson } from '../../machines/util/parse-json.ts';
import { type Attempt, Attempts, type Send } from './attempts.ts';
import type { ClusterNode } from './nodes.ts';
import { after, nowMs } from './platform.ts';
import type { ClusterRequest } from './request.ts';
import { mediaTypeOf, type RawResponse, refusal, toRawResponse } from './responses.ts';
import { SESSION } from './wire/sessions.ts';

/** The response to one attempt, or the error of `fetch`. */
export type Exchanged = RawResponse | { readonly error: unknown };

/** A call that waits for its response. */
export type Exchange = {
  /** Gives up on the response. */
  cancel(): void;
  /** @see Attempt */
  heardAtMs(): number;
};

/** The response to one call of a batch. Only a streamed one has a position. */
type Item = {
  readonly position?: number;
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body?: Json;
};

type Call = {
  readonly node: ClusterNode;
  readonly request: ClusterRequest;
  /** Null when the caller has its response, or waits no longer. */
  done: ((result: Exchanged) => void) | null;
  /** Ends the HTTP request that carries the call, if no other call needs it. */
  leave: (() => void) | null;
  attempt: Attempt | null;
};

/** While so many HTTP requests are open, further calls wait for the end of one, but at most for `LINGER_MS`. */
const MAX_OPEN = 2;
const LINGER_MS = 4;
/** With so many HTTP requests open, one more connection for each repetition would overload the client and the node. */
const CROWDED_OPEN = 16;
/** The limits of one batch. Nodes take 256 calls and 1 MiB, and a character may need six bytes with its escape. */
const MAX_CALLS = 256;
const MAX_LENGTH = 160_000;
/** About the characters of a call besides its path and its body. */
const CALL_LENGTH = 60;
/** The client sends no batch for so long after a node or a proxy has refused one. */
const REFUSED_MS = 60_000;
/** A longer response is read in chunks, each of which shows that the node is there. */
const SHORT_BYTES = 16 * 1024;

/**
 * Sends concurrent calls in few HTTP requests, through `POST /batch`. A single call goes as the request that it is, and
 * at once. An HTTP request costs the client and the node more than the write that it carries.
 */
export class Batches {
  readonly #send: Send;
  readonly #attempts: Attempts;
  #waiting: Call[] = [];
  #open = 0;
  #isDue = false;
  #stopLingering: (() => void) | null = null;
  #refusedUntilMs = 0;

  constructor(send: Send, timeoutMs: number) {
    this.#send = send;
    this.#attempts = new Attempts(send, timeoutMs);
  }

  get isCrowded(): boolean {
    return this.#open >= CROWDED_OPEN;
  }

  /**
   * Sends a request to one node, once.
   * @param mayShare whether it may be part of a batch
   */
  exchange(node: ClusterNode, request: ClusterRequest, mayShare: boolean, done: Call['done']): Exchange {
    const call: Call = { node, request, done, leave: null, attempt: null };
    if (mayShare && lengthOf(call) < MAX_LENGTH / 4) {
      this.#waiting.push(call);
      this.#schedule();
    } else void this.#transmit([call]);
    return {
      cancel() {
        if (call.done === null) return;
        call.done = null;
        call.leave?.();
      },
      heardAtMs: () => call.attempt?.heardAtMs ?? Number.NEGATIVE_INFINITY,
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
      if (batch.length > 0 && !(fits && mayJoin(batch[0]!, call))) {
        void this.#transmit(batch);
        [batch, length] = [[], 0];
      }
      batch.push(call);
      length += lengthOf(call);
    }
    if (batch.length > 0) void this.#transmit(batch);
  };

  async #transmit(calls: readonly Call[]): Promise<void> {
    const [{ node, request: first }] = calls as [Call];
    const controller = new AbortController();
    const attempt = this.#attempts.begin(node);
    const request = calls.length > 1 ? batchOf(calls) : first;
    const headers = { ...request.headers, 'actorum-attempt': attempt.id };
    const leave = () => {
      if (calls.some(({ done }) => done !== null)) return;
      this.#attempts.end(attempt);
      controller.abort();
    };
    for (const call of calls) Object.assign(call, { leave, attempt });
    let result: Exchanged;
    this.#open += 1;
    try {
      const response = await this.#send(node, { ...request, headers }, controller.signal);
      result = await readResponse(response, attempt, calls);
    } catch (error) {
      result = { error };
    }
    this.#attempts.end(attempt);
    this.#open -= 1;
    if (calls.length > 1) this.#finishBatch(calls, request, result);
    else finish(calls[0]!, result);
    if (this.#waiting.length > 0) this.#schedule();
  }

  /**
   * Gives each call its result. Only a batch that a node has certainly not applied is sent again from here, call by
   * call. After any other failure, `perform` decides on a retry, because it tracks what may have been applied.
   */
  #finishBatch(calls: readonly Call[], batch: ClusterRequest, result: Exchanged): void {
    if ('error' in result || result.status >= 500 || result.status === 429) {
      for (const call of calls) finish(call, result);
      return;
    }
    const { status, body } = result;
    if (status === 200 && Array.isArray(body) && body.length === calls.length) {
      for (const [position, call] of calls.entries()) finish(call, toResponse(body[position] as Item));
      return;
    }
    this.#refusedUntilMs = nowMs() + REFUSED_MS;
    if (refusal(batch, result).applied === false) {
      for (const call of calls) if (call.done !== null) void this.#transmit([call]);
      return;
    }
    const error = new Error(
      `POST /batch returned ${status} from a server that is not an Actorum node; check the proxy, or set \`batch: false\``,
    );
    for (const call of calls) finish(call, { error });
  }
}

function finish(call: Call, result: Exchanged): void {
  const { done } = call;
  call.done = null;
  done?.(result);
}

/** Reads a response. The calls of a streamed batch finish one by one, and the result is for those that are missing. */
async function readResponse(
  response: Response,
  attempt: Attempt,
  calls: readonly Call[],
): Promise<Exchanged> {
  const { status, headers } = response;
  const isStreamed = calls.length > 1 && status === 200 && mediaTypeOf(response) === 'application/jsonl';
  let text = '';
  const take = (chunk: string) => {
    attempt.heardAtMs = nowMs();
    text += chunk;
    if (!isStreamed || !chunk.includes('\n')) return;
    const lines = text.split('\n');
    text = lines.pop()!;
    for (const line of lines) {
      const item = parseJson(line) as Item | undefined;
      const call = calls[item?.position ?? -1];
      if (call !== undefined) finish(call, toResponse(item!));
    }
  };
  const isShort = Number(headers.get('content-length') ?? SHORT_BYTES) < SHORT_BYTES;
  // The `fetch` of React Native has no streams.
  const reader = isShort ? undefined : response.body?.getReader();
  if (reader === undefined) take(await response.text());
  else {
    const decoder = new TextDecoder();
    for (let next = await reader.read(); !next.done; next = await reader.read())
      take(decoder.decode(next.value, { stream: true }));
  }
  return isStreamed
    ? { error: new Error('the batch has ended without its response') }
    : toRawResponse(response, text);
}

/** Whether two calls can share an HTTP request, whose node and headers apply to both. */
function mayJoin(a: Call, b: Call): boolean {
  return a.node === b.node && !a.request.maySettle === !b.request.maySettle;
}

function lengthOf({ request: { path, headers, body = '' } }: Call): number {
  return CALL_LENGTH + path.length + body.length + (headers?.[SESSION]?.length ?? 0);
}

function batchOf(calls: readonly Call[]): ClusterRequest {
  const list = calls.map(({ request: { method, path, headers, body } }) => ({ method, path, headers, body }));
  const expiresAtMs = Math.min(
    ...calls.map(({ request }) => request.expiresAtMs ?? Number.POSITIVE_INFINITY),
  );
  const { maySettle = false } = calls[0]!.request;
  const body = JSON.stringify(list);
  return { type: 'batch', key: '', method: 'POST', path: '/batch', body, expiresAtMs, maySettle };
}

function toResponse(item: Item): RawResponse {
  return {
    status: item?.status,
    header: (name) => item?.headers?.[name] ?? null,
    body: item?.body,
    text: '',
  };
}
