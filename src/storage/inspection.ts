import type { Entry } from '../../machines/raft/events.ts';
import type { Checkpoint, Membership } from '../../machines/raft/types.ts';
import type { Engine } from './engine.ts';
import {
  batchOf,
  describeKey,
  following,
  generationOf,
  isKey,
  STORE,
  stateTable,
  type TableName,
} from './keys.ts';
import type { Codec } from './records.ts';
import { isOtherwiseEmpty, recover } from './recovery.ts';
import { StorageError } from './storage-error.ts';
import { isValid, readSuperblocks, type Superblock, type Tally, type Validity } from './superblock.ts';
import { latestVersions, readItemRecord, TallyCheck } from './table.ts';

/** What a data directory contains, and which records are corrupt. */
export type Inspection = {
  /** The newest superblock; null if there is none, or it is corrupt. */
  readonly superblock: Superblock | null;
  /** The latest membership in the log; null if there is none. */
  readonly members: Membership | null;
  /** The index at which each term of the log begins. */
  readonly terms: readonly { readonly term: number; readonly from: number }[];
  /** The number of items, and their size. */
  readonly state: Part | null;
  readonly incoming: (Part & { readonly checkpoint: Checkpoint; readonly after: string | null }) | null;
  readonly store: Part;
  /**
   * All records. `torn` counts those of a batch that a crash has interrupted; `replaced` those that will be removed.
   */
  readonly records: Part;
  readonly torn: number;
  readonly replaced: number;
  /** The corruption that prevents a node from starting or continuing: each corrupt or missing record. */
  readonly corruption: readonly string[];
  /** The corruption that the node repairs when it starts. */
  readonly repairable: readonly string[];
};

type Part = { readonly items: number; readonly bytes: number };

/** Reads and verifies every record. Changes nothing. */
export function inspect<V>(engine: Engine<V>, codec: Codec<V>): Inspection {
  const corruption = new Set<string>();
  /** Returns the result of `read`; null if it finds corruption, which is added to the list. */
  const noting = <T>(read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      corruption.add(error.fault);
      return null;
    }
  };
  const newest = noting(() => readSuperblocks(engine, codec, () => isOtherwiseEmpty(engine)).newest);
  const records = verify(engine, codec, newest, corruption);
  const found = noting(() => recover(engine, codec, Number.POSITIVE_INFINITY));
  const part = (table: TableName, validity: Validity, what: string, tally: Tally): Part =>
    noting(() => verifyTable(engine, codec, table, validity, what, tally)) ?? {
      items: tally.count,
      bytes: 0,
    };
  const { state, incoming, store } = newest ?? {};
  const batch = newest?.batch ?? 0;
  return {
    superblock: newest,
    members: membersIn(found?.entries ?? []) ?? newest?.checkpoint?.membership ?? null,
    terms: termsOf(found?.entries ?? [], newest?.base.index ?? 0),
    state:
      state === undefined || state.generation === 0
        ? null
        : part(stateTable(state.generation), state, 'the state', state),
    incoming:
      incoming === undefined || incoming === null
        ? null
        : {
            checkpoint: incoming.checkpoint,
            after: incoming.after,
            ...part(
              stateTable(incoming.generation),
              { batch },
              'the snapshot that is being received',
              incoming,
            ),
          },
    store: store === undefined ? { items: 0, bytes: 0 } : part(STORE, { batch }, 'the conflict store', store),
    records,
    torn: found?.torn.length ?? 0,
    replaced: (found?.garbage ?? []).reduce((sum, one) => sum + ('keys' in one ? one.keys.length : 0), 0),
    corruption: [...corruption],
    repairable: found?.repaired ?? [],
  };
}

function membersIn(entries: readonly Entry[]): Membership | null {
  const op = entries.findLast((entry) => entry.op?.type === 'members')?.op;
  return op?.type === 'members' ? op.membership : null;
}

/** Verifies every record. Skips records of unfinished batches, because they were never acknowledged. */
function verify<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  newest: Superblock | null,
  corruption: Set<string>,
): Part {
  let items = 0;
  let bytes = 0;
  for (const [key, value] of engine.range('\x01', '\xff'.repeat(8))) {
    items += 1;
    bytes += codec.bytes(value);
    if (!isKey(key)) corruption.add(`${describeKey(key)} has an unknown record type`);
    else if (key[0] !== 'B' && !isTorn(key, newest) && codec.open(key, value) === undefined) {
      corruption.add(`${describeKey(key)} is corrupt`);
    }
  }
  return { items, bytes };
}

function isTorn(key: string, newest: Superblock | null): boolean {
  if (newest === null) return false;
  const { state, batch } = newest;
  const isState = key[0] === 'S' && generationOf(key) === state.generation;
  return !isValid(batchOf(key), isState ? state : { batch });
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
  what: string,
  tally: Tally,
): Part {
  const seen = new TallyCheck();
  let items = 0;
  let bytes = 0;
  for (const record of latestVersions(engine, following(table, null), validity)) {
    if (readItemRecord(codec, record) === null) continue;
    items += 1;
    bytes += codec.bytes(record[1]);
    seen.see(codec.fingerprint(record[1]));
  }
  seen.expect(what, tally);
  return { items, bytes };
}

function termsOf(entries: readonly Entry[], base: number): Inspection['terms'] {
  const terms: { term: number; from: number }[] = [];
  for (const [i, { term }] of entries.entries()) {
    if (terms.at(-1)?.term !== term) terms.push({ term, from: base + 1 + i });
  }
  return terms;
}
