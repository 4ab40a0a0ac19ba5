import { invariant } from '../../../../machines/assert.ts';
import { type Bytes, isInRange, isSingleKey, type KeyRange } from '../../../../machines/keys/values.ts';
import { estimateSize, unlessDamaged } from '../state-items.ts';
import type { KeyChange, KeyHistory } from './history.ts';

/** A watch that catches up gets batches of about this size. A revision is never split. */
const BATCH_BYTES = 256 * 1024;
const CHANGE_BYTES = 100;

export type WatchSink = {
  /** False while the client does not read. The watch then waits for `resume`. */
  isReady(): boolean;
  /** Takes the changes of one or more whole revisions, in order. */
  send(changes: readonly KeyChange[]): void;
  /** Called instead if the history no longer has the next changes. The watch has then ended. */
  onCompacted(): void;
};

export type KeyWatch = {
  /** Whether the sink has got all changes that this node has applied. */
  readonly isSynced: boolean;
  /** Starts the watch, or continues it once its sink is ready again. */
  resume(): void;
  cancel(): void;
};

type Watcher = {
  readonly range: KeyRange;
  readonly sink: WatchSink;
  /** The sink needs no change up to this revision. While it is synced, it needs none up to `#published` either. */
  after: number;
  /** The revision of the latest change that the sink has got, or the one after which the watch began. */
  delivered: number;
  state: 'behind' | 'synced' | 'ended';
};

/** The watches of one node. Nothing is queued for a slow client: it catches up from the history. */
export class KeyWatches {
  readonly #history: () => KeyHistory;
  /** The synced watchers. */
  readonly #ofKeys = new Map<Bytes, Set<Watcher>>();
  readonly #ofRanges = new Set<Watcher>();
  #published = 0;
  #size = 0;

  constructor(history: () => KeyHistory) {
    this.#history = history;
  }

  /** The number of open watches. */
  get size(): number {
    return this.#size;
  }

  /** Prepares a watch of the changes after a revision, which may be a future one. `resume` starts it. */
  open(range: KeyRange, after: number, sink: WatchSink): KeyWatch {
    const watcher: Watcher = { range, sink, after, delivered: after, state: 'behind' };
    this.#size += 1;
    return {
      get isSynced() {
        return watcher.state === 'synced';
      },
      resume: () => void unlessDamaged(() => this.#catchUp(watcher)),
      cancel: () => this.#end(watcher),
    };
  }

  /** Sends the changes of the entry that was just applied. */
  publish(): void {
    const history = this.#history();
    if (this.#size > 0 && history.revision > this.#published) {
      if (history.floor > this.#published) return this.resynchronize();
      for (const [watcher, changes] of this.#distribute(history)) {
        if (watcher.state !== 'synced' || watcher.after >= history.revision) continue;
        if (watcher.sink.isReady()) deliver(watcher, changes);
        else this.#fallBehind(watcher);
      }
    }
    this.#published = history.revision;
  }

  /** Lets each watch catch up by itself, after the history has moved on by more than one entry. */
  resynchronize(): void {
    const watchers = [this.#ofRanges, ...this.#ofKeys.values()].flatMap((some) => [...some]);
    for (const watcher of watchers) this.#fallBehind(watcher);
    this.#published = this.#history().revision;
    for (const watcher of watchers) this.#catchUp(watcher);
  }

  #distribute(history: KeyHistory): Map<Watcher, KeyChange[]> {
    const batches = new Map<Watcher, KeyChange[]>();
    const add = (watcher: Watcher, change: KeyChange) => {
      const batch = batches.get(watcher);
      if (batch === undefined) batches.set(watcher, [change]);
      else batch.push(change);
    };
    for (const change of history.changes(this.#published, ALL_KEYS)) {
      for (const watcher of this.#ofKeys.get(change.key) ?? []) add(watcher, change);
      for (const watcher of this.#ofRanges) if (isInRange(watcher.range, change.key)) add(watcher, change);
    }
    return batches;
  }

  #catchUp(watcher: Watcher): void {
    const { range, sink } = watcher;
    const history = this.#history();
    while (watcher.state === 'behind') {
      if (watcher.after < history.floor) {
        this.#end(watcher);
        return sink.onCompacted();
      }
      if (watcher.after >= history.revision) return this.#markSynced(watcher);
      if (!sink.isReady()) return;
      const batch = takeBatch(history.changes(watcher.after, range));
      watcher.after = batch.through ?? history.revision;
      if (batch.changes.length > 0) deliver(watcher, batch.changes);
    }
  }

  #markSynced(watcher: Watcher): void {
    const { range } = watcher;
    watcher.state = 'synced';
    if (isSingleKey(range))
      this.#ofKeys.set(range.from, (this.#ofKeys.get(range.from) ?? new Set()).add(watcher));
    else this.#ofRanges.add(watcher);
  }

  #fallBehind(watcher: Watcher): void {
    watcher.state = 'behind';
    watcher.after = Math.max(watcher.after, this.#published);
    this.#ofRanges.delete(watcher);
    const others = this.#ofKeys.get(watcher.range.from);
    if (others?.delete(watcher) && others.size === 0) this.#ofKeys.delete(watcher.range.from);
  }

  #end(watcher: Watcher): void {
    if (watcher.state === 'ended') return;
    this.#fallBehind(watcher);
    watcher.state = 'ended';
    this.#size -= 1;
  }
}

function deliver(watcher: Watcher, changes: readonly KeyChange[]): void {
  const before = watcher.delivered;
  for (const { revision } of changes) {
    invariant(revision > before && revision >= watcher.delivered, "a watcher's revisions increase");
    watcher.delivered = revision;
  }
  watcher.sink.send(changes);
}

const ALL_KEYS: KeyRange = { from: '', to: null };

/** Takes the first revisions. The batch has all changes up to `through`, which is null if no change is left. */
function takeBatch(all: Iterable<KeyChange>): {
  readonly changes: KeyChange[];
  readonly through: number | null;
} {
  const changes: KeyChange[] = [];
  let bytes = 0;
  for (const change of all) {
    const { revision, key, previous, current } = change;
    if (bytes >= BATCH_BYTES && revision !== changes.at(-1)?.revision)
      return { changes, through: revision - 1 };
    changes.push(change);
    bytes += CHANGE_BYTES + key.length + estimateSize(previous?.value) + estimateSize(current?.value);
  }
  return { changes, through: null };
}
