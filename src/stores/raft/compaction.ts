import { ERROR } from '../../../machines/operations.ts';
import { operationFailed, unavailable } from '../../actors/errors.ts';
import { monotonicMs, pause } from '../../host/clock.ts';
import type { DirectorySpace } from '../../maelstrom/open-disk.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import { messageOf } from '../../util/format.ts';
import type { DiskWatch } from '../disk-watch.ts';

/** The size of a node's files before and after a compaction. */
export type Compaction = { readonly beforeBytes: number; readonly afterBytes: number };

/** A follower starts a checkpoint only with a message of its leader. It waits for so long. */
const LEADER_MS = 10_000;
const POLL_MS = 20;

/**
 * Frees the disk space of deleted data. A deletion is only an entry of the log at first. The next checkpoint makes the
 * old records garbage, and their pages can be reused when the database has dropped them.
 */
export class Compactor {
  readonly #replica: RaftReplica;
  readonly #space: DirectorySpace;
  readonly #watch: DiskWatch;
  #isReclaiming = false;
  #isStopped = false;

  constructor(replica: RaftReplica, space: DirectorySpace, watch: DiskWatch) {
    this.#replica = replica;
    this.#space = space;
    this.#watch = watch;
  }

  /** Call it about once a second. A full disk takes no writes, so no checkpoint would become due by itself. */
  tick(): void {
    if (!this.#watch.use.isFull || this.#isReclaiming || this.#hasCheckpointAt(this.#context.commitIndex))
      return;
    this.#isReclaiming = true;
    void this.#reclaim().finally(() => {
      this.#isReclaiming = false;
    });
  }

  /**
   * Returns the space of all deleted data to the file system. The node serves requests meanwhile.
   * @throws HttpError 503 without a leader; 409 if the copy of the database fails, for example for lack of space
   */
  async compact(): Promise<Compaction> {
    const beforeBytes = this.#space.measure().fileBytes;
    if (!(await this.#reclaim())) throw unavailable('this node needs a leader to take a checkpoint');
    await this.#space.shrink().catch((error) => {
      throw operationFailed({ code: ERROR.abort, text: `nothing was compacted: ${messageOf(error)}` });
    });
    this.#watch.measure();
    return { beforeBytes, afterBytes: this.#watch.use.fileBytes };
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** @returns false if no checkpoint could be taken */
  async #reclaim(): Promise<boolean> {
    const { commitIndex } = this.#context;
    let endMs = monotonicMs() + LEADER_MS;
    if (!this.#hasCheckpointAt(commitIndex)) this.#replica.requestCheckpoint();
    while (!this.#hasCheckpointAt(commitIndex)) {
      await pause(POLL_MS);
      if (this.#context.snapshots.checkpointing !== null) endMs = monotonicMs() + LEADER_MS;
      if (this.#isStopped || monotonicMs() > endMs) return false;
    }
    await this.#space.dropGarbage();
    return true;
  }

  #hasCheckpointAt(index: number): boolean {
    return (this.#context.snapshots.checkpoint?.index ?? 0) >= index;
  }

  get #context() {
    return this.#replica.raft.snapshot.context;
  }
}
