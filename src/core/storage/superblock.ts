import type { Checkpoint } from '../../../machines/raft/types.ts';
import type { Json } from '../../../machines/util/json.ts';
import { canOpen, describeWriter, PREVIOUS_FORMAT } from '../wire/format.ts';
import type { Engine, Key, Put } from './engine.ts';
import { type SuperblockSlot, superblockKey } from './keys.ts';
import type { Codec } from './records.ts';
import { createCorruptionError, StorageError } from './storage-error.ts';

/** The owner of a directory: a node, and the cluster in which it first started. */
export type Identity = {
  readonly node: string;
  readonly cluster: readonly string[];
  /** True if the directory was created at the node's first start ever, and so replaces no lost one. */
  readonly isOriginal?: true;
};

/** The number of items in a table, and the sum of their fingerprints. They show whether an item is missing. */
export type Tally = { readonly count: number; readonly sum: number };

/** A tally, and the size of the items' records. */
export type TableTotals = Tally & { readonly bytes: number };

/** Says which versions of a table's items are valid: those up to `batch`, except those of aborted batches. */
export type Validity = {
  readonly batch: number;
  /**
   * Ranges of batches, both ends included, that may hold parts of a checkpoint which was never completed. A large state
   * is not searched for these at the start. The list is left out once the scrubber has removed them.
   */
  readonly aborted?: readonly (readonly [first: number, last: number])[];
};

/** Whether the versions that this batch has written are valid. */
export function isValidBatch(batch: number, { batch: lastBatch, aborted }: Validity): boolean {
  return batch <= lastBatch && !aborted?.some(([from, to]) => batch >= from && batch <= to);
}

/**
 * Describes the acknowledged state. It is the last record of every batch, so a batch without its superblock is ignored.
 * Superblocks alternate between two slots, and each slot has two copies. A crash during a write leaves the previous
 * superblock, and corruption of one copy leaves the other.
 */
export type Superblock = {
  /** The cluster format. No record of the directory has a newer one. */
  readonly format: number;
  /** The number of the batch that this superblock ends. Records of later batches were never acknowledged. */
  readonly batch: number;
  readonly identity: Identity;
  /** The incarnation of the node that wrote this. */
  readonly incarnation: number;
  readonly term: number;
  readonly votedFor: string | null;
  /** Whether the node has lost log entries, and has not received all of them again. */
  readonly recovering?: boolean;
  /** The latest snapshot for which the node has discarded its log and its state: see `machines/raft/discard.ts`. */
  readonly discardedFor?: Checkpoint;
  /** The identity of the cluster, once the node has learnt it: see `src/core/replica/cluster-identity.ts`. */
  readonly cluster?: string;
  /** The last entry before the log's first one. */
  readonly base: { readonly index: number; readonly term: number };
  /** The log's last index; `base.index` if the log is empty. */
  readonly last: number;
  readonly checkpoint: Checkpoint | null;
  /**
   * The generation and the batch of the state at the checkpoint. Versions of later batches do not belong to it.
   * Generation 0 stands for no state.
   */
  readonly state: TableTotals & Validity & { readonly generation: number };
  /** A snapshot that the node is receiving. The next chunk follows the key `after`. */
  readonly incoming:
    | (TableTotals & {
        readonly checkpoint: Checkpoint;
        readonly after: string | null;
        readonly generation: number;
        /** The node's term at the latest chunk. */
        readonly leaderTerm: number;
      })
    | null;
  /** Higher than all generations of the state that were ever used. */
  readonly nextGeneration: number;
  readonly store: TableTotals;
  readonly counters: { readonly [name: string]: Json };
};

export const EMPTY_TABLE: TableTotals = { count: 0, sum: 0, bytes: 0 };

/** The superblock of an empty directory. */
export function emptySuperblock(identity: Identity): Superblock {
  return {
    format: PREVIOUS_FORMAT,
    batch: 0,
    identity,
    incarnation: 0,
    term: 0,
    votedFor: null,
    base: { index: 0, term: 0 },
    last: 0,
    checkpoint: null,
    state: { generation: 0, batch: 0, ...EMPTY_TABLE },
    incoming: null,
    nextGeneration: 1,
    store: EMPTY_TABLE,
    counters: {},
  };
}

/**
 * The records that end a batch.
 *
 * @param writesBothSlots also writes the other slot, after the batch's own. The first batch of each start does this, so
 * that all four copies are intact
 * @param corruptCopies copies that a crash has corrupted. They are written before the other copy of their slot: a crash
 * may leave the first write incomplete, and that must never destroy the only intact copy
 */
export function superblockPuts<V>(
  codec: Codec<V>,
  superblock: Superblock,
  writesBothSlots: boolean,
  corruptCopies: readonly Key[],
): Put<V>[] {
  const ownSlot: SuperblockSlot = superblock.batch % 2 === 0 ? 0 : 1;
  const content = superblock as unknown as Json;
  if (!writesBothSlots && corruptCopies.length === 0) {
    const [first, second] = KEYS_BY_SLOT[ownSlot];
    return [
      [first, codec.encode(first, content)],
      [second, codec.encode(second, content)],
    ];
  }
  const slots: readonly SuperblockSlot[] = writesBothSlots ? [ownSlot, ownSlot === 0 ? 1 : 0] : [ownSlot];
  return slots.flatMap((slot) => {
    const isSecondFirst =
      corruptCopies.includes(superblockKey(slot, 1)) && !corruptCopies.includes(superblockKey(slot, 0));
    const keys = (isSecondFirst ? ([1, 0] as const) : COPIES).map((copy) => superblockKey(slot, copy));
    return keys.map((key): Put<V> => [key, codec.encode(key, content)]);
  });
}

const COPIES: readonly SuperblockSlot[] = [0, 1];
/** The keys of both copies, for each slot. */
const KEYS_BY_SLOT = [
  [superblockKey(0, 0), superblockKey(0, 1)],
  [superblockKey(1, 0), superblockKey(1, 1)],
] as const;

/** The state of one of the four copies of the superblock. */
type SuperblockCopy = { readonly slot: SuperblockSlot; readonly copy: SuperblockSlot } & (
  | { readonly status: 'absent' | 'corrupt' }
  | { readonly status: 'intact'; readonly superblock: Superblock }
);

export type Superblocks = {
  /** The newest superblock; null if nothing was ever acknowledged. */
  readonly newest: Superblock | null;
  /** Corrupt copies whose other copy is intact. */
  readonly repairableCopies: readonly string[];
  /** All corrupt copies, including those that a crash explains. */
  readonly corruptCopies: readonly Key[];
};

/**
 * Finds the newest superblock.
 *
 * A crash can interrupt the write of a slot after its first copy, or within it. Then the second copy still has the
 * earlier superblock of that slot, and the other slot has the newest acknowledged one. A crash never corrupts both
 * copies of a slot.
 *
 * @throws StorageError when both copies of a slot are corrupt, or the format is unknown
 */
export function readSuperblocks<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  hasOnlySuperblocks: () => boolean,
): Superblocks {
  const copies = ([0, 1] as const).flatMap((slot) =>
    COPIES.map((copy) => readCopy(engine, codec, slot, copy)),
  );
  const intactSuperblocks = copies.flatMap((copy) => (copy.status === 'intact' ? [copy.superblock] : []));
  // After the format has risen, the other slot keeps the previous one until the next batch.
  const format = Math.max(...intactSuperblocks.map((superblock) => superblock.format));
  if (intactSuperblocks.length > 0 && !canOpen(format)) throw createUnknownFormatError(format);
  const newest = intactSuperblocks.reduce<Superblock | null>(
    (best, superblock) => (best === null || superblock.batch > best.batch ? superblock : best),
    null,
  );
  // The directory's first batch may be incomplete. Nothing was acknowledged then.
  const isTornFirstBatch = (newest?.batch ?? 1) === 1 && hasOnlySuperblocks();
  for (const slot of [0, 1] as const) {
    const slotCopies = copies.filter((copy) => copy.slot === slot);
    if (slotCopies.some(({ status }) => status === 'intact')) continue;
    if (isTornFirstBatch && slotCopies.filter(({ status }) => status === 'corrupt').length <= 1) continue;
    throw createCorruptionError(
      `superblock ${slot} (both copies) is ${slotCopies.every(({ status }) => status === 'absent') ? 'missing' : 'corrupt'}`,
    );
  }
  const repairableCopies = copies.flatMap(({ status, slot, copy }) => {
    // If a crash has interrupted the write of this slot, the newest superblock is in the other slot, and nothing is
    // corrupt.
    const isSlotNewest = copies.some(
      (other) => other.slot === slot && other.status === 'intact' && other.superblock.batch === newest?.batch,
    );
    return status === 'intact' || isTornFirstBatch || !isSlotNewest
      ? []
      : [`superblock ${slot}, copy ${copy}`];
  });
  const corruptCopies = copies.filter(({ status }) => status === 'corrupt');
  return {
    newest,
    repairableCopies,
    corruptCopies: corruptCopies.map(({ slot, copy }) => superblockKey(slot, copy)),
  };
}

function createUnknownFormatError(format: number): StorageError {
  return new StorageError(
    'format',
    `the directory was written by ${describeWriter(format)}`,
    'it is unchanged. Start that version (docs/upgrades.md)',
  );
}

function readCopy<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  slot: SuperblockSlot,
  copy: SuperblockSlot,
): SuperblockCopy {
  const key = superblockKey(slot, copy);
  const value = engine.get(key);
  if (value === null) return { slot, copy, status: 'absent' };
  const content = codec.decode(key, value);
  const isSuperblock = typeof content === 'object' && content !== null && 'format' in content;
  if (!isSuperblock) return { slot, copy, status: 'corrupt' };
  return { slot, copy, status: 'intact', superblock: content as unknown as Superblock };
}
