import { invariant } from '../../../../machines/assert.ts';
import { type Bytes, isInRange, isSingleKey, type KeyRange } from '../../../../machines/keys/values.ts';
import { costOf, SLICE_COST, type Sliced, Slicer } from '../../../util/sliced.ts';
import { estimateSize, isCorruption } from '../state-items.ts';
import { type KeyChange, type KeyHistory, partitionPoint } from './history.ts';
import { RangeIndex } from './range-index.ts';

/** A watch that catches up gets batches of about this size. A revision is never split. */
const BATCH_BYTES = 256 * 1024;
const CHANGE_BYTES = 100;
/** A larger batch reaches the sink in parts. */
const PART_CHANGES = 256;
/** The cost of comparing a key with a range. */
const MATCH_COST = 1 / 64;
/** The cost of searching one block of the history for a range. */
const SEARCH_COST = 1 / 4;
/** Sending a value is about so many times as fast as reading it. */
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
  /** The latest revision that the sink has got in full, or the one after which the watch began. */
  delivered: number;
  state: 'behind' | 'catchingUp' | 'synced' | 'ended';
};

/**
 * The watches of one node. Nothing is queued for a slow client: it catches up from the history, in slices. So does
 * each watch for which a turn has no time left. A change never puts a watch of other keys behind.
 */
export class KeyWatches {
  /** Runs the watches that catch up. */
  readonly backlogs = new Slicer();
  /** The synced watches have their own budget for each turn, so that they do not wait for backlogs. */
  readonly deliveries = new Slicer();
  readonly #history: () => KeyHistory;
  /** The synced watchers. */
  readonly #ofKeys = new Map<Bytes, Set<Watcher>>();
  readonly #ofRanges = new RangeIndex<Watcher>();
  #published = 0;
  #size = 0;
  #matches = 0;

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
      resume: () => this.#resume(watcher),
      cancel: () => this.#end(watcher),
    };
  }

  /** Sends the changes of the entry that was just applied, which has written these keys. */
  publish(keys: readonly Bytes[]): void {
    const history = this.#history();
    const hasNews = this.#size > 0 && history.revision > this.#published;
    if (!hasNews) {
      this.#published = history.revision;
      return;
    }
    const batches = this.#distribute(history);
    // An entry cannot pause here, so this searches once for each key or once for each watch, whichever are fewer.
    if (batches === null)
      return this.#postpone(keys.length > this.#size ? this.#filterSynced(keys) : this.#takeWatchersOf(keys));
    const postponed: Watcher[] = [];
    for (const [watcher, changes] of batches) {
      if (watcher.state !== 'synced' || watcher.after >= history.revision) continue;
      if (!this.deliveries.hasTime) postponed.push(watcher);
      else if (watcher.sink.isReady()) this.deliveries.spend(deliver(watcher, changes, false));
      else this.#fallBehind(watcher);
    }
    this.#postpone(postponed);
  }

  /** Returns what `publish` has spent on finding the watchers of keys since the last call, as `Sliced` counts it. */
  takeCost(): number {
    const cost = Math.floor(MATCH_COST * this.#matches);
    this.#matches = 0;
    return cost;
  }

  /** Lets each watch catch up by itself, after a snapshot or a restore has replaced the history. */
  resynchronize(): void {
    this.#postpone(this.#listSynced());
  }

  /** Moves on to the latest revision, with which these watchers must then catch up. */
  #postpone(watchers: readonly Watcher[]): void {
    for (const watcher of watchers) if (watcher.state === 'synced') this.#fallBehind(watcher);
    this.#published = this.#history().revision;
    for (const watcher of watchers) this.#resume(watcher);
  }

  #listSynced(): readonly Watcher[] {
    return [this.#ofRanges, ...this.#ofKeys.values()].flatMap((some) => [...some]);
  }

  /** Returns the synced watchers of any of these keys. The keys of a deleted range are in order, and sort fast. */
  #filterSynced(keys: readonly Bytes[]): readonly Watcher[] {
    const sorted = keys.toSorted();
    return this.#listSynced().filter(({ range }) => {
      const first = sorted[partitionPoint(sorted, (key) => key < range.from)];
      return first !== undefined && isInRange(range, first);
    });
  }

  #findSynced(key: Bytes): readonly Watcher[] {
    const watchers = this.#ofRanges.find(key);
    for (const watcher of this.#ofKeys.get(key) ?? []) watchers.push(watcher);
    return watchers;
  }

  /** Puts the watchers of these keys behind. Each leaves the index at its first key, so it is found only once. */
  #takeWatchersOf(keys: readonly Bytes[]): readonly Watcher[] {
    const taken: Watcher[] = [];
    for (const key of keys) {
      for (const watcher of this.#findSynced(key)) {
        this.#fallBehind(watcher);
        taken.push(watcher);
      }
    }
    return taken;
  }

  /** Returns the unpublished changes of each watcher; null if they are gone, or are too much work for one turn. */
  #distribute(history: KeyHistory): Map<Watcher, KeyChange[]> | null {
    if (history.floor > this.#published) return null;
    const batches = new Map<Watcher, KeyChange[]>();
    let cost = 0;
    for (const link of history.between(this.#published, history.revision)) {
      if (cost > SLICE_COST) return null;
      const watchers = this.#findSynced(link.key);
      this.#matches += watchers.length;
      cost += MATCH_COST * (1 + watchers.length);
      if (watchers.length === 0) continue;
      const change = history.read(
        link,
        watchers.some(({ sink }) => sink.needsPrevious),
      );
      cost += costOf(measure(change));
      for (const watcher of watchers) {
        const batch = batches.get(watcher);
        if (batch === undefined) batches.set(watcher, [change]);
        else batch.push(change);
      }
    }
    return batches;
  }

  #resume(watcher: Watcher): void {
    if (watcher.state !== 'behind') return;
    watcher.state = 'catchingUp';
    this.backlogs.start(this.#catchUp(watcher), (error) => {
      // In both cases the node has stopped, which ends the streams of its watches.
      if (!isCorruption(error) && !this.backlogs.isStopped) throw error;
    });
  }

  *#catchUp(watcher: Watcher): Sliced {
    const { sink } = watcher;
    while (watcher.state === 'catchingUp') {
      if (watcher.after < this.#history().floor) {
        this.#end(watcher);
        return sink.onCompacted();
      }
      if (watcher.after >= this.#published) return this.#markSynced(watcher);
      if (!sink.isReady()) {
        // The sink may have ended the watch.
        if (watcher.state === 'catchingUp') watcher.state = 'behind';
        return;
      }
      const changes = yield* this.#takeBatch(watcher);
      for (let start = 0; start < changes.length && watcher.state === 'catchingUp'; start += PART_CHANGES) {
        const part = changes.slice(start, start + PART_CHANGES);
        yield deliver(watcher, part, changes[start + PART_CHANGES]?.revision === part.at(-1)?.revision);
      }
    }
  }

  /** Reads a watcher's next revisions, and moves it past them. Reads none if the history loses them meanwhile. */
  *#takeBatch(watcher: Watcher): Sliced<readonly KeyChange[]> {
    const { range, sink, after } = watcher;
    const history = this.#history();
    const changes: KeyChange[] = [];
    const through = this.#published;
    let bytes = 0;
    for (const links of history.search(range, after, through)) {
      for (const link of links) {
        if (history !== this.#history() || !history.has(link)) return [];
        if (bytes >= BATCH_BYTES && link.revision !== changes.at(-1)?.revision) {
          watcher.after = link.revision - 1;
          return changes;
        }
        const change = history.read(link, sink.needsPrevious === true);
        const size = measure(change);
        changes.push(change);
        bytes += size;
        yield costOf(size);
      }
      yield SEARCH_COST;
    }
    watcher.after = through;
    return changes;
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

/** Sends changes to a watcher's sink, and returns the cost. */
function deliver(watcher: Watcher, changes: readonly KeyChange[], hasMore: boolean): number {
  let latest = watcher.delivered + 1;
  let cost = 0;
  for (const change of changes) {
    invariant(change.revision >= latest, "a watcher's revisions increase");
    latest = change.revision;
    cost += costOf(measure(change) / SEND_SPEEDUP);
  }
  watcher.delivered = hasMore ? latest - 1 : latest;
  watcher.sink.send(changes, hasMore);
  return cost;
}

function measure({ key, previous, current }: KeyChange): number {
  return CHANGE_BYTES + key.length + estimateSize(previous?.value) + estimateSize(current?.value);
}
