import type { Exchanged } from './batches.ts';
import type { ClientConnection } from './connection.ts';
import { Lifetime } from './lifetime.ts';
import { afterFailure, type CallState, chooseNext, chooseReported } from './next-attempt.ts';
import type { ClusterNode } from './nodes.ts';
import { nowMs, randomBits, wallClockMs } from './platform.ts';
import type { ConnectionPool } from './pool.ts';
import { type ClusterRequest, HEALTH_REQUEST } from './request.ts';
import { classify, type FailedAttempt, MODE, networkFailure, type ServedReply } from './responses.ts';
import { Route } from './route.ts';
import { SessionCall } from './session-call.ts';
import type { Placement, Ticket } from './window.ts';
import { escapeKey } from './wire/idempotency.ts';

export type CallOptions = {
  /** Cancels the operation, which then fails with the signal's reason as its `cause`. */
  readonly signal?: AbortSignal | undefined;
  /** The time limit including retries and the wait behind other calls, in milliseconds. Default: the client's `deadlineMs`. */
  readonly deadlineMs?: number | undefined;
};

export type ChangeOptions = CallOptions & {
  /**
   * Makes retries safe. Calls with the same idempotency key for the same actor or key are applied only once, and return
   * the same result. Use a webhook's id, or `self.id` in a promise actor. It must have 1 to 255 characters, and is
   * remembered for seven days or for `meta.idempotencyRetention`. After a refusal, it can be reused.
   */
  readonly idempotencyKey?: string | undefined;
};

/** After an overload, a call waits as long as the node has asked, and so many times as long after further ones. */
const BACKOFF_FACTOR = 2;
/** A write waits only for this share of `timeoutMs` to find out whether a failed node has returned. */
const FAILED_PROBE_SHARE = 0.25;
/** What a page of a list counts for in the window. It may have 4 MiB, and no batch limits the total of such responses. */
const PAGE_LENGTH = 125_000;

/** What the client's own code adds to the caller's options. */
export type Scheduling = {
  /** By default that of reads, of lists or of writes. With null, the request takes no place in the window. */
  readonly lane?: Placement['lane'] | null;
  readonly series?: Placement['series'];
  /** That of an operation with several requests, which also closes it. */
  readonly lifetime?: Lifetime;
};

/**
 * Sends a request to one node after another until it succeeds. Repeating is safe: reads change nothing, and the cluster
 * recognises the repetitions of a write by their `Idempotency-Key`. Every call runs through here, so it uses no operators
 * of RxJS: they cost more than the rest of a call in a batch.
 *
 * The conflict store recognises no repetition, and would store it as a sibling or over a later write. So a write to it
 * goes to another node only if it was certainly not applied.
 *
 * @throws RequestFailed when the request is refused or aborted, or when its deadline passes
 */
export async function perform(
  connection: ClientConnection,
  given: ClusterRequest,
  call: ChangeOptions,
  scheduling: Scheduling = {},
): Promise<ServedReply> {
  const { pool } = connection;
  const { nodes, batches } = pool;
  const { timeoutMs, batch } = pool.options;
  const session = new SessionCall(connection, given);
  const isWrite = given.method !== 'GET';
  const route = new Route(nodes, session, isWrite);
  pool.prefersLeader ||= connection.consistency === 'linearizable';
  const hasOwnKey = call.idempotencyKey !== undefined;
  let request = hasOwnKey ? addKey(given, call.idempotencyKey) : given;
  const lifetime = scheduling.lifetime ?? new Lifetime(pool, call, place(given, scheduling));
  const { deadlineMs, ticket } = lifetime;
  const length = estimateLength(given);
  let named: ReturnType<ConnectionPool['named']> | undefined;
  let state: CallState = { attempts: 0, overloads: 0, timeoutMs, mayBeApplied: false, expiresAtMs: 0 };
  try {
    await lifetime.awaitPlace(length);
    // A write gets its number after its turn. The cluster keeps all later results for as long as that number is open.
    if (isWrite && !hasOwnKey && pool.mode === null) named = pool.named(given);
    request = named?.request ?? request;
    while (!lifetime.isOver && state.last?.failure.isTransient !== false) {
      const startedAtMs = nowMs();
      const pauseMs = Math.ceil(route.getReadyAtMs(route.choose(startedAtMs)) - startedAtMs);
      const times = { wallClockMs: wallClockMs(), pauseMs, usableMs: lifetime.usableMs };
      const [step, chosen] = chooseNext(state, isWrite, times);
      state = chosen;
      if (step === 'fail') break;
      if (step === 'wait') {
        await lifetime.wait(pauseMs);
        continue;
      }
      if (ticket?.hasPlace === false) await lifetime.awaitPlace(length);
      if (lifetime.isOver) break;
      const node = route.choose(nowMs());
      if (route.needsProbe(node, startedAtMs)) {
        if (await probe(pool, lifetime, node)) route.probed = node;
        continue;
      }
      state = { ...state, attempts: state.attempts + 1 };
      const mayShare = batch && !request.isAlone && !repeatsAlone(state.last?.failure, batches.isCrowded);
      const isUnrepeatable = isWrite && named === undefined && !hasOwnKey;
      const { leftMs } = lifetime;
      const attempt = session.addToken(addLimits(request, leftMs, state, route.maySettle), leftMs);
      const silenceMs = isUnrepeatable ? deadlineMs : route.limitTimeout(state.timeoutMs, leftMs);
      const response = await lifetime.wait<Exchanged>(silenceMs, (done) =>
        batches.exchange(node, attempt, mayShare, done),
      );
      if (response !== undefined && 'header' in response && response.header(MODE) !== null) {
        pool.mode = response.header(MODE);
        if (named !== undefined || session.hasAssumedLog) {
          // The conflict store refuses an `Idempotency-Key`, so no write was applied. It must refuse a caller's key again.
          named?.end();
          if (!hasOwnKey) request = given;
          [named, state] = [undefined, { ...state, attempts: 0, mayBeApplied: false }];
          continue;
        }
      }
      if (response === undefined && lifetime.isOver) {
        if (isUnrepeatable && !call.signal?.aborted) nodes.failed(node, startedAtMs);
        // The reason of an earlier failure says more than that the last attempt was aborted.
        const last = state.last ?? { node: node.url, failure: silence(request, 'no response') };
        state = { ...state, last, mayBeApplied: state.mayBeApplied || isWrite };
        break;
      }
      const result = session.review(request, toResult(request, response, silenceMs, node.problem));
      if ('index' in result || !blamesNode(result)) nodes.noteResponse(node);
      else nodes.failed(node, startedAtMs, result.pauseMs);
      if (ticket !== null) updatePlace(ticket, result);
      if ('index' in result) {
        route.served(node, result, nowMs());
        return result;
      }
      state = afterFailure(state, { node: node.url, failure: result }, { hasOwnKey, isUnrepeatable });
      if (result.isOverloaded && !(await backOff(lifetime, result, state.overloads))) break;
      if (result.isTooLarge && !(isUnrepeatable && state.mayBeApplied)) {
        lifetime.postpone();
        await lifetime.awaitPlace(length);
      }
      const lagMs = route.failed(node, result, nowMs(), lifetime.leftMs);
      if (lagMs === null) break;
      if (lagMs > 0) await lifetime.wait(lagMs);
    }
  } finally {
    if (scheduling.lifetime === undefined) lifetime.close();
    named?.end();
  }
  const { node, failure } = chooseReported(state) ?? {};
  const { status, refusal, isTransient = true, reason = 'all nodes have failed recently' } = failure ?? {};
  const applied = state.mayBeApplied ? 'unknown' : false;
  const { attempts } = state;
  throw lifetime.createError({ ...request, applied, status, isTransient, node, attempts, refusal }, reason);
}

/**
 * Returns whether a node responds. A silent one takes at most half of the remaining time, and then counts as failed. It
 * does so after an abort, too, or each write with a short signal would wait for it in vain.
 */
async function probe(pool: ConnectionPool, lifetime: Lifetime, node: ClusterNode): Promise<boolean> {
  const startedAtMs = nowMs();
  const timeoutMs = pool.options.timeoutMs * (node.failures > 0 ? FAILED_PROBE_SHARE : 1);
  const response = await lifetime.wait<Exchanged>(Math.min(timeoutMs, lifetime.usableMs / 2), (done) =>
    pool.batches.exchange(node, HEALTH_REQUEST, false, done),
  );
  const responds = response !== undefined && 'status' in response && response.status < 500;
  if (!responds) pool.nodes.failed(node, startedAtMs);
  return responds;
}

function place({ method, key, isAlone }: ClusterRequest, scheduling: Scheduling): Placement | null {
  const { lane = method !== 'GET' ? 'writes' : isAlone ? 'lists' : 'reads', series } = scheduling;
  return lane && { lane, target: key, series };
}

function estimateLength({ method, body = '', isAlone }: ClusterRequest): number {
  return method === 'GET' && isAlone ? PAGE_LENGTH : body.length;
}

function toResult(
  request: ClusterRequest,
  response: Exchanged | undefined,
  timeoutMs: number,
  problem: string | undefined,
): ServedReply | FailedAttempt {
  if (response === undefined)
    return silence(request, `no response within ${timeoutMs} ms${problem ? ` (${problem})` : ''}`);
  return 'error' in response ? networkFailure(request, response.error) : classify(request, response);
}

/** Frees a call's place after an attempt. Only an overload keeps it, because the next call would be refused, too. */
function updatePlace(ticket: Ticket, result: ServedReply | FailedAttempt): void {
  if ('index' in result || !result.isTransient) return ticket.release(null);
  if (result.isTooLarge) ticket.narrowLane();
  if (!result.isOverloaded || result.isBlocked) ticket.release(result.reason);
}

/** Whether the failure of one call says that its node cannot serve others either. */
function blamesNode(failure: FailedAttempt): boolean {
  return failure.isTransient && !failure.isTooLarge && !isAboutCall(failure);
}

/** Whether a node that works has refused this one call. */
function isAboutCall({ isOverloaded, isBehind, isCutOff, isPartial }: FailedAttempt): boolean {
  return Boolean(isOverloaded || isBehind || isCutOff || isPartial);
}

/** A repetition goes alone if another call of its batch may have caused the failure. */
function repeatsAlone(failure: FailedAttempt | undefined, isCrowded: boolean): boolean {
  return failure !== undefined && !isAboutCall(failure) && !(failure.isSilence && isCrowded);
}

/**
 * Waits after an overload. While other calls complete, that is a wait in the queue, and a default deadline starts again.
 * @returns false at once if too little time would be left for another attempt
 */
async function backOff(
  lifetime: Lifetime,
  { pauseMs = 0 }: FailedAttempt,
  overloads: number,
): Promise<boolean> {
  const { ticket } = lifetime;
  const jitter = 1 + (randomBits() % 1000) / 2000;
  const waitMs = Math.ceil(pauseMs * (overloads === 1 ? 1 : BACKOFF_FACTOR) * jitter);
  const isQueued = ticket?.hasPlace && ticket.isLaneMoving;
  if (isQueued) lifetime.postpone();
  if (lifetime.usableMs < waitMs) return false;
  await lifetime.wait(waitMs);
  if (isQueued) lifetime.start();
  return true;
}

/**
 * Tells the node how long the caller of a write still waits and whether it needs a majority, and the connection until
 * when it may send the write. It also marks a repetition, if the write asks for that.
 */
function addLimits(
  request: ClusterRequest,
  leftMs: number,
  { expiresAtMs, mayBeApplied }: CallState,
  maySettle: boolean,
): ClusterRequest {
  if (request.method === 'GET') return request;
  const headers = { ...request.headers, 'actorum-timeout-ms': String(leftMs) };
  const path = (mayBeApplied && request.repeatedPath) || request.path;
  return { ...request, path, expiresAtMs, maySettle, headers };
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
