import { invariant } from '../../machines/assert.ts';
import type { Json } from '../../machines/json.ts';
import type { Checkpoint } from '../../machines/raft/types.ts';
import type { DiskWrite, StateChange } from '../runtime/ports.ts';
import type { Done, Draft } from './draft.ts';
import type { Engine, Key, Put } from './engine.ts';
import { allOf, logKey, logRange, STORE, stateTable, wholeGeneration } from './keys.ts';
import type { Codec } from './records.ts';
import type { Found } from './recovery.ts';
import { EMPTY, type Superblock, superblockPuts } from './superblock.ts';
import { Table } from './table.ts';

type Write<T extends DiskWrite['type']> = Extract<DiskWrite, { type: T }>;

/** The usual number of a checkpoint's items in one commit. Larger commits would delay the writes behind them. */
const SLICE_ITEMS = 128;
/** The approximate limit for the bytes of so many items. */
const SLICE_BYTES = 256 * 1024;

/** Under load, a checkpoint is written so many times as fast as the log brings changes for the next one. */
const PACE = 1.25;
const MIN_SLICE = 1 / 8;
/** Entries that change more items than this, such as large deletions, leave a surplus. */
const MAX_ITEMS_PER_ENTRY = 16;
/** A commit takes one more slice for so many items of a checkpoint's surplus, up to a limit. */
const SURPLUS = { itemsPerSlice: 2000, maxSlices: 4 } as const;

/** A checkpoint that is being written. Each commit contains the next slice of it. */
type CheckpointJob<V> = {
  readonly checkpoint: Checkpoint;
  readonly generation: number;
  readonly table: Table<V>;
  readonly changes: readonly StateChange[];
  readonly done: Done;
  /** How many of the changes are written. */
  written: number;
  /** The keys of the versions that this checkpoint replaces. */
  readonly replaced: Key[];
};

/** Turns writes into the records of a batch, and keeps the superblock that the next batch will end with. */
export class Contents<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  #head: Superblock;
  readonly #store: Table<V>;
  /** The items of the snapshot that the node is receiving. */
  #incoming: Table<V> | null = null;
  /** The copies of superblocks that were corrupt when the node started. */
  #corruptCopies: readonly Key[] = [];
  /** The checkpoint that is being written. */
  #job: CheckpointJob<V> | null = null;
  /** The writer of the latest complete checkpoint. */
  #written: Table<V> | null = null;
  /** The items of the checkpoint are so large that its latest slice had fewer than it needs to keep up. */
  isLagging = false;
  /** How many items the latest checkpoint has changed for each entry of the log. */
  #itemsPerEntry = 1;
  #surplusSlices = 0;

  constructor(engine: Engine<V>, codec: Codec<V>, superblock: Superblock) {
    this.#engine = engine;
    this.#codec = codec;
    this.#head = superblock;
    this.#store = new Table(engine, codec, STORE, superblock.store);
    const { incoming } = superblock;
    if (incoming !== null)
      this.#incoming = new Table(engine, codec, stateTable(incoming.generation), incoming);
  }

  get head(): Superblock {
    return this.#head;
  }

  get job(): CheckpointJob<V> | null {
    return this.#job;
  }

  beginIncarnation(incarnation: number, { nextGeneration, corruptCopies, aborted }: Found): void {
    this.#corruptCopies = corruptCopies;
    this.#head = { ...this.#head, incarnation, nextGeneration };
    if (aborted !== null) this.#head = { ...this.#head, state: { ...this.#head.state, aborted } };
  }

  raiseFormat(format: number): void {
    this.#head = { ...this.#head, format };
  }

  /** Notes that the state has no records of aborted batches any more. */
  endScrub(): void {
    const { aborted: _, ...state } = this.#head.state;
    this.#head = { ...this.#head, state };
  }

  /**
   * How many slices of the usual size a batch needs, so that checkpoints and removals keep up with the log. Clients wait for
   * a batch with entries, so it gets no more than that.
   */
  slicesIn({ entries }: Draft<V>): number {
    const paced = Math.max(MIN_SLICE, (PACE * this.#itemsPerEntry * entries) / SLICE_ITEMS);
    return (entries === 0 ? 1 : paced) + this.#surplusSlices;
  }

  /**
   * Puts the records of a write into a batch.
   * @throws StorageError when a record that the write replaces is corrupt
   */
  take(draft: Draft<V>, write: DiskWrite): void {
    switch (write.type) {
      case 'persist':
        return this.#persist(draft, write);
      case 'compact':
        return this.#compact(draft, write);
      case 'snapshot.stage':
        return this.#stage(draft, write);
      case 'snapshot.install':
        return this.#install(draft, write);
      case 'store':
        return this.#keep(draft, write);
    }
  }

  #persist(draft: Draft<V>, { hardState, log, cluster }: Write<'persist'>): void {
    if (cluster !== undefined) this.#head = { ...this.#head, cluster };
    if (hardState !== null) {
      const { term, votedFor, recovering = false } = hardState;
      this.#head = { ...this.#head, term, votedFor, recovering };
    }
    if (log === null) return;
    const { from, entries } = log;
    const { base, last } = this.#head;
    invariant(from > base.index && from <= last + 1, 'log entries are written without a gap', () => ({
      from,
      base,
      last,
    }));
    if (from <= last) draft.garbage.push({ range: logRange(from, last), below: draft.batch });
    const end = from + entries.length - 1;
    const key = logKey(from, end, draft.batch);
    const put: Put<V> = [key, this.#codec.seal(key, entries as unknown as Json)];
    draft.append(entries.length === 0 ? null : { first: from, last: end, put }, from);
    this.#head = { ...this.#head, last: end };
  }

  #compact(draft: Draft<V>, { through, term }: Write<'compact'>): void {
    const { base, checkpoint } = this.#head;
    invariant(
      through > base.index && through <= (checkpoint?.index ?? 0),
      'the log is truncated only up to a durable checkpoint',
      () => ({ through, base, checkpoint: checkpoint?.index }),
    );
    draft.garbage.push({ range: logRange(0, through), below: Number.POSITIVE_INFINITY, through });
    this.#head = { ...this.#head, base: { index: through, term } };
  }

  #stage(draft: Draft<V>, { checkpoint, after, items, next }: Write<'snapshot.stage'>): void {
    let { incoming, nextGeneration } = this.#head;
    if (after === null) {
      if (incoming !== null) draft.garbage.push(wholeGeneration(incoming.generation));
      incoming = {
        checkpoint,
        after: null,
        generation: nextGeneration,
        leaderTerm: this.#head.term,
        ...EMPTY,
      };
      nextGeneration += 1;
      this.#incoming = new Table(this.#engine, this.#codec, stateTable(incoming.generation), EMPTY);
    }
    const table = this.#incoming;
    invariant(
      incoming !== null &&
        table !== null &&
        incoming.after === after &&
        isSame(incoming.checkpoint, checkpoint),
      'the chunks of a snapshot arrive in order',
      () => ({ checkpoint, after, incoming }),
    );
    for (const [name, value] of items) draft.put(table.add(name, value, draft.batch));
    const leaderTerm = this.#head.term;
    incoming = { ...incoming, after: next ?? items.at(-1)?.[0] ?? after, leaderTerm, ...table.tally };
    this.#head = { ...this.#head, incoming, nextGeneration };
  }

  #install(draft: Draft<V>, { checkpoint }: Write<'snapshot.install'>): void {
    const { incoming, state } = this.#head;
    invariant(
      incoming !== null && isSame(incoming.checkpoint, checkpoint),
      'only a received snapshot is installed',
      () => ({ checkpoint, incoming }),
    );
    draft.dropLog();
    draft.garbage.push({ range: allOf('L'), below: draft.batch });
    if (state.generation !== 0) draft.stateGarbage.push(wholeGeneration(state.generation));
    if (this.#job !== null) {
      // The snapshot is a later checkpoint, and durable with this batch. So the unfinished checkpoint is not needed.
      draft.callbacks.push(this.#job.done);
      if (this.#job.generation !== state.generation)
        draft.garbage.push(wholeGeneration(this.#job.generation));
      this.#job = null;
    }
    const { generation, count, sum } = incoming;
    this.#incoming = null;
    this.#head = {
      ...this.#head,
      checkpoint,
      state: { generation, batch: draft.batch, count, sum },
      incoming: null,
      base: { index: checkpoint.index, term: checkpoint.term },
      last: checkpoint.index,
    };
  }

  #keep(draft: Draft<V>, { changes, counters }: Write<'store'>): void {
    for (const [id, text] of changes) {
      draft.change(this.#store.change({ name: id, value: text ?? undefined }, draft.batch), text === null);
    }
    this.#head = {
      ...this.#head,
      store: this.#store.tally,
      counters: { ...this.#head.counters, ...counters },
    };
  }

  /** Starts a checkpoint. Each batch from now on contains a slice of it. */
  beginCheckpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: Done): void {
    const { state, nextGeneration, last, checkpoint: before } = this.#head;
    invariant(this.#job === null, 'only one checkpoint is written at a time', () => checkpoint.index);
    invariant(
      checkpoint.index > (before?.index ?? 0) && checkpoint.index <= last,
      'a checkpoint is within the log, and later than the previous one',
      () => ({ index: checkpoint.index, before: before?.index, last }),
    );
    const isFirst = state.generation === 0;
    const generation = isFirst ? nextGeneration : state.generation;
    if (isFirst) this.#head = { ...this.#head, nextGeneration: nextGeneration + 1 };
    const table = new Table(this.#engine, this.#codec, stateTable(generation), state, this.#written);
    const entries = checkpoint.index - (before?.index ?? 0);
    this.#itemsPerEntry = Math.min(MAX_ITEMS_PER_ENTRY, changes.length / entries);
    const surplus = Math.max(0, changes.length - MAX_ITEMS_PER_ENTRY * entries);
    this.#surplusSlices = Math.min(SURPLUS.maxSlices, Math.floor(surplus / SURPLUS.itemsPerSlice));
    this.#job = { checkpoint, generation, table, changes, done, written: 0, replaced: [] };
  }

  /**
   * Puts the next slice of the current checkpoint into a batch.
   * @throws StorageError as `take` does
   */
  slice(draft: Draft<V>): void {
    const job = this.#job;
    if (job === null) return;
    const { checkpoint, generation, table, changes, done, replaced } = job;
    const slices = this.slicesIn(draft);
    let bytes = 0;
    for (const change of changes.slice(job.written, job.written + slices * SLICE_ITEMS)) {
      this.isLagging = bytes >= Math.max(1, slices) * SLICE_BYTES;
      if (this.isLagging) break;
      job.written += 1;
      const { put, garbage } = table.change(change, draft.batch);
      draft.put(put);
      replaced.push(...garbage);
      bytes += this.#codec.bytes(put[1] as V);
    }
    if (job.written < changes.length) return;
    // This batch completes the checkpoint.
    this.#written = table;
    this.#job = null;
    draft.stateGarbage.push({ keys: replaced });
    draft.callbacks.push(done);
    const state = { ...this.#head.state, generation, batch: draft.batch, ...table.tally };
    this.#head = { ...this.#head, checkpoint, state };
  }

  /**
   * Completes a batch.
   * @param removals removals of earlier garbage
   * @param isFirst whether it is the first batch since the node started
   * @returns all records, the superblock last, and the superblock itself
   */
  close(
    draft: Draft<V>,
    removals: readonly Put<V>[],
    isFirst: boolean,
  ): { puts: Put<V>[]; head: Superblock } {
    const head = { ...this.#head, batch: draft.batch };
    this.#head = head;
    const superblock = superblockPuts(this.#codec, head, isFirst, this.#corruptCopies);
    return { puts: [...draft.puts(head.base.index), ...removals, ...superblock], head };
  }

  /** Notes that the engine can now read the records of this batch. */
  settled(batch: number): void {
    this.#store.settled(batch);
  }

  /**
   * Gives up the current checkpoint after a failure of the disk.
   * @returns its callback, if there is one
   */
  fail(): readonly Done[] {
    const waiting = this.#job === null ? [] : [this.#job.done];
    this.#job = null;
    return waiting;
  }
}

function isSame(a: Checkpoint, b: Checkpoint): boolean {
  return a.index === b.index && a.term === b.term;
}
