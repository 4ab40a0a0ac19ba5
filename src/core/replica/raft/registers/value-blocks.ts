import TinyQueue from 'tinyqueue';
import type { Bytes } from '../../../../../machines/register/values.ts';
import { invariant } from '../../../../../machines/util/assert.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import { createCorruptionError } from '../../../storage/storage-error.ts';
import { costOf, type Sliced } from '../../../util/sliced.ts';
import { isBytes } from '../../../wire/key-bytes.ts';
import { decodeBytes, fromJsonBytes, toJsonBytes } from '../../../wire/packing.ts';
import { estimateSize, type ItemReader, type StateItems, walkItems } from '../state-items.ts';

/**
 * The prefix of the names of blocks. A block, `values/N`, is a list of large values in the order in which they were
 * written. A purged value is replaced by an empty string, and a value that has moved to a later block by its new
 * `ValueId`.
 */
export const BLOCK_PREFIX = 'values/';
type BlockItem = readonly Json[];
/**
 * The length of the header of a value that has moved to another block. The header is the value's original `ValueId`, in
 * decimal digits. If the value moves again, the header tells which forwarding pointer to update. Otherwise each move
 * would lengthen a chain of pointers that every read must follow.
 */
const FIRST_ID_DIGITS = 16;

/**
 * The prefix of the items that record which values are in use. Each `values-used/N` holds the `Usage` of consecutive
 * blocks. A node reads all of these items when it starts.
 */
const USAGE_PREFIX = 'values-used/';
const BLOCKS_PER_USAGE_ITEM = 64;
/** The cost of loading one `values-used/N` item, in the units of `Sliced`. */
const USAGE_ITEM_COST = 8;
/** The name of the item that holds the number of the open block, to which new values are appended. */
const OPEN_BLOCK_ITEM = 'values-open';
type OpenBlockItem = readonly [unused: 0, block: number];

/**
 * The maximum number of values and bytes in a block. A larger value gets a block to itself. These limits determine the
 * replicated state, so they must be the same on all nodes.
 */
const BLOCK_LIMITS = { values: 30, bytes: 64 * 1024 } as const;
/** The pace of garbage collection: whenever a block fills up, this many times its size in unused values is purged. */
const PURGE_FACTOR = 2;
/** A block is called thin if its used values total less than this. It may still take a whole page of the database. */
const THIN_BLOCK_BYTES = 3000;
/** The approximate limit on the bytes that one call of `purge` rewrites. The caller continues with another call. */
const MAX_REWRITTEN_BYTES = 1024 * 1024;

/**
 * The occupancy of one block: a bit mask of the slots whose values are in use, the total size of those values, and the
 * total size of the released values that are still stored. A value that has moved to another block adds no size.
 */
type Usage = readonly [usedSlots: number, usedBytes: number, unusedBytes: number];
const NO_USAGE: Usage = [0, 0, 0];

/**
 * The permanent address of a large value, which encodes the block and the slot where it was first written. The lowest
 * bit is set if the value is stored as the bytes of its JSON text. The id stays valid if the value moves.
 */
export type ValueId = number;

function toValueId(block: number, slot: number): ValueId {
  return 2 * (block * BLOCK_LIMITS.values + slot);
}

function blockOf(id: ValueId): number {
  return Math.floor(id / (2 * BLOCK_LIMITS.values));
}

function slotOf(id: ValueId): number {
  return Math.floor(id / 2) % BLOCK_LIMITS.values;
}

/** Returns the item name of a block. Names sort like the block numbers, so the storage engine appends new blocks. */
function nameOfBlock(block: number): string {
  const digits = block.toString(36);
  return BLOCK_PREFIX + digits.length.toString(36) + digits;
}

/**
 * Reads a large value, without loading the other values of its block.
 * @throws StorageError if the value is corrupt or missing
 */
export function readValue(items: ItemReader, id: ValueId): Json {
  const value = peekValue(items, id);
  return value instanceof Uint8Array ? decodeBytes(value) : value;
}

/** Like `readValue`, but it may return a byte string as a `Uint8Array` that is valid only until the next read. */
export function peekValue(items: ItemReader, id: ValueId): Json | Uint8Array {
  const stored = readStored(items, id);
  return id % 2 === 1 ? fromJsonBytes(stored as Bytes | Uint8Array) : stored;
}

/** Reads a value in its stored form, without decoding it. If the value has moved, this follows the pointer to it. */
function readStored(items: ItemReader, id: ValueId): Json | Uint8Array {
  const name = nameOfBlock(blockOf(id));
  const stored = items.getElement(name, slotOf(id));
  if (stored === undefined || stored === '') throw reportMissing(items, name);
  if (typeof stored !== 'number') return stored;
  const moved = readMoved(items, stored);
  return typeof moved === 'string' ? moved.slice(FIRST_ID_DIGITS) : moved.subarray(FIRST_ID_DIGITS);
}

/** Reads a moved value at its new address. The result still begins with the header that holds its original id. */
function readMoved(items: ItemReader, newId: ValueId): Bytes | Uint8Array {
  const name = nameOfBlock(blockOf(newId));
  const moved = items.getElement(name, slotOf(newId));
  if (moved instanceof Uint8Array || (typeof moved === 'string' && moved !== '')) return moved;
  throw reportMissing(items, name);
}

function reportMissing(items: ItemReader, name: string): unknown {
  return items.reportCorruption(createCorruptionError(`state item "${name}" is missing, or lacks a value`));
}

/**
 * Stores large values separately from their keys, in blocks of up to 30 values (Lu et al., "WiscKey", 2016). Each block
 * is one item of the replicated state.
 *
 * Releasing a value only clears a bit. A block is removed when its last value is released. When unused values take more
 * than half of a block, it is called sparse, and is later purged: rewritten without them. All of this depends only on
 * the log, so all nodes have the same blocks.
 */
export class ValueBlocks {
  /** The size of the blocks that were rewritten since the last `flush`. */
  changedBytes = 0;
  readonly #items: StateItems;
  /** The content of each `values-used/N` item, by N: the `Usage` triples of its blocks, flattened into one array. */
  readonly #usageItems = new Map<number, number[]>();
  readonly #changedUsageItems = new Set<number>();
  /**
   * The blocks to purge, because most of their content is unused, oldest first. Some may have been removed or purged
   * since they were queued.
   */
  readonly #sparseBlocks = new TinyQueue<number>();
  #openBlock = 0;
  /** The total size of the values that were released, but are still stored in their blocks. */
  #unusedBytes = 0;
  #thinBlockCount = 0;

  constructor(items: StateItems) {
    this.#items = items;
  }

  /** Loads the usage of the blocks of a checkpoint. Call it before any other method. */
  *load(source: ItemReader): Sliced {
    this.#openBlock = source.peek<OpenBlockItem>(OPEN_BLOCK_ITEM)?.[1] ?? 0;
    for (const [name, fields] of walkItems<readonly number[]>(source, USAGE_PREFIX)) {
      if (fields !== undefined) this.#usageItems.set(Number(name.slice(USAGE_PREFIX.length)), [...fields]);
      yield USAGE_ITEM_COST;
    }
    for (const block of this.#listBlocks(0)) {
      const usage = this.#usageOf(block);
      this.#unusedBytes += usage[2];
      this.#thinBlockCount += Number(isThin(usage));
      if (isSparse(usage)) this.#sparseBlocks.push(block);
      if (block % BLOCKS_PER_USAGE_ITEM === 0) yield USAGE_ITEM_COST;
    }
  }

  /**
   * An estimate of the bytes that `purge` would free: the unused values, and the padding of nearly empty (thin) blocks.
   * One thin block is not counted, because it may be the open block, which stays.
   */
  get wastedBytes(): number {
    return this.#unusedBytes + THIN_BLOCK_BYTES * Math.max(0, this.#thinBlockCount - 1);
  }

  /** Appends a value to the open block, and returns its id. `bytes` is the value's estimated size. */
  add(value: Json, bytes: number): ValueId {
    this.#purgeSparseBlocks(PURGE_FACTOR * this.#makeSpace(bytes));
    // Store the value as the bytes of its JSON text, because the disk can read a byte string without the rest of its
    // block. A value that has a block to itself does not need that.
    const isJson = bytes <= BLOCK_LIMITS.bytes && !(typeof value === 'string' && isBytes(value));
    return this.#append(isJson ? toJsonBytes(value) : value, bytes) + Number(isJson);
  }

  /**
   * Marks a value as unused, because neither a key nor the key history refers to it any more. This reads no block,
   * unless the value has moved.
   */
  release(id: ValueId, bytes: number): void {
    const block = blockOf(id);
    const [usedSlots, usedBytes, unusedBytes] = this.#usageOf(block);
    const bit = 1 << slotOf(id);
    invariant((usedSlots & bit) !== 0, 'a value is released once', () => id);
    const newId = this.#findNewId(id);
    if (newId !== undefined) this.release(newId, this.#measureMoved(newId));
    const ownBytes = newId === undefined ? bytes : 0;
    if (usedSlots === bit) this.#removeBlock(block);
    else this.#setUsage(block, [usedSlots ^ bit, usedBytes - ownBytes, unusedBytes + ownBytes]);
  }

  /**
   * Frees disk space by rewriting blocks without their unused values, starting at the block `from`. It also moves the
   * values of nearly empty (thin) blocks to the open block, where they share database pages with other values. One call
   * handles only a limited amount of data.
   * @param reserve called with the size of each block to rewrite; returns whether the disk has space for it
   * @returns the block at which the next call should continue; null after the last block
   */
  *purge(from: number, reserve: (bytes: number) => boolean): Sliced<number | null> {
    let rewrittenBytes = 0;
    for (const block of this.#listBlocks(from)) {
      const usage = this.#usageOf(block);
      const [, usedBytes, unusedBytes] = usage;
      if (block % BLOCKS_PER_USAGE_ITEM === 0) yield 1;
      const mustMove = isThin(usage) && block !== this.#openBlock;
      if (unusedBytes === 0 && !mustMove) continue;
      if (rewrittenBytes >= MAX_REWRITTEN_BYTES) return block;
      const values = this.#readUsedValues(block);
      // Measure the stored values, because their UTF-8 bytes may be several times the size that `Usage` records.
      const bytes = estimateSize(values);
      if (!reserve(bytes)) return block;
      if (mustMove) this.#moveValues(block, values);
      else this.#rewriteBlock(block, values);
      rewrittenBytes += bytes;
      yield costOf(usedBytes + unusedBytes);
    }
    return null;
  }

  /** Removes all blocks. */
  *clear(): Sliced {
    for (const block of this.#listBlocks(0)) {
      if (this.#usageOf(block)[0] !== 0) this.#removeBlock(block);
      yield 1;
    }
  }

  /** Writes the changed occupancy (`Usage`) of blocks to the replicated state. Call it before a checkpoint. */
  flush(): void {
    for (const number of this.#changedUsageItems) {
      const fields = this.#usageItems.get(number)!;
      const isEmpty = fields.every((field) => field === 0);
      if (isEmpty) this.#usageItems.delete(number);
      this.#items.set(USAGE_PREFIX + number, isEmpty ? undefined : [...fields], { isCached: false });
    }
    this.#changedUsageItems.clear();
    this.changedBytes = 0;
  }

  /**
   * Checks the invariants of the blocks and their usage. It reads all blocks, and must not run within an entry.
   * @param references each value that a key or the history refers to
   * @throws InvariantViolation
   */
  validate(references: Iterable<readonly [id: ValueId, bytes: number]>): void {
    const expectedUsage = new Map<number, readonly [usedSlots: number, usedBytes: number]>();
    const countReference = (id: ValueId, bytes: number): void => {
      const [usedSlots, usedBytes] = expectedUsage.get(blockOf(id)) ?? [0, 0];
      const bit = 1 << slotOf(id);
      const newId = this.#findNewId(id);
      invariant((usedSlots & bit) === 0, 'each value has one reference', () => id);
      expectedUsage.set(blockOf(id), [usedSlots | bit, usedBytes + (newId === undefined ? bytes : 0)]);
      if (newId !== undefined) countReference(newId, this.#measureMoved(newId));
    };
    for (const [id, bytes] of references) {
      invariant(
        estimateSize(readValue(this.#items, id)) === bytes,
        'a reference has the size of its value',
        () => id,
      );
      countReference(id, bytes);
    }
    const storedCount = [...this.#items.scan(BLOCK_PREFIX)].length;
    invariant(storedCount === expectedUsage.size, 'a block is removed with its last value');
    let totalUnusedBytes = 0;
    let thinBlockCount = 0;
    for (const block of new Set([...this.#listBlocks(0), ...expectedUsage.keys()])) {
      const usage = this.#usageOf(block);
      const [usedSlots, usedBytes] = expectedUsage.get(block) ?? [0, 0];
      const values = this.#readBlock(block);
      const hasUnusedValues = values.some(
        (value, slot) => value !== '' && typeof value !== 'number' && (usedSlots & (1 << slot)) === 0,
      );
      const details = () => ({ block, usage, usedSlots, usedBytes });
      invariant(
        usage[0] === usedSlots && usage[1] === usedBytes,
        'the used values are the referenced ones',
        details,
      );
      invariant(hasUnusedValues === usage[2] > 0, 'unused values count until they are purged', details);
      invariant(values.length <= BLOCK_LIMITS.values, 'a block is within its limit', details);
      invariant(usedSlots === 0 || block <= this.#openBlock, 'no block follows the open one', details);
      invariant(
        !isSparse(usage) || this.#sparseBlocks.data.includes(block),
        'a sparse block is queued',
        details,
      );
      totalUnusedBytes += usage[2];
      thinBlockCount += Number(isThin(usage));
    }
    invariant(totalUnusedBytes === this.#unusedBytes, 'the unused size is that of all blocks');
    invariant(thinBlockCount === this.#thinBlockCount, 'the thin blocks are counted');
  }

  /**
   * Makes room for a value of this size: if it does not fit into the open block, this closes that block and opens a new
   * one.
   * @returns the size of the block that was closed, or 0
   */
  #makeSpace(bytes: number): number {
    const [, usedBytes, unusedBytes] = this.#usageOf(this.#openBlock);
    const count = this.#readBlock(this.#openBlock).length;
    const fits = count < BLOCK_LIMITS.values && usedBytes + unusedBytes + bytes <= BLOCK_LIMITS.bytes;
    if (count === 0 || fits) return 0;
    this.#openNextBlock();
    return usedBytes + unusedBytes;
  }

  /**
   * Appends a value in its stored form to the open block. Returns its id, in which the caller sets the bit for JSON.
   */
  #append(stored: Json, bytes: number): ValueId {
    const block = this.#openBlock;
    const values = this.#readBlock(block);
    const slot = values.length;
    const writeMethod = slot === 0 ? 'add' : 'set';
    this.#items[writeMethod](nameOfBlock(block), [...values, stored], { isCached: false });
    const usage = this.#usageOf(block);
    this.#setUsage(block, [usage[0] | (1 << slot), usage[1] + bytes, usage[2]]);
    return toValueId(block, slot);
  }

  /**
   * Moves the used values of a nearly empty block to the open block. The slot where each value was first written keeps
   * a pointer to its new address, so that its original id stays valid.
   */
  #moveValues(block: number, values: BlockItem): void {
    const newIds = (values as readonly Bytes[]).map((stored, slot) => {
      if (stored === '') return '';
      const id = toValueId(block, slot);
      const firstId = this.#findFirstId(id, stored);
      if (firstId === undefined) return this.#appendMoved(`${id}`.padStart(FIRST_ID_DIGITS, '0') + stored);
      this.#setNewId(firstId, this.#appendMoved(stored));
      return '';
    });
    this.changedBytes += estimateSize(values);
    const usedSlots = newIds.reduce<number>(
      (slots, id, slot) => (id === '' ? slots : slots | (1 << slot)),
      0,
    );
    if (usedSlots === 0) return this.#removeBlock(block);
    this.#items.set(nameOfBlock(block), newIds, { isCached: false });
    this.#setUsage(block, [usedSlots, 0, 0]);
  }

  #appendMoved(moved: Bytes): ValueId {
    this.#makeSpace(moved.length);
    return this.#append(moved, moved.length);
  }

  #setNewId(firstId: ValueId, newId: ValueId): void {
    const block = blockOf(firstId);
    const newIds = this.#readBlock(block).with(slotOf(firstId), newId);
    this.#items.set(nameOfBlock(block), newIds, { isCached: false });
    this.changedBytes += estimateSize(newIds);
  }

  /**
   * Returns the original id of the value stored at `id` if it has moved there, and otherwise undefined. A moved value
   * begins with its original id. A client's value may begin with digits too, so this also checks that the original slot
   * points back to `id`.
   */
  #findFirstId(id: ValueId, stored: Bytes): ValueId | undefined {
    const firstId = Number(stored.slice(0, FIRST_ID_DIGITS));
    if (!hasMoved(this.#usageOf(blockOf(firstId)))) return undefined;
    return this.#readBlock(blockOf(firstId))[slotOf(firstId)] === id ? firstId : undefined;
  }

  /**
   * Returns the size with which a moved value counts in its new block's `Usage`. This is its stored length, because the
   * size that `add` was given is recorded only with its key.
   */
  #measureMoved(newId: ValueId): number {
    return readMoved(this.#items, newId).length;
  }

  /** Returns the id to which a value has moved; undefined if it is still in its own block. */
  #findNewId(id: ValueId): ValueId | undefined {
    if (!hasMoved(this.#usageOf(blockOf(id)))) return undefined;
    const name = nameOfBlock(blockOf(id));
    const newId = this.#items.getElement(name, slotOf(id));
    if (typeof newId !== 'number') throw reportMissing(this.#items, name);
    return newId;
  }

  #removeBlock(block: number): void {
    this.#setUsage(block, NO_USAGE);
    this.#items.set(nameOfBlock(block), undefined);
    if (block === this.#openBlock) this.#openNextBlock();
  }

  #openNextBlock(): void {
    this.#openBlock += 1;
    this.#items.set(OPEN_BLOCK_ITEM, [0, this.#openBlock] satisfies OpenBlockItem);
  }

  /**
   * Rewrites blocks that hold mostly unused values, until about `wantedBytes` are freed. `add` calls this as blocks
   * fill up, so that new values never make the blocks more than twice as large as the values in use.
   */
  #purgeSparseBlocks(wantedBytes: number): void {
    const targetBytes = this.#unusedBytes - wantedBytes;
    while (this.#unusedBytes > targetBytes && this.#sparseBlocks.length > 0) {
      const block = this.#sparseBlocks.pop()!;
      if (isSparse(this.#usageOf(block))) this.#rewriteBlock(block, this.#readUsedValues(block));
    }
  }

  #readUsedValues(block: number): BlockItem {
    const [usedSlots] = this.#usageOf(block);
    return this.#readBlock(block).map((value, slot) => (usedSlots & (1 << slot) ? value : ''));
  }

  #rewriteBlock(block: number, values: BlockItem): void {
    const [usedSlots, usedBytes] = this.#usageOf(block);
    this.#items.set(nameOfBlock(block), values, { isCached: false });
    this.#setUsage(block, [usedSlots, usedBytes, 0]);
    this.changedBytes += estimateSize(values);
  }

  #readBlock(block: number): BlockItem {
    if (this.#usageOf(block)[0] === 0) return [];
    const values = this.#items.peek<BlockItem>(nameOfBlock(block));
    if (values === undefined) throw reportMissing(this.#items, nameOfBlock(block));
    return values;
  }

  /** Yields the numbers of all blocks that may exist, in ascending order. */
  *#listBlocks(from: number): Iterable<number> {
    for (const number of [...this.#usageItems.keys()].sort((a, b) => a - b)) {
      const end = (number + 1) * BLOCKS_PER_USAGE_ITEM;
      for (let block = Math.max(from, end - BLOCKS_PER_USAGE_ITEM); block < end; block += 1) yield block;
    }
  }

  #usageOf(block: number): Usage {
    const fields = this.#usageItems.get(Math.floor(block / BLOCKS_PER_USAGE_ITEM));
    if (fields === undefined) return NO_USAGE;
    const start = NO_USAGE.length * (block % BLOCKS_PER_USAGE_ITEM);
    return [fields[start]!, fields[start + 1]!, fields[start + 2]!];
  }

  #setUsage(block: number, usage: Usage): void {
    const before = this.#usageOf(block);
    this.#unusedBytes += usage[2] - before[2];
    this.#thinBlockCount += Number(isThin(usage)) - Number(isThin(before));
    if (isSparse(usage) && !isSparse(before)) this.#sparseBlocks.push(block);
    const number = Math.floor(block / BLOCKS_PER_USAGE_ITEM);
    const fields = this.#usageItems.get(number) ?? new Array(NO_USAGE.length * BLOCKS_PER_USAGE_ITEM).fill(0);
    const start = NO_USAGE.length * (block % BLOCKS_PER_USAGE_ITEM);
    for (let i = 0; i < usage.length; i += 1) fields[start + i] = usage[i];
    this.#usageItems.set(number, fields);
    this.#changedUsageItems.add(number);
  }
}

function isSparse([, usedBytes, unusedBytes]: Usage): boolean {
  return unusedBytes > usedBytes;
}

function isThin([, usedBytes]: Usage): boolean {
  return usedBytes > 0 && usedBytes < THIN_BLOCK_BYTES;
}

/** Whether all used values of a block have moved to other blocks, so that it holds only pointers to them. */
function hasMoved([usedSlots, usedBytes]: Usage): boolean {
  return usedSlots !== 0 && usedBytes === 0;
}
