import { type Bytes, isInRange, isSingleKey, type KeyRange } from '../../../../../machines/register/index.ts';
import { bisect, invariant } from '../../../../../machines/util/index.ts';
import { estimateSize } from '../../../../core/replica/raft/index.ts';
import { isStorageError } from '../../../../core/storage/index.ts';
import { costOf, SLICE_BUDGET, type Sliced, Slicer } from '../../../../core/util/index.ts';
import type { KeyChange, KeyHistory } from './history.ts';
import { RangeIndex } from './range-index.ts';

/** A watch that catches up gets batches of about this size. A revision is never split. */
const BATCH_BYTES = 256 * 1024;
const CHANGE_OVERHEAD_BYTES = 100;
/** A larger batch reaches the sink in parts. */
const MAX_CHANGES_PER_SEND = 256;
/** The cost of comparing a key with a range. */
const MATCH_COST = 1 / 64;
/** The cost of searching one block of the history for a range. */
const SEARCH_COST = 1 / 4;
/** Sending a value is about this many times as fast as reading it. */
const SEND_SPEEDUP = 4;

export type WatchSink = {
  /** Whether changes come with the values that they have replaced. */
  readonly needsPrevious?: boolean;
  /** False while the client does not read. The watch then waits for `resume`. */
  isReady(): boolean;
  /**
   * Takes the next changes, in order.
   * @param hasMore the last revision continues in the next call, which follows even if the sink is not ready
   */
  send(changes: readonly KeyChange[], hasMore: boolean): void;
  /** Called instead of `send` if the history no longer has the next changes. The watch has then ended. */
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
  /**
   * The sink needs no change up to this revision. While it is synced, it needs none up to `#publishedRevision` either.
   */
  afterRevision: number;
  /** The latest revision that the sink has got in full, or the one after which the watch began. */
  deliveredRevision: number;
  state: 'behind' | 'catchingUp' | 'synced' | 'ended';
};

/**
 * The watches of one node. Nothing is queued for a slow client: it catches up from the history, in slices. So does each
 * watch for which a turn has no time left. A change never delays a watch of other keys.
 */
export class KeyWatches {
  /** Runs the watches that catch up. */
  readonly backlogSlicer = new Slicer();
  /** The synced watches have their own budget for each turn, so that they do not wait for backlogs. */
  readonly deliverySlicer = new Slicer();
  readonly #getHistory: () => KeyHistory;
  /** The synced watchers of single keys, and those of ranges. */
  readonly #keyWatchers = new Map<Bytes, Set<Watcher>>();
  readonly #rangeWatchers = new RangeIndex<Watcher>();
  #publishedRevision = 0;
  #watchCount = 0;
  #matchCount = 0;

  constructor(getHistory: () => KeyHistory) {
    this.#getHistory = getHistory;
  }

  /** The number of open watches. */
  get size(): number {
    return this.#watchCount;
  }

  /** Prepares a watch of the changes after a revision, which may be a future one. `resume` starts it. */
  open(range: KeyRange, afterRevision: number, sink: WatchSink): KeyWatch {
    const watcher: Watcher = {
      range,
      sink,
      afterRevision,
      deliveredRevision: afterRevision,
      state: 'behind',
    };
    this.#watchCount += 1;
    return {
      get isSynced() {
        return watcher.state === 'synced';
      },
      resume: () => this.#resume(watcher),
      cancel: () => this.#end(watcher),
    };
  }

  /** Sends the changes of the entry that was just applied, which has written these keys. */
  publish(keys: readonly Bytes[]): void {
    const history = this.#getHistory();
    const hasNewChanges = this.#watchCount > 0 && history.revision > this.#publishedRevision;
    if (!hasNewChanges) {
      this.#publishedRevision = history.revision;
      return;
    }
    const batches = this.#groupChangesByWatcher(history);
    // An entry cannot pause here, so this searches once for each key or once for each watch, whichever are fewer.
    if (batches === null)
      return this.#postpone(
        keys.length > this.#watchCount ? this.#filterSynced(keys) : this.#takeWatchersOf(keys),
      );
    const postponed: Watcher[] = [];
    for (const [watcher, changes] of batches) {
      if (watcher.state !== 'synced' || watcher.afterRevision >= history.revision) continue;
      if (!this.deliverySlicer.hasTime) postponed.push(watcher);
      else if (watcher.sink.isReady()) this.deliverySlicer.spend(deliver(watcher, changes, false));
      else this.#markBehind(watcher);
    }
    this.#postpone(postponed);
  }

  /**
   * Returns the cost that `publish` has spent on finding the watchers of keys since the last call, as `Sliced` counts
   * it.
   */
  takeCost(): number {
    const cost = Math.floor(MATCH_COST * this.#matchCount);
    this.#matchCount = 0;
    return cost;
  }

  /** Lets each watch catch up by itself, after a snapshot or a restore has replaced the history. */
  resynchronize(): void {
    this.#postpone(this.#listSynced());
  }

  /** Advances to the latest revision, and lets these watchers catch up with it in the background. */
  #postpone(watchers: readonly Watcher[]): void {
    for (const watcher of watchers) if (watcher.state === 'synced') this.#markBehind(watcher);
    this.#publishedRevision = this.#getHistory().revision;
    for (const watcher of watchers) this.#resume(watcher);
  }

  #listSynced(): readonly Watcher[] {
    return [this.#rangeWatchers, ...this.#keyWatchers.values()].flatMap((watchers) => [...watchers]);
  }

  /** Returns the synced watchers of any of these keys. The keys of a deleted range are in order, and sort fast. */
  #filterSynced(keys: readonly Bytes[]): readonly Watcher[] {
    const sortedKeys = keys.toSorted();
    return this.#listSynced().filter(({ range }) => {
      const firstKey = sortedKeys[bisect(0, sortedKeys.length, (at) => sortedKeys[at]! < range.from)];
      return firstKey !== undefined && isInRange(range, firstKey);
    });
  }

  #findSynced(key: Bytes): readonly Watcher[] {
    const watchers = this.#rangeWatchers.find(key);
    for (const watcher of this.#keyWatchers.get(key) ?? []) watchers.push(watcher);
    return watchers;
  }

  /**
   * Marks the watchers of these keys as behind, and returns them. Each leaves the index at its first key, so it is
   * found only once.
   */
  #takeWatchersOf(keys: readonly Bytes[]): readonly Watcher[] {
    const watchers: Watcher[] = [];
    for (const key of keys) {
      for (const watcher of this.#findSynced(key)) {
        this.#markBehind(watcher);
        watchers.push(watcher);
      }
    }
    return watchers;
  }

  /** Returns the unpublished changes of each watcher; null if they are gone, or are too much work for one turn. */
  #groupChangesByWatcher(history: KeyHistory): Map<Watcher, KeyChange[]> | null {
    if (history.floor > this.#publishedRevision) return null;
    const batches = new Map<Watcher, KeyChange[]>();
    let cost = 0;
    for (const link of history.changesBetween(this.#publishedRevision, history.revision)) {
      if (cost > SLICE_BUDGET) return null;
      const watchers = this.#findSynced(link.key);
      this.#matchCount += watchers.length;
      cost += MATCH_COST * (1 + watchers.length);
      if (watchers.length === 0) continue;
      const change = history.read(
        link,
        watchers.some(({ sink }) => sink.needsPrevious),
      );
      cost += costOf(measureChange(change));
      for (const watcher of watchers) {
        batches.getOrInsert(watcher, []).push(change);
      }
    }
    return batches;
  }

  #resume(watcher: Watcher): void {
    if (watcher.state !== 'behind') return;
    watcher.state = 'catchingUp';
    this.backlogSlicer.start(this.#catchUp(watcher), (error) => {
      // In both cases the node has stopped, which ends the streams of its watches.
      if (!isStorageError(error) && !this.backlogSlicer.isStopped) throw error;
    });
  }

  *#catchUp(watcher: Watcher): Sliced {
    const { sink } = watcher;
    while (watcher.state === 'catchingUp') {
      if (watcher.afterRevision < this.#getHistory().floor) {
        this.#end(watcher);
        return sink.onCompacted();
      }
      if (watcher.afterRevision >= this.#publishedRevision) return this.#markSynced(watcher);
      if (!sink.isReady()) {
        // The sink may have ended the watch.
        if (watcher.state === 'catchingUp') watcher.state = 'behind';
        return;
      }
      const changes = yield* this.#takeBatch(watcher);
      for (
        let start = 0;
        start < changes.length && watcher.state === 'catchingUp';
        start += MAX_CHANGES_PER_SEND
      ) {
        const part = changes.slice(start, start + MAX_CHANGES_PER_SEND);
        yield deliver(
          watcher,
          part,
          changes[start + MAX_CHANGES_PER_SEND]?.revision === part.at(-1)?.revision,
        );
      }
    }
  }

  /** Reads a watcher's next revisions, and moves it past them. Reads none if the history loses them meanwhile. */
  *#takeBatch(watcher: Watcher): Sliced<readonly KeyChange[]> {
    const { range, sink, afterRevision } = watcher;
    const history = this.#getHistory();
    const changes: KeyChange[] = [];
    const throughRevision = this.#publishedRevision;
    let bytes = 0;
    for (const links of history.search(range, afterRevision, throughRevision)) {
      for (const link of links) {
        if (history !== this.#getHistory() || !history.has(link)) return [];
        if (bytes >= BATCH_BYTES && link.revision !== changes.at(-1)?.revision) {
          watcher.afterRevision = link.revision - 1;
          return changes;
        }
        const change = history.read(link, sink.needsPrevious === true);
        const size = measureChange(change);
        changes.push(change);
        bytes += size;
        yield costOf(size);
      }
      yield SEARCH_COST;
    }
    watcher.afterRevision = throughRevision;
    return changes;
  }

  #markSynced(watcher: Watcher): void {
    const { range } = watcher;
    watcher.state = 'synced';
    if (isSingleKey(range))
      this.#keyWatchers.set(range.from, (this.#keyWatchers.get(range.from) ?? new Set()).add(watcher));
    else this.#rangeWatchers.add(watcher);
  }

  #markBehind(watcher: Watcher): void {
    watcher.state = 'behind';
    watcher.afterRevision = Math.max(watcher.afterRevision, this.#publishedRevision);
    this.#rangeWatchers.delete(watcher);
    const keyWatchers = this.#keyWatchers.get(watcher.range.from);
    if (keyWatchers?.delete(watcher) && keyWatchers.size === 0) this.#keyWatchers.delete(watcher.range.from);
  }

  #end(watcher: Watcher): void {
    if (watcher.state === 'ended') return;
    this.#markBehind(watcher);
    watcher.state = 'ended';
    this.#watchCount -= 1;
  }
}

/** Sends changes to a watcher's sink, and returns the cost. */
function deliver(watcher: Watcher, changes: readonly KeyChange[], hasMore: boolean): number {
  let latestRevision = watcher.deliveredRevision + 1;
  let cost = 0;
  for (const change of changes) {
    invariant(change.revision >= latestRevision, "a watcher's revisions increase");
    latestRevision = change.revision;
    cost += costOf(measureChange(change) / SEND_SPEEDUP);
  }
  watcher.deliveredRevision = hasMore ? latestRevision - 1 : latestRevision;
  watcher.sink.send(changes, hasMore);
  return cost;
}

function measureChange({ key, previous, current }: KeyChange): number {
  return CHANGE_OVERHEAD_BYTES + key.length + estimateSize(previous?.value) + estimateSize(current?.value);
}
