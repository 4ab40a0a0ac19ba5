import { decide, type Progress, type RaftContext, type ReadRound, type Reads } from './context.ts';
import type { Origin, QueuedRead, RaftEffect } from './events.ts';
import { isQuorum, reachedByQuorum } from './membership.ts';
import { markQuick } from './progress.ts';
import { countedMatch, countsForQuorum, isRecovering } from './recovery.ts';

/**
 * This file implements linearizable reads that bypass the log (ReadIndex, thesis section 6.4). The leader serves a read
 * from its applied state, after a majority has confirmed that it still leads. It asks for this in numbered rounds.
 * Reads that arrive together share a round, and every AppendEntries carries the number of the latest one. So a busy
 * leader needs no extra messages.
 */

/**
 * The leader runs only one ReadIndex round at a time. Reads that arrive meanwhile share the next round, so the batches
 * grow with the load.
 */
const MAX_PENDING_ROUNDS = 1;

const NO_ROUNDS: readonly ReadRound[] = [];

/**
 * Prepares the reads that this node forwards to the leader of `term`. The leader normally counts a forwarded read as
 * this node's confirmation that it still leads. That is wrong if this node is in another term by now, or is recovering
 * and may have forgotten a vote for a later leader. In these cases each read is marked with `needsRound`. The mark is
 * on the read itself, because a separate message could be lost or late.
 */
export function markForwarded(
  context: RaftContext,
  term: number,
  reads: readonly QueuedRead[],
): readonly QueuedRead[] {
  if (context.term === term && !isRecovering(context)) return reads;
  return reads.map((read) => ({ ...read, needsRound: true }));
}

/**
 * Confirms the waiting reads that need no ReadIndex round. A follower that forwards a read in the leader's term thereby
 * confirms that this node still leads, unless it has marked the read with `needsRound`. If the leader and that follower
 * are a majority, as in a cluster of three, the read can be served at once.
 */
export function confirmForwarded({ reads, settings, membership, commitIndex, progress }: RaftContext): {
  reads: Reads;
  confirmed: readonly ReadRound[];
} {
  const confirmed: QueuedRead[] = [];
  const waiting: QueuedRead[] = [];
  let origin: Origin | null = null;
  let isConfirmed = false;
  for (const read of reads.waiting) {
    // Reads that arrived in one message share their origin.
    if (read.origin !== origin) {
      origin = read.origin;
      const { node } = origin;
      const follower = Object.hasOwn(progress, node) ? progress[node] : undefined;
      // A follower that was restored from an old copy of its disk does not know that it has forgotten votes. Only log
      // replication can reveal that, so the follower counts only after it has acknowledged entries to this leader.
      const isCounted = follower !== undefined && countedMatch(commitIndex, follower) > 0;
      isConfirmed = isQuorum(membership, (voter) => voter === settings.id || (isCounted && voter === node));
    }
    (isConfirmed && read.needsRound !== true ? confirmed : waiting).push(read);
  }
  if (confirmed.length === 0) return { reads, confirmed: NO_ROUNDS };
  const { round, pending } = reads;
  return { reads: { round, pending, waiting }, confirmed: [{ round, index: commitIndex, reads: confirmed }] };
}

/** Starts a ReadIndex round with all waiting reads, unless an earlier round still waits for its majority. */
export function openRound({ reads, commitIndex }: Pick<RaftContext, 'reads' | 'commitIndex'>): Reads {
  if (reads.waiting.length === 0 || reads.pending.length >= MAX_PENDING_ROUNDS) return reads;
  const round = reads.round + 1;
  const newRound: ReadRound = { round, index: commitIndex, reads: reads.waiting };
  return { round, pending: [...reads.pending, newRound], waiting: [] };
}

/** The latest round that waits for a majority; 0 for none. */
export function pendingRound({ pending }: Reads): number {
  return pending[pending.length - 1]?.round ?? 0;
}

/** Whether a majority has responded to the oldest open round. If so, no other node led when its reads arrived. */
export function majorityConfirmedRound(context: RaftContext): boolean {
  const oldestRound = context.reads.pending[0];
  return oldestRound !== undefined && oldestRound.round <= confirmedRound(context);
}

/** Removes the confirmed rounds, whose reads are served next. */
export function confirmReads(context: RaftContext): Partial<RaftContext> {
  const { reads } = context;
  const highestConfirmed = confirmedRound(context);
  return {
    reads: { ...reads, pending: reads.pending.filter(({ round }) => round > highestConfirmed) },
    // A ReadIndex response does not wait for the follower's disk, so it says little about which followers commit
    // fastest. A round can therefore mark more followers as `quick`, but never clears the mark.
    progress: markQuick(context, ({ quick, ackedRound }) => quick || ackedRound >= highestConfirmed),
    decided: decide({ confirmed: reads.pending.filter(({ round }) => round <= highestConfirmed) }),
  };
}

/** The latest round that a majority has acknowledged. */
function confirmedRound({ reads, settings, membership, progress, commitIndex }: RaftContext): number {
  const ackedRoundOf = (follower: Progress) =>
    countsForQuorum(commitIndex, follower) ? follower.ackedRound : 0;
  return reachedByQuorum(membership, (node) =>
    node === settings.id ? reads.round : ackedRoundOf(progress[node]!),
  );
}

export function serveReads({ decided }: RaftContext): readonly RaftEffect[] {
  return decided.confirmed.map(({ index, reads }) => ({ type: 'reads.confirmed', index, reads }));
}
