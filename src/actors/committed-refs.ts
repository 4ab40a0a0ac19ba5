import type { AnyEventObject, Observer } from 'xstate';
import type { LiveActor } from './live-actor.ts';
import * as xstate from './xstate-internals.ts';

/** A subscriber of the actor or of a child, or a listener for the events that it emits. */
type Watcher = {
  /** The key of the child; undefined for the actor itself. */
  readonly key: string | undefined;
  readonly observer: Partial<Observer<unknown> & { emit(event: AnyEventObject): void }>;
};

/**
 * Keeps the actor refs that running invocations hold up to date with the committed steps. Each step runs in a new copy
 * of the actor. Without this class, `getSnapshot`, `subscribe`, `on` and `system.get` would show the old copy for ever,
 * and XState's `waitFor` and `toPromise` would never resolve.
 */
export class CommittedRefs {
  readonly #watchers = new Set<Watcher>();
  /** The copy of the actor in which the latest committed step ran; null before the first one. */
  #latest: LiveActor | null = null;

  /**
   * Makes the refs in a copy of the actor read from the latest committed step.
   * @param self the child whose work runs in this copy. It keeps its own snapshot
   */
  connect(live: LiveActor, self?: xstate.Actor): void {
    xstate.redirectSystem(live.root, () => (this.#latest ?? live).root);
    for (const actor of [live.root, ...live.children.keys()]) {
      if (actor === self) continue;
      const key = live.keyOf(actor);
      const getSnapshot = (): xstate.Snapshot => {
        const latest = (this.#latest ?? live).findActor(key);
        const snapshot = xstate.snapshotOf(latest ?? actor);
        return latest === undefined && snapshot.status === 'active'
          ? { ...snapshot, status: 'stopped' }
          : snapshot;
      };
      const subscribe = (next?: unknown, error?: unknown, complete?: unknown) => {
        const observer = (typeof next === 'object' ? next : { next, error, complete }) as Watcher['observer'];
        const snapshot = getSnapshot();
        if (snapshot.status === 'active') return this.#watch({ key, observer });
        if (snapshot.status === 'done') observer.complete?.();
        if (snapshot.status === 'error') observer.error?.(snapshot.error);
        return { unsubscribe() {} };
      };
      const on = (type: string, listener: (event: AnyEventObject) => void) => {
        const emit = (event: AnyEventObject) =>
          type === '*' || type === event.type ? listener(event) : undefined;
        return this.#watch({ key, observer: { emit } });
      };
      Object.assign(actor, { getSnapshot, subscribe, on });
    }
  }

  /**
   * Takes a committed step, and tells the watchers what has happened in it.
   * @param onError takes what a watcher throws
   */
  advance(live: LiveActor, onError: (error: unknown) => void): void {
    this.#latest = live;
    this.connect(live);
    if (this.#watchers.size === 0) return;
    const earlier = [...this.#watchers];
    for (const [actor, kind, value] of live.notifications) {
      const key = live.keyOf(actor);
      for (const watcher of earlier) {
        if (watcher.key !== key || !this.#watchers.has(watcher)) continue;
        if (kind === 'complete' || kind === 'error') this.#watchers.delete(watcher);
        try {
          watcher.observer[kind]?.(value as never);
        } catch (error) {
          onError(error);
        }
      }
    }
  }

  #watch(watcher: Watcher): { unsubscribe(): void } {
    this.#watchers.add(watcher);
    return { unsubscribe: () => void this.#watchers.delete(watcher) };
  }
}
