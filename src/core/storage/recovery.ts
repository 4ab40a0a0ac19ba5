import type { Entry } from '../../../machines/raft/events.ts';
import { createEvictor } from '../../../machines/raft/log.ts';
import type { Engine, Key } from './engine.ts';
import type { Garbage } from './garbage.ts';
import {
  batchOf,
  describeKey,
  firstIndexOf,
  generationAsGarbage,
  generationOf,
  isWellFormedKey,
  type KeyRange,
  kindRange,
  lastIndexOf,
  logRange,
  rangeAfter,
  stateTable,
  UNUSED_RANGES,
  withoutBatch,
} from './keys.ts';
import { migrate } from './migrations/index.ts';
import type { Codec } from './records.ts';
import { createCorruptionError, StorageError } from './storage-error.ts';
import { isValidBatch, readSuperblocks, type Superblock, type Validity } from './superblock.ts';

/** The state that `recover` has found in an engine. */
export type RecoveredState = {
  /** In the form of this release, whichever one wrote it. Null if nothing was ever acknowledged. */
  readonly superblock: Superblock | null;
  /** The entries of the log after its base. Those that the checkpoint covers are verified, and then evicted. */
  readonly entries: readonly Entry[];
  /** Records of batches that were never acknowledged, and of checkpoints that were never completed. */
  readonly tornKeys: readonly Key[];
  /** Records that had not been removed yet when the node stopped. */
  readonly garbage: readonly Garbage[];
  /** The aborted batches of the state, if it was too large to search for their records; otherwise null. */
  readonly abortedBatches: NonNullable<Validity['aborted']> | null;
  /** Higher than all generations of the state that were ever used, even by unfinished batches. */
  readonly nextGeneration: number;
  /** Corrupt copies of superblocks whose other copy is intact. */
  readonly repairableCopies: readonly string[];
  /** All corrupt copies of superblocks, including those that a crash explains. */
  readonly corruptCopies: readonly Key[];
};

/**
 * At startup, a state with up to this many items is searched for leftovers of a crash. `Scrubber` searches larger ones.
 */
const MAX_SEARCHED_ITEMS = 20_000;

/**
 * Finds the acknowledged state. The newest superblock describes it. Records of later batches were written before a
 * crash, and were never acknowledged. Everything that the superblock describes must be there and intact, because Raft
 * depends on it. For items, this reads only the keys. The items themselves are verified when they are read.
 *
 * @throws StorageError when a record is corrupt or missing, or the format is unknown
 */
export function recover<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  maxSearchedItems = MAX_SEARCHED_ITEMS,
): RecoveredState {
  // A newer format may have other kinds of records, which are not corruption.
  checkFormat(engine, codec);
  for (const { from, to } of UNUSED_RANGES) {
    for (const key of engine.keys(from, to))
      throw createCorruptionError(`${describeKey(key)} has an unknown record type`);
  }
  const {
    newest,
    repairableCopies: repaired,
    corruptCopies,
  } = readSuperblocks(engine, codec, () => hasOnlySuperblocks(engine));
  if (newest === null)
    return {
      superblock: null,
      entries: [],
      tornKeys: [],
      garbage: [],
      abortedBatches: null,
      nextGeneration: 1,
      repairableCopies: repaired,
      corruptCopies,
    };
  const log = readLog(engine, codec, newest);
  const { state, batch } = newest;
  const searchesState = state.count <= maxSearchedItems;
  const items = classifyItems(engine, newest, searchesState);
  return {
    superblock: migrate(newest, engine, codec),
    entries: log.entries,
    tornKeys: [...log.torn, ...items.torn],
    garbage: [{ keys: [...log.garbage, ...items.garbage] }, ...items.generations],
    // The batch after the last one may be incomplete. Its number is used again, but not for a checkpoint.
    abortedBatches: searchesState
      ? null
      : [...(state.aborted ?? []).filter(([first]) => first <= state.batch), [state.batch + 1, batch + 1]],
    nextGeneration: items.nextGeneration,
    repairableCopies: repaired,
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
export function hasOnlySuperblocks<V>(engine: Engine<V>): boolean {
  return (['L', 'S', 'I'] as const).every((kind) => {
    const [first] = engine.keys(kindRange(kind).from, kindRange(kind).to);
    return first === undefined;
  });
}

/**
 * Reads the log. Writing from an index truncates the log there. So a record ends where a record of a later batch
 * begins, and is obsolete if the later one begins at or before its first entry.
 */
function readLog<V>(engine: Engine<V>, codec: Codec<V>, { batch, base, last, checkpoint }: Superblock) {
  const toPlaceholder = createEvictor();
  const entries: Entry[] = [];
  const torn: Key[] = [];
  const garbage: Key[] = [];
  let latestRecord: readonly [key: Key, value: V] | null = null;
  let latestBatch = 0;
  const addEntries = (record: readonly [key: Key, value: V], throughIndex: number) => {
    const [key] = record;
    const nextIndex = base.index + 1 + entries.length;
    const endIndex = Math.min(lastIndexOf(key), throughIndex);
    if (endIndex < nextIndex) return garbage.push(key);
    if (firstIndexOf(key) > nextIndex) throw createCorruptionError(`log record ${nextIndex} is missing`);
    const content = openLogRecord(codec, record);
    for (let index = nextIndex; index <= endIndex; index += 1) {
      const entry = content.entries[index - content.first]!;
      entries.push(index <= (checkpoint?.index ?? 0) ? toPlaceholder(entry) : entry);
    }
  };
  const { from, to } = kindRange('L');
  for (const record of engine.range(from, to)) {
    const [key] = record;
    if (!isWellFormedKey(key)) throw createCorruptionError(`${describeKey(key)} has an unknown record type`);
    if (batchOf(key) > batch) torn.push(key);
    else if (firstIndexOf(key) > last || lastIndexOf(key) <= base.index || batchOf(key) < latestBatch)
      garbage.push(key);
    else {
      if (latestRecord !== null) addEntries(latestRecord, firstIndexOf(key) - 1);
      latestRecord = record;
      latestBatch = batchOf(key);
    }
  }
  if (latestRecord !== null) addEntries(latestRecord, last);
  if (entries.length < last - base.index)
    throw createCorruptionError(`log record ${base.index + 1 + entries.length} is missing`);
  return { entries, torn, garbage };
}

/** Entries that were written together, and the index of the first one. */
export type LogRecord = { readonly first: number; readonly entries: readonly Entry[] };

/**
 * Finds the record of an entry. Records of truncated entries may still exist, but index and term identify an entry
 * (Raft paper, section 5.3).
 * @throws StorageError when the record is corrupt or missing
 */
export function findLogRecord<V>(engine: Engine<V>, codec: Codec<V>, index: number, term: number): LogRecord {
  const { from, to } = logRange(0, index);
  for (let record = engine.last(from, to); record !== null; record = engine.last(from, record[0])) {
    if (lastIndexOf(record[0]) < index) continue;
    const content = openLogRecord(codec, record);
    if (content.entries[index - content.first]?.term === term) return content;
  }
  throw createCorruptionError(`log record ${index} is missing`);
}

function openLogRecord<V>(codec: Codec<V>, [key, value]: readonly [key: Key, value: V]): LogRecord {
  const entries = codec.decode(key, value);
  if (!Array.isArray(entries)) throw createCorruptionError(`${describeKey(key)} is corrupt`);
  return { first: firstIndexOf(key), entries };
}

/**
 * Reads the keys of the items, and finds those of unfinished batches and those that a later version replaces.
 * @param withState whether to include the items of the state
 */
function classifyItems<V>(engine: Engine<V>, superblock: Superblock, withState: boolean) {
  const { batch, state, incoming } = superblock;
  let { nextGeneration } = superblock;
  const torn: Key[] = [];
  const garbage: Key[] = [];
  const unusedGenerations: Garbage[] = [];
  const requireWellFormed = (key: Key) => {
    if (isWellFormedKey(key)) return key;
    throw createCorruptionError(`${describeKey(key)} has an unknown record type`);
  };
  const classifyRange = ({ from, to }: KeyRange, validity: Validity) => {
    let previousKey: Key | null = null;
    for (const key of engine.keys(from, to)) {
      if (!isValidBatch(batchOf(requireWellFormed(key)), validity)) torn.push(key);
      else {
        if (previousKey !== null && withoutBatch(previousKey) === withoutBatch(key))
          garbage.push(previousKey);
        previousKey = key;
      }
    }
  };
  for (let { from, to } = kindRange('S'); ;) {
    const [first] = engine.keys(from, to);
    if (first === undefined) break;
    const generation = generationOf(requireWellFormed(first));
    const range = rangeAfter(stateTable(generation), null);
    if (generation === incoming?.generation) classifyRange(range, { batch });
    else if (generation !== state.generation) {
      nextGeneration = Math.max(nextGeneration, generation + 1);
      unusedGenerations.push(generationAsGarbage(generation));
    } else if (withState) classifyRange(range, state);
    from = stateTable(generation + 1);
  }
  classifyRange(kindRange('I'), { batch });
  return { torn, garbage, generations: unusedGenerations, nextGeneration };
}
