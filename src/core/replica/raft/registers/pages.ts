import {
  type Bytes,
  isInRange,
  isSingleKey,
  type KeyRange,
} from '../../../../../machines/register/values.ts';
import { invariant } from '../../../../../machines/util/assert.ts';
import { createCorruptionError } from '../../../storage/storage-error.ts';
import { fmix32, hash } from '../../../util/hash.ts';
import type { Sliced } from '../../../util/sliced.ts';
import { type SortedMap, sortedMap } from '../../../util/sorted-map.ts';
import type { KeyItem } from '../../../wire/key-item.ts';
import { encodeRecord, type KeyPage, PageReader } from '../../../wire/key-page.ts';
import { isKeyPage } from '../../../wire/key-shapes.ts';
import { type ItemReader, type StateItems, walkItems } from '../state-items.ts';
import type { KeyEntry } from './key-items.ts';

/**
 * The first part of the names of pages. The state item `page/KEY` holds the string keys from KEY up to the start of the
 * next page. The first page starts at the empty key.
 */
const TABLE_NAME = 'page';
export const PAGE_PREFIX = `${TABLE_NAME}/`;
export type PageItem = readonly [unused: 0, page: KeyPage];

/**
 * A part of the stored index of pages. The item `page-index/KEY` lists the first key and the number of keys of
 * consecutive pages, from the page that starts at KEY. A node reads all these groups when it starts.
 */
type GroupItem = readonly [starts: readonly Bytes[], counts: readonly number[]];
/** The average size of a group in the stored index: `pages` pages, or fewer if their first keys exceed `keyLength`. */
const GROUP_SIZE = { pages: 64, keyLength: 4096 } as const;

/**
 * The maximum number of keys in a page. Like the other page limits, it determines the replicated state, so it must be
 * the same on all nodes.
 */
export const MAX_KEYS_PER_PAGE = 80;
/**
 * The length above which a page of keys is split. With its name, a page of this length fits into two 4 KiB pages of the
 * database. The database rounds sizes up, so with a lower limit each half of a split page would take twice its size.
 */
const PAGE_LENGTH = 7900;
/**
 * A higher length limit for pages with few keys: with fewer than `keys` keys, a page may grow to `length`. Long keys
 * would otherwise need so many pages that the in-memory index of pages would be nearly as large as the keys.
 */
export const LONG_PAGE = { keys: 16, length: 8 * PAGE_LENGTH } as const;
/**
 * A page is merged with a neighbour when both its number of keys and its length fall below this share of their limits.
 */
const MIN_FILL = 1 / 3;
/** The number of pages after which `PageView.count` yields, so that counting a large range can pause. */
const PAGES_PER_STEP = 256;

/**
 * A page's entry in the in-memory index: its lowest possible key, the name of its item, and its number of keys. An
 * entry is immutable, because clones of the index share it.
 */
type PageEntry = { readonly start: Bytes; readonly name: string; readonly count: number };
type PageIndex = SortedMap<PageEntry>;

const EMPTY_PAGE = new PageReader('');

/**
 * A read-only view of the string keys in the live state, or in a frozen copy of it. It finds, lists and counts keys.
 */
export class PageView {
  readonly #items: ItemReader;
  readonly #index: PageIndex;
  /** The reader of the most recently used page. It is kept because one operation searches a page several times. */
  #reader = EMPTY_PAGE;

  constructor(items: ItemReader, index: PageIndex) {
    this.#items = items;
    this.#index = index;
  }

  find(key: Bytes): KeyItem | undefined {
    const reader = this.read(this.locate(key));
    const record = reader.countBelow(key);
    return reader.hasKeyAt(record, key) ? reader.itemAt(record) : undefined;
  }

  /** Yields the keys of a range in order. The caller may pause between them. */
  walk(range: KeyRange): Iterable<KeyEntry> {
    return isSingleKey(range) ? [[range.from, this.find(range.from)]] : this.#walkPages(range);
  }

  /** Counts the keys in a range. It reads only the first and the last page, because the index has the other counts. */
  *count({ from, to }: KeyRange): Sliced<number> {
    if (to !== null && to <= from) return 0;
    const first = this.locate(from);
    const last = to === null ? null : this.locate(to);
    let total = last === null ? 0 : this.read(last).countBelow(to!);
    let pageCount = 0;
    for (const entry of this.#index.values(first.start)) {
      if (entry === last) break;
      total += entry.count;
      pageCount += 1;
      if (pageCount % PAGES_PER_STEP === 0) yield 1;
    }
    return total - this.read(first).countBelow(from);
  }

  /** Returns the page that has this key, or would have it. */
  locate(key: Bytes): PageEntry {
    return this.#index.getPairOrNextLower(key)![1];
  }

  /**
   * Returns a reader for the keys of a page.
   * @throws StorageError if the page is corrupt or missing
   */
  read({ name, count }: PageEntry): PageReader {
    if (count === 0) return EMPTY_PAGE;
    const page = this.#items.get<PageItem>(name)?.[1];
    if (page === undefined)
      throw this.#items.reportCorruption(
        createCorruptionError(`state item ${JSON.stringify(name)} is missing`),
      );
    if (page !== this.#reader.page) this.#reader = new PageReader(page);
    return this.#reader;
  }

  *#walkPages({ from, to }: KeyRange): Iterable<KeyEntry> {
    for (const entry of this.#index.values(this.locate(from).start)) {
      if (to !== null && entry.start >= to) return;
      const reader = this.read(entry);
      const end = to === null ? reader.count : reader.countBelow(to);
      for (let record = reader.countBelow(from); record < end; record += 1)
        yield [reader.keyAt(record), reader.itemAt(record)];
    }
  }
}

/**
 * Stores the string keys in sorted pages, like the leaves of a B+ tree whose inner nodes are in memory. Each page is
 * one item of the replicated state. So lists, deletions and checkpoints pay the cost of an item once for dozens of
 * keys.
 */
export class KeyPages {
  /** The size of the pages that have changed since the last `flush`. A short write can change a whole page. */
  changedBytes = 0;
  keyCount = 0;
  readonly #items: StateItems;
  readonly #maxKeys: number;
  readonly #pagePrefix: string;
  readonly #groupPrefix: string;
  readonly #index: PageIndex = sortedMap();
  readonly #view: PageView;
  /** The index that readers see while `isolate` is paused, without the unfinished work's writes; otherwise null. */
  #visibleIndex: PageIndex | null = null;
  readonly #groupStarts = sortedMap<null>();
  /**
   * The pages that have changed since the last `flush`, by their start key. The value is true if the page's number of
   * keys has changed too, so that the stored index must be updated.
   */
  readonly #changedPages = new Map<Bytes, boolean>();

  /**
   * Creates an empty table of keys.
   * @param tableName the prefix of the names of the state items in which the table is stored
   */
  constructor(items: StateItems, maxKeys: number, tableName = TABLE_NAME) {
    this.#items = items;
    this.#maxKeys = maxKeys;
    this.#pagePrefix = `${tableName}/`;
    this.#groupPrefix = `${tableName}-index/`;
    this.#view = new PageView(items, this.#index);
    this.#index.set('', { start: '', name: this.#pagePrefix, count: 0 });
    this.#groupStarts.set('', null);
  }

  /** Fills the empty index from a checkpoint. */
  *load(source: ItemReader): Sliced {
    for (const [name, group] of walkItems<GroupItem>(source, this.#groupPrefix)) {
      const [starts, counts] = group ?? [[], []];
      if (group !== undefined) this.#groupStarts.set(name.slice(this.#groupPrefix.length), null);
      for (const [i, start] of starts.entries())
        this.#index.set(start, { start, name: this.#pagePrefix + start, count: counts[i]! });
      this.keyCount += counts.reduce((sum, count) => sum + count, 0);
      yield 1 + starts.length;
    }
  }

  /** A view of the current keys. It is valid only until the next write. */
  get liveView(): PageView {
    return this.#visibleIndex === null ? this.#view : new PageView(this.#items, this.#visibleIndex);
  }

  /** Returns a point-in-time view of the keys, in constant time. `items` must be a view that has just been frozen. */
  freeze(items: ItemReader): PageView {
    return new PageView(items, (this.#visibleIndex ?? this.#index).clone());
  }

  /**
   * Runs work that may pause, and hides its changes to the index from readers until it ends. It must run within
   * `StateItems.isolate`, which hides the changes to the pages themselves.
   */
  *isolate(work: Sliced): Sliced {
    const visibleIndex = this.#index.clone();
    let isDone = false;
    try {
      for (const cost of work) {
        this.#visibleIndex = visibleIndex;
        yield cost;
        this.#visibleIndex = null;
      }
      isDone = true;
    } finally {
      this.#visibleIndex = isDone ? null : visibleIndex;
    }
  }

  set(key: Bytes, item: KeyItem): void {
    const entry = this.#view.locate(key);
    const reader = this.#view.read(entry);
    const record = reader.countBelow(key);
    const isNew = !reader.hasKeyAt(record, key);
    const page = reader.splice(record, isNew ? record : record + 1, encodeRecord(key, item));
    if (page.length < reader.page.length) this.#storeOrMerge(entry, page, entry.count);
    else this.#storeOrSplit(entry, page, entry.count + Number(isNew));
  }

  /**
   * Deletes keys, all of which must exist. Consecutive keys in one page are removed with a single write of that page.
   * @returns the length of each page that was written
   */
  delete(keys: readonly Bytes[]): number[] {
    const pageLengths: number[] = [];
    for (let next = 0; next < keys.length;) {
      const entry = this.#view.locate(keys[next]!);
      const reader = this.#view.read(entry);
      const first = reader.countBelow(keys[next]!);
      let end = first;
      for (; next < keys.length && reader.hasKeyAt(end, keys[next]!); next += 1) end += 1;
      invariant(end > first, 'a deleted key exists', () => keys[next]);
      const page = reader.splice(first, end, '');
      pageLengths.push(this.#storeOrMerge(entry, page, entry.count - (end - first)));
    }
    return pageLengths;
  }

  /**
   * Returns a function that estimates how many bytes of pages a log entry will rewrite. Call that function with each
   * key that the entry changes. It returns the size of the key's page, or 0 if it has already counted that page. A
   * short page counts as a full one, because it may be merged with a neighbour. The function is valid until the next
   * write.
   */
  createPageMeter(): (key: Bytes) => number {
    const countedPages = new Set<PageEntry>();
    let previousPage: KeyRange | undefined;
    return (key) => {
      if (previousPage !== undefined && isInRange(previousPage, key)) return 0;
      const entry = this.#view.locate(key);
      previousPage = { from: entry.start, to: this.#index.nextHigherKey(entry.start) ?? null };
      if (countedPages.has(entry)) return 0;
      countedPages.add(entry);
      return Math.max(PAGE_LENGTH, this.#view.read(entry).page.length);
    };
  }

  /** Removes the page with this name, without reading it. */
  removePage(name: string): void {
    this.#store(this.#view.locate(name.slice(this.#pagePrefix.length)), '', 0);
  }

  /** Writes the changes of the index to the replicated state. Call it before a checkpoint. */
  flush(): void {
    const changedStarts = [...this.#changedPages].flatMap(([start, isChanged]) => (isChanged ? [start] : []));
    this.#changedPages.clear();
    this.changedBytes = 0;
    const changedGroups = new Set<Bytes>();
    const newOrRemovedGroups = changedStarts.filter((start) => start !== '' && beginsGroup(start));
    for (const start of newOrRemovedGroups) {
      if (this.#index.has(start)) this.#groupStarts.set(start, null);
      else if (this.#groupStarts.delete(start)) this.#items.set(this.#groupPrefix + start, undefined);
    }
    for (const start of newOrRemovedGroups) changedGroups.add(this.#groupStarts.nextLowerKey(start)!);
    for (const start of changedStarts)
      changedGroups.add(this.#groupStarts.getPairOrNextLower(start)?.[0] ?? '');
    for (const start of changedGroups) this.#storeGroup(start);
  }

  /**
   * Checks the invariants of the pages and their index. It reads all pages, and must not run within an entry.
   * @throws InvariantViolation
   */
  validate(): void {
    const entries = this.#index.valuesArray();
    const storedNames = Array.from(this.#items.scan(this.#pagePrefix), ([name]) => name);
    const indexedNames = entries.flatMap(({ name, count }) => (count === 0 ? [] : [name]));
    invariant(entries[0]?.start === '', 'the first page begins at the empty key');
    invariant(
      JSON.stringify(storedNames) === JSON.stringify(indexedNames),
      'the index lists exactly the stored pages',
      () => ({ storedNames, indexedNames }),
    );
    for (const [i, entry] of entries.entries()) {
      const { start, count } = entry;
      const reader = this.#view.read(entry);
      const nextStart = entries[i + 1]?.start;
      invariant(count > 0 || start === '', 'only the first page may be empty', () => start);
      invariant(reader.count === count, 'the index has the number of keys of each page', () => start);
      invariant(isKeyPage(reader.page, start), 'the keys of a page ascend from its start', () => start);
      invariant(
        nextStart === undefined || reader.countBelow(nextStart) === count,
        'the keys of a page are below the next page',
        () => start,
      );
      invariant(this.#fitsOnePage(reader.page, count), 'a page is within its limits', () => start);
    }
    invariant(
      entries.reduce((sum, { count }) => sum + count, 0) === this.keyCount,
      'the number of keys is that of all pages',
    );
    if (this.#changedPages.size === 0) this.#validateGroups(entries);
  }

  #validateGroups(entries: readonly PageEntry[]): void {
    const groups = Array.from(this.#items.scan<GroupItem>(this.#groupPrefix), ([, group]) => group);
    const listed = groups.flatMap(([starts, counts]) => starts.map((start, i) => [start, counts[i]]));
    // A store that has never had a key has stored no index, although its empty first page is in the in-memory one.
    if (listed.length === 0) listed.push(['', 0]);
    invariant(
      JSON.stringify(listed) === JSON.stringify(entries.map(({ start, count }) => [start, count])),
      'after a flush, the stored groups list each page once',
    );
  }

  #storeGroup(groupStart: Bytes): void {
    const end = this.#groupStarts.nextHigherKey(groupStart);
    const starts: Bytes[] = [];
    const counts: number[] = [];
    for (const { start, count } of this.#index.values(groupStart)) {
      if (start === end) break;
      starts.push(start);
      counts.push(count);
    }
    this.#items.set(this.#groupPrefix + groupStart, [starts, counts] satisfies GroupItem);
  }

  #fitsOnePage(page: KeyPage, count: number): boolean {
    const maxLength = count < LONG_PAGE.keys ? LONG_PAGE.length : PAGE_LENGTH;
    return count <= 1 || (count <= this.#maxKeys && page.length <= maxLength);
  }

  #storeOrSplit(entry: PageEntry, page: KeyPage, count: number): void {
    if (this.#fitsOnePage(page, count)) return this.#store(entry, page, count);
    const reader = new PageReader(page);
    const half = count >>> 1;
    const start = findSeparator(reader.keyAt(half - 1), reader.keyAt(half));
    const upperEntry = { start, name: this.#pagePrefix + start, count: 0 };
    this.#storeOrSplit(entry, page.slice(0, reader.offsetOf(half)), half);
    this.#storeOrSplit(upperEntry, page.slice(reader.offsetOf(half)), count - half);
  }

  /**
   * Stores a page that has shrunk. If it has become small, it is merged with a neighbour, and split again if necessary.
   * @returns the length of what was stored
   */
  #storeOrMerge(entry: PageEntry, page: KeyPage, count: number): number {
    const isSmall = count > 0 && count < MIN_FILL * this.#maxKeys && page.length < MIN_FILL * PAGE_LENGTH;
    const neighbour = isSmall
      ? (this.#index.nextLowerPair(entry.start) ?? this.#index.nextHigherPair(entry.start))?.[1]
      : undefined;
    const otherPage = neighbour && this.#view.read(neighbour).page;
    // A long neighbour makes up for the space that a small page wastes, and would be expensive to write again.
    if (neighbour === undefined || otherPage === undefined || otherPage.length > PAGE_LENGTH) {
      this.#store(entry, page, count);
      return page.length;
    }
    const [lower, upper] = neighbour.start < entry.start ? [neighbour, entry] : [entry, neighbour];
    const mergedPage = lower === entry ? page + otherPage : otherPage + page;
    this.#store(upper, '', 0);
    this.#storeOrSplit(lower, mergedPage, count + neighbour.count);
    return mergedPage.length;
  }

  #store({ start, name, count: oldCount }: PageEntry, page: KeyPage, count: number): void {
    this.#items.set(name, count === 0 ? undefined : ([0, page] satisfies PageItem));
    const hasChangedEntry = this.#changedPages.get(start);
    if (hasChangedEntry === undefined || oldCount === 0) this.changedBytes += page.length;
    if (hasChangedEntry !== true) this.#changedPages.set(start, count !== oldCount);
    if (count === oldCount) return;
    this.keyCount += count - oldCount;
    if (count === 0 && start !== '') this.#index.delete(start);
    else this.#index.set(start, { start, name, count });
  }
}

/**
 * Returns the key at which to split a page: the shortest prefix of `key` that is greater than `lower` (Bayer and
 * Unterauer, "Prefix B-trees", 1977). It should be short, because the in-memory index holds one for each page, and long
 * keys need many pages.
 */
function findSeparator(lower: Bytes, key: Bytes): Bytes {
  let common = 0;
  while (lower.charCodeAt(common) === key.charCodeAt(common)) common += 1;
  // Unlike a slice, the result of `join` does not keep the whole key in memory.
  return [key.slice(0, common), key.charAt(common)].join('');
}

/**
 * Whether the page that starts at this key begins a new group in the stored index of pages. The decision depends only
 * on the key itself, through its hash and length, so adding a page does not shift the boundaries of other groups.
 */
function beginsGroup(start: Bytes): boolean {
  const { pages, keyLength } = GROUP_SIZE;
  return (fmix32(hash(0, start)) >>> 0) % keyLength < keyLength / pages + start.length;
}
