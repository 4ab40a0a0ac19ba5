import type { AnyEventObject, Observer } from 'xstate';
import type { LiveActor } from './live-actor.ts';
import * as xstate from './xstate-internals.ts';

/** A `subscribe` observer or `on` listener that is registered on an actor or one of its children. */
type Watcher = {
  /** The key of the watched child, or undefined if the top-level actor is watched. */
  readonly key: string | undefined;
  readonly observer: Partial<Observer<unknown> & { emit(event: AnyEventObject): void }>;
};

/**
 * Keeps the actor refs held by running invocations in sync with committed steps. Each step runs in a fresh copy of the
 * actor. Without this class, `getSnapshot`, `subscribe`, `on` and `system.get` would see a stale copy forever, and
 * XState's `waitFor` and `toPromise` would never resolve.
 */
export class CommittedRefs {
  readonly #watchers = new Set<Watcher>();
  /** The in-memory actor that ran the latest committed step, or null until `advance` is first called. */
  #latest: LiveActor | null = null;

  /**
   * Patches the actor refs in `live` so that they always reflect the latest committed step.
   * @param self the invoked child that is running in `live`. Its ref is not patched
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
   * Records `live` as the in-memory actor of the latest committed step, and delivers the snapshots and events from that
   * step to the `subscribe` observers and `on` listeners.
   * @param onError called with any error that an observer or listener throws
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
