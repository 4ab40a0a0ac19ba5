import type { AnyEventObject, Observer } from 'xstate';
import { replaceObjects } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { createThrowingStub } from '../model/values.ts';
import * as xstate from '../model/xstate.ts';
import type { LiveActor } from '../step/live-actor.ts';

/** A `subscribe` observer or `on` listener that is registered on an actor or one of its children. */
type Watcher = {
  /** The key of the watched child, or undefined if the top-level actor is watched. */
  readonly key: string | undefined;
  readonly observer: Partial<Observer<unknown> & { emit(event: AnyEventObject): void }>;
  readonly view?: AttemptView | undefined;
};

/**
 * Keeps the actor refs held by running invocations in sync with committed steps. Each step runs in a fresh copy of the
 * actor. Without this class, `getSnapshot`, `subscribe`, `on` and `system.get` would see a stale copy forever, and
 * XState's `waitFor` and `toPromise` would never resolve.
 */
export class CommittedRefs {
  readonly #watchers = new Set<Watcher>();
  /** The in-memory actor that ran the latest committed step, or null until `advance` is first called. */
  #latestCopy: LiveActor | null = null;
  /** The copies of invocations that still read from their own rows, because there is no `#latestCopy` yet. */
  readonly #copiesWithRows: WeakRef<LiveActor>[] = [];

  /**
   * Patches the actor refs in `live` so that they always reflect the latest committed step. Methods that would only
   * change the copy throw instead.
   * @param self the invoked child that is running in `live`. Its emitted events reach listeners in all copies
   */
  connect(live: LiveActor, self?: xstate.Actor): void {
    const view = self && new AttemptView(live);
    const refuse = (method: string) =>
      createThrowingStub(
        () => new Error(`${method} does not work in an invocation of ${live.name}; send it an event`),
      );
    const listAll = () => live.withOwnRefs(xstate.listRegistered((this.#latestCopy ?? live).root));
    xstate.redirectSystem(live.root, listAll, refuse);
    self?.on('*', (event) => this.#emit(self.sessionId, event));
    // An invocation can run for days, and must not keep an old row of its actor in memory.
    if (this.#latestCopy === null) this.#copiesWithRows.push(new WeakRef(live));
    else if (live !== this.#latestCopy) live.stored?.release();
    live.forEachRef((actor) => {
      const key = live.keyOf(actor);
      const getSnapshot = (): xstate.Snapshot => {
        const latest = (this.#latestCopy ?? live).findActor(key);
        if (latest !== undefined && actor !== self) {
          const current = xstate.snapshotOf(latest);
          return view === undefined || latest === actor ? current : view.showSnapshot(current);
        }
        const ownSnapshot = xstate.snapshotOf(actor);
        const snapshot = latest === undefined ? ownSnapshot : xstate.snapshotOf(latest);
        // A cancelled attempt must see its own status as stopped, even if a retry keeps the invocation active.
        if (actor === self)
          return snapshot.status === 'active' && ownSnapshot.status !== 'active' ? ownSnapshot : snapshot;
        return ownSnapshot.status === 'active' ? { ...ownSnapshot, status: 'stopped' } : snapshot;
      };
      const getPersistedSnapshot = (options?: unknown) =>
        actor.logic.getPersistedSnapshot(getSnapshot() as never, options);
      const subscribe = (next?: unknown, error?: unknown, complete?: unknown) => {
        const observer = (typeof next === 'object' ? next : { next, error, complete }) as Watcher['observer'];
        const snapshot = getSnapshot();
        if (snapshot.status === 'active') return this.#watch({ key, observer, view });
        if (snapshot.status === 'done') observer.complete?.();
        if (snapshot.status === 'error') observer.error?.(snapshot.error);
        return { unsubscribe() {} };
      };
      const on = (type: string, listener: (event: AnyEventObject) => void) => {
        const emit = (event: AnyEventObject) =>
          type === '*' || type === event.type ? listener(live.withOwnRefs(event)) : undefined;
        return this.#watch({ key, observer: { emit } });
      };
      Object.assign(actor, { getSnapshot, getPersistedSnapshot, subscribe, on, stop: refuse('stop') });
    });
  }

  /**
   * Records `live` as the in-memory actor of the latest committed step, and delivers the snapshots and events from that
   * step to the `subscribe` observers and `on` listeners.
   * @param onError called with any error that an observer or listener throws
   */
  advance(live: LiveActor, onError: (error: unknown) => void): void {
    this.#latestCopy = live;
    for (const copy of this.#copiesWithRows.splice(0)) copy.deref()?.stored?.release();
    this.connect(live);
    if (this.#watchers.size === 0) return;
    const existingWatchers = [...this.#watchers];
    for (const [actor, kind, value] of live.notifications) {
      const key = live.keyOf(actor);
      for (const watcher of existingWatchers) {
        if (watcher.key !== key || !this.#watchers.has(watcher)) continue;
        if (kind === 'complete' || kind === 'error') this.#watchers.delete(watcher);
        try {
          const snapshot = kind === 'next' ? watcher.view?.showSnapshot(value as xstate.Snapshot) : undefined;
          watcher.observer[kind]?.((snapshot ?? value) as never);
        } catch (error) {
          onError(error);
        }
      }
    }
  }

  #emit(key: string, event: AnyEventObject): void {
    for (const watcher of [...this.#watchers]) if (watcher.key === key) watcher.observer.emit?.(event);
  }

  #watch(watcher: Watcher): { unsubscribe(): void } {
    this.#watchers.add(watcher);
    return { unsubscribe: () => void this.#watchers.delete(watcher) };
  }
}

/** Whether an object of a committed step contains a ref. All attempts share the result of one traversal. */
const refHolders = new WeakMap<object, boolean>();

/**
 * Shows one attempt the values of later steps with its own refs, so that it cannot send through them once it has been
 * abandoned. Refs are replaced as they are read: each of 1,000 attempts may read a snapshot that has 1,000 of them.
 */
class AttemptView {
  readonly #live: LiveActor;
  #wrappers: WeakMap<object, object> | undefined;

  constructor(live: LiveActor) {
    this.#live = live;
  }

  showSnapshot(snapshot: xstate.Snapshot): xstate.Snapshot {
    // Record that `children` holds refs without searching it, because a search would create a ref for each child.
    if (isFields(snapshot.children)) refHolders.set(snapshot, true).set(snapshot.children, true);
    return this.#withOwnRefs(snapshot);
  }

  #withOwnRefs<T>(value: T): T {
    if (typeof value !== 'object' || value === null || !this.#holdsRef(value)) return value;
    this.#wrappers ??= new WeakMap();
    return this.#wrappers.getOrInsertComputed(value, () => this.#wrap(value)) as T;
  }

  #holdsRef(value: object): boolean {
    return (
      refHolders.getOrInsertComputed(
        value,
        () => replaceObjects(value, (object) => this.#live.addressOf(object) ?? object) !== value,
      ) === true
    );
  }

  #wrap(value: object): object {
    // A proxy cannot change what a collection or a frozen object returns.
    const isOpaque = value instanceof Map || value instanceof Set || Object.isFrozen(value);
    if (isOpaque || this.#live.addressOf(value) !== undefined) return this.#live.withOwnRefs(value);
    return new Proxy(value, { get: (holder, name) => this.#withOwnRefs(Reflect.get(holder, name)) });
  }
}
