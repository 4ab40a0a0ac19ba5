import type { EventOf } from '../chart.ts';
import { invariant } from '../util/assert.ts';
import { addAppliedBytes, planCheckpoint } from './checkpoints.ts';
import {
  type Decision,
  decide,
  NO_READS,
  NOTHING_DECIDED,
  type PlannedAppend,
  type Progress,
  type RaftContext,
} from './context.ts';
import type { AppendResponse, Entry, RaftEffect, RaftEvent, SnapshotResponse } from './events.ts';
import { append, lastIndex, slice, termAt } from './log.ts';
import { isQuorum, reachedByQuorum } from './membership.ts';
import {
  applyAppendResponse,
  copyProgress,
  createProgress,
  hasUnsentUpdates,
  markDue,
  markQuick,
  planAppends,
} from './progress.ts';
import { confirmForwarded, openRound, pendingRound } from './reads.ts';
import {
  beginReadmission,
  countedMatch,
  countsForQuorum,
  createRecoveryNotice,
  isNewRecovery,
  updateRecovery,
} from './recovery.ts';
import * as sender from './snapshot-sender.ts';

/** This file has the leader's side of log replication, and the rule for commits (paper sections 5.3 and 5.4.2). */

type ContextPatch = Partial<RaftContext>;
/**
 * A mutable copy of the leader's progress for all followers. It is copied from a record that already has every peer as
 * an own key, so an assignment is safe even for a peer named `__proto__`.
 */
type ProgressRecord = { [node: string]: Progress };

/**
 * Initializes a new leader, which knows nothing of the followers' logs. It appends a no-op, to commit the entries
 * before it (paper section 8). The first entry of a log contains the incarnation of its leader, a random number that
 * identifies the cluster.
 */
export function becomeLeader(context: RaftContext): ContextPatch {
  const { log, settings, peers, term } = context;
  const noOp: Entry = { term, op: null, origin: null, number: settings.incarnation, bytes: 64 };
  const progress = Object.fromEntries(peers.map((peer) => [peer, createProgress(log)]));
  return {
    leader: settings.id,
    votes: {},
    log: append(log, [noOp]),
    ownLog: { writtenIndex: lastIndex(log), durableIndex: 0, unconfirmed: null, requests: {} },
    progress,
    reads: NO_READS,
    transferee: null,
    decided: NOTHING_DECIDED,
  };
}

/**
 * Plans the end of a turn: one write for all new entries, and for each follower the entries that it needs.
 * @param startsRounds whether the leader may confirm reads: not while it is establishing or transferring
 */
export function planTurn(
  context: RaftContext,
  startsRounds: boolean,
): Pick<RaftContext, 'ownLog' | 'progress' | 'reads' | 'snapshots' | 'decided'> {
  const { log, memberships, commitIndex, ownLog } = context;
  const { reads: unconfirmedReads, confirmed } = startsRounds
    ? confirmForwarded(context)
    : { reads: context.reads, confirmed: NOTHING_DECIDED.confirmed };
  const reads = startsRounds ? openRound({ reads: unconfirmedReads, commitIndex }) : unconfirmedReads;
  const { progress, appends, chunks, ended, startsBatch } = planAllFollowers(context, pendingRound(reads));
  const { snapshots, due: dueCheckpoint } = planCheckpoint(context, log, memberships, commitIndex);
  const { writtenIndex, durableIndex, unconfirmed, requests } = ownLog;
  const lastLogIndex = lastIndex(log);
  const isWritten = writtenIndex === lastLogIndex;
  return {
    ownLog: isWritten ? ownLog : { writtenIndex: lastLogIndex, durableIndex, unconfirmed, requests },
    progress,
    reads,
    snapshots,
    decided: decide({
      appends,
      persistFrom: isWritten ? 0 : writtenIndex + 1,
      confirmed,
      chunks,
      ended,
      checkpoint: dueCheckpoint,
      startsBatch,
    }),
  };
}

/** Plans the messages for all followers. */
export function planAllFollowers(
  context: RaftContext,
  round: number,
): Pick<RaftContext, 'progress'> & Pick<Decision, 'appends' | 'chunks' | 'ended' | 'startsBatch'> {
  const appends: PlannedAppend[] = [];
  let chunks = NOTHING_DECIDED.chunks;
  let ended = NOTHING_DECIDED.ended;
  let newProgress: ProgressRecord | null = null;
  let isBatching = false;
  let startsBatch = false;
  for (const to of context.peers) {
    const oldProgress = progressOf(context, to);
    isBatching ||= oldProgress.due === 'soon';
    // A follower that needs truncated entries gets a snapshot.
    const plan =
      oldProgress.next > context.log.base.index
        ? planAppends(context, to, oldProgress, round)
        : sender.planSnapshot(context, to, oldProgress, round);
    if (plan.progress === oldProgress) continue;
    newProgress ??= { ...context.progress };
    newProgress[to] = plan.progress;
    startsBatch ||= plan.progress.due === 'soon';
    for (const plannedAppend of plan.appends) appends.push(plannedAppend);
    if (plan.chunk !== null) chunks = [...chunks, plan.chunk];
    if (oldProgress.snapshot !== null && plan.progress.snapshot === null) ended = [...ended, to];
  }
  return {
    progress: newProgress ?? context.progress,
    appends,
    chunks,
    ended,
    startsBatch: startsBatch && !isBatching,
  };
}

/** Whether the chosen successor can take over: it has every entry (thesis section 3.10). */
export function successorHasWholeLog(context: RaftContext): boolean {
  const { transferee, log } = context;
  return transferee !== null && progressOf(context, transferee).match === lastIndex(log);
}

/** Records how far a follower's log matches, and which round of reads it has confirmed. */
export function recordAcknowledgement(context: RaftContext, event: AppendResponse): ContextPatch {
  invariant(event.term === context.term, 'a leader receives responses of its own term only', () => event);
  const oldProgress = progressOf(context, event.from);
  if (isNewRecovery(oldProgress, event)) return beginReadmission(context, oldProgress, event);
  const newProgress = updateRecovery(
    oldProgress,
    applyAppendResponse(context.log, oldProgress, event),
    event,
  );
  return newProgress === oldProgress ? EMPTY_PATCH : withProgress(context, event.from, newProgress);
}

const EMPTY_PATCH: ContextPatch = { decided: NOTHING_DECIDED };

/** Records which chunk of a snapshot the follower needs next, or that it has the whole snapshot. */
export function recordSnapshotResponse(context: RaftContext, event: SnapshotResponse): ContextPatch {
  const oldProgress = progressOf(context, event.from);
  if (isNewRecovery(oldProgress, event)) return beginReadmission(context, oldProgress, event);
  return withProgress(context, event.from, sender.applySnapshotResponse(context, oldProgress, event));
}

/** Restarts a transfer, because the disk no longer has the checkpoint that the follower is receiving. */
export function restartSnapshot(
  context: RaftContext,
  { to }: EventOf<RaftEvent, 'snapshot.unavailable'>,
): ContextPatch {
  return withProgress(context, to, sender.restartSnapshot(context, progressOf(context, to)));
}

function withProgress(context: RaftContext, follower: string, followerProgress: Progress): ContextPatch {
  const progress: ProgressRecord = { ...context.progress };
  progress[follower] = followerProgress;
  return { progress, decided: NOTHING_DECIDED };
}

/** Records that the leader's own disk has its entries up to `index`. */
export function recordDurable(
  { ownLog: { writtenIndex, requests } }: RaftContext,
  { index }: EventOf<RaftEvent, 'log.durable'>,
): ContextPatch {
  const ownLog = { writtenIndex, durableIndex: index, unconfirmed: null, requests };
  return { ownLog, decided: NOTHING_DECIDED };
}

/**
 * The rule by which a leader commits: a majority has an entry on disk, *and* the entry is of the leader's own term
 * (paper section 5.4.2). Entries before it are committed with it.
 *
 * Figure 8 shows why the second condition is needed. Each number is the term of an entry:
 *
 *     index  1  2  3
 *     S1     1  2  4    leads in term 4
 *     S2     1  2
 *     S3     1  2
 *     S4     1
 *     S5     1  3
 *
 * A majority has entry 2 of S1. But S5 may still win an election with the votes of S2, S3 and S4, because its last
 * term is later than theirs, and then truncate that entry. Once a majority also has entry 3, S5 cannot win.
 */
export function majorityHoldsEntryOfThisTerm(context: RaftContext): boolean {
  const { log, term, commitIndex } = context;
  if (commitIndex === lastIndex(log)) return false;
  const majorityIndex = majorityDurableIndex(context);
  return majorityIndex > commitIndex && termAt(log, majorityIndex) === term;
}

/**
 * Advances the commit index to the last entry that is durable on a majority. The next action applies the new entries.
 */
export function commit(context: RaftContext): ContextPatch {
  const applyFrom = context.commitIndex + 1;
  const commitIndex = majorityDurableIndex(context);
  return {
    commitIndex,
    progress: markQuick(context, ({ match }) => match >= commitIndex),
    snapshots: addAppliedBytes(context, commitIndex),
    decided: decide({ applyFrom }),
  };
}

/** The last index that a majority has on its disks. The leader's own disk counts like a follower's. */
function majorityDurableIndex({ settings, membership, ownLog, progress, commitIndex }: RaftContext): number {
  const durableIndex = (node: string) =>
    node === settings.id ? ownLog.durableIndex : countedMatch(commitIndex, progress[node]!);
  return reachedByQuorum(membership, durableIndex);
}

/** Whether a member of this leader's cluster sent the message. */
export function isFromPeer(context: RaftContext, event: AppendResponse | SnapshotResponse): boolean {
  return Object.hasOwn(context.progress, event.from);
}

/**
 * Whether this leader has committed an entry of its own term. Only then is its commit index known to be up to date,
 * which reads require (thesis section 6.4).
 */
export function isEstablished({ commitIndex, log, term }: RaftContext): boolean {
  return termAt(log, commitIndex) === term;
}

/** Marks every follower to get a message at the end of this turn. */
export function markHeartbeat(context: RaftContext): ContextPatch {
  return { progress: mapProgress(context, markDue), decided: NOTHING_DECIDED };
}

/**
 * Ends the batching delay. Each follower whose message was postponed gets it at the end of this turn, if it still lacks
 * entries, the commit index or a ReadIndex round.
 */
export function endBatch(context: RaftContext): ContextPatch {
  const round = pendingRound(context.reads);
  const updateDue = (oldProgress: Progress) => {
    if (oldProgress.due !== 'soon') return oldProgress;
    const progress = copyProgress(oldProgress);
    progress.due = hasUnsentUpdates(context, oldProgress, round) ? 'now' : 'later';
    return progress;
  };
  return { progress: mapProgress(context, updateDue), decided: NOTHING_DECIDED };
}

/** CheckQuorum: whether a majority has responded since the last check (thesis section 6.2). */
export function hasActiveMajority({ settings, membership, progress, commitIndex }: RaftContext): boolean {
  const hasResponded = (followerProgress: Progress) =>
    followerProgress.active && countsForQuorum(commitIndex, followerProgress);
  return isQuorum(membership, (node) => node === settings.id || hasResponded(progress[node]!));
}

/**
 * Starts a new interval of CheckQuorum by marking every follower as inactive until it responds again. It also notes
 * whether a write to the leader's own disk is pending, so that the next check can detect a stalled disk.
 */
export function forgetActivity(context: RaftContext): ContextPatch {
  const resetActivity = (oldProgress: Progress) => {
    const progress = copyProgress(oldProgress);
    progress.active = false;
    progress.wasActive = oldProgress.active;
    progress.eagerChecks = Math.max(0, oldProgress.eagerChecks - 1);
    progress.grace = sender.graceAfterCheck(context, oldProgress);
    // The leader abandons the snapshot transfer to a silent follower. When it returns, the follower says where to
    // continue.
    if (!oldProgress.active && progress.grace === 0) progress.snapshot = null;
    return progress;
  };
  const progress = mapProgress(context, resetActivity);
  const { commitIndex, ownLog } = context;
  const { writtenIndex, durableIndex, requests } = ownLog;
  const unconfirmed = durableIndex < writtenIndex ? { writtenIndex, commitIndex } : null;
  return {
    progress,
    ownLog: { writtenIndex, durableIndex, unconfirmed, requests },
    decided: decide({ ended: sender.endedSnapshots(context.progress, progress) }),
  };
}

/** Writes to disk the log entries that the preceding action has marked with `decided.persistFrom`. */
export function persistLog({ log, decided }: RaftContext): readonly RaftEffect[] {
  return decided.persistFrom === 0 ? [] : writeFrom(log, decided.persistFrom);
}

/**
 * Writes the entries that a leader has appended in this turn, if it steps down before the usual write at the turn's
 * end.
 */
export function persistUnwritten({ log, ownLog }: RaftContext): readonly RaftEffect[] {
  const { writtenIndex } = ownLog;
  return writtenIndex === lastIndex(log) ? [] : writeFrom(log, writtenIndex + 1);
}

function writeFrom(log: RaftContext['log'], from: number): readonly RaftEffect[] {
  return [{ type: 'persist', hardState: null, log: { from, entries: slice(log, from, lastIndex(log)) } }];
}

/** Starts the timer that limits how long entries and the commit index are held back for a larger message. */
export function setBatchTimer({ settings, decided }: RaftContext): readonly RaftEffect[] {
  return decided.startsBatch ? [{ type: 'timer.set', timer: 'batch', ms: settings.batchDelayMs }] : [];
}

const NO_ENTRIES: readonly Entry[] = [];

export function sendAppends(context: RaftContext): readonly RaftEffect[] {
  const { term, log, reads, commitIndex, progress, decided } = context;
  const round = pendingRound(reads);
  const effects: RaftEffect[] = [];
  // Most followers get the same entries, and share one array of them.
  let sharedPrevIndex = 0;
  let entries: readonly Entry[] = NO_ENTRIES;
  for (const { to, prevIndex, count } of decided.appends) {
    if (count !== entries.length || (count > 0 && prevIndex !== sharedPrevIndex)) {
      sharedPrevIndex = prevIndex;
      entries = slice(log, prevIndex + 1, prevIndex + count);
    }
    const prevTerm = termAt(log, prevIndex);
    const message = {
      type: 'append.request',
      term,
      prevIndex,
      prevTerm,
      entries,
      commitIndex,
      round,
    } as const;
    // A voter that has just been removed gets this last message, but has no progress.
    const notice = Object.hasOwn(progress, to) ? createRecoveryNotice(commitIndex, progress[to]!) : null;
    effects.push({ type: 'send', to, message: notice === null ? message : { ...message, ...notice } });
  }
  return effects;
}

export function applyCommitted({ log, commitIndex, decided }: RaftContext): readonly RaftEffect[] {
  const { applyFrom } = decided;
  if (applyFrom === 0) return [];
  return [{ type: 'apply', firstIndex: applyFrom, entries: slice(log, applyFrom, commitIndex) }];
}

function mapProgress(context: RaftContext, change: (progress: Progress) => Progress): ProgressRecord {
  const newProgress: ProgressRecord = { ...context.progress };
  for (const peer of context.peers) newProgress[peer] = change(progressOf(context, peer));
  return newProgress;
}

function progressOf(context: RaftContext, peer: string): Progress {
  const progress = context.progress[peer];
  invariant(progress !== undefined, 'a leader knows the progress of every peer', () => peer);
  return progress;
}
