import type { Entry } from '../../../machines/raft/events.ts';
import { isMembershipOperation } from '../../../machines/raft/membership.ts';
import type { Checkpoint, Membership } from '../../../machines/raft/types.ts';
import type { Engine } from '../../core/storage/engine.ts';
import {
  batchOf,
  describeKey,
  generationOf,
  isWellFormedKey,
  rangeAfter,
  STORE_TABLE,
  stateTable,
  type TableName,
} from '../../core/storage/keys.ts';
import type { Codec } from '../../core/storage/records.ts';
import { hasOnlySuperblocks, recover } from '../../core/storage/recovery.ts';
import { StorageError } from '../../core/storage/storage-error.ts';
import {
  isValidBatch,
  readSuperblocks,
  type Superblock,
  type Tally,
  type Validity,
} from '../../core/storage/superblock.ts';
import { latestVersions, readItemRecord, TallyCheck } from '../../core/storage/table.ts';

/** What a data directory contains, and which records are corrupt. */
export type Inspection = {
  /** The newest superblock; null if there is none, or it is corrupt. */
  readonly superblock: Superblock | null;
  /** The latest membership in the log; null if there is none. */
  readonly members: Membership | null;
  /** The index at which each term of the log begins. */
  readonly terms: readonly { readonly term: number; readonly from: number }[];
  /** The number of items, and their size. */
  readonly state: PartSize | null;
  readonly incoming: (PartSize & { readonly checkpoint: Checkpoint; readonly after: string | null }) | null;
  readonly store: PartSize;
  /**
   * All records. `torn` counts those of a batch that a crash interrupted, and `replaced` counts those that await
   * removal.
   */
  readonly records: PartSize;
  readonly torn: number;
  readonly replaced: number;
  /** The corruption that prevents a node from starting or continuing: each corrupt or missing record. */
  readonly corruption: readonly string[];
  /** The corruption that the node repairs when it starts. */
  readonly repairable: readonly string[];
};

type PartSize = { readonly items: number; readonly bytes: number };

/** Reads and verifies every record. Changes nothing. */
export function inspect<V>(engine: Engine<V>, codec: Codec<V>): Inspection {
  const corruption = new Set<string>();
  /** Returns the result of `read`; null if it finds corruption, which is added to the list. */
  const collectCorruption = <T>(read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      corruption.add(error.fault);
      return null;
    }
  };
  const superblock = collectCorruption(
    () => readSuperblocks(engine, codec, () => hasOnlySuperblocks(engine)).newest,
  );
  const records = verifyRecords(engine, codec, superblock, corruption);
  const found = collectCorruption(() => recover(engine, codec, Number.POSITIVE_INFINITY));
  const measureTable = (table: TableName, validity: Validity, tableLabel: string, tally: Tally): PartSize =>
    collectCorruption(() => verifyTable(engine, codec, table, validity, tableLabel, tally)) ?? {
      items: tally.count,
      bytes: 0,
    };
  const { state, incoming, store } = superblock ?? {};
  const batch = superblock?.batch ?? 0;
  return {
    superblock,
    members: findLatestMembership(found?.entries ?? []) ?? superblock?.checkpoint?.membership ?? null,
    terms: listTermStarts(found?.entries ?? [], superblock?.base.index ?? 0),
    state:
      state === undefined || state.generation === 0
        ? null
        : measureTable(stateTable(state.generation), state, 'the state', state),
    incoming:
      incoming === undefined || incoming === null
        ? null
        : {
            checkpoint: incoming.checkpoint,
            after: incoming.after,
            ...measureTable(
              stateTable(incoming.generation),
              { batch },
              'the snapshot that is being received',
              incoming,
            ),
          },
    store:
      store === undefined
        ? { items: 0, bytes: 0 }
        : measureTable(STORE_TABLE, { batch }, 'the conflict store', store),
    records,
    torn: found?.tornKeys.length ?? 0,
    replaced: (found?.garbage ?? []).reduce((sum, item) => sum + ('keys' in item ? item.keys.length : 0), 0),
    corruption: [...corruption],
    repairable: found?.repairableCopies ?? [],
  };
}

function findLatestMembership(entries: readonly Entry[]): Membership | null {
  return entries.map(({ op }) => op).findLast(isMembershipOperation)?.membership ?? null;
}

/** Verifies every record. Skips records of unfinished batches, because they were never acknowledged. */
function verifyRecords<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  superblock: Superblock | null,
  corruption: Set<string>,
): PartSize {
  let items = 0;
  let bytes = 0;
  for (const [key, value] of engine.range('\x01', '\xff'.repeat(8))) {
    items += 1;
    bytes += codec.sizeOf(value);
    if (!isWellFormedKey(key)) corruption.add(`${describeKey(key)} has an unknown record type`);
    else if (key[0] !== 'B' && !isTorn(key, superblock) && codec.decode(key, value) === undefined) {
      corruption.add(`${describeKey(key)} is corrupt`);
    }
  }
  return { items, bytes };
}

function isTorn(key: string, superblock: Superblock | null): boolean {
  if (superblock === null) return false;
  const { state, batch } = superblock;
  const isState = key[0] === 'S' && generationOf(key) === state.generation;
  return !isValidBatch(batchOf(key), isState ? state : { batch });
}

/**
 * Counts and verifies the items of a table.
 * @throws StorageError when items are missing or wrong
 */
function verifyTable<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  table: TableName,
  validity: Validity,
  tableLabel: string,
  tally: Tally,
): PartSize {
  const tallyCheck = new TallyCheck();
  let items = 0;
  let bytes = 0;
  for (const record of latestVersions(engine, rangeAfter(table, null), validity)) {
    if (readItemRecord(codec, record) === null) continue;
    items += 1;
    bytes += codec.sizeOf(record[1]);
    tallyCheck.add(codec.fingerprint(record[1]));
  }
  tallyCheck.verify(tableLabel, tally);
  return { items, bytes };
}

function listTermStarts(entries: readonly Entry[], baseIndex: number): Inspection['terms'] {
  return entries.flatMap(({ term }, i) =>
    entries[i - 1]?.term === term ? [] : { term, from: baseIndex + 1 + i },
  );
}
