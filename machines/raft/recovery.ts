import { decide, NOTHING_DECIDED, type Progress, type RaftContext } from './context.ts';
import { awaitedIndex, hasDiscardedMatch } from './discard.ts';
import type {
  AppendRequest,
  AppendResponse,
  Entry,
  RaftEffect,
  SnapshotResponse,
  VoteRequest,
} from './events.ts';
import { append, lastIndex, termAt } from './log.ts';
import { isVoter } from './membership.ts';
import { copyProgress, createProgress } from './progress.ts';

/**
 * This file handles a node that has lost log entries that it had acknowledged, because it was started without its data
 * directory or with an old copy. It may also have forgotten its votes. So it could help to elect a leader that lacks
 * committed entries.
 *
 * Such a node is *recovering*. It does not vote, and the leader does not count it towards any quorum. When the leader
 * learns of the loss, it appends a no-op. It readmits the node once the other members have committed this entry, and
 * the node has it. From then on no candidate can win with a vote that the node has forgotten, because one of the other
 * voters has the entry, and refuses (docs/raft.md#recovering-nodes).
 */

type ContextPatch = Partial<RaftContext>;
/**
 * A follower's response to its leader. Both kinds count towards the quorum for reads, so both must say whether the
 * follower is recovering from lost entries.
 */
type FollowerResponse = AppendResponse | SnapshotResponse;

/** Whether this node has lost entries, or starts with an empty disk and does not know whether it has. */
export function isRecovering({ snapshots }: Pick<RaftContext, 'snapshots'>): boolean {
  return snapshots.recovering !== 0;
}

/**
 * Whether this node may vote or campaign. A recovering node may not, except in the first election of a cluster, in
 * which its log and the candidate's are both empty. If it has received part of a snapshot, the cluster cannot be new,
 * and the exception does not apply. Nor does it if the setting `bootstrap` is `never`.
 */
export function mayParticipate(context: RaftContext, candidateLastIndex: number): boolean {
  if (!isRecovering(context)) return true;
  if (context.settings.bootstrap === 'never') return false;
  return candidateLastIndex === 0 && lastIndex(context.log) === 0 && context.snapshots.incoming === null;
}

/**
 * Ends the recovery of a node that takes part in the first election of a cluster. Its disk is empty because the cluster
 * is new, so it has lost nothing.
 */
export function endRecoveryAtBootstrap({ snapshots }: RaftContext): RaftContext['snapshots'] {
  return snapshots.recovering === 0 ? snapshots : { ...snapshots, recovering: 0 };
}

/**
 * Whether an AppendEntries shows that this node has lost entries. The leader's `match` says how far this node had
 * acknowledged the log. Entries are lost if the log now ends before that index, or conflicts with the leader's at or
 * before it.
 */
export function hasLostEntries(
  context: RaftContext,
  { match = 0, prevIndex, prevTerm }: AppendRequest,
): boolean {
  const { log, commitIndex } = context;
  // The node has discarded those entries on purpose, for a snapshot, and still votes as if it had them.
  if (match < awaitedIndex(context)) return false;
  if (match > lastIndex(log)) return true;
  return commitIndex < prevIndex && prevIndex <= match && termAt(log, prevIndex) !== prevTerm;
}

/** Starts the recovery of this node, after a message of the leader has shown that it has lost entries. */
export function beginRecovery(
  { settings, snapshots, leader }: RaftContext,
  { from }: AppendRequest,
): ContextPatch {
  if (snapshots.recovering !== 0) return {};
  return {
    snapshots: { ...snapshots, recovering: Math.max(1, settings.incarnation) },
    decided: decide({ isNewLeader: leader !== from, recovery: { node: settings.id, isOver: false } }),
  };
}

/**
 * Whether the message ends this node's recovery, because its `readmits` names this node's current incarnation. The
 * leader sends that when the node has caught up, and so does the candidate in a cluster's first election.
 */
export function isReadmitted({ snapshots }: RaftContext, { readmits }: AppendRequest | VoteRequest): boolean {
  return snapshots.recovering !== 0 && readmits === snapshots.recovering;
}

/**
 * Ends the recovery. The node has forgotten its vote in this term, so it records a vote for the leader, which prevents
 * a second vote for another candidate.
 */
export function endRecovery(context: RaftContext, { from }: AppendRequest): ContextPatch {
  const { snapshots, settings } = context;
  return {
    votedFor: from,
    snapshots: { ...snapshots, recovering: 0 },
    decided: { ...context.decided, recovery: { node: settings.id, isOver: true } },
  };
}

/**
 * Reports to the operator that a node's recovery has begun or ended. If it is this node, it also persists that fact.
 */
export function reportRecovery(context: RaftContext): readonly RaftEffect[] {
  const { recovery } = context.decided;
  if (recovery === null) return NO_EFFECTS;
  const report = { type: 'recovery', ...recovery } as const;
  return recovery.node === context.settings.id ? [...persistHardState(context), report] : [report];
}

const NO_EFFECTS: readonly RaftEffect[] = [];

/** Writes the term, the vote, and whether this node is recovering. */
export function persistHardState(context: RaftContext): readonly RaftEffect[] {
  const { term, votedFor } = context;
  const hardState = isRecovering(context) ? { term, votedFor, recovering: true } : { term, votedFor };
  return [{ type: 'persist', hardState, log: null }];
}

/**
 * Whether the follower's acknowledgements count towards a quorum. After it has lost entries, they count only when the
 * entry that the leader appended for its recovery is committed, and the follower has it.
 */
export function countsForQuorum(commitIndex: number, { match, recovery }: Progress): boolean {
  return recovery === null || (commitIndex >= recovery.since && match >= recovery.since);
}

/** Returns the follower's match index for the purpose of quorums. It is 0 while the follower is recovering. */
export function countedMatch(commitIndex: number, progress: Progress): number {
  return countsForQuorum(commitIndex, progress) ? progress.match : 0;
}

/** Whether this response is the first in which this incarnation of the follower reports that it is recovering. */
export function isNewRecovery({ recovery }: Progress, { recovering = 0 }: FollowerResponse): boolean {
  return recovering !== 0 && recovering !== recovery?.incarnation;
}

/**
 * Handles a follower's report that it has lost entries. The leader forgets what it knew of the follower's log, and
 * appends the entry after which the follower counts again.
 */
export function beginReadmission(
  context: RaftContext,
  oldProgress: Progress,
  { from, recovering = 0 }: FollowerResponse,
): ContextPatch {
  const { term, membership } = context;
  const readmissionEntry: Entry = { term, op: null, origin: null, number: 0, bytes: 64 };
  const log = append(context.log, [readmissionEntry]);
  const recovery = { incarnation: recovering, since: lastIndex(log) };
  const progress = { ...createProgress(log), snapshot: oldProgress.snapshot, recovery };
  // A node that has acknowledged nothing in the cluster's first term has only started late, so no loss is reported.
  const isLoss = isVoter(membership, from) && (oldProgress.match > 0 || term > 1);
  return {
    log,
    progress: { ...context.progress, [from]: progress },
    decided: isLoss ? decide({ recovery: { node: from, isOver: false } }) : NOTHING_DECIDED,
  };
}

/**
 * Updates the leader's record of a follower's recovery from its response. If the follower rejects an entry that it had
 * acknowledged, it has either lost entries, or the response is a delayed one. The leader cannot tell which, so it only
 * records a suspicion. Its next message carries the match index, which the follower checks against its own log. A later
 * acknowledgement of enough entries ends the suspicion or the recovery.
 */
export function updateRecovery(
  oldProgress: Progress,
  newProgress: Progress,
  response: AppendResponse,
): Progress {
  const { recovery, match } = oldProgress;
  const { success, index, conflict, recovering = 0 } = response;
  if (recovering !== 0) return newProgress;
  if (isRecoverySettled(recovery)) {
    const isSuspicious =
      !success && conflict !== null && index <= match && !hasDiscardedMatch(oldProgress, response);
    return isSuspicious ? withRecovery(newProgress, { incarnation: 0, since: 0 }) : newProgress;
  }
  const { incarnation, since } = recovery;
  if (!success || index < (incarnation === 0 ? match : since)) return newProgress;
  // The leader remembers the incarnation, so that a late response from it starts no second recovery.
  return withRecovery(newProgress, incarnation === 0 ? null : { incarnation, since: 0 });
}

/** Whether the leader considers the follower's log intact: it suspects no loss, and any recovery is over. */
export function isRecoverySettled(recovery: Progress['recovery']): recovery is null {
  return recovery === null || (recovery.incarnation !== 0 && recovery.since === 0);
}

function withRecovery(progress: Progress, recovery: Progress['recovery']): Progress {
  const newProgress = copyProgress(progress);
  newProgress.recovery = recovery;
  return newProgress;
}

/** The members that have lost entries, as far as this node knows. */
export function recoveringMembers(context: RaftContext): readonly string[] {
  const { settings, progress, peers } = context;
  if (isRecovering(context)) return [settings.id];
  return peers.filter((peer) => (progress[peer]?.recovery?.since ?? 0) > 0);
}

/** Returns the fields that tell a follower about its recovery, for the next AppendEntries; null if there are none. */
export function createRecoveryNotice(
  commitIndex: number,
  progress: Progress,
): Pick<AppendRequest, 'match' | 'readmits'> | null {
  if (isRecoverySettled(progress.recovery)) return null;
  const { incarnation } = progress.recovery;
  if (incarnation === 0) return { match: progress.match };
  return countsForQuorum(commitIndex, progress) ? { readmits: incarnation } : null;
}
