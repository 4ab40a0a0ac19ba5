import type { ActorSummary } from '../../machines/durable/changes.ts';
import { type ActorType, hasWork } from './actor-types.ts';
import { isActiveIn, isLater } from './migration.ts';
import type { JobQueue } from './owner-queue.ts';
import type { OwnerHost } from './ports.ts';
import type { ActorStore } from './store.ts';
import { resolveNodes } from './xstate-internals.ts';

const TIMER = 'actor migration';
/** The rate of the pass: so many actors are loaded after each pause. */
const PAGE = { actors: 50, pauseMs: 100 } as const;

/**
 * Passes once over the idle actors that earlier code has stored, and queues a job for each. The step stores an actor
 * only if its migration starts a timer or an invocation. All others stay as they are, so a rollback remains possible.
 */
export class MigrationPass {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  /** The types that this pass has not finished, and the name of the last actor that it has seen of the first one. */
  #types: ActorType[] = [];
  #after: string | null = null;
  #latest: readonly string[] = [];
  /** The store's count of adoptions when this pass began. */
  #adoptions: number | null = null;

  constructor(store: ActorStore, host: OwnerHost, queue: JobQueue) {
    this.#store = store;
    this.#host = host;
    this.#queue = queue;
  }

  start(): void {
    if (this.#host.types.all.some(canStartWork)) this.#pause();
  }

  stop(): void {
    this.#host.timers.clear(TIMER);
  }

  #pause(): void {
    this.#host.timers.set(TIMER, PAGE.pauseMs, () => this.#advance());
  }

  #advance(): void {
    const { share } = this.#store;
    const adoptions = share?.adoptions() ?? 0;
    if (this.#types.length === 0 && adoptions !== this.#adoptions) {
      this.#adoptions = adoptions;
      this.#types = this.#host.types.all.filter(canStartWork);
    }
    const [type] = this.#types;
    if (type === undefined) return share && this.#pause();
    // A slow store slows the pass down. A few busy actors do not.
    if (2 * this.#latest.filter((name) => this.#queue.isBusy(name)).length > PAGE.actors)
      return this.#pause();
    const select = (summary: ActorSummary) => summary.status === 'active' && mayStartWork(type, summary);
    this.#store.find(type.name, select, this.#after, PAGE.actors, (names) => {
      for (const name of names) this.#queue.submit(name, { type: 'migrate', onlyToStart: true });
      this.#latest = names;
      this.#after = names[PAGE.actors - 1] ?? null;
      if (this.#after === null) this.#types.shift();
      if (names.length === 0) this.#advance();
      else this.#pause();
    });
  }
}

function canStartWork({ machine, childrenHaveWork }: ActorType): boolean {
  return childrenHaveWork || hasWork(machine);
}

/** Reports whether loading may make a state active that the stored actors of a group are not in. */
function mayStartWork({ machine, version, childrenHaveWork }: ActorType, summary: ActorSummary): boolean {
  if (summary.version !== version) return isLater(version, summary.version);
  // The index does not have the versions and states of children.
  if (childrenHaveWork) return true;
  const value = JSON.parse(summary.value);
  return (resolveNodes(machine, value) ?? []).some(({ path }) => !isActiveIn(value, path));
}
