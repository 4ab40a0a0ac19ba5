import { type JobQueue, MAX_BATCH } from './owner-queue.ts';
import type { OwnerHost } from './ports.ts';
import type { ActorStore } from './store.ts';

const TIMER = 'actor timers';
/** The longest wait between two polls while a timer is set, in case the wall clock is corrected meanwhile. */
const MAX_WAIT_MS = 500;

/** Asks the store for actors with due timers, and queues a job for each. One timer of the process serves all actors. */
export class TimerPoller {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  /** The time for which the next poll is planned; infinite if none is. */
  #plannedMs = Number.POSITIVE_INFINITY;

  constructor(store: ActorStore, host: OwnerHost, queue: JobQueue) {
    this.#store = store;
    this.#host = host;
    this.#queue = queue;
  }

  /** Plans a poll for this time of the wall clock, unless an earlier one is planned. */
  pollAt(dueMs: number): void {
    if (dueMs >= this.#plannedMs) return;
    const { timers, wallMs } = this.#host;
    this.#plannedMs = dueMs;
    timers.set(TIMER, Math.max(1, Math.min(MAX_WAIT_MS, dueMs - wallMs())), () => this.#poll());
  }

  stop(): void {
    this.#host.timers.clear(TIMER);
  }

  #poll(): void {
    const nowMs = this.#host.wallMs();
    // After a long outage a million timers may be due at once, so take only as many as fill one batch.
    const limit = Math.max(0, MAX_BATCH - this.#queue.length);
    this.#plannedMs = Number.POSITIVE_INFINITY;
    this.#store.dueTimers(nowMs, limit, (names, nextMs) => {
      for (const name of names) this.#queue.submit(name, { type: 'due', untilMs: nowMs });
      if (nextMs !== null) this.pollAt(nextMs);
    });
  }
}
