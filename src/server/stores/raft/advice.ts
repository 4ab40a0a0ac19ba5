import { allVoters, isQuorum, type Membership } from '../../../../machines/raft/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import { formatBytes, inWords } from '../../../core/util/index.ts';
import { describeFullDisk } from '../disk-watch.ts';

/** The warnings of a Raft node that tell an operator what to do. Each names only steps that work in the cluster's state. */

/** What a node without a leader knows of a member, from its latest health report. */
type Voter = {
  /** Whether it has log entries or a part of a snapshot. */
  readonly hasLog: boolean;
  readonly isRecovering: boolean;
};

/**
 * Explains why a node has no leader.
 * @param reportOf returns null for a member that has sent no recent report
 * @param obstacle why the node starts no new cluster, even if all voters are empty
 */
export function describeMissingLeader(
  node: string,
  membership: Membership,
  reportOf: (member: string) => Voter | null,
  obstacle: string | null = null,
): string {
  const problem = `${node} has no leader`;
  const voters = allVoters(membership);
  if (voters.length === 0) return `${problem}; it waits for the cluster that it joins`;
  const silent = voters.filter((voter) => reportOf(voter) === null);
  if (![node, ...voters].some((member) => reportOf(member)?.hasLog)) {
    if (obstacle !== null) return obstacle;
    const start = silent.length === 0 ? 'a' : `start ${inWords(silent, 'and')} without deleting any data. A`;
    return `${problem} and no data; ${start} new cluster with --manual-init needs "actorum admin init"`;
  }
  if (isQuorum(membership, (voter) => reportOf(voter)?.isRecovering === false))
    return `${problem} yet, although a majority of the voters is running; if this lasts, check the links between them`;
  const lastResort = 'see "actorum admin recover", which may lose writes';
  if (!isQuorum(membership, (voter) => reportOf(voter)?.isRecovering !== true))
    return `${problem}, because too many voters have lost their data. Start them with their directories if those still exist. Otherwise keep all remaining directories, and ${lastResort}`;
  return (
    `${problem}, because no majority of the voters is running with its data; start ${inWords(silent, 'and')} without deleting any data. ` +
    `Only if that is impossible, ${lastResort}. If all addresses have changed, name them with --cluster, or a running member with --join`
  );
}

/** Explains why an empty initial member starts no cluster after these later members have connected to it. */
export function describeSurvivors(node: string, survivors: readonly string[]): string {
  const names = inWords(survivors, 'and');
  return (
    `${node} has no data and starts no new cluster, because it was contacted by ${names}, whose cluster has data. ` +
    'Start the initial members with their directories if those still exist. Otherwise keep all remaining directories, and see ' +
    `"actorum admin recover", which may lose writes. For a new cluster without that data, stop ${names}, and restart the initial members`
  );
}

/** Describes a member that sends no reports. Only a leader can remove it. */
export function describeSilence(member: string, hasLeader: boolean): string {
  return `${member} is not responding; start it${hasLeader ? ', or remove it from the cluster' : ''}`;
}

/** Describes a full disk. One that a snapshot has filled needs no operator: see `machines/raft/discard.ts`. */
export function describeMemberDisk(
  member: string,
  use: Pick<DiskUse, 'freeBytes' | 'totalBytes'>,
  isReceivingSnapshot: boolean,
): string {
  if (!isReceivingSnapshot) return describeFullDisk(member, use);
  return (
    `the disk of ${member} is almost full (${formatBytes(use.freeBytes)} of ${formatBytes(use.totalBytes)} are free) because ` +
    `of a snapshot. ${member} makes room by itself, and needs more space only if the snapshot alone does not fit`
  );
}

export function describeStall(node: string): string {
  return `${node} applies no committed entries, so it serves no streams; unless it has no leader or is receiving a snapshot, check its disk`;
}

export function describeLackOfSpace(id: string, consequence = 'so it takes no checkpoints'): string {
  return (
    `the disk of ${id} has no space to record earlier deletions, ${consequence}; ` +
    `give ${id} more space or, if the other members form a majority, compact them and restart ${id} with an empty directory`
  );
}
