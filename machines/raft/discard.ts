import type { Progress, RaftContext } from './context.ts';
import type { AppendResponse } from './events.ts';
import { lastIndex, lastTerm } from './log.ts';

/**
 * A follower discards its log and its state if a snapshot does not fit on its disk beside them. In the same write it
 * stores the snapshot's checkpoint, as `discardedFor`.
 *
 * Such a follower votes as if it had already installed the snapshot, and does not campaign until its log has reached
 * that checkpoint. The installation would have replaced the old log, too. So in an election it is an ordinary slow
 * follower, and Raft's own argument for safety applies (paper section 5.4). It never claims entries that it lacks: it
 * acknowledges only what is on its disk, and cannot become the leader. A crash changes nothing, because the discard is
 * one atomic write. A second discard keeps the later of the two snapshots, since a new leader may send an earlier one.
 *
 * Every running majority can still elect a leader. Take the latest snapshot for which one of its nodes has discarded. A
 * quorum has committed that snapshot's last entry, and one node of that quorum is in the majority. That node still has
 * the entry, because it could only discard it for a later snapshot. So the majority contains a log for which all its
 * nodes vote.
 *
 * A late chunk can make a follower discard entries that it has acknowledged to the current leader. Its rejections then
 * name the snapshot, and the leader sends the data again. That is not a lost log, and the follower keeps its vote.
 */

type Follower = Pick<RaftContext, 'log' | 'snapshots'>;

/**
 * Whether a log whose last entry has this term and index is at least as up to date (paper section 5.4.1) as the
 * snapshot for which this node has discarded its own log. True if the node has discarded nothing.
 */
export function reachesDiscardPoint({ snapshots }: Follower, term: number, index: number): boolean {
  const point = snapshots.discardedFor;
  return point === null || term > point.term || (term === point.term && index >= point.index);
}

/**
 * Returns the index of the snapshot that this node waits for after discarding its log. Returns 0 if it has discarded
 * nothing, or if its log has reached that snapshot since.
 */
export function awaitedIndex(context: Follower): number {
  const { log, snapshots } = context;
  if (snapshots.discardedFor === null) return 0;
  return reachesDiscardPoint(context, lastTerm(log), lastIndex(log)) ? 0 : snapshots.discardedFor.index;
}

/** Whether this node has discarded its log for a snapshot, and its log has not reached that snapshot yet. */
export function isAwaitingSnapshot(context: Follower): boolean {
  return awaitedIndex(context) !== 0;
}

/**
 * Whether a rejected AppendEntries shows that the follower has discarded entries that it had acknowledged to this
 * leader, to make room for a snapshot. A delayed snapshot chunk can cause that. The leader does not treat it as data
 * loss, because the follower still refuses to vote for a candidate that lacks those entries.
 */
export function hasDiscardedMatch({ match }: Progress, { awaited = 0 }: AppendResponse): boolean {
  return awaited > match;
}
