import { decide, type Progress, type RaftContext, type ReadRound, type Reads } from './context.ts';
import type { Origin, QueuedRead, RaftEffect } from './events.ts';
import { isQuorum, reachedByQuorum } from './membership.ts';
import { markQuick } from './progress.ts';
import { countedMatch, counts, isRecovering } from './recovery.ts';

/**
 * Linearizable reads without the log (ReadIndex, thesis section 6.4). The leader serves a read from its applied state,
 * after a majority has confirmed that it still leads. It asks for this in numbered rounds. Reads that arrive together
 * share a round, and every AppendEntries carries the number of the latest one. So a busy leader needs no extra messages.
 */

/** One round at a time. Reads that arrive meanwhile share the next one, so rounds grow with the load. */
const MAX_PENDING_ROUNDS = 1;

const NO_ROUNDS: readonly ReadRound[] = [];

/**
 * The reads that this node forwards to the leader of `term`. A recovering node marks them: it may have voted for a later
 * leader and forgotten that. The mark travels with the read, because any other message can be lost or late.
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
 * Takes out the reads that need no round. A follower that forwards a read in the leader's term also confirms that this
 * leader leads, unless it has marked the read. In a cluster of three, the two are a majority.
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
      const known = Object.hasOwn(progress, node) ? progress[node] : undefined;
      // A follower with an old copy of its disk does not know that it has lost votes. Only its responses show it.
      const isCounted = known !== undefined && countedMatch(commitIndex, known) > 0;
      isConfirmed = isQuorum(membership, (voter) => voter === settings.id || (isCounted && voter === node));
    }
    (isConfirmed && read.needsRound !== true ? confirmed : waiting).push(read);
  }
  if (confirmed.length === 0) return { reads, confirmed: NO_ROUNDS };
  const { round, pending } = reads;
  return { reads: { round, pending, waiting }, confirmed: [{ round, index: commitIndex, reads: confirmed }] };
}

/** Starts a round with all waiting reads, unless another one is open. */
export function openRound({ reads, commitIndex }: Pick<RaftContext, 'reads' | 'commitIndex'>): Reads {
  if (reads.waiting.length === 0 || reads.pending.length >= MAX_PENDING_ROUNDS) return reads;
  const round = reads.round + 1;
  const opened: ReadRound = { round, index: commitIndex, reads: reads.waiting };
  return { round, pending: [...reads.pending, opened], waiting: [] };
}

/** The latest round that waits for a majority; 0 for none. */
export function pendingRound({ pending }: Reads): number {
  return pending[pending.length - 1]?.round ?? 0;
}

/** A majority has responded to the oldest open round. So no other node led when its reads arrived. */
export function majorityConfirmedRound(context: RaftContext): boolean {
  const first = context.reads.pending[0];
  return first !== undefined && first.round <= confirmedRound(context);
}

/** Removes the confirmed rounds, whose reads are served next. */
export function confirmReads(context: RaftContext): Partial<RaftContext> {
  const { reads } = context;
  const reached = confirmedRound(context);
  return {
    reads: { ...reads, pending: reads.pending.filter(({ round }) => round > reached) },
    // Reads do not wait for disks, so they do not show which followers are slow.
    progress: markQuick(context, ({ quick, ackedRound }) => quick || ackedRound >= reached),
    decided: decide({ confirmed: reads.pending.filter(({ round }) => round <= reached) }),
  };
}

/** The latest round that a majority has acknowledged. */
function confirmedRound({ reads, settings, membership, progress, commitIndex }: RaftContext): number {
  const roundOf = (known: Progress) => (counts(commitIndex, known) ? known.ackedRound : 0);
  return reachedByQuorum(membership, (node) =>
    node === settings.id ? reads.round : roundOf(progress[node]!),
  );
}

export function serveReads({ decided }: RaftContext): readonly RaftEffect[] {
  return decided.confirmed.map(({ index, reads }) => ({ type: 'reads.confirmed', index, reads }));
}
