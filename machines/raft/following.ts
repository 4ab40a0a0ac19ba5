import { invariant } from '../util/assert.ts';
import { planCheckpoint } from './checkpoints.ts';
import { decide, NOTHING_DECIDED, type RaftContext } from './context.ts';
import { awaitedIndex } from './discard.ts';
import { drawElectionTimeout, type ElectionTimeout } from './election-timeout.ts';
import type { AppendRequest, AppendResponse, Entry, RaftEffect, SnapshotRequest } from './events.ts';
import { append, keepThrough, lastIndex, termAt } from './log.ts';
import { followLog } from './membership.ts';
import { describeConflict } from './progress.ts';
import { beginRecovery, endRecovery, hasLostEntries, isReadmitted } from './recovery.ts';

/** This file has the follower's side of log replication (paper section 5.3, and AppendEntries in figure 2). */

type ContextPatch = Partial<RaftContext>;
/** The messages that only a leader sends. */
type LeaderMessage = AppendRequest | SnapshotRequest;

/** Whether the follower's log equals the leader's up to `prevIndex` (paper figure 2, step 2). */
export function matchesLog({ log, commitIndex }: RaftContext, event: AppendRequest): boolean {
  const { prevIndex, prevTerm } = event;
  // Every later leader has the entries that are committed here (leader completeness, paper section 5.4).
  if (prevIndex <= commitIndex) return true;
  return prevIndex <= lastIndex(log) && termAt(log, prevIndex) === prevTerm;
}

/**
 * Appends the entries that this log lacks. If an entry has another term than the leader's, this node first truncates
 * its log from there on (paper figure 2, steps 3 to 5). A late or repeated message agrees with the log, so it
 * truncates nothing.
 *
 * Each number is the term of an entry:
 *
 *     index           1  2  3  4  5
 *     log             1  1  2  2  2
 *     message               2  3       prevIndex is 2
 *     log after that  1  1  2  3
 */
export function acceptEntries(context: RaftContext, event: AppendRequest): ContextPatch {
  const { log, commitIndex } = context;
  const lastVerifiedIndex = event.prevIndex + event.entries.length;
  const firstNewIndex = findFirstDifference(context, event);
  const newEntries =
    firstNewIndex > lastVerifiedIndex ? NO_ENTRIES : event.entries.slice(firstNewIndex - event.prevIndex - 1);
  const newLog = newEntries.length === 0 ? log : append(keepThrough(log, firstNewIndex - 1), newEntries);
  // The log may continue after this message with entries of an earlier leader. The commit index must not cover those.
  const newCommitIndex = Math.max(commitIndex, Math.min(event.commitIndex, lastVerifiedIndex));
  const cluster =
    newEntries.length === 0
      ? null
      : followLog(context.settings.id, context.memberships, firstNewIndex - 1, newEntries);
  const memberships = cluster?.memberships ?? context.memberships;
  const { snapshots, due } = planCheckpoint(context, newLog, memberships, newCommitIndex);
  const patch: ContextPatch = {
    electionTimeout: electionTimeoutFor(context, event),
    leader: event.from,
    votes: NO_VOTES,
    log: newLog,
    commitIndex: newCommitIndex,
    snapshots,
    decided: decide({
      persistFrom: newEntries.length === 0 ? 0 : firstNewIndex,
      applyFrom: newCommitIndex > commitIndex ? commitIndex + 1 : 0,
      checkpoint: due,
      isNewLeader: context.leader !== event.from,
    }),
  };
  const patchWithCluster = cluster === null ? patch : { ...patch, ...cluster };
  if (!isReadmitted(context, event)) return patchWithCluster;
  return { ...patchWithCluster, ...endRecovery({ ...context, ...patchWithCluster }, event) };
}

/**
 * Returns the index of the message's first entry that this log lacks, or has with another term. If the log has all of
 * them, it returns the index after the message's last entry.
 */
function findFirstDifference({ log, commitIndex }: RaftContext, event: AppendRequest): number {
  const lastMessageIndex = event.prevIndex + event.entries.length;
  // Committed entries are equal on all nodes. Skipping them makes a very late message cheap.
  for (let index = Math.max(event.prevIndex, commitIndex) + 1; index <= lastMessageIndex; index += 1) {
    const entry = event.entries[index - event.prevIndex - 1]!;
    if (index > lastIndex(log)) return index;
    if (termAt(log, index) !== entry.term) {
      invariant(index > commitIndex, 'a committed entry is never truncated', () => ({ index, commitIndex }));
      return index;
    }
  }
  return lastMessageIndex + 1;
}

/** Becomes a follower of the sender, which leads this term. */
export function followLeader(context: RaftContext, event: LeaderMessage): ContextPatch {
  const patch: ContextPatch = {
    electionTimeout: electionTimeoutFor(context, event),
    leader: event.from,
    votes: NO_VOTES,
    decided: context.leader === event.from ? NOTHING_DECIDED : decide({ isNewLeader: true }),
  };
  if (event.type !== 'append.request' || !hasLostEntries(context, event)) return patch;
  return { ...patch, ...beginRecovery(context, event) };
}

const NO_VOTES: RaftContext['votes'] = {};
const NO_ENTRIES: readonly Entry[] = [];

/**
 * Returns the election timeout after a leader's message. It is drawn anew only for the first message of that leader.
 */
function electionTimeoutFor(context: RaftContext, event: LeaderMessage): ElectionTimeout {
  const { leader, electionTimeout, term } = context;
  invariant(event.term === term, 'a follower gets messages of its own term only', () => event.term);
  invariant(
    leader === null || leader === event.from,
    'a term has one leader',
    () => `${context.settings.id} hears both ${leader} and ${event.from} as the leader of term ${term}`,
  );
  return leader === event.from ? electionTimeout : drawElectionTimeout(context, electionTimeout.random);
}

/** Acknowledges an AppendEntries: the follower's log now equals the leader's up to the last entry of the message. */
export function acknowledge(context: RaftContext, event: AppendRequest): readonly RaftEffect[] {
  const { term } = context;
  const index = event.prevIndex + event.entries.length;
  return [
    respond(context, event, {
      type: 'append.response',
      term,
      success: true,
      index,
      conflict: null,
      round: event.round,
    }),
  ];
}

/** Rejects a message whose previous entry is not in this log, and tells the leader which index to try next. */
export function reject(context: RaftContext, event: AppendRequest): readonly RaftEffect[] {
  const { term, log } = context;
  const { prevIndex, round } = event;
  const termAtPrevIndex = prevIndex <= lastIndex(log) ? termAt(log, prevIndex) : 0;
  const conflict = describeConflict(log, prevIndex, termAtPrevIndex);
  const awaited = awaitedIndex(context);
  return [
    respond(context, event, {
      type: 'append.response',
      term,
      success: false,
      index: prevIndex,
      conflict,
      round,
      ...(awaited !== 0 && { awaited }),
    }),
  ];
}

function respond(
  { snapshots: { recovering } }: RaftContext,
  event: AppendRequest,
  message: Omit<AppendResponse, 'from'>,
): RaftEffect {
  return { type: 'send', to: event.from, message: recovering === 0 ? message : { ...message, recovering } };
}
