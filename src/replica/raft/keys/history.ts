import { type Bytes, isInRange, type KeyRange, type KeyValue } from '../../../../machines/keys/values.ts';
import { runToEnd, type Sliced } from '../../../util/sliced.ts';
import { sortedMap } from '../../../util/sorted-map.ts';
import { decodeKey, type KeyItem, STRING_KEYS } from '../key-registers.ts';
import { estimateSize, type StateItems } from '../state-items.ts';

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
type ChangesItem = readonly [bytes: number, revisions: readonly number[], keys: readonly Bytes[]];
type ReplacedItem = readonly (KeyItem | null)[];
type BoundsItem = readonly [revision: number, floor: number, compacted: number, lastBlock: number];

/** A write or a deletion. Null stands for a key that does not exist. */
export type KeyChange = {
  readonly revision: number;
  readonly key: Bytes;
  readonly previous: KeyValue | null;
  readonly current: KeyValue | null;
};

/** A change in memory, linked to its neighbours among the changes of the same key. */
type Link = {
  readonly revision: number;
  readonly key: Bytes;
  readonly block: Block;
  readonly position: number;
  earlier: Link | null;
  later: Link | null;
};

type Block = {
  readonly number: number;
  readonly links: Link[];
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
  /** The latest change of each key that has one. */
  readonly #latest = sortedMap<Link>();
  #bytes = 0;
  #revision: number;
  #floor: number;
  #compacted: number;
  #lastBlock: number;
  #hasChanged = false;
  /** The revision that readers see while `isolate` records a later one. */
  #heldRevision: number | null = null;

  /** Loads the history that `items` contain. */
  constructor(items: StateItems, limitBytes: number) {
    this.#items = items;
    this.#limitBytes = limitBytes;
    [this.#revision, this.#floor, this.#compacted, this.#lastBlock] = items.peek<BoundsItem>(BOUNDS) ?? [
      0, 0, -1, 0,
    ];
    for (const [name, [bytes, revisions, keys]] of items.scan<ChangesItem>(CHANGES)) {
      const number = Number(name.slice(CHANGES.length));
      const block: Block = { number, links: [], bytes, unflushed: null, isStored: true };
      for (const [position, key] of keys.entries()) this.#link(block, revisions[position] as number, key);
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

  /** Runs work that records the changes of one revision. Readers see none of them before it has ended. */
  *isolate(work: Sliced): Sliced {
    this.#heldRevision = this.#revision;
    yield* work;
    this.#heldRevision = null;
  }

  /** Adds a change, and trims the oldest ones if the history is full. */
  record(revision: number, key: Bytes, replaced: KeyItem | null): void {
    if (this.#limitBytes === 0) return this.clear(revision);
    const block = this.#openBlock();
    const bytes = CHANGE_BYTES + key.length + estimateSize(replaced?.[1]);
    block.unflushed ??= [...this.#readBlock(block)];
    block.unflushed.push(replaced);
    block.bytes += bytes;
    this.#link(block, revision, key);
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
    for (const { key } of latest) this.record(revision, key, null);
  }

  /** Yields the changes in a range after a revision, oldest first. `after` must be at least `floor`. */
  *changes(after: number, range: KeyRange): Generator<KeyChange, void> {
    const first = this.#blocks.findLastIndex((block) => lastRevision(block) <= after) + 1;
    for (const { links } of this.#blocks.slice(first)) {
      for (const link of links.slice(links.findLastIndex(({ revision }) => revision <= after) + 1)) {
        const { revision, key, later } = link;
        if (revision > this.revision) return;
        if (!isInRange(range, key)) continue;
        const previous = this.#readReplaced(link);
        const current =
          later === null ? this.#items.get<KeyItem>(STRING_KEYS + key) : this.#readReplaced(later);
        yield {
          revision,
          key,
          previous: previous && decodeKey(key, previous),
          current: current ? decodeKey(key, current) : null,
        };
      }
    }
  }

  /** Yields the keys of a range that have changed after `revision`, in order, each with its item at that revision. */
  *undo(range: KeyRange, revision: number): Generator<readonly [Bytes, KeyItem | null], void> {
    for (const [key, latest] of this.#latest.entries(range.from)) {
      if (!isInRange(range, key)) return;
      if (latest.revision <= revision) continue;
      let link = latest;
      while (link.earlier !== null && link.earlier.revision > revision) link = link.earlier;
      yield [key, this.#readReplaced(link)];
    }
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

  #link(block: Block, revision: number, key: Bytes): void {
    const earlier = this.#latest.get(key) ?? null;
    // The changes of a key share one string.
    const link = {
      revision,
      key: earlier?.key ?? key,
      block,
      position: block.links.length,
      earlier,
      later: null,
    };
    if (earlier !== null) earlier.later = link;
    this.#latest.set(link.key, link);
    block.links.push(link);
  }

  #openBlock(): Block {
    const newest = this.#blocks.at(-1);
    if (newest !== undefined && newest.bytes < Math.min(BLOCK_BYTES, this.#limitBytes / 8)) return newest;
    this.#storeNewest();
    this.#lastBlock += 1;
    const block: Block = { number: this.#lastBlock, links: [], bytes: 0, unflushed: [], isStored: false };
    this.#blocks.push(block);
    return block;
  }

  #storeNewest(): void {
    const block = this.#blocks.at(-1);
    if (block?.unflushed == null) return;
    const { links, bytes, unflushed } = block;
    const changes: ChangesItem = [bytes, links.map(({ revision }) => revision), links.map(({ key }) => key)];
    const write = block.isStored ? 'set' : 'add';
    this.#items[write](nameOf(CHANGES, block), changes);
    this.#items[write](nameOf(REPLACED, block), unflushed);
    block.unflushed = null;
    block.isStored = true;
  }

  #readBlock(block: Block): ReplacedItem {
    return block.unflushed ?? (this.#items.getLatest(nameOf(REPLACED, block)) as ReplacedItem);
  }

  #readReplaced({ block, position }: Link): KeyItem | null {
    return this.#readBlock(block)[position] as KeyItem | null;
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
      if (later === null) this.#latest.delete(key);
      else later.earlier = null;
    }
    this.#bytes -= block.bytes;
    this.#floor = Math.max(this.#floor, lastRevision(block));
    if (!block.isStored) return;
    this.#items.set(nameOf(CHANGES, block), undefined);
    this.#items.set(nameOf(REPLACED, block), undefined);
  }
}

function lastRevision({ links }: Block): number {
  return (links.at(-1) as Link).revision;
}

function nameOf(prefix: string, { number }: Block): string {
  return prefix + String(number).padStart(16, '0');
}
