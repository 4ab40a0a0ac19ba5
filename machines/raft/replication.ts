import { invariant } from '../assert.ts';
import type { EventOf } from '../chart.ts';
import { graceAfterCheck, planCheckpoint, withApplied } from './checkpoints.ts';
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
import { copyOf, freshProgress, lacksNews, learn, markDue, markQuick, planAppends } from './progress.ts';
import { confirmForwarded, openRound, pendingRound } from './reads.ts';
import {
  beginReadmission,
  countedMatch,
  counts,
  isNewRecovery,
  learnRecovery,
  noticeFor,
} from './recovery.ts';
import * as sender from './snapshot-sender.ts';

/** How a leader replicates its log, and when it commits (paper sections 5.3 and 5.4.2). */

type Patch = Partial<RaftContext>;
/** A copy of a leader's progress that is changed peer by peer. It has a key for each peer, even for one named `__proto__`. */
type ProgressRecord = { [node: string]: Progress };

/**
 * A new leader knows nothing of the followers' logs. It appends a no-op, to commit the entries before it (paper section 8).
 * The first entry of a log contains the incarnation of its leader, a random number that identifies the cluster.
 */
export function becomeLeader(context: RaftContext): Patch {
  const { log, settings, peers, term } = context;
  const number = lastIndex(log) === 0 ? settings.incarnation : 0;
  const noOp: Entry = { term, op: null, origin: null, number, bytes: 64 };
  const progress = Object.fromEntries(peers.map((peer) => [peer, freshProgress(log)]));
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
 * The end of a turn: one write for all new entries, and for each follower the entries that it needs.
 * @param startsRounds whether the leader may confirm reads: not while it is establishing or transferring
 */
export function planTurn(
  context: RaftContext,
  startsRounds: boolean,
): Pick<RaftContext, 'ownLog' | 'progress' | 'reads' | 'snapshots' | 'decided'> {
  const { log, memberships, commitIndex, ownLog } = context;
  const { reads: left, confirmed } = startsRounds
    ? confirmForwarded(context)
    : { reads: context.reads, confirmed: NOTHING_DECIDED.confirmed };
  const reads = startsRounds ? openRound({ reads: left, commitIndex }) : left;
  const { progress, appends, chunks, ended, startsBatch } = planAll(context, pendingRound(reads));
  const { snapshots, due } = planCheckpoint(context, log, memberships, commitIndex);
  const { writtenIndex, durableIndex, unconfirmed, requests } = ownLog;
  const last = lastIndex(log);
  const isWritten = writtenIndex === last;
  return {
    ownLog: isWritten ? ownLog : { writtenIndex: last, durableIndex, unconfirmed, requests },
    progress,
    reads,
    snapshots,
    decided: decide({
      appends,
      persistFrom: isWritten ? 0 : writtenIndex + 1,
      confirmed,
      chunks,
      ended,
      checkpoint: due,
      startsBatch,
    }),
  };
}

/** The messages for all followers. */
export function planAll(
  context: RaftContext,
  round: number,
): Pick<RaftContext, 'progress'> & Pick<Decision, 'appends' | 'chunks' | 'ended' | 'startsBatch'> {
  const appends: PlannedAppend[] = [];
  let chunks = NOTHING_DECIDED.chunks;
  let ended = NOTHING_DECIDED.ended;
  let changed: ProgressRecord | null = null;
  let isBatching = false;
  let startsBatch = false;
  for (const to of context.peers) {
    const before = progressOf(context, to);
    isBatching ||= before.due === 'soon';
    // A follower that needs truncated entries gets a snapshot.
    const plan =
      before.next > context.log.base.index
        ? planAppends(context, to, before, round)
        : sender.planSnapshot(context, to, before, round);
    if (plan.progress === before) continue;
    changed ??= { ...context.progress };
    changed[to] = plan.progress;
    startsBatch ||= plan.progress.due === 'soon';
    for (const planned of plan.appends) appends.push(planned);
    if (plan.chunk !== null) chunks = [...chunks, plan.chunk];
    if (before.snapshot !== null && plan.progress.snapshot === null) ended = [...ended, to];
  }
  return {
    progress: changed ?? context.progress,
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
export function recordAcknowledgement(context: RaftContext, event: AppendResponse): Patch {
  invariant(event.term === context.term, 'a leader receives responses of its own term only', () => event);
  const before = progressOf(context, event.from);
  if (isNewRecovery(before, event)) return beginReadmission(context, before, event);
  const after = learnRecovery(before, learn(context.log, before, event), event);
  return after === before ? NOTHING_NEW : withProgress(context, event.from, after);
}

const NOTHING_NEW: Patch = { decided: NOTHING_DECIDED };

/** Records which chunk of a snapshot the follower needs next, or that it has the whole snapshot. */
export function recordSnapshotResponse(context: RaftContext, event: SnapshotResponse): Patch {
  const before = progressOf(context, event.from);
  if (isNewRecovery(before, event)) return beginReadmission(context, before, event);
  return withProgress(context, event.from, sender.learnChunk(context, before, event));
}

/** The disk no longer has the checkpoint that a follower is receiving. */
export function restartSnapshot(
  context: RaftContext,
  { to }: EventOf<RaftEvent, 'snapshot.unavailable'>,
): Patch {
  return withProgress(context, to, sender.restartSnapshot(context, progressOf(context, to)));
}

function withProgress(context: RaftContext, follower: string, known: Progress): Patch {
  const progress: ProgressRecord = { ...context.progress };
  progress[follower] = known;
  return { progress, decided: NOTHING_DECIDED };
}

/** Records that the leader's own disk has its entries up to `index`. */
export function recordDurable(
  { ownLog: { writtenIndex, requests } }: RaftContext,
  { index }: EventOf<RaftEvent, 'log.durable'>,
): Patch {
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
  const held = heldByMajority(context);
  return held > commitIndex && termAt(log, held) === term;
}

/** Commits every entry that a majority holds. The new ones are applied next. */
export function commit(context: RaftContext): Patch {
  const from = context.commitIndex + 1;
  const commitIndex = heldByMajority(context);
  return {
    commitIndex,
    progress: markQuick(context, ({ match }) => match >= commitIndex),
    snapshots: withApplied(context, commitIndex),
    decided: decide({ applyFrom: from }),
  };
}

/** The last index that a majority has on its disks. The leader's own disk counts like a follower's. */
function heldByMajority({ settings, membership, ownLog, progress, commitIndex }: RaftContext): number {
  const durableIndex = (node: string) =>
    node === settings.id ? ownLog.durableIndex : countedMatch(commitIndex, progress[node] as Progress);
  return reachedByQuorum(membership, durableIndex);
}

/** Whether a member of this leader's cluster sent the message. */
export function isFromPeer(context: RaftContext, event: AppendResponse | SnapshotResponse): boolean {
  return Object.hasOwn(context.progress, event.from);
}

/** Whether this leader has committed an entry of its own term. Only then does it know what is committed (thesis section 6.4). */
export function isEstablished({ commitIndex, log, term }: RaftContext): boolean {
  return termAt(log, commitIndex) === term;
}

/** Every follower gets a message at the end of this turn. */
export function markHeartbeat(context: RaftContext): Patch {
  return { progress: eachProgress(context, markDue), decided: NOTHING_DECIDED };
}

/** Followers that still lack something get a message at the end of this turn. */
export function endBatch(context: RaftContext): Patch {
  const round = pendingRound(context.reads);
  const mark = (before: Progress) => {
    if (before.due !== 'soon') return before;
    const progress = copyOf(before);
    progress.due = lacksNews(context, before, round) ? 'now' : 'later';
    return progress;
  };
  return { progress: eachProgress(context, mark), decided: NOTHING_DECIDED };
}

/** CheckQuorum: whether a majority has responded since the last check (thesis section 6.2). */
export function hasActiveMajority({ settings, membership, progress, commitIndex }: RaftContext): boolean {
  const hasResponded = (known: Progress) => known.active && counts(commitIndex, known);
  return isQuorum(membership, (node) => node === settings.id || hasResponded(progress[node] as Progress));
}

/** Starts the next check: from now on, each follower has to respond again, and the leader's disk has to confirm a write. */
export function forgetActivity(context: RaftContext): Patch {
  const forget = (before: Progress) => {
    const progress = copyOf(before);
    progress.active = false;
    progress.wasActive = before.active;
    progress.grace = graceAfterCheck(context, before);
    // The leader gives up the snapshot of a follower that stays silent. When it is back, it says where to continue.
    if (!before.active && progress.grace === 0) progress.snapshot = null;
    return progress;
  };
  const progress = eachProgress(context, forget);
  const { commitIndex, ownLog } = context;
  const { writtenIndex, durableIndex, requests } = ownLog;
  const unconfirmed = durableIndex < writtenIndex ? { writtenIndex, commitIndex } : null;
  return {
    progress,
    ownLog: { writtenIndex, durableIndex, unconfirmed, requests },
    decided: decide({ ended: sender.endedSnapshots(context.progress, progress) }),
  };
}

/** Writes the new entries of this update. */
export function persistLog({ log, decided }: RaftContext): readonly RaftEffect[] {
  return decided.persistFrom === 0 ? [] : writeFrom(log, decided.persistFrom);
}

/** Writes the entries of a leader that steps down before the end of its turn. */
export function persistUnwritten({ log, ownLog }: RaftContext): readonly RaftEffect[] {
  const { writtenIndex } = ownLog;
  return writtenIndex === lastIndex(log) ? [] : writeFrom(log, writtenIndex + 1);
}

function writeFrom(log: RaftContext['log'], from: number): readonly RaftEffect[] {
  return [{ type: 'persist', hardState: null, log: { from, entries: slice(log, from, lastIndex(log)) } }];
}

/** Some followers lack entries or a commit index. These wait for more news, but not for long. */
export function setBatchTimer({ settings, decided }: RaftContext): readonly RaftEffect[] {
  return decided.startsBatch ? [{ type: 'timer.set', timer: 'batch', ms: settings.batchDelayMs }] : [];
}

const NO_ENTRIES: readonly Entry[] = [];

export function sendAppends(context: RaftContext): readonly RaftEffect[] {
  const { term, log, reads, commitIndex, progress, decided } = context;
  const round = pendingRound(reads);
  const effects: RaftEffect[] = [];
  // Most followers get the same entries, and share one array of them.
  let from = 0;
  let entries: readonly Entry[] = NO_ENTRIES;
  for (const { to, prevIndex, count } of decided.appends) {
    if (count !== entries.length || (count > 0 && prevIndex !== from)) {
      from = prevIndex;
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
    const notice = Object.hasOwn(progress, to) ? noticeFor(commitIndex, progress[to] as Progress) : null;
    effects.push({ type: 'send', to, message: notice === null ? message : { ...message, ...notice } });
  }
  return effects;
}

export function applyCommitted({ log, commitIndex, decided }: RaftContext): readonly RaftEffect[] {
  const { applyFrom } = decided;
  if (applyFrom === 0) return [];
  return [{ type: 'apply', firstIndex: applyFrom, entries: slice(log, applyFrom, commitIndex) }];
}

function eachProgress(context: RaftContext, change: (progress: Progress) => Progress): ProgressRecord {
  const changed: ProgressRecord = { ...context.progress };
  for (const peer of context.peers) changed[peer] = change(progressOf(context, peer));
  return changed;
}

function progressOf(context: RaftContext, peer: string): Progress {
  const progress = context.progress[peer];
  invariant(progress !== undefined, 'a leader knows the progress of every peer', () => peer);
  return progress;
}
