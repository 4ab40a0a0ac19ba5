import type { RestoredState } from '../../machines/raft/context.ts';
import type { Entry } from '../../machines/raft/events.ts';
import type { Checkpoint } from '../../machines/raft/types.ts';
import type {
  Disk,
  DiskFailure,
  DiskWrite,
  Restored,
  SnapshotReader,
  StateChange,
  Timers,
} from '../runtime/ports.ts';
import { Contents } from './contents.ts';
import { Callbacks, type Done, Draft } from './draft.ts';
import type { Engine, Key, Put } from './engine.ts';
import { type Garbage, GarbageQueue } from './garbage.ts';
import { following, STORE } from './keys.ts';
import type { Codec } from './records.ts';
import { type Found, findLogRecord, type LogRecord } from './recovery.ts';
import { Scrubber } from './scrubber.ts';
import { StorageError } from './storage-error.ts';
import { emptySuperblock, type Identity, type Superblock, type Tally } from './superblock.ts';
import { latestVersions, openState, readItemRecord, TallyCheck } from './table.ts';

/** The most garbage records that one commit removes, for each slice of a checkpoint that it has capacity for. */
const REMOVALS_MAX = 160;
/** For so long after a write of the log, checkpoints and removals get no commits of their own. */
const BUSY_MS = 20;

/**
 * Durable state on any storage engine. Writes collect in a draft while the previous batch is committed. Then the
 * draft becomes the next batch. Its last records are the superblock, which makes the batch valid. Later batches
 * remove the records that are no longer needed.
 */
export class DurableDisk<V> implements Disk {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #contents: Contents<V>;
  readonly #garbage: GarbageQueue<V>;
  readonly #callbacks = new Callbacks();
  /** The open readers, each with the batch whose state it sees. */
  readonly #readers = new Map<SnapshotReader, number>();
  readonly #chunkTallies = new WeakMap<Checkpoint, Map<string, Tally>>();
  /** Replaced records of the state, which can be removed when no reader is left that was opened before `batch`. */
  readonly #stillRead: { readonly batch: number; readonly garbage: readonly Garbage[] }[] = [];
  /** The superblock of the latest durable batch. */
  #durable: Superblock;
  /** The batch that collects writes. */
  #draft: Draft<V> | null = null;
  #isSyncRequested = false;
  /** The draft has writes that a `sync` will follow. None follows the identity of the cluster. */
  #expectsSync = false;
  #committing: Draft<V> | null = null;
  #failure: DiskFailure | null = null;
  #pumping = false;
  /** The next batch is the first since the node started. */
  #isFirst = true;
  /** Whether commits take place in the background. Then idle time is used for removing garbage. */
  #isSlow = false;
  #timers: Timers | null = null;
  #isBusy = false;
  /** The record that `readEntry` has read last. It usually has the next entry, too. */
  #logRecord: LogRecord = { first: 0, entries: [] };
  #scrubber: Scrubber<V> | null = null;
  /** Tells whether the scrubber's garbage has been taken; null while it looks for more, and afterwards. */
  #isScrubbed: (() => boolean) | null = null;

  /** @param superblock the one that `recover` found, or an empty one. Call `begin` next. */
  constructor(engine: Engine<V>, codec: Codec<V>, superblock: Superblock) {
    this.#engine = engine;
    this.#codec = codec;
    this.#contents = new Contents(engine, codec, superblock);
    this.#durable = superblock;
    this.#garbage = new GarbageQueue(engine);
  }

  /**
   * Starts a new incarnation of the node: removes what a crash has left, and makes the incarnation's number durable.
   */
  begin(found: Found, incarnation: number, done: Done): void {
    const { torn, garbage } = found;
    this.#contents.beginIncarnation(incarnation, found);
    this.#scrubber = new Scrubber(this.#engine, this.#codec, this.#contents.head.state);
    const draft = this.#gather();
    for (const key of torn) draft.put([key, null]);
    draft.garbage.push(...garbage);
    this.sync(done);
  }

  /** From now on, background work keeps pace with the log while that is written, and does not compete with it. */
  pace(timers: Timers): void {
    this.#timers = timers;
  }

  /** Records a newer cluster format. It becomes durable no later than any write that follows. */
  raiseFormat(format: number): void {
    if (this.#failure !== null) return;
    this.#contents.raiseFormat(format);
    this.#gather();
    // The node learns of a failure from its own next sync.
    this.sync(() => {});
  }

  write(write: DiskWrite): void {
    if (this.#failure !== null) return;
    this.#expectsSync ||= write.type !== 'persist' || write.hardState !== null || write.log !== null;
    this.#failing(() => this.#contents.take(this.#gather(), write));
    this.#callbacks.call();
  }

  sync(done: Done): void {
    if (this.#failure !== null) {
      this.#callbacks.add([done], this.#failure);
    } else if (this.#draft !== null) {
      this.#draft.callbacks.push(done);
      this.#isSyncRequested = true;
    } else if (this.#committing !== null) {
      this.#committing.callbacks.push(done);
    } else {
      this.#callbacks.add([done], null);
    }
    this.#pump();
    this.#callbacks.call();
  }

  checkpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: Done): void {
    if (this.#failure === null) this.#contents.beginCheckpoint(checkpoint, changes, done);
    else this.#callbacks.add([done], this.#failure);
    this.#pump();
    this.#callbacks.call();
  }

  openSnapshot(): SnapshotReader | null {
    const { checkpoint, state } = this.#durable;
    if (checkpoint === null) return null;
    const tallies = this.#chunkTallies.get(checkpoint) ?? new Map();
    this.#chunkTallies.set(checkpoint, tallies);
    const reader = openState(this.#engine, this.#codec, checkpoint, state, tallies, () => {
      this.#readers.delete(reader);
      this.#release();
    });
    this.#readers.set(reader, state.batch);
    return reader;
  }

  readEntry(index: number, term: number): Entry {
    if (this.#logRecord.entries[index - this.#logRecord.first]?.term !== term)
      this.#logRecord = findLogRecord(this.#engine, this.#codec, index, term);
    return this.#logRecord.entries[index - this.#logRecord.first] as Entry;
  }

  /**
   * Verifies the next records of the state that the node has started with, and removes leftovers of crashes among them.
   * A corrupt record is a failure of the disk.
   * @returns whether there are more; or the failure
   */
  scrub(records: number): boolean | DiskFailure {
    const scrubber = this.#scrubber;
    if (scrubber === null || scrubber.generation !== this.#contents.head.state.generation) return false;
    this.#failing(() => this.#garbage.add([{ keys: scrubber.next(records) }]));
    if (scrubber.isDone) {
      this.#scrubber = null;
      this.#isScrubbed = this.#garbage.mark();
    }
    this.#pump();
    this.#callbacks.call();
    return this.#failure ?? !scrubber.isDone;
  }

  /** @returns a function that tells whether commits have taken all records that are garbage now, or the disk has failed */
  markGarbage(): () => boolean {
    const isTaken = this.#garbage.mark();
    this.#pump();
    return () => this.#failure !== null || isTaken();
  }

  /**
   * Reads and verifies the items of the conflict store. Must be called before the first write.
   * @throws StorageError when an item is corrupt or missing
   */
  *storeItems(): Iterable<readonly [id: string, text: string]> {
    const tallyCheck = new TallyCheck();
    const gone: Key[] = [];
    const { batch, store } = this.#durable;
    for (const record of latestVersions(this.#engine, following(STORE, null), { batch })) {
      const item = readItemRecord(this.#codec, record);
      if (item === null) {
        gone.push(record[0]);
        continue;
      }
      tallyCheck.see(this.#codec.fingerprint(record[1]));
      yield item as readonly [string, string];
    }
    tallyCheck.expect('the conflict store', store);
    this.#garbage.add([{ keys: gone }]);
  }

  #gather(): Draft<V> {
    this.#draft ??= new Draft(this.#contents.head.batch + 1);
    return this.#draft;
  }

  /** Commits batches one after the other, until there is nothing to commit or a commit runs in the background. */
  #pump(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    while (this.#committing === null && this.#failure === null && this.#hasWork()) this.#commit();
    this.#pumping = false;
  }

  #hasWork(): boolean {
    // Writes without a `sync` wait for one, because more writes may belong to them.
    if (this.#draft !== null)
      return this.#isSyncRequested || (!this.#expectsSync && this.#contents.job !== null);
    if (this.#isBusy && !this.#contents.isLagging) return false;
    return this.#contents.job !== null || (this.#isSlow && !this.#garbage.isEmpty);
  }

  #commit(): void {
    const draft = this.#gather();
    this.#draft = null;
    this.#isSyncRequested = false;
    this.#expectsSync = false;
    this.#committing = draft;
    // The journal takes removals much faster than the database, and each scan must pass those in between.
    const isBehind = this.#timers !== null && this.#engine.isBehind === true;
    if (this.#timers !== null && (draft.entries > 0 || isBehind)) {
      this.#isBusy = true;
      this.#timers.set('idle disk', BUSY_MS, this.#onIdle);
    }
    this.#failing(() => this.#contents.slice(draft));
    // Earlier commits are durable, and with them the removals that they have taken.
    if (this.#isScrubbed?.()) {
      this.#isScrubbed = null;
      this.#contents.endScrub();
    }
    const maxRemovals = isBehind ? 0 : REMOVALS_MAX * this.#contents.slicesIn(draft);
    const taken = this.#failing(() => this.#garbage.take(maxRemovals));
    if (taken === undefined || this.#failure !== null) return;
    const removals = Array.from(taken, (key): Put<V> => [key, null]);
    const { puts, head } = this.#contents.close(draft, removals, this.#isFirst);
    this.#isFirst = false;
    let isOver = false;
    this.#engine.commit(puts, (failure) => {
      isOver = true;
      this.#committed(draft, head, failure);
    });
    if (!isOver) this.#isSlow = true;
  }

  readonly #onIdle = () => {
    this.#isBusy = false;
    this.#pump();
    this.#callbacks.call();
  };

  #committed(draft: Draft<V>, head: Superblock, failure: DiskFailure | null): void {
    // After a failure, the result of this commit is ignored. Its callbacks have had the failure already.
    if (this.#failure !== null) return;
    if (failure === null) this.#settle(draft, head);
    else this.#fail(failure);
    // If a callback waits for the next batch, that commit starts at once. Otherwise it starts after the callbacks,
    // which may add writes to it.
    if (this.#isSyncRequested) this.#pump();
    this.#callbacks.call();
    this.#pump();
  }

  #settle(draft: Draft<V>, head: Superblock): void {
    this.#committing = null;
    this.#durable = head;
    this.#contents.settled(draft.batch);
    this.#callbacks.add(draft.callbacks, null);
    this.#failing(() => this.#garbage.add(draft.settledGarbage));
    if (draft.stateGarbage.length > 0) {
      this.#stillRead.push({ batch: draft.batch, garbage: draft.stateGarbage });
      this.#release();
    }
  }

  /** Runs a change of the contents. A corrupt record in its way is a failure of the disk. */
  #failing<R>(change: () => R): R | undefined {
    try {
      return change();
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      this.#fail({ kind: 'corrupt', text: error.message });
    }
  }

  /** Stops the disk for good, and passes the failure to all waiting callbacks. */
  #fail(failure: DiskFailure): void {
    this.#failure = failure;
    this.#callbacks.add(this.#committing?.callbacks ?? [], failure);
    this.#callbacks.add(this.#contents.fail(), failure);
    this.#callbacks.add(this.#draft?.callbacks ?? [], failure);
    this.#committing = null;
    this.#draft = null;
  }

  /** Adds the records that no open reader needs any more to the garbage. */
  #release(): void {
    const oldest = Math.min(...this.#readers.values());
    for (
      let next = this.#stillRead[0];
      next !== undefined && next.batch <= oldest;
      next = this.#stillRead[0]
    ) {
      const { garbage } = next;
      this.#failing(() => this.#garbage.add(garbage));
      this.#stillRead.shift();
    }
  }
}

export type Opened<V> = { readonly disk: DurableDisk<V>; readonly restored: Restored };

/**
 * Starts a new incarnation of a node with the state that `recover` has found: checks which node it belongs to, and
 * makes the number of the incarnation durable.
 *
 * @param nowMs the wall clock. The incarnation's number is at least this, and higher than all earlier ones
 * @param opened called with the restored state when the incarnation is durable, possibly before this returns
 * @throws StorageError when the directory belongs to another node or cluster
 */
export function openDisk<V>(
  engine: Engine<V>,
  codec: Codec<V>,
  found: Found,
  { identity, nowMs }: { readonly identity: Identity; readonly nowMs: number },
  opened: (result: Opened<V> | DiskFailure) => void,
): void {
  const superblock = found.superblock ?? emptySuperblock(identity);
  checkIdentity(superblock.identity, identity);
  const incarnation = Math.max(superblock.incarnation + 1, Math.floor(nowMs));
  const disk = new DurableDisk(engine, codec, superblock);
  disk.begin(found, incarnation, (failure) => {
    opened(failure ?? openedOf(disk, superblock, found, incarnation));
  });
}

function checkIdentity(stored: Identity, asked: Identity): void {
  const wrong = (what: string, is: string, wants: string) =>
    new StorageError(
      'identity',
      `the directory belongs to ${what} ${is}, and this is ${what} ${wants}`,
      'give each node its own directory, or empty this one if the old cluster no longer exists',
    );
  if (stored.node !== asked.node) throw wrong('node', stored.node, asked.node);
  const names = ({ cluster }: Identity) => cluster.toSorted().join(', ') || 'that it joined with --join';
  const [is, wants] = [names(stored), names(asked)];
  if (is !== wants) throw wrong('a node of the cluster', is, wants);
}

function openedOf<V>(
  disk: DurableDisk<V>,
  superblock: Superblock,
  found: Found,
  incarnation: number,
): Opened<V> | DiskFailure {
  try {
    return { disk, restored: restoredOf(disk, superblock, found, incarnation) };
  } catch (error) {
    if (error instanceof StorageError) return { kind: 'corrupt', text: error.message };
    throw error;
  }
}

/** @throws StorageError when the record of a deletion is corrupt */
function restoredOf<V>(
  disk: DurableDisk<V>,
  superblock: Superblock,
  { entries }: Found,
  incarnation: number,
): Restored {
  const { term, votedFor, recovering = false, cluster, base, last } = superblock;
  const { checkpoint, incoming, store, counters } = superblock;
  const isFresh = term === 0 && last === 0 && checkpoint === null && incoming === null;
  const raft: RestoredState = {
    term,
    votedFor,
    base,
    entries,
    checkpoint,
    incoming:
      incoming === null
        ? null
        : {
            index: incoming.checkpoint.index,
            term: incoming.checkpoint.term,
            after: incoming.after,
            leaderTerm: incoming.leaderTerm,
          },
    ...(recovering ? { recovering } : {}),
    ...(cluster === undefined ? {} : { cluster }),
  };
  const hasStore = store.count > 0 || Object.keys(counters).length > 0;
  // The node does not read the items of an empty store. This reads the deletion records, so that corruption is found.
  if (!hasStore) Array.from(disk.storeItems());
  return {
    incarnation,
    raft: isFresh ? null : raft,
    store: hasStore ? { items: disk.storeItems(), counters } : null,
  };
}
