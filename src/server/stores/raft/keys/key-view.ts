import {
  type Bytes,
  isSingleKey,
  type KeyRange,
  type KeyValue,
} from '../../../../../machines/register/index.ts';
import type { Json } from '../../../../../machines/util/index.ts';
import type { ItemReader } from '../../../../core/replica/raft/index.ts';
import {
  type KeyEntry,
  loadKey,
  loadValue,
  type PageView,
  peekValue,
} from '../../../../core/replica/raft/registers/index.ts';
import { merged, type Sliced } from '../../../../core/util/index.ts';
import { decodeKey, type KeyItem, valueIdOf } from '../../../../core/wire/index.ts';
import type { KeyHistory } from './history.ts';

/** Thrown by a read of a past revision that the history does not have, or has dropped during the read. */
export class CompactedError extends Error {
  override readonly name = 'CompactedError';
}

/** Lets a scan pause. No key is empty, so this hides none. */
const PAUSE: KeyEntry = ['', undefined];

/** Reads the keys as they are at one revision, or were before it. */
export class KeyView {
  /** The revision of the latest change to a key. Before the first change it is 1, as in etcd. */
  readonly revision: number;
  readonly #latestChangeRevision: number;
  readonly #items: ItemReader;
  readonly #pages: PageView;
  readonly #getHistory: () => KeyHistory;

  /**
   * @param items like `pages`, they must not change while the view is in use
   * @param getHistory returns the node's history, which may advance while the view is in use
   */
  constructor(items: ItemReader, pages: PageView, getHistory: () => KeyHistory) {
    this.#latestChangeRevision = getHistory().revision;
    this.revision = Math.max(1, this.#latestChangeRevision);
    this.#items = items;
    this.#pages = pages;
    this.#getHistory = getHistory;
  }

  get oldestReadable(): number {
    return Math.min(this.revision, this.#getHistory().oldestReadable);
  }

  /** Yields the keys of a range in order, without their large values. The caller may pause. @throws CompactedError */
  walk(range: KeyRange, revision = this.revision): Iterable<KeyEntry> {
    const currentKeys = this.#pages.walk(range);
    return revision < this.#latestChangeRevision
      ? merged([this.#walkReplacedItems(range, revision), currentKeys])
      : currentKeys;
  }

  find(key: Bytes): KeyItem | undefined {
    return this.#pages.find(key);
  }

  /** Reads the value of a key that `walk` has found. */
  load(key: Bytes, item: KeyItem): KeyValue {
    return loadKey(this.#items, key, item);
  }

  /** Reads only the value of a key. A string of bytes may come as those bytes, which the next read overwrites. */
  peekValue(item: KeyItem): Json | Uint8Array {
    const id = valueIdOf(item);
    return id === undefined || decodeKey(item).encoding === null
      ? loadValue(this.#items, item)
      : peekValue(this.#items, id);
  }

  /** @throws CompactedError */
  *count(range: KeyRange, revision = this.revision): Sliced<number> {
    if (isSingleKey(range))
      return [...this.walk(range, revision)].filter(([, item]) => item !== undefined).length;
    const growth =
      revision < this.#latestChangeRevision
        ? this.#historyAt(revision).measureGrowth(range, revision, this.#latestChangeRevision)
        : 0;
    return (yield* this.#pages.count(range)) - growth;
  }

  /** Yields the keys that have changed after `revision`, each with its item at that revision. */
  *#walkReplacedItems({ from, to }: KeyRange, revision: number): Iterable<KeyEntry> {
    const history = this.#historyAt(revision);
    let nextKey = from;
    for (const link of history.walkFirstChanges({ from, to }, revision, this.#latestChangeRevision)) {
      // A snapshot has replaced the history during a pause.
      if (this.#historyAt(revision) !== history)
        return yield* this.#walkReplacedItems({ from: nextKey, to }, revision);
      if (link !== null) nextKey = `${link.key}\0`;
      yield link === null ? PAUSE : [link.key, history.readReplaced(link)];
    }
    this.#historyAt(revision);
  }

  #historyAt(revision: number): KeyHistory {
    const history = this.#getHistory();
    if (revision >= history.oldestReadable) return history;
    throw new CompactedError(`revision ${revision} is compacted; the oldest is ${history.oldestReadable}`);
  }
}
