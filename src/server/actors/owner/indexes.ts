import type { ActorSummary } from '../../wire/actor-changes.ts';
import type { ActorType } from '../model/actor-types.ts';
import { hasFailed, isStale } from '../model/indexes.ts';
import type { OwnerDependencies } from './ports.ts';
import type { JobQueue } from './queue.ts';
import type { ActorStore } from './store.ts';

const BACKFILL_TIMER = 'index fill';
/** The rate limit of an index backfill: the number of actors per page, and the pause between pages. */
const PAGE = { actors: 200, pauseMs: 10 } as const;
/** The pause before the next pass, which checks that the previous pass has missed no actor. */
const SWEEP_PAUSE_MS = 1000;

/** One backfill pass over the actors of all types that have indexes. */
type Sweep = {
  /** The actor types still to scan. `after` is the name of the last actor scanned in the first of them. */
  readonly types: ActorType[];
  after: string | null;
  /** Whether to also reindex actors whose index function failed earlier. A deploy may have fixed the cause. */
  readonly retriesFailed: boolean;
  hasFound: boolean;
};

/**
 * Backfills the secondary indexes: queues an `index` job for each actor whose indexed fields are missing or outdated.
 * It repeats the scan until it finds no such actor.
 */
export class IndexFill {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #queue: JobQueue;
  #sweep: Sweep | null = null;
  #latestPage: readonly string[] = [];
  /** The number of partition takeovers when the backfill started. A change restarts the backfill. */
  #adoptions = -1;

  constructor(store: ActorStore, deps: OwnerDependencies, queue: JobQueue) {
    this.#store = store;
    this.#deps = deps;
    this.#queue = queue;
  }

  /** Starts a backfill, unless no actors were taken over since the previous call. */
  start(): void {
    const adoptions = this.#store.share?.adoptions() ?? 0;
    if (adoptions === this.#adoptions) return;
    this.#adoptions = adoptions;
    this.#beginSweep(true, 0);
  }

  stop(): void {
    this.#sweep = null;
    this.#deps.timers.clear(BACKFILL_TIMER);
  }

  #beginSweep(retriesFailed: boolean, pauseMs: number): void {
    const types = this.#deps.types.all.filter(({ indexes }) => indexes.marks.size > 0);
    if (types.length === 0) return this.stop();
    this.#sweep = { types, after: null, retriesFailed, hasFound: false };
    this.#advanceAfter(this.#sweep, pauseMs);
  }

  #advanceAfter(sweep: Sweep, ms: number): void {
    this.#deps.timers.set(BACKFILL_TIMER, ms, () => this.#advance(sweep));
  }

  #advance(sweep: Sweep): void {
    const [type] = sweep.types;
    if (type === undefined) return sweep.hasFound ? this.#beginSweep(false, SWEEP_PAUSE_MS) : this.stop();
    // Wait while more than half a page of actors is still busy, so that the backfill slows down with the store.
    if (2 * this.#latestPage.filter((name) => this.#queue.isBusy(name)).length > PAGE.actors)
      return this.#advanceAfter(sweep, PAGE.pauseMs);
    const select = ({ stamp }: ActorSummary) =>
      isStale(type.indexes, stamp) || (sweep.retriesFailed && hasFailed(stamp));
    this.#store.find(type.name, select, sweep.after, PAGE.actors, (names) => {
      if (sweep !== this.#sweep) return;
      for (const name of names) this.#queue.submit(name, { type: 'index' });
      this.#latestPage = names;
      sweep.hasFound ||= names.length > 0;
      sweep.after = names[PAGE.actors - 1] ?? null;
      if (sweep.after === null) sweep.types.shift();
      this.#advanceAfter(sweep, PAGE.pauseMs);
    });
  }
}
