import type { Subject } from 'rxjs';
import type { OpenedDisk } from '../../../core/replica/index.ts';
import { emit } from '../../../core/runtime/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import { formatBytes } from '../../../core/util/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { DeletionCapacity } from './deletion-capacity.ts';
import type { HealthMonitor } from './health.ts';
import type { QuorumSpace } from './quorum-space.ts';
import type { Scrubber } from './scrubber.ts';
import type { ServedReplica } from './state/served-state.ts';

/** A history of keys up to this size stays even on a full disk. */
const KEPT_HISTORY_BYTES = 256 * 1024;
/** Backups and snapshot transfers may keep this much replaced data even on a full disk. */
const KEPT_PINNED_BYTES = 1024 * 1024;
/** Snapshot transfers that had to start again may keep more, up to this share of the disk. */
const MAX_TRANSFER_SHARE = 1 / 8;

type SpaceReclaimerDependencies = {
  readonly id: string;
  readonly replica: ServedReplica;
  readonly health: Pick<HealthMonitor, 'ownDisk' | 'measureDisk'>;
  readonly quorumSpace: Pick<QuorumSpace, 'findLimitingDisk'>;
  readonly deletions: Pick<DeletionCapacity, 'lacksSpace'>;
  readonly scrubber: Pick<Scrubber, 'end'>;
  readonly storage: Pick<OpenedDisk['disk'], 'pinnedBytes'>;
  /** Ends all running backups, with the reason. */
  readonly backupAborts: Subject<string>;
  isLeader(): boolean;
  /** Proposes the log entry that drops the history of keys on all nodes. */
  dropHistory(): Promise<unknown>;
  notify(notice: Notice): void;
};

/** Frees what a nearly full disk can do without: the history of keys, and replaced data that long readers keep. */
export class SpaceReclaimer {
  readonly #deps: SpaceReclaimerDependencies;
  #isFreeingHistory = false;
  /** How often a lack of space has restarted snapshot transfers, since no follower last needed one. */
  #transferRestarts = 0;

  constructor(deps: SpaceReclaimerDependencies) {
    this.#deps = deps;
  }

  /** Called whenever entries have been applied. */
  reclaim(): void {
    this.#freeHistory();
    this.#freePinnedRecords();
  }

  /** Called after each measurement of the disk. */
  tick(): void {
    this.#freeHistory();
    const { progress } = this.#deps.replica.raft.snapshot.context;
    if (Object.values(progress).every(({ state }) => state !== 'snapshot')) this.#transferRestarts = 0;
    this.#freePinnedRecords();
  }

  /**
   * A checkpoint writes the history's copies of deleted values before it frees the originals. So it waits until the
   * leader has dropped a history that does not fit. A node cannot drop its own, because all must have the same. If
   * the history fits on a majority, it stays, and the checkpoint uses this node's reserve.
   *
   * It also waits if the disk has lost the space for deletions that the leader has accepted. The node then stays up.
   */
  hasSpaceForCheckpoint(): boolean {
    const disk = this.#deps.health.measureDisk();
    if (disk === undefined) return true;
    const historyFits =
      this.#historyFits(disk) || this.#historyFits(this.#deps.quorumSpace.findLimitingDisk()?.disk);
    return historyFits && !this.#deps.deletions.lacksSpace;
  }

  /** Drops the history of keys when it takes more space than the majority has left. It holds the deleted values, too. */
  #freeHistory(): void {
    if (this.#isFreeingHistory || this.#historyFits(this.#deps.quorumSpace.findLimitingDisk()?.disk)) return;
    if (!this.#deps.isLeader()) return;
    this.#isFreeingHistory = true;
    void this.#deps.dropHistory().finally(() => {
      this.#isFreeingHistory = false;
    });
  }

  /**
   * A backup, a scrub or a snapshot transfer keeps the data that is replaced while it runs. Ends them when that takes more
   * space than this node has left. Transfers come last, because the cluster has one copy less until they finish.
   */
  #freePinnedRecords(): void {
    const disk = this.#deps.health.ownDisk;
    if (disk === undefined) return;
    if (this.#pinsTooMuch(disk, KEPT_PINNED_BYTES)) this.#endBackups(disk);
    // On a nearly full disk, a few writes would otherwise end every attempt.
    const keptBytes = Math.min(
      KEPT_PINNED_BYTES * 2 ** this.#transferRestarts,
      MAX_TRANSFER_SHARE * disk.totalBytes,
    );
    if (this.#pinsTooMuch(disk, keptBytes)) this.#restartTransfers(disk);
  }

  #pinsTooMuch({ fileBytes, reusableBytes, headroomBytes }: DiskUse, keptBytes: number): boolean {
    const { pinnedBytes = 0 } = this.#deps.storage;
    // After a snapshot has replaced the state, the size of the old one is not known. It is at most that of all data.
    return pinnedBytes > keptBytes && Math.min(pinnedBytes, fileBytes - reusableBytes) > headroomBytes;
  }

  #endBackups(disk: DiskUse): void {
    this.#deps.scrubber.end();
    if (!this.#deps.backupAborts.observed) return;
    const text = `${this.#deps.id} has ended a backup, ${describePinnedData(disk)}; read the backup faster, repeat it under less load, or enlarge the disk`;
    this.#deps.notify({ kind: 'disk full', text });
    emit(this.#deps.backupAborts, text);
  }

  #restartTransfers(disk: DiskUse): void {
    const followers = this.#deps.replica.restartSnapshots();
    if (followers.length === 0) return;
    this.#transferRestarts += 1;
    const text =
      `${this.#deps.id} has restarted its snapshot for ${followers.join(' and ')}, ${describePinnedData(disk)}; ` +
      'if this repeats, speed up the link, reduce the writes, or enlarge the disk';
    this.#deps.notify({ kind: 'disk full', text });
  }

  #historyFits(disk: DiskUse | undefined): boolean {
    return (
      disk === undefined ||
      this.#deps.replica.stateMachine.keys.history.bytes <= Math.max(disk.headroomBytes, KEPT_HISTORY_BYTES)
    );
  }
}

function describePinnedData({ headroomBytes }: DiskUse): string {
  return `because the data that was replaced during it takes more than the ${formatBytes(headroomBytes)} that its disk has left`;
}
