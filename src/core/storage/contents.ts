import type { Checkpoint } from '../../../machines/raft/types.ts';
import { invariant } from '../../../machines/util/assert.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { DiskWrite, StateChange } from '../runtime/ports.ts';
import type { DiskCallback, Draft } from './draft.ts';
import type { Engine, Key, Put } from './engine.ts';
import { generationAsGarbage, kindRange, logKey, logRange, STORE_TABLE, stateTable } from './keys.ts';
import type { ReplacedVersion } from './pinned-records.ts';
import type { Codec } from './records.ts';
import type { RecoveredState } from './recovery.ts';
import { StringReader } from './string-reader.ts';
import { EMPTY_TABLE, emptySuperblock, type Superblock, superblockPuts } from './superblock.ts';
import { Table } from './table.ts';

type Write<T extends DiskWrite['type']> = Extract<DiskWrite, { type: T }>;

/** The usual number of a checkpoint's items in one commit. Larger commits would delay the writes behind them. */
const SLICE_ITEMS = 128;
/** The approximate size limit of one slice. */
const SLICE_BYTES = 256 * 1024;

/** Under load, a checkpoint is written this many times as fast as the log produces changes for the next one. */
const PACE_FACTOR = 1.25;
const MIN_SLICES_PER_BATCH = 1 / 8;
/** Items beyond this number per log entry, as in large deletions, count as the surplus of a checkpoint. */
const MAX_ITEMS_PER_ENTRY = 16;
/** A commit gets one extra slice for every `itemsPerSlice` items of surplus, up to `maxSlices`. */
const SURPLUS_LIMITS = { itemsPerSlice: 2000, maxSlices: 4 } as const;

/** A checkpoint that is being written. Each commit contains the next slice of it. */
type CheckpointJob<V> = {
  readonly checkpoint: Checkpoint;
  readonly generation: number;
  readonly table: Table<V>;
  readonly changes: readonly StateChange[];
  readonly done: DiskCallback;
  /** How many of the changes are written. */
  writtenCount: number;
  readonly replacedVersions: ReplacedVersion[];
  /** The keys of the records that mark removed items. */
  readonly removalKeys: Key[];
};

/** Turns writes into the records of a batch, and keeps the superblock that the next batch will end with. */
export class DiskContents<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly stringReader: StringReader<V>;
  #superblock: Superblock;
  readonly #storeTable: Table<V>;
  /** The items of the snapshot that the node is receiving. */
  #incomingTable: Table<V> | null = null;
  /** The copies of superblocks that were corrupt when the node started. */
  #corruptCopies: readonly Key[] = [];
  /** The checkpoint that is being written. */
  #checkpointJob: CheckpointJob<V> | null = null;
  /** The table through which the latest complete checkpoint was written. */
  #previousCheckpointTable: Table<V> | null = null;
  /** Whether the latest slice reached its size limit before it had enough items to keep up with the log. */
  isLagging = false;
  /** How many items the latest checkpoint has changed for each entry of the log; at least 1. */
  #itemsPerEntry = 1;
  #surplusSlices = 0;

  constructor(engine: Engine<V>, codec: Codec<V>, superblock: Superblock) {
    this.#engine = engine;
    this.#codec = codec;
    this.stringReader = new StringReader(engine, codec);
    this.#superblock = superblock;
    this.#storeTable = new Table(engine, codec, STORE_TABLE, superblock.store);
    const { incoming } = superblock;
    if (incoming !== null)
      this.#incomingTable = new Table(engine, codec, stateTable(incoming.generation), incoming);
  }

  get superblock(): Superblock {
    return this.#superblock;
  }

  get checkpointJob(): CheckpointJob<V> | null {
    return this.#checkpointJob;
  }

  beginIncarnation(
    incarnation: number,
    { nextGeneration, corruptCopies, abortedBatches: aborted }: RecoveredState,
  ): void {
    invariant(incarnation > this.#superblock.incarnation, 'each start has a higher incarnation');
    this.#corruptCopies = corruptCopies;
    this.#superblock = { ...this.#superblock, incarnation, nextGeneration };
    if (aborted !== null)
      this.#superblock = { ...this.#superblock, state: { ...this.#superblock.state, aborted } };
  }

  raiseFormat(format: number): void {
    invariant(format >= this.#superblock.format, 'the format of a directory never decreases');
    this.#superblock = { ...this.#superblock, format };
  }

  /** Records that the scrubber has removed all records of aborted batches. */
  endScrub(): void {
    const { aborted: _, ...state } = this.#superblock.state;
    this.#superblock = { ...this.#superblock, state };
  }

  /**
   * Returns the number of slices that a batch needs for checkpoints and removals to keep up with the log. It gets no
   * more, because clients are waiting for a batch that contains log entries.
   */
  countSlicesFor({ entryCount }: Draft<V>): number {
    const pacedSlices = Math.max(
      MIN_SLICES_PER_BATCH,
      (PACE_FACTOR * this.#itemsPerEntry * entryCount) / SLICE_ITEMS,
    );
    return (entryCount === 0 ? 1 : pacedSlices) + this.#surplusSlices;
  }

  /**
   * Puts the records of a write into a batch.
   * @throws StorageError when a record that the write replaces is corrupt
   */
  addWrite(draft: Draft<V>, write: DiskWrite): void {
    switch (write.type) {
      case 'persist':
        return this.#addRaftState(draft, write);
      case 'compact':
        return this.#compactLog(draft, write);
      case 'snapshot.stage':
        return this.#stageSnapshotChunk(draft, write);
      case 'snapshot.install':
        return this.#installSnapshot(draft, write);
      case 'snapshot.abandon':
        return this.#abandonSnapshot(draft);
      case 'discard':
        return this.#discardState(draft);
      case 'store':
        return this.#addStoreChanges(draft, write);
    }
  }

  #addRaftState(draft: Draft<V>, { hardState, log, cluster }: Write<'persist'>): void {
    if (cluster !== undefined) this.#superblock = { ...this.#superblock, cluster };
    if (hardState !== null) {
      const { term, votedFor, recovering = false } = hardState;
      this.#superblock = { ...this.#superblock, term, votedFor, recovering };
    }
    if (log === null) return;
    const { from, entries } = log;
    const { base, last } = this.#superblock;
    invariant(from > base.index && from <= last + 1, 'log entries are written without a gap', () => ({
      from,
      base,
      last,
    }));
    if (from <= last) draft.garbage.push({ range: logRange(from, last), beforeBatch: draft.batch });
    const lastIndex = from + entries.length - 1;
    const key = logKey(from, lastIndex, draft.batch);
    const put: Put<V> = [key, this.#codec.encodeEntries(key, entries as unknown as Json[])];
    draft.appendLogRecord(entries.length === 0 ? null : { first: from, last: lastIndex, put }, from);
    this.#superblock = { ...this.#superblock, last: lastIndex };
  }

  #compactLog(draft: Draft<V>, { through, term }: Write<'compact'>): void {
    const { base, checkpoint } = this.#superblock;
    invariant(
      through > base.index && through <= (checkpoint?.index ?? 0),
      'the log is truncated only up to a durable checkpoint',
      () => ({ through, base, checkpoint: checkpoint?.index }),
    );
    draft.garbage.push({
      range: logRange(0, through),
      beforeBatch: Number.POSITIVE_INFINITY,
      throughIndex: through,
    });
    this.#superblock = { ...this.#superblock, base: { index: through, term } };
  }

  #stageSnapshotChunk(draft: Draft<V>, { checkpoint, after, items, next }: Write<'snapshot.stage'>): void {
    let { incoming, nextGeneration } = this.#superblock;
    if (after === null) {
      if (incoming !== null) draft.garbage.push(generationAsGarbage(incoming.generation));
      incoming = {
        checkpoint,
        after: null,
        generation: nextGeneration,
        leaderTerm: this.#superblock.term,
        ...EMPTY_TABLE,
      };
      nextGeneration += 1;
      this.#incomingTable = new Table(
        this.#engine,
        this.#codec,
        stateTable(incoming.generation),
        EMPTY_TABLE,
      );
    }
    const table = this.#incomingTable;
    invariant(
      incoming !== null &&
        table !== null &&
        incoming.after === after &&
        isSameCheckpoint(incoming.checkpoint, checkpoint),
      'the chunks of a snapshot arrive in order',
      () => ({ checkpoint, after, incoming }),
    );
    for (const [name, value] of items) draft.put(table.add(name, value, draft.batch));
    draft.snapshotItemCount += items.length;
    const leaderTerm = this.#superblock.term;
    incoming = { ...incoming, after: next ?? items.at(-1)?.[0] ?? after, leaderTerm, ...table.totals };
    this.#superblock = { ...this.#superblock, incoming, nextGeneration };
  }

  #installSnapshot(draft: Draft<V>, { checkpoint }: Write<'snapshot.install'>): void {
    const { incoming, state } = this.#superblock;
    invariant(
      incoming !== null && isSameCheckpoint(incoming.checkpoint, checkpoint),
      'only a received snapshot is installed',
      () => ({ checkpoint, incoming }),
    );
    draft.dropLog();
    draft.garbage.push({ range: kindRange('L'), beforeBatch: draft.batch });
    if (state.generation !== 0)
      draft.obsoleteRecords.push({
        versions: [],
        remainder: generationAsGarbage(state.generation),
        remainderBytes: Number.POSITIVE_INFINITY,
      });
    if (this.#checkpointJob !== null) {
      // The snapshot is a later checkpoint, and durable with this batch. So the unfinished checkpoint is not needed.
      draft.callbacks.push(this.#checkpointJob.done);
      if (this.#checkpointJob.generation !== state.generation)
        draft.garbage.push(generationAsGarbage(this.#checkpointJob.generation));
      this.#checkpointJob = null;
    }
    const { generation, count, sum, bytes } = incoming;
    this.#incomingTable = null;
    this.#superblock = {
      ...this.#superblock,
      checkpoint,
      state: { generation, batch: draft.batch, count, sum, bytes },
      incoming: null,
      base: { index: checkpoint.index, term: checkpoint.term },
      last: checkpoint.index,
    };
  }

  #abandonSnapshot(draft: Draft<V>): void {
    const { incoming } = this.#superblock;
    invariant(incoming !== null, 'only a snapshot that has begun is abandoned');
    draft.garbage.push(generationAsGarbage(incoming.generation));
    this.#incomingTable = null;
    this.#superblock = { ...this.#superblock, incoming: null };
  }

  #discardState(draft: Draft<V>): void {
    const { identity, incoming, discardedFor } = this.#superblock;
    invariant(incoming !== null, 'a node discards its state only for a snapshot');
    draft.dropLog();
    // Reads that have begun may still need the records, so they become garbage only at the next start.
    this.#checkpointJob = null;
    const empty = emptySuperblock(identity);
    this.#superblock = {
      ...this.#superblock,
      // A new leader may send an earlier snapshot than its predecessor.
      discardedFor:
        discardedFor !== undefined && isLater(discardedFor, incoming.checkpoint)
          ? discardedFor
          : incoming.checkpoint,
      base: empty.base,
      last: empty.last,
      checkpoint: empty.checkpoint,
      state: empty.state,
    };
  }

  #addStoreChanges(draft: Draft<V>, { changes, counters }: Write<'store'>): void {
    for (const [id, text] of changes) {
      draft.addChange(
        this.#storeTable.change({ name: id, value: text ?? undefined }, draft.batch),
        text === null,
      );
    }
    this.#superblock = {
      ...this.#superblock,
      store: this.#storeTable.totals,
      counters: { ...this.#superblock.counters, ...counters },
    };
  }

  /** Starts a checkpoint. Each batch from now on contains a slice of it. */
  beginCheckpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: DiskCallback): void {
    const { state, nextGeneration, last, checkpoint: previousCheckpoint } = this.#superblock;
    invariant(
      this.#checkpointJob === null,
      'only one checkpoint is written at a time',
      () => checkpoint.index,
    );
    invariant(
      checkpoint.index > (previousCheckpoint?.index ?? 0) && checkpoint.index <= last,
      'a checkpoint is within the log, and later than the previous one',
      () => ({ index: checkpoint.index, before: previousCheckpoint?.index, last }),
    );
    const isFirstCheckpoint = state.generation === 0;
    const generation = isFirstCheckpoint ? nextGeneration : state.generation;
    if (isFirstCheckpoint) this.#superblock = { ...this.#superblock, nextGeneration: nextGeneration + 1 };
    const table = new Table(
      this.#engine,
      this.#codec,
      stateTable(generation),
      state,
      this.#previousCheckpointTable,
    );
    const entryCount = checkpoint.index - (previousCheckpoint?.index ?? 0);
    // Memory holds the changes of a checkpoint until it is complete, so a long interval must not stretch it.
    this.#itemsPerEntry = Math.min(MAX_ITEMS_PER_ENTRY, Math.max(1, changes.length / entryCount));
    const surplusItems = Math.max(0, changes.length - MAX_ITEMS_PER_ENTRY * entryCount);
    this.#surplusSlices = Math.min(
      SURPLUS_LIMITS.maxSlices,
      Math.floor(surplusItems / SURPLUS_LIMITS.itemsPerSlice),
    );
    this.#checkpointJob = {
      checkpoint,
      generation,
      table,
      changes,
      done,
      writtenCount: 0,
      replacedVersions: [],
      removalKeys: [],
    };
  }

  /**
   * Puts the next slice of the current checkpoint into a batch.
   * @throws StorageError when a replaced record is corrupt
   */
  addCheckpointSlice(draft: Draft<V>): void {
    const job = this.#checkpointJob;
    if (job === null) return;
    const { checkpoint, generation, table, changes, done, replacedVersions, removalKeys } = job;
    // If large entries outran the checkpoints, each would be larger than the last, until one exceeded the disk's reserve.
    const slicesForBytes = (PACE_FACTOR * draft.measureLog(this.#codec)) / SLICE_BYTES;
    const slices = Math.max(this.countSlicesFor(draft), slicesForBytes);
    let bytes = 0;
    for (const change of changes.slice(job.writtenCount, job.writtenCount + slices * SLICE_ITEMS)) {
      this.isLagging = bytes >= Math.max(1, slices) * SLICE_BYTES;
      if (this.isLagging) break;
      job.writtenCount += 1;
      const { put, replacedVersions: versions } = table.change(change, draft.batch);
      draft.put(put);
      replacedVersions.push(...versions);
      if (change.value === undefined) removalKeys.push(put[0]);
      // This saves the first read of the list from reading all of it.
      if (Array.isArray(change.value) && typeof change.value[0] === 'string')
        this.stringReader.remember(change.name, null, [put[0], put[1]!]);
      bytes += this.#codec.sizeOf(put[1]!);
    }
    if (job.writtenCount < changes.length) return;
    // This batch completes the checkpoint.
    this.#previousCheckpointTable = table;
    this.#checkpointJob = null;
    draft.obsoleteRecords.push({
      versions: replacedVersions,
      remainder: { keys: removalKeys },
      // The record of a removal has the item's name twice: in its key, and as its content.
      remainderBytes: removalKeys.reduce((sum, key) => sum + 2 * key.length, 0),
    });
    draft.callbacks.push(done);
    const state = { ...this.#superblock.state, generation, batch: draft.batch, ...table.totals };
    this.#superblock = { ...this.#superblock, checkpoint, state };
  }

  /**
   * Completes a batch.
   * @param removals removals of earlier garbage
   * @param isFirstBatch whether it is the first batch since the node started
   * @returns all records, the superblock last, and the superblock itself
   */
  finishBatch(
    draft: Draft<V>,
    removals: readonly Put<V>[],
    isFirstBatch: boolean,
  ): { puts: Put<V>[]; superblock: Superblock } {
    invariant(draft.batch === this.#superblock.batch + 1, 'batches are numbered consecutively');
    const superblock = { ...this.#superblock, batch: draft.batch };
    const { state, incoming, nextGeneration } = superblock;
    invariant(state.generation < nextGeneration, 'the next generation is higher than all used ones');
    invariant(incoming?.generation !== state.generation, 'an incoming snapshot has a generation of its own');
    this.#superblock = superblock;
    const superblockRecords = superblockPuts(this.#codec, superblock, isFirstBatch, this.#corruptCopies);
    return {
      puts: [...draft.listPuts(superblock.base.index), ...removals, ...superblockRecords],
      superblock,
    };
  }

  /** Records that this batch is committed, so that the engine can read its records. */
  markCommitted(batch: number): void {
    this.#storeTable.markCommitted(batch);
  }

  /**
   * Aborts the current checkpoint after a disk failure.
   * @returns its callback, if there is one
   */
  abortCheckpoint(): readonly DiskCallback[] {
    const callbacks = this.#checkpointJob === null ? [] : [this.#checkpointJob.done];
    this.#checkpointJob = null;
    return callbacks;
  }
}

/** Checkpoints with the same index and term are equal, because they come from the same log. */
export function isSameCheckpoint(a: Checkpoint, b: Checkpoint): boolean {
  return a.index === b.index && a.term === b.term;
}

/** Compares snapshots as elections compare logs. After `admin recover`, a later snapshot can have a lower index. */
export function isLater(one: Checkpoint, other: Checkpoint): boolean {
  return one.term > other.term || (one.term === other.term && one.index > other.index);
}
