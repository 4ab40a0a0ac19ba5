import { TransientMap } from '../util/transient-map.ts';
import { Gate, type Link } from './gate.ts';
import { DEFAULT_DEADLINE_MS } from './options.ts';
import { after, nowMs } from './platform.ts';

/** The open calls of one lane. Reads run no steps and need no commit, so more of them start at once. */
const LIMIT = { least: 8, first: 32, firstForReads: 256, most: 512 } as const;
/** The characters in the open calls of one lane. One call counts for at most `perCall`, so that it cannot fill the lane. */
const LENGTH = { most: 4_000_000, perCall: 1_000_000 } as const;
/** The open calls of one actor, until a response has shown how long the steps of its type take. */
const FIRST_ACTOR_LIMIT = 4;
/** A fast call raises the limit, and a slow one lowers it. Nodes refuse a call that would wait for 3.5 s. */
const LATENCY = { fastMs: 1250, slowMs: 2000 } as const;
/** A node may serve calls in any order if they were opened within this time. */
const REORDERING_MS = 500;
/** The calls of one lane, open or waiting. */
export const MAX_CALLS = 100_000;
/** With less time left, a call could only be refused, or end as unknown. */
export const LEAST_LEFT_MS = 500;
/** A lane is overloaded once its calls have exceeded their peak by `factor` in so many `periods`. */
const GROWTH = { factor: 1.05, periods: 5, sweepsPerPeriod: 4 } as const;
/** Growth counts only if at least this share of it is arrivals, rather than calls that follow a response. */
const ARRIVAL_SHARE = 0.05;
/** A call follows a response if it is made within this many microtasks. */
const FOLLOW_UP_MICROTASKS = 32;
const SWEEP_MS = 250;

export const UNSENT = {
  full: `the call was not sent, because ${MAX_CALLS} calls are already waiting; start fewer at a time`,
  overloaded:
    'the call was not sent, because calls keep arriving faster than the cluster serves them; reduce the rate',
  late: 'the call was not sent, because earlier calls have not completed in time',
} as const;

/** Where a call waits. */
export type Placement = {
  /** Calls of different lanes never wait for each other. */
  readonly lane: 'reads' | 'lists' | 'streams' | 'writes' | 'slow writes' | 'leases' | `actors/${string}`;
  /** The key or the actor. Its calls start in order. */
  readonly target: string;
  /** Calls with the same value run one at a time. */
  readonly series?: unknown;
};

/** Either the part of the wait that counts for the call's deadline, or the reason why the call must not be sent. */
export type Admission = { readonly countedMs: number } | { readonly refusal: string };

/** Limits the open calls of a client or an embedded node, and queues the others. See decision 0142. */
export class CallWindow {
  /** The number of calls so far that did not follow a response. The later steps of a finite job add none. */
  arrivals = 0;
  readonly #lanes = new Map<string, Lane>();
  #followUpMicrotasks = 0;

  /** The calls of all lanes, open or waiting. */
  get size(): number {
    return [...this.#lanes.values()].reduce((sum, { gate }) => sum + gate.users, 0);
  }

  /**
   * Registers a call. The caller must `end` the ticket, whatever the outcome.
   * @param deadlineMs an explicit time limit, which includes the wait. The default one runs only while the queue stalls
   */
  enter(placement: Placement, deadlineMs?: number): Ticket {
    const name = placement.lane;
    let lane = this.#lanes.get(name);
    if (lane === undefined || lane.isStale) {
      for (const [other, { isStale }] of this.#lanes) if (isStale) this.#lanes.delete(other);
      lane = new Lane(this, name);
      this.#lanes.set(name, lane);
    }
    if (this.#followUpMicrotasks === 0) this.arrivals += 1;
    return new Ticket(lane, placement, deadlineMs);
  }

  async expectFollowUps(): Promise<void> {
    const isCounting = this.#followUpMicrotasks > 0;
    this.#followUpMicrotasks = FOLLOW_UP_MICROTASKS;
    if (!isCounting) for (; this.#followUpMicrotasks > 0; this.#followUpMicrotasks -= 1) await null;
  }
}

/** The gates of targets or of series. Each exists only while a call uses it. */
class Gates {
  readonly #gates = new TransientMap<unknown, Gate<Ticket>>();

  use(name: unknown): Gate<Ticket> {
    const gate = this.#gates.get(name) ?? new Gate();
    if (gate.users++ === 0) this.#gates.set(name, gate);
    return gate;
  }

  leave(name: unknown): void {
    if (--this.#gates.get(name)!.users === 0) this.#gates.delete(name);
  }
}

/** Calls that share a queue in the cluster. Its limit follows their latency, as TCP's window follows losses (RFC 5681, 3.1). */
class Lane {
  readonly gate = new Gate<Ticket>();
  readonly targets = new Gates();
  readonly series = new Gates();
  readonly open = new TransientMap<Ticket, Ticket>();
  limit: number;
  /** The open calls of one target. An actor takes its steps one at a time; other targets have no such limit. */
  targetLimit: number;
  lastSerial = 0;
  readonly window: CallWindow;
  readonly #waiting = new Set<Ticket>();
  #growth = { sweeps: 0, periods: 0, peak: 0, peakOfWindow: 0, arrivals: 0 };
  #stopSweeps: (() => void) | null = null;

  constructor(window: CallWindow, name: Placement['lane']) {
    this.window = window;
    this.limit = name === 'reads' || name === 'streams' ? LIMIT.firstForReads : LIMIT.first;
    this.targetLimit = name.startsWith('actors/') ? FIRST_ACTOR_LIMIT : Number.POSITIVE_INFINITY;
  }

  /** Whether the lane has been idle for so long that its limit says nothing about the next calls. */
  get isStale(): boolean {
    return this.gate.users === 0 && nowMs() - this.gate.servedAtMs > DEFAULT_DEADLINE_MS;
  }

  get isOverloaded(): boolean {
    return this.#growth.periods >= GROWTH.periods;
  }

  /** Limits an actor to as many calls as would all be fast, given the time that the latest one took for each step. */
  noteStepTime(stepMs: number): void {
    if (this.targetLimit === Number.POSITIVE_INFINITY) return;
    this.targetLimit = Math.max(1, Math.min(LIMIT.most, Math.floor(LATENCY.fastMs / stepMs)));
  }

  addWaiting(ticket: Ticket): void {
    this.#waiting.add(ticket);
    if (this.#stopSweeps === null) this.#sweepLater();
  }

  removeWaiting(ticket: Ticket): void {
    if (!this.#waiting.delete(ticket) || this.#waiting.size > 0) return;
    this.#stopSweeps?.();
    this.#stopSweeps = null;
    this.#growth = { sweeps: 0, periods: 0, peak: 0, peakOfWindow: 0, arrivals: 0 };
  }

  #sweepLater(): void {
    const dueMs = nowMs() + SWEEP_MS;
    this.#stopSweeps = after(SWEEP_MS, () => {
      this.#sweepLater();
      if (++this.#growth.sweeps % GROWTH.sweepsPerPeriod === 0) this.#measureGrowth();
      const atMs = nowMs();
      for (const ticket of this.#waiting) ticket.review(atMs, Math.max(0, atMs - dueMs));
    });
  }

  /** A bounded number of callers soon reaches its peak. Callers that come from another lane do not add to the window. */
  #measureGrowth(): void {
    const { sweeps, periods, peak, peakOfWindow } = this.#growth;
    const [{ users }, { size, arrivals }] = [this.gate, this.window];
    if (users <= GROWTH.factor * peak || size - peakOfWindow <= (users - peak) / 2) return;
    const isOpenLoop = arrivals - this.#growth.arrivals >= ARRIVAL_SHARE * (users - peak);
    this.#growth = {
      sweeps,
      periods: periods + Number(isOpenLoop),
      peak: users,
      peakOfWindow: size,
      arrivals,
    };
  }
}

/** One call in the window. It passes the gates of its series, its target and its lane, and then has a place. */
export class Ticket {
  /** When a slow call ahead of this open one was last served. Its default deadline runs from then. */
  movedAtMs = Number.NEGATIVE_INFINITY;
  readonly #lane: Lane;
  readonly #placement: Placement;
  readonly #deadlineMs: number | undefined;
  readonly #gates: Gate<Ticket>[];
  readonly #target: Gate<Ticket>;
  readonly #serial: number;
  /** The number of gates that it has passed. */
  #stage = 0;
  #length = 0;
  #link: Link<Ticket> | null = null;
  #admit: (admission: Admission) => void = () => {};
  #queuedAtMs = 0;
  /** From this time on, the wait counts for the deadline. */
  #countsFromMs = 0;
  #openedAtMs: number | null = null;
  /** The open calls of its target when it got its place, including itself. */
  #position = 0;
  #wasFast = false;
  #mayRequeue = false;
  #isRequeued = false;

  constructor(lane: Lane, placement: Placement, deadlineMs: number | undefined) {
    const { target, series } = placement;
    this.#lane = lane;
    this.#placement = placement;
    this.#deadlineMs = deadlineMs;
    this.#serial = ++lane.lastSerial;
    this.#target = lane.targets.use(target);
    this.#gates = [this.#target, lane.gate];
    if (series !== undefined) this.#gates.unshift(lane.series.use(series));
    lane.gate.users += 1;
  }

  get isWaiting(): boolean {
    return this.#link !== null;
  }

  /** Whether a later call for the same target may have been applied. */
  get isOvertaken(): boolean {
    return this.#target.lastApplied > this.#serial;
  }

  /**
   * Asks for a place. A call that has had one before goes ahead of all later ones. `admit` must not use the window.
   * @param length the characters that the call is expected to transfer
   */
  acquire(admit: (admission: Admission) => void, length = 0): void {
    if (this.#openedAtMs === null && this.#lane.gate.users > MAX_CALLS)
      return admit({ refusal: UNSENT.full });
    this.#admit = admit;
    this.#length = Math.min(length, LENGTH.perCall);
    this.#queuedAtMs = nowMs();
    this.#countsFromMs = this.#queuedAtMs;
    this.#advance(this.#queuedAtMs);
    // The caller is not yet awaiting its place, so later calls that got theirs now would start before it.
    if (this.#isRequeued) queueMicrotask(() => this.#resumeTarget());
  }

  /**
   * Frees the call's place, if it has one. The call keeps its turn in its series.
   * @param isServed whether the cluster has given a final response
   */
  release(isServed: boolean): void {
    const [lane, gates, atMs] = [this.#lane, this.#gates, nowMs()];
    if (isServed) for (const gate of gates) gate.servedAtMs = atMs;
    if (isServed) void lane.window.expectFollowUps();
    if (this.#stage < gates.length) return;
    const latencyMs = atMs - this.#openedAtMs!;
    this.#wasFast = isServed && latencyMs < LATENCY.fastMs;
    if (isServed) lane.noteStepTime(latencyMs / this.#position);
    lane.open.delete(this);
    if (isServed && latencyMs > LATENCY.slowMs) this.#reportProgress(atMs);
    if (latencyMs > LATENCY.slowMs) lane.limit = Math.max(LIMIT.least, lane.limit - 2);
    for (const gate of gates) {
      gate.open -= 1;
      gate.openLength -= this.#length;
    }
    if (!this.#isRequeued) this.#target.lastApplied = Math.max(this.#target.lastApplied, this.#serial);
    this.#retreat(gates.indexOf(this.#target));
  }

  /**
   * Handles a failed attempt. If the window's own calls may have caused it, the limit falls and the place is freed.
   * @returns whether the call must `acquire` a place again at once, with a new deadline. True at most once
   */
  requeue(): boolean {
    const lane = this.#lane;
    if (!this.#mayRequeue || lane.gate.servedAtMs <= this.#openedAtMs!) return false;
    if (lane.isOverloaded) return false;
    lane.limit = LIMIT.least;
    this.#isRequeued = true;
    this.release(false);
    return true;
  }

  /** Lets the next call of the series start. This call must have released its place. */
  leaveSeries(): void {
    if (this.#gates[0] === this.#target) return;
    this.#retreat(0);
    this.#gates.shift();
    this.#lane.series.leave(this.#placement.series);
  }

  end(): void {
    const lane = this.#lane;
    this.#dequeue();
    lane.removeWaiting(this);
    this.release(false);
    // One target can use half of the limit. A limit that is not used is not tested either.
    if (this.#wasFast && lane.limit < Math.min(LIMIT.most, 4 * lane.gate.users)) lane.limit += 1;
    this.#drain(lane.gate);
    this.#retreat(0);
    this.#resumeTarget();
    this.leaveSeries();
    lane.targets.leave(this.#placement.target);
    lane.gate.users -= 1;
  }

  /**
   * Refuses this waiting call if its time is up.
   * @param blockedMs how long this program was blocked, so that it could read no response
   */
  review(atMs: number, blockedMs: number): void {
    // The calls ahead of it may themselves be waiting at a later gate.
    const gate = this.#gates.find(({ open }, stage) => stage >= this.#stage && open > 0) ?? this.#lane.gate;
    this.#refuseIfLate(atMs, Math.max(gate.servedAtMs, Math.min(atMs, this.#countsFromMs + blockedMs)));
  }

  /** Tells the open calls behind this one that their queue moves. A call that it has overtaken may be stuck. */
  #reportProgress(atMs: number): void {
    for (const other of this.#lane.open.values())
      if (other.#openedAtMs! > this.#openedAtMs! - REORDERING_MS) other.movedAtMs = atMs;
  }

  #refuseIfLate(atMs: number, movedAtMs: number): boolean {
    if (this.#deadlineMs === undefined) this.#countsFromMs = Math.max(this.#countsFromMs, movedAtMs);
    const deadlineMs = this.#deadlineMs ?? DEFAULT_DEADLINE_MS;
    const isLate = atMs - this.#countsFromMs > deadlineMs - Math.min(LEAST_LEFT_MS, deadlineMs / 4);
    // Under overload, the whole wait counts, and a call needs enough time for the node's queue.
    const isShed =
      this.#lane.isOverloaded &&
      this.#lane.gate.servedAtMs > this.#queuedAtMs &&
      atMs - this.#queuedAtMs > deadlineMs - Math.min(DEFAULT_DEADLINE_MS, deadlineMs) / 2;
    if (!isLate && !isShed) return false;
    this.#dequeue();
    this.#lane.removeWaiting(this);
    this.#admit({ refusal: isLate ? UNSENT.late : UNSENT.overloaded });
    return true;
  }

  /** A target takes no more places than remain free (Choudhury and Hahne 1998), so slow actors cannot fill a lane. */
  #hasRoom(gate: Gate<Ticket>): boolean {
    const { limit, targetLimit, gate: shared } = this.#lane;
    const freeLength = LENGTH.most - shared.openLength;
    if (gate === shared) return gate.passed < limit && freeLength > 0;
    if (gate.passed === 0) return true;
    if (gate !== this.#target || gate.openLength >= freeLength) return false;
    return gate.passed < Math.min(targetLimit, limit - shared.passed - shared.waiting);
  }

  /** @param turn the gate at whose front the call has waited */
  #advance(atMs: number, turn?: Gate<Ticket>): void {
    const [lane, gates, isFirst] = [this.#lane, this.#gates, this.#openedAtMs === null];
    for (; this.#stage < gates.length; this.#stage += 1) {
      const gate = gates[this.#stage]!;
      const awaitsOutcomes = this.#isRequeued && gate === this.#target;
      if (gate !== turn && (awaitsOutcomes || gate.waiting > 0 || !this.#hasRoom(gate))) {
        this.#link = gate.enqueue(this, isFirst ? undefined : (other) => this.#serial < other.#serial);
        return lane.addWaiting(this);
      }
      gate.passed += 1;
    }
    for (const gate of gates) {
      gate.open += 1;
      gate.openLength += this.#length;
    }
    this.#position = this.#target.open;
    const isBeyondLeast = lane.gate.open > LIMIT.least || this.#position > 1;
    this.#mayRequeue = isFirst && this.#deadlineMs === undefined && isBeyondLeast;
    this.#isRequeued = false;
    this.#openedAtMs = atMs;
    lane.open.set(this, this);
    lane.removeWaiting(this);
    this.#admit({ countedMs: atMs - this.#countsFromMs });
  }

  #retreat(stage: number): void {
    while (this.#stage > stage) {
      const gate = this.#gates[--this.#stage]!;
      gate.passed -= 1;
      if (gate === this.#target && this.#isRequeued) continue;
      // The waiting calls of a target start together after the open ones. In separate requests, they could overtake them.
      if (gate.passed === 0 || gate === this.#lane.gate) this.#drain(gate);
    }
  }

  /** The waiting calls of a target are held back until a requeued one has taken its position among them, or has ended. */
  #resumeTarget(): void {
    if (this.#isRequeued && this.#target.passed === 0) this.#drain(this.#target);
  }

  #drain(gate: Gate<Ticket>): void {
    for (let next = gate.first; next !== undefined; next = gate.first) {
      if (!next.#hasRoom(gate)) return;
      const atMs = nowMs();
      if (next.#refuseIfLate(atMs, gate.servedAtMs)) continue;
      next.#dequeue();
      next.#advance(atMs, gate);
    }
  }

  #dequeue(): void {
    if (this.#link !== null) this.#gates[this.#stage]!.remove(this.#link);
    this.#link = null;
  }
}
