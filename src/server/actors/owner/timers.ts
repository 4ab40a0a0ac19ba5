import { invariant } from '../../../../machines/util/index.ts';
import { splitName } from '../model/record.ts';
import { FairQueue, type Flow } from './fair-queue.ts';
import type { OwnerDependencies } from './ports.ts';
import type { JobQueue } from './queue.ts';
import type { ActorStore } from './store.ts';

const POLL_TIMER = 'actor timers';
/** The maximum interval between polls while a timer is pending. It limits the delay if the wall clock jumps. */
const MAX_WAIT_MS = 500;
/** After an outage, a million timers may be due at once. These limits count their actors. */
const DUE_ACTOR_LIMIT = { perPoll: 1000, waiting: 100_000, loadedPerType: 1000 } as const;

/** Polls the store for actors with due timers, and queues a job for each. A single process timer serves all actors. */
export class TimerPoller {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #queue: JobQueue;
  /** The wall-clock time of the next scheduled poll, or Infinity if none is scheduled. */
  #nextPollMs = Number.POSITIVE_INFINITY;
  /** Only one poll runs at a time. Each result plans another poll, so overlapping ones would pile up in a slow store. */
  #isPolling = false;
  /** The reported actors that have no job for that report yet, each with the time of its poll. */
  readonly #due = new Map<string, number>();
  readonly #waiting = new FairQueue<string>([DUE_ACTOR_LIMIT.loadedPerType]);
  /** The actors with an unfinished job. A busy actor is reported after each step, and must not use up the quota. */
  readonly #loaded = new Set<string>();

  constructor(store: ActorStore, deps: OwnerDependencies, queue: JobQueue) {
    this.#store = store;
    this.#deps = deps;
    this.#queue = queue;
  }

  /** Schedules a poll at the wall-clock time `dueMs`, unless an earlier poll is already scheduled. */
  pollAt(dueMs: number): void {
    if (dueMs >= this.#nextPollMs) return;
    const { timers, wallMs } = this.#deps;
    this.#nextPollMs = dueMs;
    if (this.#isPolling) return;
    timers.set(POLL_TIMER, Math.max(1, Math.min(MAX_WAIT_MS, dueMs - wallMs())), () => this.#poll());
  }

  /** Queues a job that fires the actor's timers up to `untilMs`, once its type is below its quota. */
  add(name: string, untilMs: number): void {
    this.#due.set(name, Math.max(untilMs, this.#due.get(name) ?? untilMs));
    if (!this.#loaded.has(name)) this.#waiting.add(name, flowOf(name));
    this.#submitWaiting();
  }

  /** Stops counting an actor toward its type's quota, because its job has finished or is blocked. */
  freeQuota(name: string): void {
    if (!this.#loaded.delete(name)) return;
    this.#waiting.charge(flowOf(name), -1);
    if (this.#due.has(name)) this.#waiting.add(name, flowOf(name));
    this.#submitWaiting();
  }

  stop(): void {
    this.#deps.timers.clear(POLL_TIMER);
  }

  #submitWaiting(): void {
    for (let next = this.#waiting.take(); next !== undefined; next = this.#waiting.take()) {
      const [name, flow] = next;
      const untilMs = this.#due.get(name);
      invariant(untilMs !== undefined, 'only an actor with a due timer waits for its quota');
      this.#due.delete(name);
      if (!this.#queue.submit(name, { type: 'due', untilMs })) continue;
      this.#loaded.add(name);
      this.#waiting.charge(flow, 1);
    }
  }

  #poll(): void {
    invariant(!this.#isPolling, 'only one poll runs at a time');
    const nowMs = this.#deps.wallMs();
    this.#nextPollMs = Number.POSITIVE_INFINITY;
    if (this.#deps.lacksSpace?.() || this.#due.size >= DUE_ACTOR_LIMIT.waiting)
      return this.pollAt(nowMs + MAX_WAIT_MS);
    this.#isPolling = true;
    this.#store.dueTimers(nowMs, DUE_ACTOR_LIMIT.perPoll, (names, nextMs) => {
      for (const name of names) this.add(name, nowMs);
      const dueMs = Math.min(this.#nextPollMs, nextMs ?? Number.POSITIVE_INFINITY);
      this.#isPolling = false;
      this.#nextPollMs = Number.POSITIVE_INFINITY;
      this.pollAt(dueMs);
    });
  }
}

function flowOf(name: string): Flow {
  return [splitName(name)[0]];
}
