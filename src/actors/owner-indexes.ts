import type { ActorSummary } from '../../machines/durable/changes.ts';
import type { ActorType } from './actor-types.ts';
import { hasFailed, isStale } from './indexes.ts';
import type { JobQueue } from './owner-queue.ts';
import type { OwnerHost } from './ports.ts';
import type { ActorStore } from './store.ts';

const TIMER = 'index fill';
/** The rate of a fill: so many actors are loaded after each pause, once most of the previous ones are committed. */
const PAGE = { actors: 200, pauseMs: 10 } as const;
/** The pause before a sweep that confirms the previous one. */
const SWEEP_PAUSE_MS = 1000;

/** One pass over the actors of all types that have indexes. */
type Sweep = {
  /** The types that it has not finished, and the name of the last actor that it has seen of the first one. */
  readonly types: ActorType[];
  after: string | null;
  /** Whether it also visits the actors for which a function has failed. A deploy may have fixed the cause. */
  readonly retriesFailed: boolean;
  hasFound: boolean;
};

/**
 * Fills the indexes: it queues an `index` job for each actor whose fields other code has computed. It sweeps until it
 * finds none, and then sets no timer.
 */
export class IndexFill {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  #sweep: Sweep | null = null;
  #latest: readonly string[] = [];
  /** The number of adoptions and of reloads of the code when the fill began. */
  #changes = -1;

  constructor(store: ActorStore, host: OwnerHost, queue: JobQueue) {
    this.#store = store;
    this.#host = host;
    this.#queue = queue;
  }

  /** Begins a fill, unless this owner has the same actors and the same code as at the previous call. */
  start(): void {
    const changes = (this.#store.share?.adoptions() ?? 0) + this.#host.types.replacements;
    if (changes === this.#changes) return;
    this.#changes = changes;
    this.#beginSweep(true, 0);
  }

  stop(): void {
    this.#sweep = null;
    this.#host.timers.clear(TIMER);
  }

  #beginSweep(retriesFailed: boolean, pauseMs: number): void {
    const types = this.#host.types.all.filter(({ indexes }) => indexes.marks.size > 0);
    if (types.length === 0) return this.stop();
    this.#sweep = { types, after: null, retriesFailed, hasFound: false };
    this.#pause(this.#sweep, pauseMs);
  }

  #pause(sweep: Sweep, ms: number): void {
    this.#host.timers.set(TIMER, ms, () => this.#advance(sweep));
  }

  #advance(sweep: Sweep): void {
    const [type] = sweep.types;
    if (type === undefined) return sweep.hasFound ? this.#beginSweep(false, SWEEP_PAUSE_MS) : this.stop();
    // A slow store slows the fill down. A few busy actors do not.
    if (2 * this.#latest.filter((name) => this.#queue.isBusy(name)).length > PAGE.actors)
      return this.#pause(sweep, PAGE.pauseMs);
    const select = ({ stamp }: ActorSummary) =>
      isStale(type.indexes, stamp) || (sweep.retriesFailed && hasFailed(stamp));
    this.#store.find(type.name, select, sweep.after, PAGE.actors, (names) => {
      if (sweep !== this.#sweep) return;
      for (const name of names) this.#queue.submit(name, { type: 'index' });
      this.#latest = names;
      sweep.hasFound ||= names.length > 0;
      sweep.after = names[PAGE.actors - 1] ?? null;
      if (sweep.after === null) sweep.types.shift();
      this.#pause(sweep, PAGE.pauseMs);
    });
  }
}
