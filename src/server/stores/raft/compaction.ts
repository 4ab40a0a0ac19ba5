import { ERROR } from '../../../../machines/error-codes.ts';
import { lastIndex } from '../../../../machines/raft/index.ts';
import { monotonicMs, pause } from '../../../core/platform/index.ts';
import type { DirectorySpace } from '../../../core/replica/open-disk.ts';
import type { Disk } from '../../../core/runtime/index.ts';
import { type DiskUse, spaceForDeletions } from '../../../core/storage/files/index.ts';
import { messageOf } from '../../../core/util/index.ts';
import { operationFailed, unavailable } from '../../util/http-error.ts';
import type { DiskWatch } from '../disk-watch.ts';
import type { ServedReplica } from './state/served-state.ts';

/** The size of a node's files before and after `admin compact`. */
export type Compaction = { readonly beforeBytes: number; readonly afterBytes: number };

/** How long to wait for a checkpoint to start. A follower can start one only when it hears from its leader. */
const LEADER_MS = 10_000;
const POLL_MS = 20;

/**
 * Reclaims the disk space of deleted data. A deletion first only adds a log entry. The next checkpoint marks the old
 * records as garbage, and their space is reusable once the storage engine has dropped them.
 */
export class Compactor {
  readonly #replica: ServedReplica;
  readonly #space: DirectorySpace;
  readonly #watch: DiskWatch;
  readonly #disk: Pick<Disk, 'pinnedBytes'>;
  /** The space of all deletions up to this index is reusable. A checkpoint alone can leave them in the journal. */
  #reclaimedIndex = 0;
  #isReclaiming = false;
  #isStopped = false;

  constructor(
    replica: ServedReplica,
    space: DirectorySpace,
    watch: DiskWatch,
    disk: Pick<Disk, 'pinnedBytes'>,
  ) {
    this.#replica = replica;
    this.#space = space;
    this.#watch = watch;
    this.#disk = disk;
  }

  /** Forces a checkpoint if writes or deletions lack space, because none arrive then to trigger one. Call it every second. */
  tick(heapBytes: number): void {
    const { use } = this.#watch;
    const { appliedIndex } = this.#replica.state;
    const { keys } = this.#replica.stateMachine;
    if (appliedIndex === lastIndex(this.#context.log)) keys.deletedBytes.releaseReservations();
    const lacksSpace = use.isFull || keys.deletedBytes.unsavedBytes > limitDeletions(use, heapBytes) / 2;
    if (!lacksSpace || this.#isReclaiming || this.#reclaimedIndex >= this.#context.commitIndex) return;
    this.#isReclaiming = true;
    void this.#reclaim().finally(() => {
      this.#isReclaiming = false;
    });
  }

  /**
   * Returns the space of all deleted data to the file system. The node keeps serving requests meanwhile.
   * @throws HttpError 503 without a leader; 409 if defragmenting the database file fails, for example for lack of space
   */
  async compact(): Promise<Compaction> {
    const beforeBytes = this.#space.measure().fileBytes;
    const obstacle = await this.#reclaim();
    if (obstacle !== null) throw unavailable(obstacle);
    await this.#space.shrink().catch((error) => {
      const text = `the key history was emptied, but the files were not defragmented: ${messageOf(error)}`;
      throw operationFailed({ code: ERROR.abort, text });
    });
    this.#watch.measure();
    return { beforeBytes, afterBytes: this.#watch.use.fileBytes };
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Takes a checkpoint, and then drops the garbage records. Returns null, or why that has failed. */
  async #reclaim(): Promise<string | null> {
    const { commitIndex } = this.#context;
    let endMs = monotonicMs() + LEADER_MS;
    if (!this.#hasCheckpointAt(commitIndex)) this.#replica.requestCheckpoint();
    while (!this.#hasCheckpointAt(commitIndex)) {
      await pause(POLL_MS);
      if (this.#context.snapshots.checkpointing !== null) endMs = monotonicMs() + LEADER_MS;
      if (this.#isStopped || monotonicMs() > endMs) return 'this node needs a leader to take a checkpoint';
    }
    // The records that a backup or a snapshot transfer still reads become garbage only when it ends.
    const isComplete = !this.#disk.pinnedBytes;
    const failure = await this.#space.dropGarbage();
    // A full cluster accepts no write that would reveal the failure.
    if (failure !== null && !this.#isStopped) this.#replica.halt(failure.text);
    if (isComplete) this.#reclaimedIndex = commitIndex;
    return failure?.text ?? null;
  }

  #hasCheckpointAt(index: number): boolean {
    return (this.#context.snapshots.checkpoint?.index ?? 0) >= index;
  }

  get #context() {
    return this.#replica.raft.snapshot.context;
  }
}

/**
 * Returns how many `DeletedBytes` may wait for a checkpoint. Deletions take both disk space and memory until then, so the
 * heap limits them, too: a log entry that exhausted the heap would crash every node, and again at each restart.
 */
export function limitDeletions(disk: DiskUse, heapBytes: number): number {
  return Math.min(spaceForDeletions(disk), heapBytes);
}
