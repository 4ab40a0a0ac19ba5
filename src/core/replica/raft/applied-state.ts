import type { Entry, SnapshotRequest } from '../../../../machines/raft/events.ts';
import { isEvicted } from '../../../../machines/raft/log.ts';
import { REPEATED_BYTES } from '../../../../machines/raft/settings.ts';
import type { Checkpoint } from '../../../../machines/raft/types.ts';
import type { Result } from '../../../../machines/requests/events.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Disk, DiskFailure, SnapshotReader, StateChange } from '../../runtime/ports.ts';
import { isSameCheckpoint } from '../../storage/contents.ts';
import { isStorageError } from '../../storage/storage-error.ts';
import { costOf, type Sliced } from '../../util/sliced.ts';
import { BLOCKED } from './apply-queue.ts';
import type { ReplicatedState } from './replicated-state.ts';
import { estimateSize } from './state-items.ts';

/** How much of a checkpoint a node verifies before it uses it: up to 4 MiB. A background scrub verifies the rest. */
const EAGER_VERIFICATION = { chunks: 32, chunkBytes: 128 * 1024 } as const;

/**
 * The estimated memory in bytes, apart from the key, for each record that an open snapshot keeps from being removed.
 * The leader must remember every record that a later checkpoint replaces until the transfer ends.
 */
const PINNED_RECORD_BYTES = 100;

/** The callbacks that `AppliedState` needs from its replica. */
type AppliedStateDependencies = {
  /**
   * The limit on the memory that tracks outdated records for one snapshot transfer. Above it, the transfer restarts
   * with the latest checkpoint. Default: unlimited.
   */
  readonly maxPinnedBytes?: number;
  /** Called when the checkpoint at `index` has become durable, with the size of its state. */
  onCheckpoint(index: number, stateBytes: number): void;
  /** Flushes pending messages and writes. Called after an asynchronous disk callback. */
  endTurn(): void;
  /** Called when the disk fails or returns corrupt data. */
  onFailure(failure: DiskFailure): void;
};

/** How much of a snapshot a leader has sent to one follower. */
export type SnapshotProgress = {
  readonly items: number;
  readonly totalItems: number;
  readonly bytes: number;
};

type AppliedEntries = {
  readonly entries: Entry[];
  readonly results: Result[];
  /**
   * The work spent on notifying subscribers of these entries. A restart does not repeat it, so it does not count
   * towards the next checkpoint (see `StateMachine.takeNotificationCost`).
   */
  notificationCost: number;
};
type SnapshotChunk = Pick<SnapshotRequest, 'after' | 'items' | 'next'>;

/** A snapshot chunk without data, sent as a heartbeat. The follower replies with the last key it has received. */
const EMPTY_CHUNK = { after: '', items: [], next: '' } as const;
/**
 * While a large snapshot item is unacknowledged, heartbeats carry empty chunks instead of repeating the item. After at
 * most this many empty chunks (about 2 s), the item is sent again.
 */
const MAX_EMPTY_CHUNKS = 25;
/**
 * The limits for enlarged snapshot chunks. If the state is larger than `stateBytes`, one chunk may be as large as
 * `messages` normal messages, but it stops growing once it has `items` items.
 *
 * Each chunk takes a round trip and a disk sync. Busy clients write about one message of new data in that time, so with
 * chunks of one message the follower would never catch up.
 */
const LARGE_CHUNK = { stateBytes: 1024 * 1024, messages: 4, items: 1000 } as const;

/**
 * Manages the replicated state and its checkpoints. It applies committed entries, writes checkpoints, restores the
 * state from them, and reads them in chunks to send to followers as snapshots.
 */
export class AppliedState {
  readonly state: ReplicatedState;
  /** Whether a checkpoint has begun and is not durable yet. */
  isCheckpointing = false;
  /** The size of the entries that were applied since the latest checkpoint began. */
  appliedBytes = 0;
  /** The entry that is being applied; null between entries. */
  currentEntry: Entry | null = null;
  readonly #disk: Disk;
  readonly #deps: AppliedStateDependencies;
  /**
   * Maps each follower that is receiving a snapshot to its reader. The reader stays open for the whole transfer, so all
   * chunks come from the same checkpoint even if the leader writes a newer one in the meantime.
   */
  readonly #readersByFollower = new Map<string, { readonly reader: SnapshotReader; pinnedBytes: number }>();
  /**
   * The snapshot transfer to each follower: the position of the last new chunk, the progress including that chunk, and
   * the number of empty chunks sent since that chunk was last transmitted.
   */
  readonly #transfersByFollower = new Map<
    string,
    {
      readonly index: number;
      readonly after: string | null;
      readonly progress: SnapshotProgress;
      emptyChunkCount: number;
    }
  >();
  /** The index of the checkpoint that the state was last restored from; 0 for none. */
  #restoredIndex = 0;
  #unreportedEntries: AppliedEntries = { entries: [], results: [], notificationCost: 0 };

  constructor(state: ReplicatedState, disk: Disk, deps: AppliedStateDependencies) {
    this.state = state;
    this.#disk = disk;
    this.#deps = deps;
    state.items.onCorruption = deps.onFailure;
  }

  /** The number of followers to which a snapshot is being sent. */
  get openReaderCount(): number {
    return this.#readersByFollower.size;
  }

  /**
   * Applies committed entries in order. `takeApplied` returns their results.
   * @param mayApply asked before each entry. While it returns false, the entry waits and the question is repeated
   */
  *apply(firstIndex: number, entries: readonly Entry[], mayApply?: (entry: Entry) => boolean): Sliced {
    // Skip entries that are already part of a snapshot that was installed while they were waiting.
    if (firstIndex + entries.length - 1 <= this.#restoredIndex) return;
    let index = firstIndex;
    for (const entry of entries) {
      const notificationCost = this.state.stateMachine.takeNotificationCost?.() ?? 0;
      this.#unreportedEntries.notificationCost += notificationCost;
      yield 1 + notificationCost;
      while (mayApply?.(entry) === false) yield BLOCKED;
      this.currentEntry = entry;
      const result = yield* this.#applyAtomically(index, entry);
      this.currentEntry = null;
      this.appliedBytes += entry.bytes;
      this.#unreportedEntries.entries.push(entry);
      if (result !== null) this.#unreportedEntries.results.push(result);
      index += 1;
    }
  }

  *#applyAtomically(index: number, entry: Entry): Sliced<Result | null> {
    const { items } = this.state;
    const { publicationCount } = items;
    const work = this.state.applyEntry(index, entry);
    for (let step = work.next(); ; step = work.next()) {
      if (step.done) return step.value;
      const areWritesHidden = items.publicationCount === publicationCount;
      invariant(areWritesHidden, 'an entry never pauses once its writes are visible', () => ({ index }));
      yield step.value;
    }
  }

  /** Returns the entries that were applied since the last call, and the results of their requests. */
  takeApplied(): AppliedEntries {
    const applied = this.#unreportedEntries;
    this.#unreportedEntries = { entries: [], results: [], notificationCost: 0 };
    return applied;
  }

  /** Writes a checkpoint in the background. Only the items changed since the previous checkpoint are written. */
  checkpoint(checkpoint: Checkpoint): void {
    const { appliedIndex } = this.state;
    invariant(appliedIndex === checkpoint.index, 'a checkpoint is what is applied', () => ({
      appliedIndex,
      checkpoint,
    }));
    let isAsyncCallback = false;
    this.isCheckpointing = true;
    this.appliedBytes = 0;
    const changes = this.state.takeChanges();
    this.#limitPinnedMemory(changes);
    this.#disk.checkpoint(checkpoint, changes, (failure) => {
      if (failure !== null) return this.#deps.onFailure(failure);
      const reader = this.#disk.openSnapshot();
      // A newer snapshot from the leader may have replaced this checkpoint on disk. If so, `restore` will load the
      // snapshot.
      if (reader?.checkpoint.index === checkpoint.index) this.state.items.switchToCheckpoint(reader);
      else reader?.close();
      this.state.stateMachine.onCheckpoint?.();
      this.isCheckpointing = false;
      this.#deps.onCheckpoint(checkpoint.index, reader?.bytes ?? 0);
      if (isAsyncCallback) this.#deps.endTurn();
    });
    isAsyncCallback = true;
  }

  #limitPinnedMemory(changes: readonly StateChange[]): void {
    for (const [follower, openReader] of this.#readersByFollower) {
      // End a transfer whose outdated records take too much memory. The check comes before this checkpoint's changes
      // are added, so that a single large checkpoint does not end a transfer.
      if (openReader.pinnedBytes > (this.#deps.maxPinnedBytes ?? Number.POSITIVE_INFINITY))
        this.endTransfer(follower);
      for (const { name, isNew } of changes)
        if (!isNew) openReader.pinnedBytes += PINNED_RECORD_BYTES + name.length;
    }
  }

  /**
   * Returns these log entries, and reads from disk those that were evicted from memory. Null if a record is corrupt.
   */
  loadEntries(firstIndex: number, entries: readonly Entry[]): readonly Entry[] | null {
    return this.#catchCorruption(() => loadEntries(this.#disk, firstIndex, entries));
  }

  /**
   * Replaces the in-memory state with the checkpoint on disk.
   * @throws StorageError if that is corrupt. The node has then stopped
   */
  *restore(checkpoint: Checkpoint): Sliced {
    // Nothing to do if this checkpoint, or a newer one, has already been restored.
    if (checkpoint.index <= this.#restoredIndex) return;
    const reader = yield* this.#openVerified(checkpoint);
    yield* this.state.load(reader);
    this.appliedBytes = 0;
    this.#restoredIndex = reader.checkpoint.index;
  }

  /** Opens the checkpoint on disk, and verifies its beginning. */
  *#openVerified(checkpoint: Checkpoint): Sliced<SnapshotReader> {
    try {
      const reader = this.#disk.openSnapshot();
      invariant(
        reader !== null && reader.checkpoint.index >= checkpoint.index,
        'the disk holds what was installed',
        () => ({ checkpoint, holds: reader?.checkpoint }),
      );
      const { chunks, chunkBytes } = EAGER_VERIFICATION;
      let { next } = reader.read(null, chunkBytes);
      for (let count = 1; count < chunks && next !== null; count += 1) {
        yield costOf(chunkBytes);
        ({ next } = reader.read(next, chunkBytes));
      }
      return reader;
    } catch (error) {
      throw this.state.items.reportCorruption(error);
    }
  }

  /**
   * Reads the next snapshot chunk for a follower, starting after the key `after`.
   *
   * To save bandwidth, a retransmitted chunk is cut to `REPEATED_BYTES`. This is safe because the follower's response
   * says where to continue. An item above that size is retransmitted less often, with empty chunks in between.
   * @returns null if a newer checkpoint has replaced this one, or if the disk has failed (see `onFailure`)
   */
  readNextChunk(
    follower: string,
    checkpoint: Checkpoint,
    after: string | null,
    maxBytes: number,
  ): SnapshotChunk | null {
    return this.#catchCorruption(() => {
      const reader = this.#openReader(follower, checkpoint);
      if (reader === null) return null;
      const transfer = this.#transfersByFollower.get(follower);
      // If a transfer of this checkpoint is already in progress, treat a request for its first chunk as a retransmission.
      // Raft restarts the transfer when a follower is silent, but the follower may just be busy receiving a large item.
      if (transfer?.index !== checkpoint.index || (after !== null && after !== transfer.after)) {
        const { items, next } = readChunk(reader, after, maxBytes);
        const previousProgress =
          transfer?.index === checkpoint.index ? transfer.progress : { items: 0, bytes: 0 };
        const progress = {
          items: Math.min(reader.count, previousProgress.items + items.length),
          totalItems: reader.count,
          bytes: previousProgress.bytes + estimateSize(items),
        };
        this.#transfersByFollower.set(follower, {
          index: checkpoint.index,
          after,
          progress,
          emptyChunkCount: 0,
        });
        return { after, items, next };
      }
      const repeatedChunk = reader.read(after, Math.min(maxBytes, REPEATED_BYTES));
      const heartbeats = Math.floor(estimateSize(repeatedChunk.items[0]?.[1] ?? null) / REPEATED_BYTES);
      const isDue = transfer.emptyChunkCount >= Math.min(heartbeats, MAX_EMPTY_CHUNKS);
      transfer.emptyChunkCount = isDue ? 0 : transfer.emptyChunkCount + 1;
      return isDue ? { after, ...repeatedChunk } : EMPTY_CHUNK;
    });
  }

  /** Returns the progress of the latest snapshot transfer to a follower, or null if there was none. */
  snapshotProgressOf(follower: string): SnapshotProgress | null {
    return this.#transfersByFollower.get(follower)?.progress ?? null;
  }

  #openReader(follower: string, checkpoint: Checkpoint): SnapshotReader | null {
    const existingReader = this.#readersByFollower.get(follower)?.reader;
    if (existingReader !== undefined && isSameCheckpoint(existingReader.checkpoint, checkpoint))
      return existingReader;
    this.endTransfer(follower);
    const reader = this.#disk.openSnapshot();
    if (reader === null) return null;
    if (!isSameCheckpoint(reader.checkpoint, checkpoint)) {
      reader.close();
      return null;
    }
    this.#readersByFollower.set(follower, { reader, pinnedBytes: 0 });
    return reader;
  }

  /** Closes the snapshot reader for a follower that needs no more chunks. */
  endTransfer(follower: string): void {
    this.#readersByFollower.get(follower)?.reader.close();
    this.#readersByFollower.delete(follower);
  }

  /**
   * Ends the snapshot transfers of all checkpoints before `latestIndex`. Raft then sends the latest one instead.
   * @returns the followers whose transfers were ended
   */
  endOutdatedTransfers(latestIndex: number): string[] {
    const followers = [...this.#readersByFollower].flatMap(([follower, { reader }]) =>
      reader.checkpoint.index < latestIndex ? [follower] : [],
    );
    for (const follower of followers) this.endTransfer(follower);
    return followers;
  }

  /** Closes the snapshot readers for all followers. */
  endAllTransfers(): void {
    for (const follower of [...this.#readersByFollower.keys()]) this.endTransfer(follower);
    this.#transfersByFollower.clear();
  }

  /** Runs a disk read. If the data is corrupt, reports a disk failure, which stops the node, and returns null. */
  #catchCorruption<R>(read: () => R): R | null {
    try {
      return read();
    } catch (error) {
      if (!isStorageError(error)) throw error;
      this.#deps.onFailure({ kind: 'corrupt', text: error.message });
      return null;
    }
  }
}

/**
 * Returns these log entries with their content. An entry that was evicted from memory is only a placeholder, and is
 * read from the disk.
 * @throws StorageError when a record is corrupt
 */
export function loadEntries(disk: Disk, firstIndex: number, entries: readonly Entry[]): readonly Entry[] {
  return entries.map((entry, offset) => {
    if (!isEvicted(entry)) return entry;
    invariant(
      disk.readEntry !== undefined,
      'entries are evicted only if the disk has them',
      () => firstIndex,
    );
    return disk.readEntry(firstIndex + offset, entry.term);
  });
}

function readChunk(
  reader: SnapshotReader,
  after: string | null,
  messageBytes: number,
): Omit<SnapshotChunk, 'after'> {
  const parts = reader.bytes > LARGE_CHUNK.stateBytes ? LARGE_CHUNK.messages : 1;
  let chunk = reader.read(after, messageBytes);
  for (let part = 1; part < parts; part += 1) {
    if (chunk.next === null || chunk.items.length >= LARGE_CHUNK.items) break;
    // Send an oversized item in a chunk of its own. A read exceeds the message size only if it returns a single item.
    if (chunk.items.length === 1) break;
    const { items, next } = reader.read(chunk.next, messageBytes);
    if (items.length === 1) break;
    chunk = { items: [...chunk.items, ...items], next };
  }
  return chunk;
}
