import type { RestoredState } from '../../../machines/raft/context.ts';
import type { Entry } from '../../../machines/raft/events.ts';
import type { Checkpoint } from '../../../machines/raft/types.ts';
import { invariant } from '../../../machines/util/assert.ts';
import type {
  Disk,
  DiskFailure,
  DiskWrite,
  Restored,
  SnapshotReader,
  StateChange,
  Timers,
} from '../runtime/ports.ts';
import { DiskContents } from './contents.ts';
import { CallbackQueue, type DiskCallback, Draft } from './draft.ts';
import type { Engine, Key, Put } from './engine.ts';
import { GarbageQueue } from './garbage.ts';
import { rangeAfter, STORE_TABLE, versionRange } from './keys.ts';
import { PinnedRecords } from './pinned-records.ts';
import type { Codec } from './records.ts';
import { findLogRecord, type LogRecord, type RecoveredState } from './recovery.ts';
import { Scrubber } from './scrubber.ts';
import { StorageError } from './storage-error.ts';
import { emptySuperblock, type Identity, type Superblock, type Tally } from './superblock.ts';
import { latestVersions, openState, readItemRecord, TallyCheck } from './table.ts';

/** The maximum number of garbage records that a commit removes for each slice that it has capacity for. */
const MAX_REMOVALS_PER_SLICE = 160;
/** For this long after a log write, checkpoints and removals get no commits of their own. */
const LOG_IDLE_MS = 20;

/**
 * Durable state on any storage engine. Writes collect in a draft while the previous batch is committed. Then the
 * draft becomes the next batch. Its last records are the superblock, which makes the batch valid. Later batches
 * remove the records that are no longer needed.
 */
export class DurableDisk<V> implements Disk {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #contents: DiskContents<V>;
  readonly #garbageQueue: GarbageQueue<V>;
  readonly #callbacks = new CallbackQueue();
  readonly #chunkTallies = new WeakMap<Checkpoint, Map<string, Tally>>();
  readonly #pinnedRecords = new PinnedRecords((garbage) =>
    this.#failOnCorruption(() => this.#garbageQueue.add(garbage)),
  );
  /** The superblock of the latest durable batch. */
  #durableSuperblock: Superblock;
  /** The batch that collects writes. */
  #draft: Draft<V> | null = null;
  #isSyncRequested = false;
  /**
   * Whether the draft has writes that a `sync` will follow. A write of only the cluster's identity is not followed by
   * one.
   */
  #expectsSync = false;
  #committingDraft: Draft<V> | null = null;
  #failure: DiskFailure | null = null;
  #isInCommitLoop = false;
  /** Whether the next batch is the first since the node started. */
  #isFirstBatch = true;
  /** Whether the engine commits in the background. If so, idle time is used to remove garbage. */
  #hasAsyncCommits = false;
  #timers: Timers | null = null;
  #isLogBusy = false;
  /** The record that `readEntry` has read last. It usually has the next entry, too. */
  #cachedLogRecord: LogRecord = { first: 0, entries: [] };
  #scrubber: Scrubber<V> | null = null;
  /** Returns whether commits have taken the scrubber's garbage. Null while the scrubber runs, and once that is done. */
  #isScrubGarbageTaken: (() => boolean) | null = null;

  /** @param superblock the one that `recover` found, or an empty one. Call `beginIncarnation` next. */
  constructor(engine: Engine<V>, codec: Codec<V>, superblock: Superblock) {
    this.#engine = engine;
    this.#codec = codec;
    this.#contents = new DiskContents(engine, codec, superblock);
    this.#durableSuperblock = superblock;
    this.#garbageQueue = new GarbageQueue(engine);
  }

  /**
   * Starts a new incarnation of the node: removes what a crash has left, and makes the incarnation's number durable.
   */
  beginIncarnation(found: RecoveredState, incarnation: number, done: DiskCallback): void {
    const { tornKeys, garbage } = found;
    this.#contents.beginIncarnation(incarnation, found);
    this.#scrubber = new Scrubber(this.#engine, this.#codec, this.#contents.superblock.state);
    const draft = this.#ensureDraft();
    for (const key of tornKeys) draft.put([key, null]);
    draft.garbage.push(...garbage);
    this.sync(done);
  }

  /** From now on, background work follows the pace of log writes instead of competing with them. */
  enablePacing(timers: Timers): void {
    this.#timers = timers;
  }

  /** Records a newer cluster format. It becomes durable no later than any write that follows. */
  raiseFormat(format: number): void {
    if (this.#failure !== null) return;
    this.#contents.raiseFormat(format);
    this.#ensureDraft();
    // The node learns of a failure from its own next sync.
    this.sync(() => {});
  }

  write(write: DiskWrite): void {
    if (this.#failure !== null) return;
    this.#expectsSync ||= write.type !== 'persist' || write.hardState !== null || write.log !== null;
    this.#failOnCorruption(() => this.#contents.addWrite(this.#ensureDraft(), write));
    this.#callbacks.runAll();
  }

  sync(done: DiskCallback): void {
    if (this.#failure !== null) {
      this.#callbacks.add([done], this.#failure);
    } else if (this.#draft !== null) {
      this.#draft.callbacks.push(done);
      this.#isSyncRequested = true;
    } else if (this.#committingDraft !== null) {
      this.#committingDraft.callbacks.push(done);
    } else {
      this.#callbacks.add([done], null);
    }
    this.#runCommitLoop();
    this.#callbacks.runAll();
  }

  checkpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: DiskCallback): void {
    if (this.#failure === null) this.#contents.beginCheckpoint(checkpoint, changes, done);
    else this.#callbacks.add([done], this.#failure);
    this.#runCommitLoop();
    this.#callbacks.runAll();
  }

  openSnapshot(): SnapshotReader | null {
    const { checkpoint, state } = this.#durableSuperblock;
    if (checkpoint === null) return null;
    const tallies = this.#chunkTallies.getOrInsert(checkpoint, new Map());
    const reader: SnapshotReader = openState(
      this.#engine,
      this.#codec,
      checkpoint,
      state,
      tallies,
      this.#contents.stringReader,
      () => this.#pinnedRecords.closeReader(reader),
    );
    this.#pinnedRecords.openReader(reader, state.batch);
    return reader;
  }

  get pinnedBytes(): number {
    return this.#pinnedRecords.bytes;
  }

  readEntry(index: number, term: number): Entry {
    if (this.#cachedLogRecord.entries[index - this.#cachedLogRecord.first]?.term !== term)
      this.#cachedLogRecord = findLogRecord(this.#engine, this.#codec, index, term);
    return this.#cachedLogRecord.entries[index - this.#cachedLogRecord.first]!;
  }

  readItem(id: string): string | null {
    const versions = versionRange(STORE_TABLE, id);
    const record =
      this.#draft?.findItem(versions) ??
      this.#committingDraft?.findItem(versions) ??
      this.#engine.last(versions.from, versions.to);
    const item = record && readItemRecord(this.#codec, record);
    return item && (item[1] as string);
  }

  /**
   * Verifies the next records of the state that the node has started with, and removes leftovers of crashes among them.
   * A corrupt record is a failure of the disk.
   * @returns whether more records are left, or the failure
   */
  scrub(maxRecords: number): boolean | DiskFailure {
    const scrubber = this.#scrubber;
    if (scrubber === null || scrubber.generation !== this.#contents.superblock.state.generation) return false;
    this.#failOnCorruption(() => this.#garbageQueue.add([{ keys: scrubber.scrubNext(maxRecords) }]));
    if (scrubber.isDone) {
      this.#scrubber = null;
      this.#isScrubGarbageTaken = this.#garbageQueue.mark();
    }
    this.#runCommitLoop();
    this.#callbacks.runAll();
    return this.#failure ?? !scrubber.isDone;
  }

  /** @returns a function that tells whether commits have taken all records that are garbage now, or the disk has failed */
  markGarbage(): () => boolean {
    const isTaken = this.#garbageQueue.mark();
    this.#runCommitLoop();
    return () => this.#failure !== null || isTaken();
  }

  /**
   * Reads and verifies the items of the conflict store. Must be called before the first write.
   * @throws StorageError when an item is corrupt or missing
   */
  *storeItems(): Iterable<readonly [id: string, text: string]> {
    const tallyCheck = new TallyCheck();
    const removalKeys: Key[] = [];
    const { batch, store } = this.#durableSuperblock;
    for (const record of latestVersions(this.#engine, rangeAfter(STORE_TABLE, null), { batch })) {
      const item = readItemRecord(this.#codec, record);
      if (item === null) {
        removalKeys.push(record[0]);
        continue;
      }
      tallyCheck.add(this.#codec.fingerprint(record[1]));
      yield item as readonly [string, string];
    }
    tallyCheck.verify('the conflict store', store);
    this.#garbageQueue.add([{ keys: removalKeys }]);
  }

  #ensureDraft(): Draft<V> {
    this.#draft ??= new Draft(this.#contents.superblock.batch + 1);
    return this.#draft;
  }

  /** Commits batches one after the other, until there is nothing to commit or a commit runs in the background. */
  #runCommitLoop(): void {
    if (this.#isInCommitLoop) return;
    this.#isInCommitLoop = true;
    while (this.#committingDraft === null && this.#failure === null && this.#hasWork()) this.#commitDraft();
    this.#isInCommitLoop = false;
  }

  #hasWork(): boolean {
    // Writes without a `sync` wait for one, because more writes may belong to them.
    if (this.#draft !== null)
      return this.#isSyncRequested || (!this.#expectsSync && this.#contents.checkpointJob !== null);
    if (this.#isLogBusy && !this.#contents.isLagging) return false;
    return this.#contents.checkpointJob !== null || (this.#hasAsyncCommits && !this.#garbageQueue.isEmpty);
  }

  #commitDraft(): void {
    invariant(this.#committingDraft === null, 'only one batch is committed at a time');
    const draft = this.#ensureDraft();
    this.#draft = null;
    this.#isSyncRequested = false;
    this.#expectsSync = false;
    this.#committingDraft = draft;
    // The journal accepts removals much faster than the database applies them, and every scan must skip the pending
    // ones.
    const isBehind = this.#timers !== null && this.#engine.isBehind === true;
    if (this.#timers !== null && (draft.entryCount > 0 || isBehind)) {
      this.#isLogBusy = true;
      this.#timers.set('idle disk', LOG_IDLE_MS, this.#onIdle);
    }
    this.#failOnCorruption(() => this.#contents.addCheckpointSlice(draft));
    // Earlier commits are durable, and with them the removals that they have taken.
    if (this.#isScrubGarbageTaken?.()) {
      this.#isScrubGarbageTaken = null;
      this.#contents.endScrub();
    }
    // A snapshot may need the space of one that was abandoned, so removals must outpace it.
    const pacedRemovals =
      MAX_REMOVALS_PER_SLICE * this.#contents.countSlicesFor(draft) + 2 * draft.snapshotItemCount;
    const maxRemovals = isBehind ? 0 : pacedRemovals;
    const garbageKeys = this.#failOnCorruption(() => this.#garbageQueue.take(maxRemovals));
    if (garbageKeys === undefined || this.#failure !== null) return;
    const removals = Array.from(garbageKeys, (key): Put<V> => [key, null]);
    const { puts, superblock } = this.#contents.finishBatch(draft, removals, this.#isFirstBatch);
    this.#isFirstBatch = false;
    let hasCalledBack = false;
    this.#engine.commit(puts, (failure) => {
      hasCalledBack = true;
      this.#onCommitted(draft, superblock, failure);
    });
    if (!hasCalledBack) this.#hasAsyncCommits = true;
  }

  readonly #onIdle = () => {
    this.#isLogBusy = false;
    this.#runCommitLoop();
    this.#callbacks.runAll();
  };

  #onCommitted(draft: Draft<V>, superblock: Superblock, failure: DiskFailure | null): void {
    // After a failure, the result of this commit is ignored. Its callbacks have already received the failure.
    if (this.#failure !== null) return;
    invariant(draft === this.#committingDraft, 'the engine calls back once for each commit');
    if (failure === null) this.#markDurable(draft, superblock);
    else this.#fail(failure);
    // If a callback waits for the next batch, that commit starts at once. Otherwise it starts after the callbacks,
    // which may add writes to it.
    if (this.#isSyncRequested) this.#runCommitLoop();
    this.#callbacks.runAll();
    this.#runCommitLoop();
  }

  #markDurable(draft: Draft<V>, superblock: Superblock): void {
    this.#committingDraft = null;
    invariant(superblock.batch === this.#durableSuperblock.batch + 1, 'batches become durable in order');
    this.#durableSuperblock = superblock;
    this.#contents.markCommitted(draft.batch);
    this.#callbacks.add(draft.callbacks, null);
    this.#failOnCorruption(() => this.#garbageQueue.add(draft.immediateGarbage));
    for (const records of draft.obsoleteRecords) this.#pinnedRecords.add(draft.batch, records);
  }

  /** Runs a change of the contents, and fails the disk if the change finds a corrupt record. */
  #failOnCorruption<R>(change: () => R): R | undefined {
    try {
      return change();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      this.#fail({ kind: 'corrupt', text: error.message });
    }
  }

  /** Stops the disk permanently, and passes the failure to all waiting callbacks. */
  #fail(failure: DiskFailure): void {
    this.#failure = failure;
    this.#callbacks.add(this.#committingDraft?.callbacks ?? [], failure);
    this.#callbacks.add(this.#contents.abortCheckpoint(), failure);
    this.#callbacks.add(this.#draft?.callbacks ?? [], failure);
    this.#committingDraft = null;
    this.#draft = null;
  }
}

export type Opened<V> = { readonly disk: DurableDisk<V>; readonly restored: Restored };

/**
 * Starts a new incarnation of a node with the state that `recover` has found: checks which node it belongs to, and
 * makes the number of the incarnation durable.
 *
 * @param nowMs the wall clock. The incarnation's number is at least this, and higher than all earlier ones
 * @param onOpened called with the restored state when the incarnation is durable, possibly before this returns
 * @throws StorageError when the directory belongs to another node or cluster
 */
export function openDisk<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  found: RecoveredState,
  { identity, nowMs }: { readonly identity: Identity; readonly nowMs: number },
  onOpened: (result: Opened<V> | DiskFailure) => void,
): void {
  const superblock = found.superblock ?? emptySuperblock(identity);
  checkIdentity(superblock.identity, identity);
  const incarnation = Math.max(superblock.incarnation + 1, Math.floor(nowMs));
  const disk = new DurableDisk(engine, codec, superblock);
  disk.beginIncarnation(found, incarnation, (failure) => {
    onOpened(failure ?? restoreOrFail(disk, superblock, found, incarnation));
  });
}

function checkIdentity(stored: Identity, requested: Identity): void {
  const mismatchError = (subject: string, storedName: string, requestedName: string) =>
    new StorageError(
      'identity',
      `the directory belongs to ${subject} ${storedName}, and this is ${subject} ${requestedName}`,
      'give each node its own directory, or empty this one if the old cluster no longer exists',
    );
  if (stored.node !== requested.node) throw mismatchError('node', stored.node, requested.node);
  const formatCluster = ({ cluster }: Identity) =>
    cluster.toSorted().join(', ') || 'that it joined with --join';
  const [storedName, requestedName] = [formatCluster(stored), formatCluster(requested)];
  if (storedName !== requestedName) throw mismatchError('a node of the cluster', storedName, requestedName);
}

function restoreOrFail<V>(
  disk: DurableDisk<V>,
  superblock: Superblock,
  found: RecoveredState,
  incarnation: number,
): Opened<V> | DiskFailure {
  try {
    return { disk, restored: readRestoredState(disk, superblock, found, incarnation) };
  } catch (error) {
    if (error instanceof StorageError) return { kind: 'corrupt', text: error.message };
    throw error;
  }
}

/** @throws StorageError when the record of a deletion is corrupt */
function readRestoredState<V>(
  disk: DurableDisk<V>,
  superblock: Superblock,
  { entries }: RecoveredState,
  incarnation: number,
): Restored {
  const { term, votedFor, recovering = false, cluster, base, last } = superblock;
  const { checkpoint, incoming, discardedFor, store, counters } = superblock;
  const isFresh = term === 0 && last === 0 && checkpoint === null && incoming === null;
  const raftState: RestoredState = {
    term,
    votedFor,
    base,
    entries,
    checkpoint,
    stateBytes: superblock.state.bytes,
    incoming:
      incoming === null
        ? null
        : {
            index: incoming.checkpoint.index,
            term: incoming.checkpoint.term,
            after: incoming.after,
            leaderTerm: incoming.leaderTerm,
          },
    ...(discardedFor === undefined ? {} : { discardedFor }),
    ...(recovering ? { recovering } : {}),
    ...(cluster === undefined ? {} : { cluster }),
  };
  const hasStore = store.count > 0 || Object.keys(counters).length > 0;
  // The node does not read the items of an empty store. This reads the deletion records, so that corruption is found.
  if (!hasStore) Array.from(disk.storeItems());
  return {
    incarnation,
    ...(superblock.identity.isOriginal && { isOriginal: true }),
    raft: isFresh ? null : raftState,
    store: hasStore ? { items: disk.storeItems(), counters } : null,
  };
}
