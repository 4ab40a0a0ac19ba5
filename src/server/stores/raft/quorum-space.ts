import { isQuorum, reachedByQuorum } from '../../../../machines/raft/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import type { MemberDisk } from './growth-gate.ts';
import { decodeDiskUse, type HealthMonitor, type Report } from './health.ts';
import type { ServedReplica } from './state/served-state.ts';

/**
 * Derives the cluster's limits of disk space from the health reports of its members. Each limit is the highest that a
 * quorum of voters allows, so one full disk does not stop the cluster (docs/durability.md#a-full-disk). Raft's
 * safety depends on none.
 */
export class QuorumSpace {
  readonly #id: string;
  readonly #replica: ServedReplica;
  readonly #health: HealthMonitor;
  /** The latest result of `findLimitingDisk`, which each write asks for, and the inputs that it was computed from. */
  #limitingDisk: {
    readonly own: DiskUse | undefined;
    readonly membership: object;
    readonly updateCount: number;
    readonly result: MemberDisk | null;
  } | null = null;

  constructor(id: string, replica: ServedReplica, health: HealthMonitor) {
    this.#id = id;
    this.#replica = replica;
    this.#health = health;
  }

  /**
   * Returns the total of `DeletedBytes` that a majority has capacity for; undefined if no member has a disk.
   * @param ownLimit this node's `DeletionCapacity.limit`
   */
  findDeletionLimit(ownLimit: number | undefined): number | undefined {
    return this.#findQuorumLimit(ownLimit, (report) => report.deletionLimit)?.limit;
  }

  /** Returns the fullest disk of the majority that has the most space; null if no member has a disk. */
  findLimitingDisk(): MemberDisk | null {
    const { ownDisk: own, updateCount } = this.#health;
    const { membership } = this.#replica.raft.snapshot.context;
    const known = this.#limitingDisk;
    if (
      known !== null &&
      known.own === own &&
      known.membership === membership &&
      known.updateCount === updateCount
    )
      return known.result;
    this.#limitingDisk = { own, membership, updateCount, result: this.#chooseLimitingDisk(own) };
    return this.#limitingDisk.result;
  }

  /** The space left on this node's disk, or on the limiting disk if that has less. */
  get lowestHeadroomBytes(): number {
    return Math.min(
      this.#health.ownDisk?.headroomBytes ?? 0,
      this.findLimitingDisk()?.disk.headroomBytes ?? 0,
    );
  }

  /**
   * True if every quorum includes a member that reports a full disk. A member that lags or sends no reports may have
   * space, so it delays writes, but does not make the cluster full.
   */
  get isClusterFull(): boolean {
    const health = this.#health;
    const isFull = (id: string) =>
      (id === this.#id ? health.ownDisk : health.reportOf(id)?.disk)?.isFull === true;
    const { membership } = this.#replica.raft.snapshot.context;
    return membership.voters.length > 0 && !isQuorum(membership, (id) => !isFull(id));
  }

  #chooseLimitingDisk(own: DiskUse | undefined): MemberDisk | null {
    const quorum = this.#findQuorumLimit(own?.headroomBytes, (report) => report.disk?.roomBytes);
    if (quorum === undefined) return null;
    const { id, report } = quorum;
    return { id, disk: report === undefined ? own! : decodeDiskUse(report.disk!) };
  }

  /**
   * Returns the highest limit that a quorum of voters allows, and a member that has it, with its report unless it is this
   * node. While too few voters report a limit, as just after a start, the result is this node's own.
   */
  #findQuorumLimit(own: number | undefined, select: (report: Report) => number | undefined) {
    const { membership, peers } = this.#replica.raft.snapshot.context;
    const limits = new Map([[this.#id, own]]);
    const reports = new Map<string, Report>();
    for (const peer of peers) {
      const report = this.#health.reportOf(peer);
      if (report === null) continue;
      reports.set(peer, report);
      limits.set(peer, select(report));
    }
    const limit = reachedByQuorum(membership, (id) => {
      const reported = limits.get(id) ?? Number.NEGATIVE_INFINITY;
      if (!this.#health.isLagging(id)) return reported;
      // The backlog of a lagging member may need all the space that it reports, so it outvotes no other member.
      return Math.min(reported, ...[...limits.values()].filter((other) => other !== undefined));
    });
    for (const [id, reported] of limits)
      if (reported === limit) return { id, limit, report: reports.get(id) };
    return own === undefined ? undefined : { id: this.#id, limit: own, report: undefined };
  }
}
