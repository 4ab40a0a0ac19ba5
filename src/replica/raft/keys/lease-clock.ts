import type { StateItems } from '../state-items.ts';

const LEASE_CLOCK_ITEM = 'lease-clock';
type ClockItem = readonly [0, nowMs: number];

/**
 * The limit for how far a leader's clock runs ahead of the latest applied time. If the leader is paused, cut off, or
 * busy with a large entry, no client can renew a lease, and so the clock stops.
 */
export const MAX_LEAD_MS = 1000;

type LeaderCounter = {
  readonly term: number;
  readonly monotonicMs: () => number;
  countedMs: number;
  /** The monotonic time at which `countedMs` was last updated. */
  readAtMs: number;
};

/** Returns the latest time of the lease clock that an applied entry has carried. */
export function readLeaseTime(items: StateItems): number {
  return items.get<ClockItem>(LEASE_CLOCK_ITEM)?.[1] ?? 0;
}

/**
 * The replicated clock on which leases are due. A leader continues it from the latest time in the log, by its own
 * monotonic clock, and stamps each entry about leases as it appends it. So between any two entries, this clock advances
 * no more than real time.
 */
export class LeaseClock {
  readonly #items: StateItems;
  #leaderCounter: LeaderCounter | null = null;

  constructor(items: StateItems) {
    this.#items = items;
  }

  /** The term in which this node runs the clock as the leader; null if it does not. */
  get term(): number | null {
    return this.#leaderCounter?.term ?? null;
  }

  get appliedMs(): number {
    return readLeaseTime(this.#items);
  }

  /** Starts counting. The leader of `term` must have applied all entries of earlier terms. */
  start(term: number, monotonicMs: () => number): void {
    this.#leaderCounter = { term, monotonicMs, countedMs: this.appliedMs, readAtMs: monotonicMs() };
  }

  stop(): void {
    this.#leaderCounter = null;
  }

  /** Returns the time in whole milliseconds. A node that does not run the clock knows only the applied time. */
  read(): number {
    const counter = this.#leaderCounter;
    if (counter === null) return this.appliedMs;
    const nowMs = counter.monotonicMs();
    counter.countedMs = Math.min(counter.countedMs + nowMs - counter.readAtMs, this.appliedMs + MAX_LEAD_MS);
    counter.readAtMs = nowMs;
    return Math.floor(counter.countedMs);
  }

  /** Applies the stamp of an entry, and returns the time of that entry. */
  advance(stampMs = 0): number {
    if (stampMs > this.appliedMs) this.#items.set(LEASE_CLOCK_ITEM, [0, stampMs] satisfies ClockItem);
    return this.appliedMs;
  }
}
