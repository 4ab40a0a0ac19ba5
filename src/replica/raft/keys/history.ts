import { type Bytes, isInRange, type KeyRange, type KeyValue } from '../../../../machines/keys/values.ts';
import { runToEnd, type Sliced } from '../../../util/sliced.ts';
import { sortedMap } from '../../../util/sorted-map.ts';
import type { StateItems } from '../state-items.ts';
import {
  CONTENTS,
  contentOf,
  type KeyEntry,
  type KeyItem,
  loadKey,
  STRING_KEYS,
  sizeOf,
  type Write,
} from './key-items.ts';

/** The size of a served cluster's history. It decides the outcomes of entries, so all nodes must agree on it. */
export const HISTORY_BYTES = 32 * 1024 * 1024;
/** What a change counts for, besides its key and the value that it has replaced. */
const CHANGE_BYTES = 200;
/** Changes are stored and trimmed in blocks of this size, because each item costs a disk write. */
const BLOCK_BYTES = 64 * 1024;
/** The cost of dropping a block, as `Sliced` counts it. */
const DROP_COST = 10;

/** Each block is two items. Only the first, with revisions and keys, is read at the start. */
const CHANGES = 'changes/';
const REPLACED = 'replaced/';
const BOUNDS = 'revisions';
type ChangesItem = readonly [
  bytes: number,
  revisions: readonly number[],
  keys: readonly Bytes[],
  growths: readonly number[],
  contents: readonly string[],
];
type ReplacedItem = readonly (KeyItem | null)[];
type BoundsItem = readonly [revision: number, floor: number, compacted: number, lastBlock: number];

/** A write or a deletion. Null stands for a key that does not exist. */
export type KeyChange = {
  readonly revision: number;
  readonly key: Bytes;
  /** Also null unless the reader has asked for it. */
  readonly previous: KeyValue | null;
  readonly current: KeyValue | null;
};

/** A change in memory, linked to its neighbours among the changes of the same key. */
export type Link = {
  readonly revision: number;
  readonly key: Bytes;
  /** 1 if the change has created the key, -1 if it has deleted it, and otherwise 0. */
  readonly growth: number;
  readonly block: Block;
  readonly position: number;
  earlier: Link | null;
  later: Link | null;
};

/** The changes of one key. */
type Chain = { latest: Link };

type Block = {
  readonly number: number;
  readonly links: Link[];
  /** The same changes in the order of their keys, once a watch has searched the complete block. */
  sorted?: readonly Link[];
  /** The ids of the large values that the changes have replaced. They are deleted with the block. */
  readonly contents: string[];
  bytes: number;
  /** The replaced items, while the block has changes that are not in `StateItems` yet. */
  unflushed: (KeyItem | null)[] | null;
  isStored: boolean;
};

/**
 * The recent changes of keys, as an undo log in the replicated state. A change stores only the item that it has
 * replaced. What it has written is what the key's next change has replaced, or else the key's present item.
 *
 * Memory holds an index of revisions and keys. The replaced values stay on disk until a reader needs them.
 */
export class KeyHistory {
  readonly #items: StateItems;
  readonly #limitBytes: number;
  readonly #blocks: Block[] = [];
  /** The keys that have changes. */
  readonly #chains = new Map<Bytes, Chain>();
  /** The same keys in order. Only the first change of a key searches this tree. */
  readonly #sortedChains = sortedMap<Chain>();
  #bytes = 0;
  #revision: number;
  #floor: number;
  #compacted: number;
  #lastBlock: number;
  #hasChanged = false;
  /** The revision that readers see while `isolate` records a later one. */
  #heldRevision: number | null = null;
  /** Readers take the changes of a block one by one. This saves parsing the block for each. */
  #lastRead: { readonly block: Block; readonly item: ReplacedItem } | null = null;

  /** Loads the history that `items` contain. */
  constructor(items: StateItems, limitBytes: number) {
    this.#items = items;
    this.#limitBytes = limitBytes;
    [this.#revision, this.#floor, this.#compacted, this.#lastBlock] = items.peek<BoundsItem>(BOUNDS) ?? [
      0, 0, -1, 0,
    ];
    for (const [name, [bytes, revisions, keys, growths, contents]] of items.scan<ChangesItem>(CHANGES)) {
      const number = Number(name.slice(CHANGES.length));
      const block: Block = {
        number,
        links: [],
        contents: [...contents],
        bytes,
        unflushed: null,
        isStored: true,
      };
      for (const [position, key] of keys.entries())
        this.#link(block, revisions[position] as number, key, growths[position] as number);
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
    return Math.min(this.#floor, this.revision);
  }

  /** The revision of the latest `compact`; -1 before the first. */
  get compacted(): number {
    return this.#compacted;
  }

  /** The oldest revision at which keys can be read. */
  get oldestReadable(): number {
    return Math.max(this.floor, this.#compacted);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Runs work that records these writes, all at one revision. Readers see none of them before it has ended. */
  *isolate(revision: number, writes: readonly Write[], work: Sliced): Sliced {
    this.#heldRevision = this.#revision;
    if (this.#wouldOverflow(writes)) {
      // This spares building an index that the same revision would trim again, key by key.
      this.#floor = revision;
      this.#chains.clear();
      this.#sortedChains.clear();
      yield* this.#dropThrough(revision);
      this.clear(revision);
    }
    yield* work;
    this.#heldRevision = null;
  }

  /** Adds a change, and trims the oldest ones if the history is full. */
  record(revision: number, key: Bytes, replaced: KeyItem | undefined, growth: number): void {
    const content = contentOf(replaced);
    // Once a revision has overflowed the whole history, no reader can use its further changes.
    if (this.#limitBytes === 0 || revision <= this.#floor) {
      if (content !== undefined) this.#items.set(CONTENTS + content, undefined);
      if (revision > this.#floor) this.clear(revision);
      return;
    }
    const block = this.#openBlock();
    const bytes = measureChange(key, replaced);
    block.unflushed ??= [...this.#readBlock(block)];
    block.unflushed.push(replaced ?? null);
    block.bytes += bytes;
    if (content !== undefined) block.contents.push(content);
    this.#link(block, revision, key, growth);
    this.#bytes += bytes;
    this.#revision = revision;
    this.#hasChanged = true;
    while (this.#bytes > this.#limitBytes) this.#dropOldest();
  }

  /** Drops the changes before `revision`. As in etcd, reads and watches can still begin at that revision. */
  *compact(revision: number): Sliced {
    yield* this.#dropThrough(revision - 1);
    this.#compacted = revision;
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
  *release(unusedRevision: number): Sliced {
    const revision = this.#revision;
    yield* this.#dropThrough(revision - 1);
    const latest = this.#blocks.flatMap(({ links }) => links.filter((link) => link.revision === revision));
    const bytes = latest.reduce((sum, { key }) => sum + CHANGE_BYTES + key.length, 0);
    if (bytes > BLOCK_BYTES) {
      yield* this.#dropThrough(revision);
      return this.clear(unusedRevision, revision);
    }
    if (latest.length === 0) return;
    const floor = Math.max(this.#floor, revision - 1);
    this.clear(revision);
    this.#floor = floor;
    this.#compacted = revision;
    for (const { key, growth } of latest) this.record(revision, key, undefined, growth);
  }

  /** Yields the changes after one revision and up to another, oldest first. `after` must be at least `floor`. */
  *between(after: number, through: number): Generator<Link, void> {
    for (const { links } of this.#listBlocksAfter(after)) {
      for (const link of links.slice(links.findLastIndex(({ revision }) => revision <= after) + 1)) {
        if (link.revision > through) return;
        yield link;
      }
    }
  }

  /** Like `between`, for one range. It yields the changes of each block together, and skips the other keys unread. */
  *search(range: KeyRange, after: number, through: number): Generator<readonly Link[], void> {
    for (const block of this.#listBlocksAfter(after)) {
      const links = block === this.#blocks.at(-1) ? block.links : searchBlock(block, range);
      yield links.filter(
        ({ revision, key }) => revision > after && revision <= through && isInRange(range, key),
      );
    }
  }

  /** Whether a result of `search` is still valid. `release` replaces even changes above `floor`. */
  has({ revision, block }: Link): boolean {
    return revision > this.floor && block.number >= (this.#blocks[0]?.number ?? Number.POSITIVE_INFINITY);
  }

  /** Reads the values of a change that the history still has. */
  read(link: Link, withPrevious: boolean): KeyChange {
    const { revision, key } = link;
    const previous = withPrevious ? this.#readReplaced(link) : undefined;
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
    let sum = 0;
    for (const { key, growth } of this.between(after, through))
      if (growth !== 0 && isInRange(range, key)) sum += growth;
    return sum;
  }

  /** Returns the first key of a range that has changed after `revision`, with its item at that revision. */
  findChanged(range: KeyRange, revision: number): KeyEntry | null {
    for (const [key, { latest }] of this.#sortedChains.entries(range.from)) {
      if (!isInRange(range, key)) break;
      if (latest.revision <= revision) continue;
      let link = latest;
      while (link.earlier !== null && link.earlier.revision > revision) link = link.earlier;
      return [key, this.#readReplaced(link)];
    }
    return null;
  }

  /** Writes the buffered changes to the replicated state. Call it before a checkpoint. */
  flush(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    this.#storeNewest();
    this.#items.set(BOUNDS, [
      this.#revision,
      this.#floor,
      this.#compacted,
      this.#lastBlock,
    ] satisfies BoundsItem);
  }

  #listBlocksAfter(revision: number): readonly Block[] {
    return this.#blocks.slice(this.#blocks.findLastIndex((block) => lastRevision(block) <= revision) + 1);
  }

  #wouldOverflow(writes: readonly Write[]): boolean {
    let bytes = 0;
    for (const [key, , replaced] of writes) {
      bytes += measureChange(key, replaced);
      if (bytes > this.#limitBytes) return true;
    }
    return false;
  }

  #link(block: Block, revision: number, key: Bytes, growth: number): void {
    const chain = this.#chains.get(key);
    const earlier = chain?.latest ?? null;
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
    if (chain === undefined) return this.#addChain({ latest: link });
    chain.latest.later = link;
    chain.latest = link;
  }

  #addChain(chain: Chain): void {
    this.#chains.set(chain.latest.key, chain);
    this.#sortedChains.set(chain.latest.key, chain);
  }

  #openBlock(): Block {
    const newest = this.#blocks.at(-1);
    if (newest !== undefined && newest.bytes < Math.min(BLOCK_BYTES, this.#limitBytes / 8)) return newest;
    this.#storeNewest();
    this.#lastBlock += 1;
    const block: Block = {
      number: this.#lastBlock,
      links: [],
      contents: [],
      bytes: 0,
      unflushed: [],
      isStored: false,
    };
    this.#blocks.push(block);
    return block;
  }

  #storeNewest(): void {
    const block = this.#blocks.at(-1);
    if (block?.unflushed == null) return;
    const { links, contents, bytes, unflushed } = block;
    const changes: ChangesItem = [
      bytes,
      links.map(({ revision }) => revision),
      links.map(({ key }) => key),
      links.map(({ growth }) => growth),
      [...contents],
    ];
    const write = block.isStored ? 'set' : 'add';
    this.#items[write](nameOf(CHANGES, block), changes);
    // One entry can fill the whole history before the next checkpoint, and parsed objects take many times their size.
    const asText = bytes >= BLOCK_BYTES && links.length > 1 && links[0]?.revision === lastRevision(block);
    this.#items[write](nameOf(REPLACED, block), unflushed, { asText });
    this.#lastRead = null;
    block.unflushed = null;
    block.isStored = true;
  }

  #readBlock(block: Block): ReplacedItem {
    if (block.unflushed !== null) return block.unflushed;
    if (this.#lastRead?.block !== block)
      this.#lastRead = { block, item: this.#items.getLatest(nameOf(REPLACED, block)) as ReplacedItem };
    return this.#lastRead.item;
  }

  #readReplaced({ block, position }: Link): KeyItem | undefined {
    return this.#readBlock(block)[position] ?? undefined;
  }

  #readWritten({ key, growth, later }: Link): KeyItem | undefined {
    if (growth < 0) return undefined;
    return later === null ? this.#items.get<KeyItem>(STRING_KEYS + key) : this.#readReplaced(later);
  }

  #raiseFloor(floor: number): void {
    this.#floor = Math.max(this.#floor, floor);
    this.#hasChanged = true;
    runToEnd(this.#dropThrough(floor));
  }

  *#dropThrough(revision: number): Sliced {
    while (this.#blocks[0] !== undefined && lastRevision(this.#blocks[0]) <= revision) {
      this.#dropOldest();
      yield DROP_COST;
    }
  }

  #dropOldest(): void {
    const block = this.#blocks.shift() as Block;
    for (const { key, later } of block.links) {
      if (later !== null) later.earlier = null;
      else if (this.#chains.delete(key)) this.#sortedChains.delete(key);
    }
    for (const id of block.contents) this.#items.set(CONTENTS + id, undefined);
    this.#bytes -= block.bytes;
    this.#floor = Math.max(this.#floor, lastRevision(block));
    if (!block.isStored) return;
    this.#items.set(nameOf(CHANGES, block), undefined);
    this.#items.set(nameOf(REPLACED, block), undefined);
  }
}

/** Returns the changes of a range in a complete block, oldest first. All watches share one sort of the block. */
function searchBlock(block: Block, { from, to }: KeyRange): readonly Link[] {
  block.sorted ??= block.links.toSorted((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)));
  const { sorted } = block;
  const countBelow = (bound: Bytes) => partitionPoint(sorted, ({ key }) => key < bound);
  const found = sorted.slice(countBelow(from), to === null ? undefined : countBelow(to));
  return found.sort((a, b) => a.position - b.position);
}

/** Returns the position of the first item that is not below a bound, by binary search. */
export function partitionPoint<T>(sorted: readonly T[], isBelow: (item: T) => boolean): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBelow(sorted[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function measureChange(key: Bytes, replaced: KeyItem | undefined): number {
  return CHANGE_BYTES + key.length + sizeOf(replaced);
}

function lastRevision({ links }: Block): number {
  return (links.at(-1) as Link).revision;
}

function nameOf(prefix: string, { number }: Block): string {
  return prefix + String(number).padStart(16, '0');
}
