import type { Entry } from '../../machines/raft/events.ts';
import { createEvictor } from '../../machines/raft/log.ts';
import type { Engine, Key } from './engine.ts';
import type { Garbage } from './garbage.ts';
import {
  allOf,
  batchOf,
  describeKey,
  firstOf,
  following,
  generationOf,
  isKey,
  type KeyRange,
  lastOf,
  logRange,
  OUTSIDE,
  placeOf,
  stateTable,
  wholeGeneration,
} from './keys.ts';
import type { Codec } from './records.ts';
import { corrupt, StorageError } from './storage-error.ts';
import { isValid, readSuperblocks, type Superblock, type Validity } from './superblock.ts';

/** The state that `recover` has found in an engine. */
export type Found = {
  /** Null if nothing was ever acknowledged. */
  readonly superblock: Superblock | null;
  /** The entries of the log after its base. Those that the checkpoint covers are verified, and then evicted. */
  readonly entries: readonly Entry[];
  /** Records of batches that were never acknowledged, and of checkpoints that were never completed. */
  readonly torn: readonly Key[];
  /** Records that had not been removed yet when the node stopped. */
  readonly garbage: readonly Garbage[];
  /** The batches of the state that do not count, if the state was too large to search; otherwise null. */
  readonly aborted: NonNullable<Validity['aborted']> | null;
  /** Higher than all generations of the state that were ever used, even by unfinished batches. */
  readonly nextGeneration: number;
  /** Corrupt copies of superblocks whose other copy is intact. */
  readonly repaired: readonly string[];
  /** All corrupt copies of superblocks, including those that a crash explains. */
  readonly corruptCopies: readonly Key[];
};

/** The start searches a state with at most so many items for leftovers of a crash. `Scrubber` does it for larger ones. */
const SEARCHED_ITEMS = 20_000;

/**
 * Finds the acknowledged state. The newest superblock describes it. Records of later batches were written before a
 * crash, and were never acknowledged. Everything that the superblock describes must be there and intact, because Raft
 * depends on it. For items, this reads only the keys. The items themselves are verified when they are read.
 *
 * @throws StorageError when a record is corrupt or missing, or the format is unknown
 */
export function recover<V>(engine: Engine<V>, codec: Codec<V>, searchedItems = SEARCHED_ITEMS): Found {
  // A newer format may have other kinds of records, which are not corruption.
  checkFormat(engine, codec);
  for (const { from, to } of OUTSIDE) {
    for (const key of engine.keys(from, to)) throw corrupt(`${describeKey(key)} has an unknown record type`);
  }
  const {
    newest,
    repaired,
    corrupt: corruptCopies,
  } = readSuperblocks(engine, codec, () => isOtherwiseEmpty(engine));
  if (newest === null)
    return {
      superblock: null,
      entries: [],
      torn: [],
      garbage: [],
      aborted: null,
      nextGeneration: 1,
      repaired,
      corruptCopies,
    };
  const log = readLog(engine, codec, newest);
  const { state, batch } = newest;
  const isSearched = state.count <= searchedItems;
  const items = sortItems(engine, newest, isSearched);
  return {
    superblock: newest,
    entries: log.entries,
    torn: [...log.torn, ...items.torn],
    garbage: [{ keys: [...log.garbage, ...items.garbage] }, ...items.generations],
    // The batch after the last one may be incomplete. Its number is used again, but not for a checkpoint.
    aborted: isSearched
      ? null
      : [...(state.aborted ?? []).filter(([first]) => first <= state.batch), [state.batch + 1, batch + 1]],
    nextGeneration: items.nextGeneration,
    repaired,
    corruptCopies,
  };
}

/** @throws StorageError if this build cannot read the format. `recover` reports all other faults */
export function checkFormat<V>(engine: Engine<V>, codec: Codec<V>): void {
  try {
    readSuperblocks(engine, codec, () => true);
  } catch (error) {
    if (!(error instanceof StorageError) || error.kind === 'format') throw error;
  }
}

/** Whether the engine contains only superblocks. */
export function isOtherwiseEmpty<V>(engine: Engine<V>): boolean {
  return (['L', 'S', 'I'] as const).every((kind) => {
    const [first] = engine.keys(allOf(kind).from, allOf(kind).to);
    return first === undefined;
  });
}

/**
 * Reads the log. Writing from an index truncates the log there. So a record ends where a record of a later batch
 * begins, and is void if the later one begins at its first entry or before.
 */
function readLog<V>(engine: Engine<V>, codec: Codec<V>, { batch, base, last, checkpoint }: Superblock) {
  const toPlaceholder = createEvictor();
  const entries: Entry[] = [];
  const torn: Key[] = [];
  const garbage: Key[] = [];
  let latest: readonly [key: Key, value: V] | null = null;
  let latestBatch = 0;
  const take = (record: readonly [key: Key, value: V], through: number) => {
    const [key] = record;
    const due = base.index + 1 + entries.length;
    const end = Math.min(lastOf(key), through);
    if (end < due) return garbage.push(key);
    if (firstOf(key) > due) throw corrupt(`log record ${due} is missing`);
    const content = openLogRecord(codec, record);
    for (let index = due; index <= end; index += 1) {
      const entry = content.entries[index - content.first] as Entry;
      entries.push(index <= (checkpoint?.index ?? 0) ? toPlaceholder(entry) : entry);
    }
  };
  const { from, to } = allOf('L');
  for (const record of engine.range(from, to)) {
    const [key] = record;
    if (!isKey(key)) throw corrupt(`${describeKey(key)} has an unknown record type`);
    if (batchOf(key) > batch) torn.push(key);
    else if (firstOf(key) > last || lastOf(key) <= base.index || batchOf(key) < latestBatch)
      garbage.push(key);
    else {
      if (latest !== null) take(latest, firstOf(key) - 1);
      latest = record;
      latestBatch = batchOf(key);
    }
  }
  if (latest !== null) take(latest, last);
  if (entries.length < last - base.index)
    throw corrupt(`log record ${base.index + 1 + entries.length} is missing`);
  return { entries, torn, garbage };
}

/** Entries that were written together, and the index of the first one. */
export type LogRecord = { readonly first: number; readonly entries: readonly Entry[] };

/**
 * Finds the record of an entry. Records of truncated entries may still be in the way, but index and term identify an
 * entry (Raft paper, section 5.3).
 * @throws StorageError when the record is corrupt or missing
 */
export function findLogRecord<V>(engine: Engine<V>, codec: Codec<V>, index: number, term: number): LogRecord {
  const { from, to } = logRange(0, index);
  for (let record = engine.last(from, to); record !== null; record = engine.last(from, record[0])) {
    if (lastOf(record[0]) < index) continue;
    const content = openLogRecord(codec, record);
    if (content.entries[index - content.first]?.term === term) return content;
  }
  throw corrupt(`log record ${index} is missing`);
}

function openLogRecord<V>(codec: Codec<V>, [key, value]: readonly [key: Key, value: V]): LogRecord {
  const entries = codec.open(key, value);
  if (!Array.isArray(entries)) throw corrupt(`${describeKey(key)} is corrupt`);
  return { first: firstOf(key), entries };
}

/**
 * Reads the keys of the items, and finds those of unfinished batches and those that a later version replaces.
 * @param withState whether to read those of the state, too
 */
function sortItems<V>(engine: Engine<V>, superblock: Superblock, withState: boolean) {
  const { batch, state, incoming } = superblock;
  let { nextGeneration } = superblock;
  const torn: Key[] = [];
  const garbage: Key[] = [];
  const generations: Garbage[] = [];
  const checked = (key: Key) => {
    if (isKey(key)) return key;
    throw corrupt(`${describeKey(key)} has an unknown record type`);
  };
  const sort = ({ from, to }: KeyRange, validity: Validity) => {
    let before: Key | null = null;
    for (const key of engine.keys(from, to)) {
      if (!isValid(batchOf(checked(key)), validity)) torn.push(key);
      else {
        if (before !== null && placeOf(before) === placeOf(key)) garbage.push(before);
        before = key;
      }
    }
  };
  for (let { from, to } = allOf('S'); ; ) {
    const [first] = engine.keys(from, to);
    if (first === undefined) break;
    const generation = generationOf(checked(first));
    const range = following(stateTable(generation), null);
    if (generation === incoming?.generation) sort(range, { batch });
    else if (generation !== state.generation) {
      nextGeneration = Math.max(nextGeneration, generation + 1);
      generations.push(wholeGeneration(generation));
    } else if (withState) sort(range, state);
    from = stateTable(generation + 1);
  }
  sort(allOf('I'), { batch });
  return { torn, garbage, generations, nextGeneration };
}
