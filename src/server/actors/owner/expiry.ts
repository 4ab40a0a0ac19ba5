import type { OwnerDependencies } from './ports.ts';
import type { JobQueue } from './queue.ts';
import type { ActorStore } from './store.ts';

const SWEEP_TIMER = 'actor expiry';
/** The maximum number of expired actors of each type to delete per sweep. The rest wait for the next sweep. */
const MAX_ACTORS = 200;
/** The delay between sweeps: `busy` if the last sweep hit the `MAX_ACTORS` limit, and `idle` otherwise. */
const PAUSE_MS = { busy: 20, idle: 1000 } as const;

/** Periodically deletes finished actors whose retention period (`meta.retention`) has expired. */
export class ExpirySweeper {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #queue: JobQueue;

  constructor(store: ActorStore, deps: OwnerDependencies, queue: JobQueue) {
    this.#store = store;
    this.#deps = deps;
    this.#queue = queue;
  }

  start(): void {
    const { all, environment } = this.#deps.types;
    const hasRetention = all.some(({ retentionMs }) => retentionMs !== null);
    if (hasRetention && environment.enforcesRetention) this.#sweepAfter(PAUSE_MS.idle);
  }

  stop(): void {
    this.#deps.timers.clear(SWEEP_TIMER);
  }

  #sweepAfter(delayMs: number): void {
    this.#deps.timers.set(SWEEP_TIMER, delayMs, () => this.#sweep());
  }

  #sweep(): void {
    const { types, wallMs } = this.#deps;
    this.#sweepAfter(PAUSE_MS.idle);
    for (const { name: type, retentionMs } of types.all) {
      if (retentionMs === null) continue;
      this.#store.finished(type, wallMs() - retentionMs, MAX_ACTORS, (found) => {
        for (const { name, index } of found)
          if (!this.#queue.isBusy(name)) this.#queue.submit(name, { type: 'expire', index });
        if (found.length === MAX_ACTORS) this.#sweepAfter(PAUSE_MS.busy);
      });
    }
  }
}
