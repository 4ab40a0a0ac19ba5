import { spaceForDeletions } from '../../../core/storage/files/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { DiskWatch } from '../disk-watch.ts';
import { describeLackOfSpace } from './advice.ts';
import { limitDeletions } from './compaction.ts';
import type { ServedReplica } from './state/served-state.ts';

/** `DeletedBytes` assumes the worst case. Neighbouring keys share pages, and need less by this factor. */
const DELETION_MARGIN = 8;
/** The most that a node holds in memory while it can take no checkpoint, in multiples of its heap limit. */
const MAX_UNSAVED = { deletions: 2, log: 1 / 32 } as const;

type Dependencies = {
  readonly id: string;
  readonly replica: ServedReplica;
  /** Null if the node has no data directory. */
  readonly disk: DiskWatch | null;
  readonly heapBytes: number;
  notify(notice: Notice): void;
};

/**
 * Tracks how many deletions this node can record. A deletion needs disk space and memory until a checkpoint has freed its
 * data (docs/reference/disks.md#large-deletions). A node that exceeds its disk space takes no checkpoints, and one that
 * exceeds its memory halts.
 */
export class DeletionCapacity {
  readonly #deps: Dependencies;
  #limit: number | undefined;
  #hasLoggedLackOfSpace = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * The total of `DeletedBytes` that this node has capacity for; undefined without a data directory. It changes only with
   * a tick, so that it never combines a new checkpoint with the free space before that checkpoint.
   */
  get limit(): number | undefined {
    const { disk, replica, heapBytes } = this.#deps;
    if (disk !== null)
      this.#limit ??= replica.stateMachine.keys.deletedBytes.savedBytes + limitDeletions(disk.use, heapBytes);
    return this.#limit;
  }

  /** True if this node has applied deletions that its disk cannot record, as when it was down while they were accepted. */
  get lacksSpace(): boolean {
    const { disk, replica } = this.#deps;
    // Keys that are deleted before the first checkpoint never reach the database.
    if (disk === null || replica.raft.snapshot.context.snapshots.checkpoint === null) return false;
    return (
      replica.stateMachine.keys.deletedBytes.unsavedBytes > DELETION_MARGIN * spaceForDeletions(disk.use)
    );
  }

  /** Renews the limit, and logs a new lack of space. Call it after each periodic measurement of the disk. */
  tick(): void {
    const { id, notify } = this.#deps;
    const { lacksSpace } = this;
    this.#limit = undefined;
    if (lacksSpace && !this.#hasLoggedLackOfSpace)
      notify({ kind: 'disk full', text: describeLackOfSpace(id) });
    this.#hasLoggedLackOfSpace = lacksSpace;
  }

  /**
   * Halts the node if its changes fill its heap, and its disk has no space for the checkpoint that would free them. A node
   * that waited for space instead could still be elected.
   */
  haltIfChangesFillHeap(): void {
    const { id, replica, heapBytes } = this.#deps;
    const fits =
      replica.stateMachine.keys.deletedBytes.unsavedBytes <= MAX_UNSAVED.deletions * heapBytes &&
      replica.unsavedBytes <= MAX_UNSAVED.log * heapBytes;
    if (fits || !this.lacksSpace) return;
    replica.halt(describeLackOfSpace(id, 'and its changes do not fit in its memory'));
  }
}
