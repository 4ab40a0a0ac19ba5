import type { StateItems } from '../../../../core/replica/raft/index.ts';
import { readLeaseTime, storeLeaseTime } from './lease-items.ts';

/**
 * The limit for how far a leader's clock runs ahead of the latest time that a majority has confirmed. If the leader is
 * paused, cut off, or busy with a large entry, no client can renew a lease, and so the clock stops.
 */
export const MAX_LEAD_MS = 1000;

type LeaderCounter = {
  readonly monotonicMs: () => number;
  countedMs: number;
  /** The monotonic time at which `countedMs` was last updated. */
  readAtMs: number;
  /** The time of this clock at which the leader last served a round of reads that renews leases. */
  roundMs: number;
};

/**
 * The replicated clock on which leases are due. A leader continues it from the latest time in the log, by its own
 * monotonic clock, and stamps each entry about leases as it appends it. So between any two entries, this clock advances
 * no more than real time. The time that a leader has counted after its last entry is lost with its term.
 */
export class LeaseClock {
  readonly #items: StateItems;
  #leaderCounter: LeaderCounter | null = null;

  constructor(items: StateItems) {
    this.#items = items;
  }

  get appliedMs(): number {
    return readLeaseTime(this.#items);
  }

  /** The latest time at which a majority followed the leader, as an entry or a round of reads has shown. */
  get confirmedMs(): number {
    return Math.max(this.appliedMs, this.#leaderCounter?.roundMs ?? 0);
  }

  /** Starts counting. The leader must have applied all entries of earlier terms. */
  start(monotonicMs: () => number): void {
    this.#leaderCounter = { monotonicMs, countedMs: this.appliedMs, readAtMs: monotonicMs(), roundMs: 0 };
  }

  stop(): void {
    this.#leaderCounter = null;
  }

  /** Returns the time in whole milliseconds. A node that does not run the clock knows only the applied time. */
  read(): number {
    const counter = this.#leaderCounter;
    if (counter === null) return this.appliedMs;
    const nowMs = counter.monotonicMs();
    counter.countedMs = Math.min(
      counter.countedMs + nowMs - counter.readAtMs,
      this.confirmedMs + MAX_LEAD_MS,
    );
    counter.readAtMs = nowMs;
    return Math.floor(counter.countedMs);
  }

  /** Records that a majority has just confirmed the leader, and returns the time. */
  confirm(): number {
    const nowMs = this.read();
    if (this.#leaderCounter !== null) this.#leaderCounter.roundMs = nowMs;
    return nowMs;
  }

  /** Applies the stamp of an entry of `term`, and returns the time of that entry. */
  advance(stampMs: number | undefined, term: number): number {
    if (stampMs !== undefined && stampMs > this.appliedMs) storeLeaseTime(this.#items, stampMs, term);
    return this.appliedMs;
  }
}
