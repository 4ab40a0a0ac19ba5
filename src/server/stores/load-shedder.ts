import { ERROR } from '../../../machines/error-codes.ts';
import { LARGE_BYTES } from '../../../machines/requests/index.ts';
import { TransientMap } from '../../core/util/index.ts';
import type { StoreResponse } from '../actors/actor-service.ts';
import { type ClientOperation, isForOwner } from '../wire/operations.ts';
import { type KeyTransaction, listSteps } from '../wire/transactions.ts';

/** A request is admitted if it is expected to wait for at most this share of its time. The rest is for errors. */
const WAIT_SHARE = 0.7;
/**
 * The same for a caller with less than an equal share of the open requests for its actor, or for the log. A step that
 * would start too late is still refused by its owner, but a write cannot be withdrawn from the log.
 */
const MODEST_WAIT_SHARE = { actor: Number.POSITIVE_INFINITY, log: 0.9 } as const;
/** The expectation counts only once the oldest request has waited for this share of the allowed wait. */
const EVIDENCE_SHARE = 0.2;
/** A queue stays under control for this long after its latest refusal or timeout. */
const MEMORY_MS = 5000;
/** The service time is a mean over about the latest `meanMs` of contention, and needs at least `leastMs` of it. */
const SAMPLES = { meanMs: 2000, leastMs: 200 } as const;
/** The target of every write of a key. */
const ALL_KEYS = '';
/** So many small transactions that may take a lock pass without an estimate, and as many that may release one. */
const LOCKS = { open: 128, bytes: 2048, take: 'lock requests', release: 'deletions' } as const;

type Respond = (response: StoreResponse) => void;
/** An admitted request, in a list in the order of arrival. */
type Ticket = { readonly arrivedMs: number; readonly target: string; isOpen: boolean; next: Ticket | null };

/**
 * Refuses a write at once if it would probably miss its deadline. See docs/client.md.
 *
 * Refusing by the observed delay alone, as CoDel does, would react only after the queue has outgrown the deadline. A
 * caller is a client, because an address would join all callers behind a proxy, and a token all programs of an
 * application. An actor does not serve its newest request first, because that would reorder one caller's events.
 *
 * It runs on the node that the client has called, before the request goes anywhere, so a refusal is definite and costs
 * no commit. By Little's law, the node's own open requests and their rate of completion give the wait, wherever the
 * bottleneck is.
 *
 * Callers take turns in the executor, so each has its own estimate for actors. The log and a single actor serve in the
 * order of arrival. There, the callers with the longest backlogs are refused first, which leaves time for the others.
 */
export class LoadShedder {
  readonly #queues = new TransientMap<string, Queue>();
  readonly #backlogs = new Backlogs();
  readonly #nowMs: () => number;
  readonly #longestMs: number;
  #sweepAtMs = 0;

  /** @param longestMs the node's own time limit for a request */
  constructor(nowMs: () => number, longestMs: number) {
    this.#nowMs = nowMs;
    this.#longestMs = longestMs;
  }

  /**
   * Returns the function that takes the response to a request, or null if the request was refused through `respond`.
   * @param timeoutMs the time that the caller has left; Infinity if it has no deadline
   * @param server the process that will serve the request. Each has its own estimates
   * @param writer the caller of a write of keys. An operation on an actor names its caller itself
   */
  admit(
    op: ClientOperation,
    bytes: number,
    timeoutMs: number,
    respond: Respond,
    server = '',
    writer = '',
  ): Respond | null {
    const kind = classify(op, bytes);
    if (kind === null) return respond;
    const [target, caller] = isForOwner(op) ? [op.id, op.caller ?? ''] : [ALL_KEYS, writer];
    const name = `${server} ${kind} ${target === ALL_KEYS ? '' : caller}`;
    const line = `${kind} ${target}`;
    const nowMs = this.#nowMs();
    if (nowMs >= this.#sweepAtMs) this.#sweep(nowMs);
    const queue = this.#queues.get(name) ?? new Queue();
    const modestShare = MODEST_WAIT_SHARE[target === ALL_KEYS ? 'log' : 'actor'];
    const share = this.#backlogs.isModest(line, caller) ? modestShare : WAIT_SHARE;
    const limitMs = share * Math.min(timeoutMs, this.#longestMs);
    const isReserved = (kind === LOCKS.take || kind === LOCKS.release) && queue.size < LOCKS.open;
    if (!isReserved && !queue.admits(target, limitMs, nowMs)) {
      const text = `overloaded: this request would wait too long behind other ${kind}; retry later, or reduce the rate`;
      respond({
        outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text, isBusy: true },
        index: null,
      });
      return null;
    }
    this.#queues.set(name, queue);
    const ticket = queue.add(target, nowMs);
    this.#backlogs.count(line, caller, 1);
    return (response) => {
      this.#backlogs.count(line, caller, -1);
      const { outcome } = response;
      const endMs = this.#nowMs();
      queue.remove(ticket, outcome.type === 'error' ? outcome.code : null, endMs);
      if (queue.isCalm(endMs)) this.#queues.delete(name);
      respond(response);
    };
  }

  /** Forgets the queues of callers that have left after an overload. */
  #sweep(nowMs: number): void {
    this.#sweepAtMs = nowMs + MEMORY_MS;
    for (const [name, queue] of this.#queues.entries()) if (queue.isCalm(nowMs)) this.#queues.delete(name);
  }
}

/** Names the queue in which an operation waits. Null for those that must pass, because they stop work or keep a lease. */
function classify(op: ClientOperation, bytes: number): string | null {
  if (isForOwner(op))
    return op.type === 'pause' || op.type === 'remove' || op.type === 'discard'
      ? null
      : `${op.type} requests for the type ${op.actor}`;
  if (op.type === 'lease') return null;
  if (op.type === 'txn' && bytes <= LOCKS.bytes) return classifySmall(op);
  return bytes >= LARGE_BYTES ? 'large writes' : 'writes';
}

/** Lock recipes put a key with a lease in a transaction. They then revoke the lease, or delete that key. */
function classifySmall(transaction: KeyTransaction): string {
  const [write, another] = listSteps(transaction).filter((step) => step.type !== 'get');
  if (write === undefined || another !== undefined) return 'writes';
  if (write.type === 'put') return write.lease === null ? 'writes' : LOCKS.take;
  return write.range.to === `${write.range.from}\0` ? LOCKS.release : 'writes';
}

/** Counts the open requests of each caller in each line: that of one actor, or that of the log. */
class Backlogs {
  readonly #lines = new TransientMap<string, { size: number; readonly byCaller: Map<string, number> }>();

  /** Whether a caller would have less than an equal share of the line, even with one more request. */
  isModest(line: string, caller: string): boolean {
    const found = this.#lines.get(line);
    if (found === undefined) return false;
    const own = found.byCaller.get(caller) ?? 0;
    const callers = found.byCaller.size + (own === 0 ? 1 : 0);
    return (own + 1) * callers < found.size + 1;
  }

  count(line: string, caller: string, change: 1 | -1): void {
    const found = this.#lines.get(line) ?? { size: 0, byCaller: new Map<string, number>() };
    if (found.size === 0) this.#lines.set(line, found);
    found.size += change;
    const own = (found.byCaller.get(caller) ?? 0) + change;
    if (own === 0) found.byCaller.delete(caller);
    else found.byCaller.set(caller, own);
    if (found.size === 0) this.#lines.delete(line);
  }
}

/** The open requests of one kind, and for actors of one caller. Their targets take turns, as the actors of one type do in the executor. */
class Queue {
  #oldest: Ticket | null = null;
  #newest: Ticket | null = null;
  #size = 0;
  readonly #countsByTarget = new TransientMap<string, number>();
  #servedAtMs = Number.NEGATIVE_INFINITY;
  #sampledAtMs = 0;
  /** Decaying sums of the time between two successive responses, and of their number. */
  #busyMs = 0;
  #served = 0;
  #congestedUntilMs = Number.NEGATIVE_INFINITY;

  get size(): number {
    return this.#size;
  }

  isCalm(nowMs: number): boolean {
    return this.#size === 0 && nowMs >= this.#congestedUntilMs;
  }

  #estimateWaitMs(target: string): number {
    if (this.#busyMs < SAMPLES.leastMs || this.#size === 0) return 0;
    const own = this.#countsByTarget.get(target) ?? 0;
    const otherTargets = this.#countsByTarget.size - Math.sign(own);
    // Each other target gets a turn before each own request. Later arrivals take the place of those that have none left.
    const ahead = own + Math.min((own + 1) * otherTargets, 2 * (this.#size - own));
    return (ahead * this.#busyMs) / this.#served;
  }

  admits(target: string, limitMs: number, nowMs: number): boolean {
    // A queue that does not move waits for a leader or a lease. That is no overload.
    const isMoving = this.#oldest !== null && this.#servedAtMs > this.#oldest.arrivedMs;
    const delayMs = isMoving ? nowMs - this.#oldest!.arrivedMs : 0;
    // With few callers, the time between responses is latency. A burst would be served far faster than it suggests.
    const isCongested = delayMs >= EVIDENCE_SHARE * limitMs || nowMs < this.#congestedUntilMs;
    if (!isCongested || this.#estimateWaitMs(target) <= limitMs) return true;
    this.#congestedUntilMs = nowMs + MEMORY_MS;
    return false;
  }

  add(target: string, nowMs: number): Ticket {
    const ticket: Ticket = { arrivedMs: nowMs, target, isOpen: true, next: null };
    if (this.#oldest === null) this.#oldest = ticket;
    else this.#newest!.next = ticket;
    this.#newest = ticket;
    this.#size += 1;
    this.#countsByTarget.set(target, (this.#countsByTarget.get(target) ?? 0) + 1);
    return ticket;
  }

  /** @param code that of the response, if it is an error */
  remove(ticket: Ticket, code: number | null, nowMs: number): void {
    const { target, arrivedMs } = ticket;
    const count = this.#countsByTarget.get(target)! - 1;
    if (count === 0) this.#countsByTarget.delete(target);
    else this.#countsByTarget.set(target, count);
    this.#size -= 1;
    ticket.isOpen = false;
    while (this.#oldest?.isOpen === false) this.#oldest = this.#oldest.next;
    if (code === ERROR.timeout) return this.#noteTimeout(ticket, nowMs);
    if (code === ERROR.temporarilyUnavailable) return;
    if (arrivedMs <= this.#servedAtMs) this.#sample(1, nowMs);
    this.#servedAtMs = nowMs;
    this.#sampledAtMs = nowMs;
    // A pessimistic estimate admits too few requests to be corrected by samples.
    if (this.#size === 0)
      this.#busyMs = Math.min(this.#busyMs, this.#served * Math.max(1, nowMs - arrivedMs));
  }

  /** The work of a request that has timed out may still be queued. If it blocks all others, ever fewer are admitted. */
  #noteTimeout({ arrivedMs, target }: Ticket, nowMs: number): void {
    this.#congestedUntilMs = nowMs + MEMORY_MS;
    // One slow actor says nothing about the others. A write of a key delays all later ones, also those of other nodes.
    const isEvidence = target === ALL_KEYS || this.#busyMs >= SAMPLES.leastMs;
    if (this.#servedAtMs < arrivedMs && isEvidence) this.#sample(0, nowMs);
  }

  #sample(served: number, nowMs: number): void {
    const gapMs = nowMs - this.#sampledAtMs;
    const decay = Math.exp(-gapMs / SAMPLES.meanMs);
    this.#busyMs = decay * this.#busyMs + gapMs;
    this.#served = decay * this.#served + served;
    this.#sampledAtMs = nowMs;
  }
}
