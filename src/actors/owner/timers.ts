import type { OwnerHost } from './ports.ts';
import { type JobQueue, MAX_BATCH } from './queue.ts';
import type { ActorStore } from './store.ts';

const TIMER = 'actor timers';
/** The maximum interval between polls while a timer is pending. It limits the delay if the wall clock jumps. */
const MAX_WAIT_MS = 500;

/** Polls the store for actors with due timers, and queues a job for each. A single process timer serves all actors. */
export class TimerPoller {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  /** The wall-clock time of the next scheduled poll, or Infinity if none is scheduled. */
  #plannedMs = Number.POSITIVE_INFINITY;
  /** Only one poll runs at a time. Each answer plans another poll, so overlapping ones would pile up in a slow store. */
  #isPolling = false;

  constructor(store: ActorStore, host: OwnerHost, queue: JobQueue) {
    this.#store = store;
    this.#host = host;
    this.#queue = queue;
  }

  /** Schedules a poll at the wall-clock time `dueMs`, unless an earlier poll is already scheduled. */
  pollAt(dueMs: number): void {
    if (dueMs >= this.#plannedMs) return;
    const { timers, wallMs } = this.#host;
    this.#plannedMs = dueMs;
    if (this.#isPolling) return;
    timers.set(TIMER, Math.max(1, Math.min(MAX_WAIT_MS, dueMs - wallMs())), () => this.#poll());
  }

  stop(): void {
    this.#host.timers.clear(TIMER);
  }

  #poll(): void {
    const nowMs = this.#host.wallMs();
    // After a long outage, a million timers may be due at once. Fetch only enough to fill one batch.
    const limit = Math.max(0, MAX_BATCH - this.#queue.length);
    this.#plannedMs = Number.POSITIVE_INFINITY;
    if (this.#host.lacksSpace?.()) return this.pollAt(nowMs + MAX_WAIT_MS);
    this.#isPolling = true;
    this.#store.dueTimers(nowMs, limit, (names, nextMs) => {
      for (const name of names) this.#queue.submit(name, { type: 'due', untilMs: nowMs });
      const dueMs = Math.min(this.#plannedMs, nextMs ?? Number.POSITIVE_INFINITY);
      this.#isPolling = false;
      this.#plannedMs = Number.POSITIVE_INFINITY;
      this.pollAt(dueMs);
    });
  }
}
