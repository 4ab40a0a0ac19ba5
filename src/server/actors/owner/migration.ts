import { fromJson, type Json } from '../../../../machines/util/index.ts';
import { isActiveIn } from '../../../core/util/index.ts';
import type { ActorSummary } from '../../wire/actor-changes.ts';
import { type ActorType, hasTimersOrInvocations } from '../model/actor-types.ts';
import { isLaterVersion } from '../model/migration.ts';
import { resolveStates } from '../model/xstate.ts';
import type { OwnerDependencies } from './ports.ts';
import type { JobQueue } from './queue.ts';
import type { ActorStore } from './store.ts';

const MIGRATION_TIMER = 'actor migration';
/** The rate limit of the background migration: the number of actors per page, and the pause between pages. */
const PAGE = { actors: 50, pauseMs: 100 } as const;

/**
 * Scans once for actors that older code has stored, and queues a `migrate` job for each. The job saves an actor only if
 * its migration starts a timer or an invocation. Other actors stay unchanged, so a rollback remains possible.
 */
export class MigrationPass {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #queue: JobQueue;
  /** The actor types still to scan. `#after` is the name of the last actor scanned in the first of them. */
  #types: ActorType[] = [];
  #after: string | null = null;
  #latestPage: readonly string[] = [];
  /** The number of partition takeovers when this scan started. A later takeover causes another scan. */
  #adoptions: number | null = null;

  constructor(store: ActorStore, deps: OwnerDependencies, queue: JobQueue) {
    this.#store = store;
    this.#deps = deps;
    this.#queue = queue;
  }

  start(): void {
    if (this.#deps.types.all.some(canStartWork)) this.#advanceSoon();
  }

  stop(): void {
    this.#deps.timers.clear(MIGRATION_TIMER);
  }

  #advanceSoon(): void {
    this.#deps.timers.set(MIGRATION_TIMER, PAGE.pauseMs, () => this.#advance());
  }

  #advance(): void {
    const { share } = this.#store;
    const adoptions = share?.adoptions() ?? 0;
    if (this.#types.length === 0 && adoptions !== this.#adoptions) {
      this.#adoptions = adoptions;
      this.#types = this.#deps.types.all.filter(canStartWork);
    }
    const [type] = this.#types;
    if (type === undefined) return share && this.#advanceSoon();
    // Wait while more than half a page of actors is still busy, so that the scan slows down with the store.
    if (2 * this.#latestPage.filter((name) => this.#queue.isBusy(name)).length > PAGE.actors)
      return this.#advanceSoon();
    const select = (summary: ActorSummary) => summary.status === 'active' && mayStartWork(type, summary);
    this.#store.find(type.name, select, this.#after, PAGE.actors, (names) => {
      for (const name of names) this.#queue.submit(name, { type: 'migrate', onlyToStart: true });
      this.#latestPage = names;
      this.#after = names[PAGE.actors - 1] ?? null;
      if (this.#after === null) this.#types.shift();
      if (names.length === 0) this.#advance();
      else this.#advanceSoon();
    });
  }
}

function canStartWork({ machine, childrenHaveWork }: ActorType): boolean {
  return childrenHaveWork || hasTimersOrInvocations(machine);
}

/** Reports whether actors with this version and state could enter a new state when the current code loads them. */
function mayStartWork({ machine, version, childrenHaveWork }: ActorType, summary: ActorSummary): boolean {
  if (summary.version !== version) return isLaterVersion(version, summary.version);
  // The summary does not show the versions and states of children, so assume that a child may start work.
  if (childrenHaveWork) return true;
  const value = fromJson(summary.value) as Json;
  return (resolveStates(machine, value) ?? []).some(({ path }) => !isActiveIn(value, path));
}
