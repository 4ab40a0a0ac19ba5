import { escapeKey } from '../../machines/json.ts';
import { aborts } from '../util/abort.ts';
import type { Exchange, Exchanged } from './batches.ts';
import type { ClientConnection } from './connection.ts';
import { LONGEST_DEADLINE_MS } from './options.ts';
import { after, nowMs, randomBits, wallClockMs } from './platform.ts';
import type { ConnectionPool } from './pool.ts';
import { type ClusterRequest, EXPIRED_WRITE } from './request.ts';
import { RequestFailed } from './request-failed.ts';
import { classify, type FailedAttempt, MODE, networkFailure, type ServedReply } from './responses.ts';
import { SessionCall } from './session-call.ts';

export type CallOptions = {
  /** Cancels the operation, which then fails with the signal's reason as its `cause`. */
  readonly signal?: AbortSignal | undefined;
  /** The time limit including retries, in milliseconds. Default: the client's `deadlineMs`. */
  readonly deadlineMs?: number | undefined;
};

export type ChangeOptions = CallOptions & {
  /**
   * Makes retries safe. Calls with the same idempotency key for the same actor or key are applied only once, and return
   * the same result. Use a webhook's id, or `self.id` in a promise actor. It must have 1 to 255 characters, and is
   * remembered for a day or for `meta.idempotencyRetention`. After a refusal, it can be reused.
   */
  readonly idempotencyKey?: string | undefined;
};

/** The timeout of an attempt doubles up to this. Nodes wait no longer for a request to arrive. */
const LONGEST_TIMEOUT_MS = 30_000;
/**
 * After an overload, a call waits as long as the node has asked, and up to `mostFactor` times as long after further ones.
 * It is not repeated with less than `leastLeftMs`, in which it could only be refused again, or end as unknown.
 */
const OVERLOAD = { mostFactor: 4, leastLeftMs: 500 } as const;

/** The time of one operation. It ends at the deadline, with the signal, or with the client. */
class Lifetime {
  isOver: boolean;
  readonly #endMs: number;
  readonly #pool: ConnectionPool;
  readonly #subscription: { unsubscribe(): void } | undefined;
  #giveUp: (() => void) | null = null;

  constructor(pool: ConnectionPool, deadlineMs: number, signal: AbortSignal | undefined) {
    this.isOver = pool.closed.aborted;
    this.#endMs = nowMs() + deadlineMs;
    this.#pool = pool;
    pool.onClose.add(this.#end);
    this.#subscription = signal && aborts(signal).subscribe(this.#end);
  }

  readonly #end = (): void => {
    this.isOver = true;
    this.#giveUp?.();
  };

  get leftMs(): number {
    return Math.max(0, Math.ceil(this.#endMs - nowMs()));
  }

  /**
   * Waits for a result while the operation lasts, but gives up after a silence of `ms`. Resolves with undefined then.
   * @param start may return the exchange that brings the result
   */
  wait<T>(ms: number, start?: (done: (result: T) => void) => Exchange | undefined): Promise<T | undefined> {
    return new Promise((resolve) => {
      if (this.isOver) return resolve(undefined);
      const giveUp = () => {
        exchange?.cancel();
        done(undefined);
      };
      const done = (result: T | undefined) => {
        stopTimer();
        if (this.#giveUp === giveUp) this.#giveUp = null;
        resolve(result);
      };
      const setTimer = (waitMs: number) => {
        const { leftMs } = this;
        return leftMs <= waitMs ? after(leftMs, this.#end) : after(waitMs, checkSilence);
      };
      const checkSilence = () => {
        const restMs = Math.floor((exchange?.heardAtMs() ?? Number.NEGATIVE_INFINITY) + ms - nowMs());
        if (restMs > 0) stopTimer = setTimer(restMs);
        else giveUp();
      };
      let stopTimer = setTimer(ms);
      this.#giveUp = giveUp;
      const exchange = start?.(done);
    });
  }

  /**
   * Waits for `turn`, and ends the operation if that leaves less than `leastLeftMs`. In a long queue, each call would
   * otherwise be sent just before its deadline, and all would end as unknown.
   */
  async awaitTurn(turn: Promise<unknown>, leastLeftMs: number): Promise<void> {
    await this.wait(Number.POSITIVE_INFINITY, (done) => void turn.then(done));
    if (this.leftMs < leastLeftMs) this.#end();
  }

  close(): void {
    this.#pool.onClose.delete(this.#end);
    this.#subscription?.unsubscribe();
  }
}

/**
 * Sends a request to one node after another until it succeeds. Repeating is safe: reads change nothing, and the cluster
 * recognises the repetitions of a write by their `Idempotency-Key`. Every call runs through here, so it uses no operators
 * of RxJS: they cost more than the rest of a call in a batch.
 *
 * The conflict store recognises no repetition, and would store it as a sibling or over a later write. So a write to it
 * goes to another node only if it was certainly not applied.
 *
 * @param turn the request waits for this, which never rejects. The waiting time counts for its deadline
 * @throws RequestFailed when the request is refused or aborted, or when its deadline passes
 */
export async function perform(
  connection: ClientConnection,
  given: ClusterRequest,
  call: ChangeOptions,
  turn: Promise<unknown> | null = null,
): Promise<ServedReply> {
  const { pool } = connection;
  const { nodes, options, closed, batches } = pool;
  const session = new SessionCall(connection, given);
  pool.prefersLeader ||= connection.consistency === 'linearizable';
  const deadlineMs = call.deadlineMs ?? options.deadlineMs;
  let named: ReturnType<ConnectionPool['named']> | undefined;
  const { idempotencyKey } = call;
  let request = idempotencyKey === undefined ? given : addKey(given, idempotencyKey);
  const lifetime = new Lifetime(pool, deadlineMs, call.signal);
  let { timeoutMs } = options;
  let [attempts, overloads, mayBeApplied] = [0, 0, false];
  let last: { readonly node: string; readonly failure: FailedAttempt } | undefined;
  let why = 'the previous request has not completed yet';
  try {
    if (turn !== null) await lifetime.awaitTurn(turn, Math.min(OVERLOAD.leastLeftMs, deadlineMs / 4));
    const needsNumber = given.method !== 'GET' && idempotencyKey === undefined && pool.mode === null;
    // A write gets its number after its turn. The cluster keeps all later results for as long as that number is open.
    named = needsNumber ? pool.named(given) : undefined;
    request = named?.request ?? request;
    let expiresAtMs = 0;
    while (!lifetime.isOver && last?.failure.isTransient !== false) {
      if (last === undefined || !mayBeApplied) expiresAtMs = wallClockMs() + LONGEST_DEADLINE_MS;
      else if (wallClockMs() > expiresAtMs) {
        last = {
          node: last.node,
          failure: { reason: EXPIRED_WRITE, applied: 'unknown', isTransient: false },
        };
        break;
      }
      why = 'all nodes have failed recently';
      const startedAtMs = nowMs();
      const node = session.chooseNode(startedAtMs);
      if (node.readyAtMs > startedAtMs) {
        await lifetime.wait(Math.ceil(node.readyAtMs - startedAtMs));
        continue;
      }
      attempts += 1;
      const mayShare = options.batch && !request.isAlone && !repeatsAlone(last?.failure, batches.isCrowded);
      const isUnrepeatable = request.method !== 'GET' && named === undefined && idempotencyKey === undefined;
      const attempt = session.addToken(addTimeLimits(request, lifetime.leftMs, expiresAtMs), lifetime.leftMs);
      const silenceMs = isUnrepeatable ? deadlineMs : session.limitTimeout(timeoutMs, lifetime.leftMs);
      const response = await lifetime.wait<Exchanged>(silenceMs, (done) =>
        batches.exchange(node, attempt, mayShare, done),
      );
      if (response !== undefined && 'header' in response && response.header(MODE) !== null) {
        pool.mode = response.header(MODE);
        if (named !== undefined || session.hasAssumedLog) {
          // The conflict store refuses an `Idempotency-Key`, so no write was applied.
          named?.end();
          named = undefined;
          request = given;
          attempts = 0;
          mayBeApplied = false;
          continue;
        }
      }
      if (response === undefined && lifetime.isOver) {
        mayBeApplied ||= request.method !== 'GET';
        if (isUnrepeatable && !call.signal?.aborted) nodes.failed(node, startedAtMs);
        // The reason of an earlier failure says more than that the last attempt was aborted.
        last ??= { node: node.url, failure: silence(request, 'no response') };
        break;
      }
      const result = session.review(request, node, toResult(request, response, silenceMs));
      if ('index' in result || !result.isTransient || result.isOverloaded || result.isBehind)
        nodes.noteResponse(node);
      else nodes.failed(node, startedAtMs, result.pauseMs);
      if ('index' in result) return result;
      // The cluster decides these when it applies the request. So they hold for all earlier attempts, too. A refusal
      // leaves the caller's own key unused, so an earlier attempt with that key may still be applied.
      const isDecided =
        idempotencyKey === undefined &&
        !result.isTransient &&
        (result.status === 412 || result.refusal?.accepts !== undefined);
      mayBeApplied = !isDecided && (mayBeApplied || result.applied === 'unknown');
      const isFinal = isUnrepeatable && mayBeApplied;
      last = { node: node.url, failure: isFinal ? { ...result, isTransient: false } : result };
      // The request may be large, or the connection slow.
      if (response === undefined && timeoutMs < LONGEST_TIMEOUT_MS) timeoutMs *= 2;
      if (result.isOverloaded && !(await backOff(lifetime, result, overloads++))) break;
      const pauseMs = result.isBehind ? session.passOver(node, nowMs(), lifetime.leftMs) : 0;
      if (pauseMs === null) break;
      if (pauseMs > 0) await lifetime.wait(pauseMs);
    }
  } finally {
    lifetime.close();
    named?.end();
  }
  const expired = `no success within ${deadlineMs} ms: ${last?.failure.reason ?? why}`;
  const ended = closed.aborted ? 'the client was closed' : call.signal?.aborted ? 'it was aborted' : expired;
  const { status, refusal, isTransient = true } = last?.failure ?? {};
  const applied = mayBeApplied ? 'unknown' : false;
  throw new RequestFailed(
    { ...request, applied, status, isTransient, node: last?.node, attempts, refusal },
    last?.failure.isTransient === false ? last.failure.reason : ended,
    call.signal?.aborted ? { cause: call.signal.reason } : undefined,
  );
}

function toResult(
  request: ClusterRequest,
  response: Exchanged | undefined,
  timeoutMs: number,
): ServedReply | FailedAttempt {
  if (response === undefined) return silence(request, `no response within ${timeoutMs} ms`);
  return 'error' in response ? networkFailure(request, response.error) : classify(request, response);
}

/** A repetition goes alone if another call of its batch may have caused the failure. */
function repeatsAlone(failure: FailedAttempt | undefined, isCrowded: boolean): boolean {
  return (
    failure !== undefined && !failure.isOverloaded && !failure.isBehind && !(failure.isSilence && isCrowded)
  );
}

/** Waits after an overload. Returns false at once if too little time would be left for another attempt. */
async function backOff(
  lifetime: Lifetime,
  { pauseMs = 0 }: FailedAttempt,
  earlierOverloads: number,
): Promise<boolean> {
  const jitter = 1 + (randomBits() % 1000) / 2000;
  const waitMs = Math.ceil(pauseMs * Math.min(OVERLOAD.mostFactor, 2 ** earlierOverloads) * jitter);
  if (lifetime.leftMs - waitMs < OVERLOAD.leastLeftMs) return false;
  await lifetime.wait(waitMs);
  return true;
}

/** Tells the node how long the caller of a write still waits, and the connection until when it may send the write. */
function addTimeLimits(request: ClusterRequest, leftMs: number, expiresAtMs: number): ClusterRequest {
  if (request.method === 'GET') return request;
  return { ...request, expiresAtMs, headers: { ...request.headers, 'actorum-timeout-ms': String(leftMs) } };
}

function addKey(request: ClusterRequest, key: string): ClusterRequest {
  return { ...request, headers: { ...request.headers, 'idempotency-key': escapeKey(key) } };
}

function silence(request: ClusterRequest, reason: string): FailedAttempt {
  return {
    reason,
    applied: request.method === 'GET' ? false : 'unknown',
    isTransient: true,
    isSilence: true,
  };
}
