import TinyQueue from 'tinyqueue';
import {
  type Bytes,
  isInRange,
  isSingleKey,
  type KeyRange,
  type KeyValue,
} from '../../../../../machines/register/index.ts';
import { bisect } from '../../../../../machines/util/index.ts';
import { type ItemReader, type StateItems, walkItems } from '../../../../core/replica/raft/index.ts';
import {
  BOUNDS_ITEM,
  type BoundsItem,
  type KeyWrite,
  loadKey,
  type ValueId,
  valueSizeOf,
} from '../../../../core/replica/raft/registers/index.ts';
import { runToEnd, type Sliced } from '../../../../core/util/index.ts';
import { type KeyItem, valueIdOf } from '../../../../core/wire/index.ts';

/** The size of a served cluster's history. It decides the outcomes of entries, so all nodes must agree on it. */
export const HISTORY_BYTES = 32 * 1024 * 1024;
/** The size that a change counts for, in addition to its key and the value that it has replaced. */
const CHANGE_OVERHEAD_BYTES = 200;
/** Changes are stored and trimmed in blocks of this size, because each item costs a disk write. */
const BLOCK_BYTES = 64 * 1024;
/** The cost of dropping a block, as `Sliced` counts it. */
const DROP_COST = 10;

/** Each block is two items. Only the first, with revisions and keys, is read at startup. */
const CHANGES_PREFIX = 'changes/';
const REPLACED_PREFIX = 'replaced/';
type ChangesItem = readonly [
  bytes: number,
  revisions: readonly number[],
  keys: readonly Bytes[],
  growths: readonly number[],
  replacedValues: readonly number[],
];
type ReplacedItem = readonly (KeyItem | null)[];

/** A write or a deletion. Null stands for a key that does not exist. */
export type KeyChange = {
  readonly revision: number;
  readonly key: Bytes;
  /** The key before the change. It is also null if the reader has not asked for it. */
  readonly previous: KeyValue | null;
  readonly current: KeyValue | null;
};

/** A change in memory, linked to its neighbours among the changes of the same key. */
export type LinkedChange = {
  readonly revision: number;
  readonly key: Bytes;
  /** 1 if the change has created the key, -1 if it has deleted it, and otherwise 0. */
  readonly growth: number;
  readonly block: HistoryBlock;
  readonly position: number;
  earlier: LinkedChange | null;
  later: LinkedChange | null;
};

/** What the history needs of its store. */
type HistoryDependencies = {
  /** Returns the current item of a key. */
  findKey(key: Bytes): KeyItem | undefined;
  releaseValue(id: ValueId, bytes: number): void;
};

type HistoryBlock = {
  readonly number: number;
  readonly links: LinkedChange[];
  /** The same changes in the order of their keys, once a reader has searched the complete block. */
  linksByKey?: readonly LinkedChange[];
  /** The id and the size of each large value that the changes have replaced. They are released with the block. */
  readonly replacedValues: number[];
  bytes: number;
  /** The replaced items, while the block has changes that are not in `StateItems` yet. */
  unflushedItems: (KeyItem | null)[] | null;
  isStored: boolean;
};

/**
 * The recent changes of keys, as an undo log in the replicated state. A change stores only the item that it has
 * replaced. The item that it has written is the one that the key's next change has replaced, or else the key's current
 * item.
 *
 * Memory holds an index of revisions and keys. The replaced values stay on disk until a reader needs them.
 */
export class KeyHistory {
  readonly #items: StateItems;
  readonly #limitBytes: number;
  readonly #blocks: HistoryBlock[] = [];
  readonly #deps: HistoryDependencies;
  /** The latest change of each key that has one. */
  readonly #latestByKey = new Map<Bytes, LinkedChange>();
  #bytes = 0;
  #revision = 0;
  #floorRevision = 0;
  #compactedRevision = -1;
  #lastBlockNumber = 0;
  #hasChanged = false;
  /** The revision that readers see while `isolate` records a later one. */
  #heldRevision: number | null = null;
  /** The block that was read last. Readers take a block's changes one by one, and this saves parsing it for each. */
  #cachedBlock: { readonly block: HistoryBlock; readonly item: ReplacedItem } | null = null;

  /** Creates an empty history. */
  constructor(items: StateItems, limitBytes: number, deps: HistoryDependencies) {
    this.#items = items;
    this.#deps = deps;
    this.#limitBytes = limitBytes;
  }

  /** Fills the empty history from a checkpoint. */
  *load(source: ItemReader): Sliced {
    const bounds = source.peek<BoundsItem>(BOUNDS_ITEM);
    if (bounds !== undefined)
      [this.#revision, this.#floorRevision, this.#compactedRevision, this.#lastBlockNumber] = bounds;
    for (const [name, changes] of walkItems<ChangesItem>(source, CHANGES_PREFIX)) {
      yield changes?.[2].length ?? 1;
      if (changes === undefined) continue;
      const [bytes, revisions, keys, growths, replacedValues] = changes;
      const number = Number(name.slice(CHANGES_PREFIX.length));
      const block: HistoryBlock = {
        number,
        links: [],
        replacedValues: [...replacedValues],
        bytes,
        unflushedItems: null,
        isStored: true,
      };
      for (const [position, key] of keys.entries())
        this.#appendChange(block, revisions[position]!, key, growths[position]!);
      this.#blocks.push(block);
      this.#bytes += bytes;
    }
  }

  /** The revision of the latest change. */
  get revision(): number {
    return this.#heldRevision ?? this.#revision;
  }

  /** The history has all changes after this revision. */
  get floor(): number {
    return Math.min(this.#floorRevision, this.revision);
  }

  /** The revision of the latest `compact`; -1 before the first. */
  get compactedRevision(): number {
    return this.#compactedRevision;
  }

  /** The oldest revision at which keys can be read. */
  get oldestReadable(): number {
    return Math.max(this.floor, this.#compactedRevision);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Runs work that records these writes, all at one revision. Readers see none of them before it has ended. */
  *isolate(revision: number, writes: readonly KeyWrite[], work: Sliced): Sliced {
    this.#heldRevision = this.#revision;
    if (this.#wouldOverflow(writes)) {
      // This avoids building an index that the same revision would trim again, key by key.
      this.#floorRevision = revision;
      this.#latestByKey.clear();
      yield* this.#dropThrough(revision);
      this.clear(revision);
    }
    yield* work;
    this.#heldRevision = null;
  }

  /** Adds a change, and trims the oldest ones if the history is full. */
  record(revision: number, key: Bytes, replaced: KeyItem | undefined, growth: number): void {
    const valueId = valueIdOf(replaced);
    // Once a revision has overflowed the whole history, no reader can use its further changes.
    if (this.#limitBytes === 0 || revision <= this.#floorRevision) {
      if (valueId !== undefined) this.#deps.releaseValue(valueId, valueSizeOf(replaced));
      if (revision > this.#floorRevision) this.clear(revision);
      return;
    }
    const block = this.#ensureOpenBlock();
    const bytes = measureChange(key, replaced);
    block.unflushedItems ??= [...this.#readBlock(block)];
    block.unflushedItems.push(replaced ?? null);
    block.bytes += bytes;
    if (valueId !== undefined) block.replacedValues.push(valueId, valueSizeOf(replaced));
    this.#appendChange(block, revision, key, growth);
    this.#bytes += bytes;
    this.#revision = revision;
    this.#hasChanged = true;
    while (this.#bytes > this.#limitBytes) this.#dropOldestBlock();
  }

  /** Drops the changes before `revision`. As in etcd, reads and watches can still begin at that revision. */
  *compact(revision: number): Sliced {
    yield* this.#dropThrough(revision - 1);
    this.#compactedRevision = revision;
    this.#raiseFloor(revision - 1);
  }

  /** Drops all changes. The history then begins after `floor`; no key has changed between that and `revision`. */
  clear(revision: number, floor = revision): void {
    this.#revision = revision;
    this.#raiseFloor(floor);
  }

  /**
   * Drops all replaced values. A watch can still begin at the current revision, so the keys of that revision stay. If
   * they are too many, `unusedRevision` becomes the current one instead.
   */
  *dropValues(unusedRevision: number): Sliced {
    const revision = this.#revision;
    yield* this.#dropThrough(revision - 1);
    const latestChanges = this.#blocks.flatMap(({ links }) =>
      links.filter((link) => link.revision === revision),
    );
    const bytes = latestChanges.reduce(
      (totalGrowth, { key }) => totalGrowth + CHANGE_OVERHEAD_BYTES + key.length,
      0,
    );
    if (bytes > BLOCK_BYTES) {
      yield* this.#dropThrough(revision);
      return this.clear(unusedRevision, revision);
    }
    if (latestChanges.length === 0) return;
    const floor = Math.max(this.#floorRevision, revision - 1);
    this.clear(revision);
    this.#floorRevision = floor;
    this.#compactedRevision = revision;
    for (const { key, growth } of latestChanges) this.record(revision, key, undefined, growth);
  }

  /** Yields the changes after one revision and up to another, oldest first. `after` must be at least `floor`. */
  *changesBetween(after: number, through: number): Generator<LinkedChange, void> {
    for (const { links } of this.#listBlocksAfter(after)) {
      for (const link of links.slice(links.findLastIndex(({ revision }) => revision <= after) + 1)) {
        if (link.revision > through) return;
        yield link;
      }
    }
  }

  /** Like `changesBetween`, for one range. It yields the changes of each block together, and skips the other keys unread. */
  *search(range: KeyRange, after: number, through: number): Generator<readonly LinkedChange[], void> {
    for (const block of this.#listBlocksAfter(after)) {
      const links =
        block === this.#blocks.at(-1)
          ? block.links
          : searchBlock(block, range).sort((a, b) => a.position - b.position);
      yield links.filter(
        ({ revision, key }) => revision > after && revision <= through && isInRange(range, key),
      );
    }
  }

  /** Whether a result of `search` is still valid. `dropValues` replaces even changes above `floor`. */
  has({ revision, block }: LinkedChange): boolean {
    return revision > this.floor && block.number >= (this.#blocks[0]?.number ?? Number.POSITIVE_INFINITY);
  }

  /** Reads the values of a change that the history still has. */
  read(link: LinkedChange, withPrevious: boolean): KeyChange {
    const { revision, key } = link;
    const previous = withPrevious ? this.readReplaced(link) : undefined;
    const current = this.#readWritten(link);
    return {
      revision,
      key,
      previous: previous ? loadKey(this.#items, key, previous) : null,
      current: current ? loadKey(this.#items, key, current) : null,
    };
  }

  /** Returns how many more keys a range had at `through` than at `after`. */
  measureGrowth(range: KeyRange, after: number, through: number): number {
    let totalGrowth = 0;
    for (const { key, growth } of this.changesBetween(after, through))
      if (growth !== 0 && isInRange(range, key)) totalGrowth += growth;
    return totalGrowth;
  }

  /**
   * Yields the first change of each key of a range after one revision and up to another, in the order of the keys.
   * Before that, it yields null for each block that it searches. The caller may pause, but must not use the results
   * once the history has lost `after`.
   */
  *walkFirstChanges(range: KeyRange, after: number, through: number): Generator<LinkedChange | null, void> {
    const isFirst = ({ revision, earlier }: LinkedChange) =>
      revision > after && revision <= through && (earlier?.revision ?? 0) <= after;
    if (isSingleKey(range)) {
      let link = this.#latestByKey.get(range.from) ?? null;
      while (link !== null && link.revision > after && !isFirst(link)) link = link.earlier;
      if (link !== null && isFirst(link)) yield link;
      return;
    }
    // Each list has the changes of one block, in descending order of their keys.
    const lists = new TinyQueue<LinkedChange[]>([], (a, b) => compareKeys(a.at(-1)!, b.at(-1)!));
    for (const block of this.#listBlocksAfter(after)) {
      const links =
        block === this.#blocks.at(-1)
          ? block.links.filter(({ key }) => isInRange(range, key)).sort(compareKeys)
          : searchBlock(block, range);
      const firstChanges = links.filter(isFirst).reverse();
      if (firstChanges.length > 0) lists.push(firstChanges);
      yield null;
    }
    for (let list = lists.pop(); list !== undefined; list = lists.pop()) {
      yield list.pop()!;
      if (list.length > 0) lists.push(list);
    }
  }

  /** Returns the item that a change has replaced; undefined if it has created the key. */
  readReplaced({ block, position }: LinkedChange): KeyItem | undefined {
    return this.#readBlock(block)[position] ?? undefined;
  }

  /** Yields the large values that only the history refers to, each with its size. */
  *listReplacedValues(): Iterable<readonly [id: ValueId, bytes: number]> {
    for (const { replacedValues } of this.#blocks)
      for (let i = 0; i < replacedValues.length; i += 2) yield [replacedValues[i]!, replacedValues[i + 1]!];
  }

  /** Writes the buffered changes to the replicated state. Call it before a checkpoint. */
  flush(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    this.#storeNewestBlock();
    this.#items.set(BOUNDS_ITEM, [
      this.#revision,
      this.#floorRevision,
      this.#compactedRevision,
      this.#lastBlockNumber,
    ] satisfies BoundsItem);
  }

  #listBlocksAfter(revision: number): readonly HistoryBlock[] {
    return this.#blocks.slice(this.#blocks.findLastIndex((block) => lastRevisionOf(block) <= revision) + 1);
  }

  #wouldOverflow(writes: readonly KeyWrite[]): boolean {
    let bytes = 0;
    for (const [key, , replaced] of writes) {
      bytes += measureChange(key, replaced === 'unknown' ? undefined : replaced);
      if (bytes > this.#limitBytes) return true;
    }
    return false;
  }

  #appendChange(block: HistoryBlock, revision: number, key: Bytes, growth: number): void {
    const earlier = this.#latestByKey.get(key) ?? null;
    // The changes of a key share one string.
    const link = {
      revision,
      key: earlier?.key ?? key,
      growth,
      block,
      position: block.links.length,
      earlier,
      later: null,
    };
    block.links.push(link);
    if (earlier !== null) earlier.later = link;
    this.#latestByKey.set(link.key, link);
  }

  #ensureOpenBlock(): HistoryBlock {
    const newestBlock = this.#blocks.at(-1);
    if (newestBlock !== undefined && newestBlock.bytes < Math.min(BLOCK_BYTES, this.#limitBytes / 8))
      return newestBlock;
    this.#storeNewestBlock();
    this.#lastBlockNumber += 1;
    const block: HistoryBlock = {
      number: this.#lastBlockNumber,
      links: [],
      replacedValues: [],
      bytes: 0,
      unflushedItems: [],
      isStored: false,
    };
    this.#blocks.push(block);
    return block;
  }

  #storeNewestBlock(): void {
    const block = this.#blocks.at(-1);
    if (block?.unflushedItems == null) return;
    const { links, replacedValues, bytes, unflushedItems } = block;
    const changes: ChangesItem = [
      bytes,
      links.map(({ revision }) => revision),
      links.map(({ key }) => key),
      links.map(({ growth }) => growth),
      [...replacedValues],
    ];
    const writeMethod = block.isStored ? 'set' : 'add';
    this.#items[writeMethod](blockItemName(CHANGES_PREFIX, block), changes);
    // One entry can fill the whole history before the next checkpoint, and parsed objects take many times their size.
    const asText = bytes >= BLOCK_BYTES && links.length > 1 && links[0]?.revision === lastRevisionOf(block);
    this.#items[writeMethod](blockItemName(REPLACED_PREFIX, block), unflushedItems, { asText });
    this.#cachedBlock = null;
    block.unflushedItems = null;
    block.isStored = true;
  }

  #readBlock(block: HistoryBlock): ReplacedItem {
    if (block.unflushedItems !== null) return block.unflushedItems;
    if (this.#cachedBlock?.block !== block)
      this.#cachedBlock = {
        block,
        item: this.#items.getLatest(blockItemName(REPLACED_PREFIX, block)) as ReplacedItem,
      };
    return this.#cachedBlock.item;
  }

  #readWritten({ key, growth, later }: LinkedChange): KeyItem | undefined {
    if (growth < 0) return undefined;
    return later === null ? this.#deps.findKey(key) : this.readReplaced(later);
  }

  #raiseFloor(floor: number): void {
    this.#floorRevision = Math.max(this.#floorRevision, floor);
    this.#hasChanged = true;
    runToEnd(this.#dropThrough(floor));
  }

  *#dropThrough(revision: number): Sliced {
    while (this.#blocks[0] !== undefined && lastRevisionOf(this.#blocks[0]) <= revision) {
      this.#dropOldestBlock();
      yield DROP_COST;
    }
  }

  #dropOldestBlock(): void {
    const block = this.#blocks.shift()!;
    for (const { key, later } of block.links) {
      if (later !== null) later.earlier = null;
      else this.#latestByKey.delete(key);
    }
    const { replacedValues } = block;
    for (let i = 0; i < replacedValues.length; i += 2)
      this.#deps.releaseValue(replacedValues[i]!, replacedValues[i + 1]!);
    this.#bytes -= block.bytes;
    this.#floorRevision = Math.max(this.#floorRevision, lastRevisionOf(block));
    if (!block.isStored) return;
    this.#items.set(blockItemName(CHANGES_PREFIX, block), undefined);
    this.#items.set(blockItemName(REPLACED_PREFIX, block), undefined);
  }
}

/** Returns the changes of a range in a complete block, by their keys. All readers share one sort of the block. */
function searchBlock(block: HistoryBlock, { from, to }: KeyRange): LinkedChange[] {
  block.linksByKey ??= block.links.toSorted(compareKeys);
  const { linksByKey } = block;
  const countBelow = (bound: Bytes) => bisect(0, linksByKey.length, (at) => linksByKey[at]!.key < bound);
  return linksByKey.slice(countBelow(from), to === null ? undefined : countBelow(to));
}

function compareKeys(a: LinkedChange, b: LinkedChange): number {
  return a.key < b.key ? -1 : Number(a.key > b.key);
}

function measureChange(key: Bytes, replaced: KeyItem | undefined): number {
  return CHANGE_OVERHEAD_BYTES + key.length + valueSizeOf(replaced);
}

function lastRevisionOf({ links }: HistoryBlock): number {
  return links.at(-1)!.revision;
}

function blockItemName(prefix: string, { number }: HistoryBlock): string {
  return prefix + String(number).padStart(16, '0');
}
