import type { Json } from '../../machines/json.ts';
import type { Checkpoint, StateItem } from '../../machines/raft/types.ts';
import { type ScannedItem, type SnapshotReader, STILL_SORTING, type StateChange } from '../runtime/ports.ts';
import { type SortedMap, sortedMap } from '../util/sorted-map.ts';
import type { Engine, Key, Put } from './engine.ts';
import {
  batchOf,
  describeKey,
  endOf,
  following,
  itemKey,
  type KeyRange,
  longBeginningOf,
  namesFrom,
  placeOf,
  stateTable,
  type TableName,
  versionsOf,
} from './keys.ts';
import type { Codec } from './records.ts';
import { corrupt } from './storage-error.ts';
import { EMPTY, isValid, type Superblock, type Tally, type Validity } from './superblock.ts';

/** `readAll` yields chunks of about this size. A chunk of `read` also ends when it has skipped so much. */
const CHUNK_BYTES = 128 * 1024;
/** What a skipped record counts for, besides its size. */
const SKIPPED_BYTES = 64;
/** The size of a later checkpoint's record counts only in part, because it is not decoded. */
const UNDECODED_SHARE = 1 / 16;
/** A scan sorts so many long names at a time, which takes as long as passing `cost` removed items. */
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
  let latest: readonly [key: Key, value: V] | null = null;
  let place = '';
  for (const record of engine.range(from, to)) {
    const key = record[0];
    if (!key.startsWith(place) || place === '') {
      if (latest !== null) yield latest;
      latest = withInvalid ? record : null;
      place = placeOf(key);
    }
    if (isValid(batchOf(key), validity)) latest = record;
  }
  if (latest !== null) yield latest;
}

/** Counts the items that are read from a table, and compares them with the tally in the superblock. */
export class TallyCheck {
  #count: number;
  #sum: number;

  /** @param before the tally of the items that precede the first one read */
  constructor(before: Tally = EMPTY) {
    this.#count = before.count;
    this.#sum = before.sum;
  }

  get tally(): Tally {
    return { count: this.#count, sum: this.#sum };
  }

  see(fingerprint: number): void {
    this.#count += 1;
    this.#sum = (this.#sum + fingerprint) >>> 0;
  }

  /** @throws StorageError when items are missing, or there are too many */
  expect(what: string, { count, sum }: Tally): void {
    if (count === this.#count && sum === this.#sum) return;
    const found = count === this.#count ? 'other items than were written' : `${this.#count}`;
    throw corrupt(`${what} should have ${count} item${count === 1 ? '' : 's'} and has ${found}`);
  }
}

/**
 * Reads the name and the value from an item's record; null if the item was removed.
 * @throws StorageError when the record is corrupt
 */
export function readItemRecord<V>(codec: Codec<V>, record: readonly [key: Key, value: V]): StateItem | null {
  const item = openItemRecord(codec, record);
  return item[1] === undefined ? null : (item as StateItem);
}

function openItemRecord<V>(codec: Codec<V>, [key, value]: readonly [key: Key, value: V]): ScannedItem {
  const content = codec.open(key, value);
  if (!Array.isArray(content)) throw corrupt(`${describeKey(key)} is corrupt`);
  return content as unknown as ScannedItem;
}

type Chunk = ReturnType<SnapshotReader['read']>;

/** Long names with the same beginning are stored in the order of their hashes. Those before the key `next` are sorted. */
type Group = { readonly names: SortedMap<null>; next: Key };

/**
 * Reads the state at a checkpoint. The disk keeps this state until the reader is closed.
 * @param tallies maps the end of each chunk to the tally of the items up to it. All readers of a checkpoint share it, so
 *   a transfer is still verified when a chunk is repeated, or another reader continues
 * @param close called when the reader is closed
 */
export function openState<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  checkpoint: Checkpoint,
  state: Superblock['state'],
  tallies: Map<string, Tally>,
  close: () => void,
): SnapshotReader {
  const table = stateTable(state.generation);
  const largeGroups = new Map<string, Group>();

  /**
   * An item of a later checkpoint counts as removed, so that a reader can pause between any number of those. Returns
   * null for an incomplete record of an aborted checkpoint.
   */
  function openVersion(record: readonly [key: Key, value: V]): ScannedItem | null {
    if (isValid(batchOf(record[0]), state)) return openItemRecord(codec, record);
    const content = codec.open(...record);
    return Array.isArray(content) ? [content[0] as string, undefined] : null;
  }

  function readChunk(after: string | null, maxBytes: number, tallyCheck: TallyCheck | null): Chunk {
    const items: StateItem[] = [];
    let [bytes, skippedBytes] = [0, 0];
    for (const record of latestVersions(engine, following(table, after), state, true)) {
      const size = codec.bytes(record[1]);
      // Clients append such records while the reader passes them, so it must be much faster than they are.
      if (!isValid(batchOf(record[0]), state)) {
        skippedBytes += SKIPPED_BYTES + UNDECODED_SHARE * size;
        if (skippedBytes <= CHUNK_BYTES) continue;
      }
      const item = openVersion(record);
      if (item === null) continue;
      if (item[1] === undefined) {
        skippedBytes += SKIPPED_BYTES + size;
        if (skippedBytes > CHUNK_BYTES) return { items, next: item[0] };
        continue;
      }
      if (items.length > 0 && bytes + size > maxBytes) return { items, next: (items.at(-1) as StateItem)[0] };
      bytes += size;
      items.push(item as StateItem);
      tallyCheck?.see(codec.fingerprint(record[1]));
    }
    tallyCheck?.expect(`the state at index ${checkpoint.index}`, state);
    return { items, next: null };
  }

  function read(after: string | null, maxBytes: number): Chunk {
    const before = after === null ? EMPTY : tallies.get(after);
    // No transfer does this: one that another process has begun starts again.
    if (before === undefined) return readChunk(after, maxBytes, null);
    const tallyCheck = new TallyCheck(before);
    const chunk = readChunk(after, maxBytes, tallyCheck);
    if (chunk.next === null) return chunk;
    const known = tallies.get(chunk.next);
    if (known === undefined) tallies.set(chunk.next, tallyCheck.tally);
    else tallyCheck.expect(`the beginning of the state at index ${checkpoint.index}`, known);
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

  function get(name: string): Json | undefined {
    const versions = versionsOf(table, name);
    const { from } = versions;
    // While this reader is open, each later checkpoint may add a version.
    let record = engine.last(from, itemKey(versions, state.batch + 1));
    while (record !== null && !isValid(batchOf(record[0]), state)) record = engine.last(from, record[0]);
    return record === null ? undefined : readItemRecord(codec, record)?.[1];
  }

  function* scan(prefix: string, from: string): Iterable<ScannedItem> {
    for (let range = namesFrom(table, prefix, from); range.from < range.to; ) {
      let beginning: string | null = null;
      for (const record of latestVersions(engine, range, state, true)) {
        beginning = longBeginningOf(table, record[0]);
        if (beginning !== null) break;
        const item = openVersion(record);
        if (item !== null && item[0] >= from && item[0].startsWith(prefix)) yield item;
      }
      if (beginning === null) return;
      yield* scanGroup(beginning, prefix, from);
      range = { from: endOf(beginning), to: range.to };
    }
  }

  function* scanGroup(beginning: string, prefix: string, from: string): Iterable<ScannedItem> {
    const group = largeGroups.get(beginning) ?? { names: sortedMap(), next: beginning };
    while (sortSome(group, endOf(beginning))) {
      largeGroups.set(beginning, group);
      for (let i = 0; i < SORT_STEP.cost; i += 1) yield STILL_SORTING;
    }
    for (const name of group.names.keys(from > prefix ? from : prefix)) {
      if (!name.startsWith(prefix)) return;
      yield [name, get(name)];
    }
  }

  /** Adds the next names to a group, and returns whether more are left. */
  function sortSome(group: Group, to: Key): boolean {
    let count = 0;
    for (const record of latestVersions(engine, { from: group.next, to }, state, true)) {
      group.next = placeOf(record[0]);
      if (count === SORT_STEP.names) return true;
      count += 1;
      const item = openVersion(record);
      if (item !== null) group.names.set(item[0], null);
    }
    group.next = to;
    return false;
  }

  return { checkpoint, count: state.count, get, scan, read, readAll, close };
}

/** The key of a version of an item, and its fingerprint; null for the record of a removal. */
type Version = {
  readonly key: Key;
  readonly fingerprint: number | null;
  /** Earlier versions that the scrubber may not have reached yet. */
  readonly older?: readonly Key[];
};

/** The effect of changing an item. */
export type Change<V> = {
  readonly put: Put<V>;
  /**
   * The records that can be removed when the change is durable: the replaced version, and for a removal also its own
   * record.
   */
  readonly garbage: readonly Key[];
};

/**
 * A table of named items. Each change writes a new record, and the latest valid version counts. The content of a
 * record is `[name, value]`, or `[name]` for a removed item.
 */
export class Table<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #name: TableName;
  #count: number;
  #sum: number;
  /** The latest version of each item whose batch is not committed yet. The engine cannot find these. */
  readonly #inFlight = new Map<string, Version>();

  /** What the previous writer of this table has changed. Items that change often are found here without a read. */
  readonly #earlier: ReadonlyMap<string, Version> | undefined;
  /** Null unless the table may have records that the start has not looked for. */
  readonly #unscrubbed: Validity | null;

  /** @param earlier the previous writer of the same table, if all its changes are committed and none has followed */
  constructor(
    engine: Engine<V>,
    codec: Codec<V>,
    name: TableName,
    { count, sum, aborted }: Tally & Pick<Validity, 'aborted'>,
    earlier: Table<V> | null = null,
  ) {
    this.#earlier = earlier !== null && earlier.#name === name ? earlier.#inFlight : undefined;
    this.#unscrubbed = aborted === undefined ? null : { batch: Number.POSITIVE_INFINITY, aborted };
    this.#engine = engine;
    this.#codec = codec;
    this.#name = name;
    this.#count = count;
    this.#sum = sum;
  }

  get tally(): Tally {
    return { count: this.#count, sum: this.#sum };
  }

  /**
   * Changes or removes an item.
   * @throws StorageError when the replaced version is corrupt
   */
  change({ name, value, isNew, isText }: StateChange, batch: number): Change<V> {
    const versions = versionsOf(this.#name, name);
    const before = isNew
      ? null
      : (this.#inFlight.get(versions.from) ??
        this.#known(versions.from) ??
        this.#latest(versions.from, versions.to));
    if (before !== null && before.fingerprint !== null) this.#tally(-1, -before.fingerprint);
    const key = itemKey(versions, batch);
    const sealed = isText
      ? this.#codec.sealText(key, `[${JSON.stringify(name)},${value}]`)
      : this.#codec.seal(key, value === undefined ? [name] : [name, value]);
    const fingerprint = value === undefined ? null : this.#codec.fingerprint(sealed);
    if (fingerprint !== null) this.#tally(1, fingerprint);
    // Only a checkpoint marks items as new, and it changes each item once. Most new items never change again.
    if (!isNew) {
      // Moves the item to the end of the map, so that the map is ordered by batch.
      this.#inFlight.delete(versions.from);
      this.#inFlight.set(versions.from, { key, fingerprint });
    }
    const garbage = before === null || before.key === key ? [] : [...(before.older ?? []), before.key];
    // The older version must be removed first. Otherwise it would be found again after its removal record is gone.
    if (value === undefined) garbage.push(key);
    return { put: [key, sealed], garbage };
  }

  /** Adds an item of a snapshot. There may be millions, so the table does not remember them. */
  add(name: string, value: Json, batch: number): Put<V> {
    const key = itemKey(versionsOf(this.#name, name), batch);
    const sealed = this.#codec.seal(key, [name, value]);
    this.#tally(1, this.#codec.fingerprint(sealed));
    return [key, sealed];
  }

  /** Notes that the engine can now read all records up to this batch. */
  settled(batch: number): void {
    // The map is ordered by batch, so all further versions are later ones.
    for (const [place, { key }] of this.#inFlight) {
      if (batchOf(key) > batch) break;
      this.#inFlight.delete(place);
    }
  }

  /** The record of a removal is garbage, so only a read can tell whether it is still there. */
  #known(place: Key): Version | undefined {
    const version = this.#earlier?.get(place);
    return version?.fingerprint === null ? undefined : version;
  }

  #latest(from: Key, to: Key): Version | null {
    const unscrubbed = this.#unscrubbed;
    const versions = unscrubbed
      ? [...this.#engine.range(from, to)].filter(([key]) => isValid(batchOf(key), unscrubbed))
      : [this.#engine.last(from, to)];
    const found = versions.pop();
    if (found == null) return null;
    const [key, value] = found;
    const content = this.#codec.open(key, value);
    if (content === undefined) throw corrupt(`${describeKey(key)} is corrupt`);
    const fingerprint = isRemoval(content) ? null : this.#codec.fingerprint(value);
    return { key, fingerprint, older: versions.flatMap((version) => version?.[0] ?? []) };
  }

  #tally(count: number, fingerprint: number): void {
    this.#count += count;
    this.#sum = (this.#sum + fingerprint) >>> 0;
  }
}

/** Whether the content of a record marks a removed item. */
export function isRemoval(content: Json | undefined): boolean {
  return Array.isArray(content) && content.length === 1;
}
