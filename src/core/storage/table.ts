import type { Checkpoint, StateItem } from '../../../machines/raft/types.ts';
import { invariant } from '../../../machines/util/assert.ts';
import type { Json } from '../../../machines/util/json.ts';
import {
  type ListElement,
  type ScannedItem,
  type SnapshotReader,
  STILL_SORTING,
  type StateChange,
} from '../runtime/ports.ts';
import { type SortedMap, sortedMap } from '../util/sorted-map.ts';
import type { Engine, Key, Put } from './engine.ts';
import {
  batchOf,
  describeKey,
  itemKey,
  type KeyRange,
  longNamePrefixOf,
  prefixRange,
  prefixUpperBound,
  rangeAfter,
  stateTable,
  type TableName,
  versionRange,
  withoutBatch,
} from './keys.ts';
import type { ReplacedVersion } from './pinned-records.ts';
import type { Codec } from './records.ts';
import { createCorruptionError } from './storage-error.ts';
import type { StringReader } from './string-reader.ts';
import {
  EMPTY_TABLE,
  isValidBatch,
  type Superblock,
  type TableTotals,
  type Tally,
  type Validity,
} from './superblock.ts';

/** `readAll` yields chunks of about this size. A chunk of `read` also ends when it has skipped this many bytes. */
const CHUNK_BYTES = 128 * 1024;
/** The cost of a skipped record, in addition to its size. */
const SKIP_OVERHEAD_BYTES = 64;
/** The size of a later checkpoint's record counts only in part, because it is not decoded. */
const UNDECODED_SHARE = 1 / 16;
/** A scan sorts `names` long names at a time, which takes as long as skipping `cost` removed items. */
const SORT_STEP = { names: 16, cost: 64 } as const;

/**
 * The latest valid version of each name in a range of a table, removals included.
 * @param withInvalid also yields one version of each name that has no valid one
 */
export function* latestVersions<V>(
  engine: Engine<V>,
  { from, to }: KeyRange,
  validity: Validity,
  withInvalid = false,
): Iterable<readonly [key: Key, value: V]> {
  let latestRecord: readonly [key: Key, value: V] | null = null;
  let itemPrefix = '';
  for (const record of engine.range(from, to)) {
    const key = record[0];
    if (!key.startsWith(itemPrefix) || itemPrefix === '') {
      if (latestRecord !== null) yield latestRecord;
      latestRecord = withInvalid ? record : null;
      itemPrefix = withoutBatch(key);
    }
    if (isValidBatch(batchOf(key), validity)) latestRecord = record;
  }
  if (latestRecord !== null) yield latestRecord;
}

/** Counts the items that are read from a table, and compares them with the tally in the superblock. */
export class TallyCheck {
  #itemCount: number;
  #fingerprintSum: number;

  /** @param initialTally the tally of the items that precede the first one read */
  constructor(initialTally: Tally = EMPTY_TABLE) {
    this.#itemCount = initialTally.count;
    this.#fingerprintSum = initialTally.sum;
  }

  get tally(): Tally {
    return { count: this.#itemCount, sum: this.#fingerprintSum };
  }

  add(fingerprint: number): void {
    this.#itemCount += 1;
    this.#fingerprintSum = (this.#fingerprintSum + fingerprint) >>> 0;
  }

  /** @throws StorageError when items are missing, or there are too many */
  verify(tableLabel: string, { count, sum }: Tally): void {
    if (count === this.#itemCount && sum === this.#fingerprintSum) return;
    const actual = count === this.#itemCount ? 'other items than were written' : `${this.#itemCount}`;
    throw createCorruptionError(
      `${tableLabel} should have ${count} item${count === 1 ? '' : 's'} and has ${actual}`,
    );
  }
}

/**
 * Reads the name and the value from an item's record; null if the item was removed.
 * @throws StorageError when the record is corrupt
 */
export function readItemRecord<V>(codec: Codec<V>, record: readonly [key: Key, value: V]): StateItem | null {
  const item = decodeItemRecord(codec, record);
  return item[1] === undefined ? null : (item as StateItem);
}

function decodeItemRecord<V>(codec: Codec<V>, [key, value]: readonly [key: Key, value: V]): ScannedItem {
  const content = codec.decode(key, value);
  if (!Array.isArray(content)) throw createCorruptionError(`${describeKey(key)} is corrupt`);
  return content as unknown as ScannedItem;
}

type Chunk = ReturnType<SnapshotReader['read']>;

/** Long names with the same prefix are stored in the order of their hashes. Those before `next` are sorted. */
type LongNameGroup = { readonly names: SortedMap<null>; nextKey: Key };

/** Creates the functions that read single items of the state at a checkpoint. */
function createLookups<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  state: Superblock['state'],
  strings: StringReader<V>,
): Pick<SnapshotReader, 'get' | 'getElement'> {
  const table = stateTable(state.generation);

  function get(name: string): Json | undefined {
    const record = findRecord(name);
    return record === null ? undefined : readItemRecord(codec, record)?.[1];
  }

  function getElement(name: string, position: number): ListElement {
    const known = strings.read(name, position, state, () => findKey(name));
    if (known !== null) return known;
    const record = findRecord(name);
    if (record === null) return undefined;
    strings.remember(name, state, record);
    return (
      strings.read(name, position, state, () => record[0]) ??
      (readItemRecord(codec, record)?.[1] as readonly Json[] | undefined)?.[position]
    );
  }

  function findKey(name: string): Key | undefined {
    const { from, to } = versionRange(table, name);
    return [...engine.keys(from, to)].findLast((key) => isValidBatch(batchOf(key), state));
  }

  function findRecord(name: string): readonly [key: Key, value: V] | null {
    const versions = versionRange(table, name);
    const { from } = versions;
    // While this reader is open, each later checkpoint may add a version.
    let record = engine.last(from, itemKey(versions, state.batch + 1));
    while (record !== null && !isValidBatch(batchOf(record[0]), state)) record = engine.last(from, record[0]);
    return record;
  }

  return { get, getElement };
}

/**
 * Reads the state at a checkpoint. The disk keeps this state until the reader is closed.
 * @param tallies maps the end of each chunk to the tally of the items up to it. All readers of a checkpoint share it, so
 *   a transfer is still verified when a chunk is repeated, or another reader continues
 * @param onClose called when the reader is closed
 */
export function openState<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  checkpoint: Checkpoint,
  state: Superblock['state'],
  tallies: Map<string, Tally>,
  strings: StringReader<V>,
  onClose: () => void,
): SnapshotReader {
  const { get, getElement } = createLookups(engine, codec, state, strings);
  const { read, readAll } = createChunkReads(engine, codec, checkpoint, state, tallies);
  const scan = createScan(engine, codec, state, get);
  return {
    checkpoint,
    count: state.count,
    bytes: state.bytes,
    get,
    getElement,
    scan,
    read,
    readAll,
    close: onClose,
  };
}

/** Reads all items in chunks, and verifies them against their tally. */
function createChunkReads<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  checkpoint: Checkpoint,
  state: Superblock['state'],
  tallies: Map<string, Tally>,
): Pick<SnapshotReader, 'read' | 'readAll'> {
  const table = stateTable(state.generation);

  function readChunk(after: string | null, maxBytes: number, tallyCheck: TallyCheck | null): Chunk {
    const items: StateItem[] = [];
    let [bytes, skippedBytes] = [0, 0];
    for (const record of latestVersions(engine, rangeAfter(table, after), state, true)) {
      const size = codec.sizeOf(record[1]);
      // Clients append such records while the reader skips them, so the reader must be much faster than the clients.
      if (!isValidBatch(batchOf(record[0]), state)) {
        skippedBytes += SKIP_OVERHEAD_BYTES + UNDECODED_SHARE * size;
        if (skippedBytes <= CHUNK_BYTES) continue;
      }
      const item = decodeVersion(codec, state, record);
      if (item === null) continue;
      if (item[1] === undefined) {
        skippedBytes += SKIP_OVERHEAD_BYTES + size;
        if (skippedBytes > CHUNK_BYTES) return { items, next: item[0] };
        continue;
      }
      if (items.length > 0 && bytes + size > maxBytes) return { items, next: items.at(-1)![0] };
      bytes += size;
      items.push(item as StateItem);
      tallyCheck?.add(codec.fingerprint(record[1]));
    }
    tallyCheck?.verify(`the state at index ${checkpoint.index}`, state);
    return { items, next: null };
  }

  function read(after: string | null, maxBytes: number): Chunk {
    const startTally = after === null ? EMPTY_TABLE : tallies.get(after);
    // Without an earlier tally the chunk is not verified. Transfers never get here, because they start over after a
    // restart.
    if (startTally === undefined) return readChunk(after, maxBytes, null);
    const tallyCheck = new TallyCheck(startTally);
    const chunk = readChunk(after, maxBytes, tallyCheck);
    if (chunk.next === null) return chunk;
    const knownTally = tallies.get(chunk.next);
    if (knownTally === undefined) tallies.set(chunk.next, tallyCheck.tally);
    else tallyCheck.verify(`the beginning of the state at index ${checkpoint.index}`, knownTally);
    return chunk;
  }

  function* readAll(): Iterable<readonly StateItem[]> {
    const tallyCheck = new TallyCheck();
    let after: string | null = null;
    do {
      const chunk = readChunk(after, CHUNK_BYTES, tallyCheck);
      yield chunk.items;
      after = chunk.next;
    } while (after !== null);
  }

  return { read, readAll };
}

/** Lists items in the order of their names. That takes sorting where long names share a prefix. */
function createScan<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  state: Superblock['state'],
  get: SnapshotReader['get'],
): SnapshotReader['scan'] {
  const table = stateTable(state.generation);
  const largeGroups = new Map<string, LongNameGroup>();

  function* scan(prefix: string, from: string): Iterable<ScannedItem> {
    for (let range = prefixRange(table, prefix, from); range.from < range.to;) {
      let groupPrefix: string | null = null;
      for (const record of latestVersions(engine, range, state, true)) {
        groupPrefix = longNamePrefixOf(table, record[0]);
        if (groupPrefix !== null) break;
        const item = decodeVersion(codec, state, record);
        if (item !== null && item[0] >= from && item[0].startsWith(prefix)) yield item;
      }
      if (groupPrefix === null) return;
      yield* scanGroup(groupPrefix, prefix, from);
      range = { from: prefixUpperBound(groupPrefix), to: range.to };
    }
  }

  function* scanGroup(groupPrefix: string, prefix: string, from: string): Iterable<ScannedItem> {
    const group = largeGroups.get(groupPrefix) ?? { names: sortedMap(), nextKey: groupPrefix };
    while (sortNextNames(group, prefixUpperBound(groupPrefix))) {
      largeGroups.set(groupPrefix, group);
      for (let i = 0; i < SORT_STEP.cost; i += 1) yield STILL_SORTING;
    }
    for (const name of group.names.keys(from > prefix ? from : prefix)) {
      if (!name.startsWith(prefix)) return;
      yield [name, get(name)];
    }
  }

  /** Adds the next names to a group, and returns whether more are left. */
  function sortNextNames(group: LongNameGroup, to: Key): boolean {
    let count = 0;
    for (const record of latestVersions(engine, { from: group.nextKey, to }, state, true)) {
      group.nextKey = withoutBatch(record[0]);
      if (count === SORT_STEP.names) return true;
      count += 1;
      const item = decodeVersion(codec, state, record);
      if (item !== null) group.names.set(item[0], null);
    }
    group.nextKey = to;
    return false;
  }

  return scan;
}

/**
 * An item of a later checkpoint counts as removed, so that a reader can pause between any number of those. Returns
 * null for an incomplete record of an aborted checkpoint.
 */
function decodeVersion<V>(
  codec: Codec<V>,
  state: Superblock['state'],
  record: readonly [key: Key, value: V],
): ScannedItem | null {
  if (isValidBatch(batchOf(record[0]), state)) return decodeItemRecord(codec, record);
  const content = codec.decode(...record);
  return Array.isArray(content) ? [content[0] as string, undefined] : null;
}

/** The key of a version of an item, and its fingerprint; null for the record of a removal. */
type ItemVersion = {
  readonly key: Key;
  readonly fingerprint: number | null;
  readonly bytes: number;
  /** Earlier versions that the scrubber may not have reached yet. */
  readonly olderVersions?: readonly ReplacedVersion[];
};

/** The effect of changing an item. */
export type ItemChange<V> = {
  readonly put: Put<V>;
  /**
   * The records that can be removed when the change is durable. The record of a removal can follow them. If it went
   * first, an older version would be found again.
   */
  readonly replacedVersions: readonly ReplacedVersion[];
};

/**
 * A table of named items. Each change writes a new record, and the latest valid version is the current one. The content
 * of a record is `[name, value]`, or `[name]` for a removed item.
 */
export class Table<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #tableName: TableName;
  #itemCount: number;
  #fingerprintSum: number;
  #bytes: number;
  #latestBatch = 0;
  /** The latest version of each item whose batch is not committed yet. The engine cannot find these. */
  readonly #uncommittedVersions = new Map<string, ItemVersion>();

  /**
   * The versions that the previous writer of this table has written. Items that change often are found here without a
   * read.
   */
  readonly #previousVersions: ReadonlyMap<string, ItemVersion> | undefined;
  /** The filter for records of aborted batches that the scrubber has not removed yet; null if there are none. */
  readonly #unscrubbedValidity: Validity | null;

  /** @param previousWriter the table's previous writer, if all its changes are committed and none has followed */
  constructor(
    engine: Engine<V>,
    codec: Codec<V>,
    name: TableName,
    { count, sum, bytes, aborted }: TableTotals & Pick<Validity, 'aborted'>,
    previousWriter: Table<V> | null = null,
  ) {
    this.#previousVersions =
      previousWriter !== null && previousWriter.#tableName === name
        ? previousWriter.#uncommittedVersions
        : undefined;
    this.#unscrubbedValidity = aborted === undefined ? null : { batch: Number.POSITIVE_INFINITY, aborted };
    this.#engine = engine;
    this.#codec = codec;
    this.#tableName = name;
    this.#itemCount = count;
    this.#fingerprintSum = sum;
    this.#bytes = bytes;
  }

  get totals(): TableTotals {
    return { count: this.#itemCount, sum: this.#fingerprintSum, bytes: this.#bytes };
  }

  /**
   * Changes or removes an item.
   * @throws StorageError when the replaced version is corrupt
   */
  change({ name, value, isNew, isText }: StateChange, batch: number): ItemChange<V> {
    const versions = versionRange(this.#tableName, name);
    const oldVersion = isNew
      ? null
      : (this.#uncommittedVersions.get(versions.from) ??
        this.#findCachedVersion(versions.from) ??
        this.#readLatestVersion(versions.from, versions.to));
    if (oldVersion !== null && oldVersion.fingerprint !== null)
      this.#addToTotals(-1, oldVersion.fingerprint, oldVersion.bytes);
    invariant(batch >= this.#latestBatch, 'items are changed in the order of their batches');
    this.#latestBatch = batch;
    const key = itemKey(versions, batch);
    const encoded = isText
      ? this.#codec.encodeText(key, `[${JSON.stringify(name)},${value}]`)
      : this.#codec.encode(key, value === undefined ? [name] : [name, value]);
    const fingerprint = value === undefined ? null : this.#codec.fingerprint(encoded);
    const bytes = measureRecord(this.#codec, [key, encoded]);
    if (fingerprint !== null) this.#addToTotals(1, fingerprint, bytes);
    // Only a checkpoint marks items as new, and it changes each item once. Most new items never change again.
    if (!isNew) {
      // Moves the item to the end of the map, so that the map is ordered by batch.
      this.#uncommittedVersions.delete(versions.from);
      this.#uncommittedVersions.set(versions.from, { key, fingerprint, bytes });
    }
    const replacedVersions =
      oldVersion === null || oldVersion.key === key ? [] : [...(oldVersion.olderVersions ?? []), oldVersion];
    return { put: [key, encoded], replacedVersions };
  }

  /** Adds an item of a snapshot. There may be millions, so the table does not remember them. */
  add(name: string, value: Json, batch: number): Put<V> {
    const key = itemKey(versionRange(this.#tableName, name), batch);
    const encoded = this.#codec.encode(key, [name, value]);
    this.#addToTotals(1, this.#codec.fingerprint(encoded), measureRecord(this.#codec, [key, encoded]));
    return [key, encoded];
  }

  /** Records that all batches up to this one are committed, so that the engine can read their records. */
  markCommitted(batch: number): void {
    // The map is ordered by batch, so all further versions are later ones.
    for (const [itemPrefix, { key }] of this.#uncommittedVersions) {
      if (batchOf(key) > batch) break;
      this.#uncommittedVersions.delete(itemPrefix);
    }
  }

  /** Ignores removals, because their records are garbage and only a read can tell whether they still exist. */
  #findCachedVersion(itemPrefix: Key): ItemVersion | undefined {
    const version = this.#previousVersions?.get(itemPrefix);
    return version?.fingerprint === null ? undefined : version;
  }

  #readLatestVersion(from: Key, to: Key): ItemVersion | null {
    const validity = this.#unscrubbedValidity;
    const versions = validity
      ? [...this.#engine.range(from, to)].filter(([key]) => isValidBatch(batchOf(key), validity))
      : [this.#engine.last(from, to)];
    const latestRecord = versions.pop();
    if (latestRecord == null) return null;
    const [key, value] = latestRecord;
    const content = this.#codec.decode(key, value);
    if (content === undefined) throw createCorruptionError(`${describeKey(key)} is corrupt`);
    const fingerprint = isRemoval(content) ? null : this.#codec.fingerprint(value);
    const olderVersions = versions.flatMap((record) =>
      record ? [{ key: record[0], bytes: measureRecord(this.#codec, record) }] : [],
    );
    return { key, fingerprint, bytes: measureRecord(this.#codec, latestRecord), olderVersions };
  }

  #addToTotals(sign: 1 | -1, fingerprint: number, bytes: number): void {
    this.#itemCount += sign;
    this.#fingerprintSum = (this.#fingerprintSum + sign * fingerprint) >>> 0;
    this.#bytes += sign * bytes;
  }
}

/** The bytes that a record adds to the totals of its table. */
export function measureRecord<V>(codec: Codec<V>, [key, value]: readonly [key: Key, value: V]): number {
  return key.length + codec.sizeOf(value);
}

/** Whether the content of a record marks a removed item. */
export function isRemoval(content: Json | undefined): boolean {
  return Array.isArray(content) && content.length === 1;
}
