import { invariant } from '../util/assert.ts';
import type { PlannedAppend, PlannedChunk, Progress, RaftContext, ReplicationState } from './context.ts';
import { hasDiscardedMatch } from './discard.ts';
import type { AppendResponse } from './events.ts';
import { bytesOf, chunkEnd, firstIndexOfTerm, type Log, lastIndex, lastIndexOfTerm } from './log.ts';
import { REPEATED_BYTES } from './settings.ts';

/**
 * This file tracks a leader's progress with each follower, and decides which entries to send next. As in etcd, the
 * leader first finds the entry at which the logs diverge, with one message at a time (`probing`). Then it sends without
 * waiting for responses, up to a limit of messages and bytes (`replicating`). `snapshot-sender.ts` has the third state,
 * `snapshot`.
 */

export const NO_APPENDS: readonly PlannedAppend[] = [];
const NOTHING_INFLIGHT: Progress['inflight'] = [];

/**
 * The size to which a follower's congestion window shrinks when it rejects a message and has a large backlog. The
 * leader then retransmits entries whose first copies may still fill the link. So the window starts small, and grows
 * with each acknowledgement, as in TCP's congestion avoidance (RFC 5681, section 3.1).
 */
const MIN_WINDOW_BYTES = 16 * 1024;
const WINDOW_STEP_BYTES = 8 * 1024;

/**
 * When a follower asks to get each new commit index at once, the leader complies for this many quorum checks. That is
 * at least one election timeout.
 */
const EAGER_CHECKS = 2;

/**
 * Creates a leader's initial progress for a follower. It assumes that the follower has the whole log, and probes that.
 */
export function createProgress(log: Log): Progress {
  return {
    state: 'probing',
    match: 0,
    next: lastIndex(log) + 1,
    paused: false,
    inflight: NOTHING_INFLIGHT,
    windowBytes: null,
    active: true,
    wasActive: true,
    grace: 0,
    due: 'now',
    quick: true,
    eagerChecks: 0,
    ackedRound: 0,
    sentRound: 0,
    sentCommit: 0,
    snapshot: null,
    recovery: null,
  };
}

type MutableProgress = { -readonly [Field in keyof Progress]: Progress[Field] };

export function copyProgress(progress: Progress): MutableProgress {
  return { ...progress };
}

/** Returns a copy of the progress in another replication state, with `next` as its next index and nothing in flight. */
export function enterState(state: ReplicationState, oldProgress: Progress, next: number): MutableProgress {
  const progress = copyProgress(oldProgress);
  progress.state = state;
  progress.next = next;
  progress.paused = false;
  progress.inflight = NOTHING_INFLIGHT;
  return progress;
}

/**
 * Returns a copy of the progress that makes the leader send a message at the end of this turn, even without entries.
 */
export function markDue(oldProgress: Progress): Progress {
  const progress = copyProgress(oldProgress);
  progress.due = 'now';
  return progress;
}

/**
 * Returns a copy of the progress that makes the leader send each new commit index at once, for the next `EAGER_CHECKS`
 * quorum checks.
 */
export function markEager(oldProgress: Progress): Progress {
  const progress = copyProgress(oldProgress);
  progress.eagerChecks = EAGER_CHECKS;
  return progress;
}

/**
 * Sets each follower's `quick` flag to the result of `wasQuick`. The quick followers are those of the majority that has
 * just committed an entry or confirmed reads. The leader sends to them first: see `planAppends`.
 */
export function markQuick(
  { peers, progress }: RaftContext,
  wasQuick: (progress: Progress) => boolean,
): RaftContext['progress'] {
  let newProgress: { [node: string]: Progress } | null = null;
  for (const peer of peers) {
    const oldProgress = progress[peer]!;
    const quick = wasQuick(oldProgress);
    if (quick === oldProgress.quick) continue;
    newProgress ??= { ...progress };
    const followerProgress = copyProgress(oldProgress);
    followerProgress.quick = quick;
    newProgress[peer] = followerProgress;
  }
  return newProgress ?? progress;
}

/** What a follower is sent at the end of a turn, and its progress after that. */
export type FollowerPlan = {
  readonly progress: Progress;
  readonly appends: readonly PlannedAppend[];
  readonly chunk: PlannedChunk | null;
};

/**
 * Plans the AppendEntries messages for one follower at the end of a turn. The log must still have all entries that the
 * follower needs. Without new entries, the follower gets an empty message if a heartbeat is due, or if there is a new
 * ReadIndex round.
 *
 * A commit needs only a majority. So the followers that made the last majority (the `quick` ones) get everything at
 * once. The others get it a few milliseconds later, batched into one message. If a quick follower fails, another one
 * completes the next majority, and becomes quick. A new commit index alone is batched in the same way, unless the
 * follower has asked to get it at once.
 * @param round the latest round of reads that waits for a majority; 0 for none
 */
export function planAppends(
  context: RaftContext,
  to: string,
  oldProgress: Progress,
  round: number,
): FollowerPlan {
  const isProbing = oldProgress.state === 'probing';
  const awaitsCommit =
    oldProgress.eagerChecks > 0 &&
    oldProgress.state === 'replicating' &&
    oldProgress.sentCommit < context.commitIndex;
  // If `snapshot` is still set here, the follower has received all of it. Planning a message now clears the field, and
  // `planAllFollowers` then ends the transfer.
  const isUrgent =
    oldProgress.due === 'now' ||
    oldProgress.quick ||
    awaitsCommit ||
    isProbing ||
    oldProgress.snapshot !== null ||
    to === context.transferee;
  if (!isUrgent) return postpone(context, oldProgress, round);
  const { next, appends, inflight } = isProbing
    ? planProbe(context, to, oldProgress)
    : planPipeline(context, to, oldProgress);
  let messages = appends;
  if (messages.length === 0) {
    const isDue =
      oldProgress.due === 'now' ||
      oldProgress.sentRound < round ||
      oldProgress.snapshot !== null ||
      (awaitsCommit && oldProgress.sentCommit < next - 1);
    if (!isDue) return postpone(context, oldProgress, round);
    messages = [{ to, prevIndex: next - 1, count: 0 }];
  }
  const { prevIndex, count } = messages[messages.length - 1]!;
  const progress = copyProgress(oldProgress);
  progress.next = next;
  progress.paused = isProbing;
  progress.inflight = inflight;
  progress.due = 'later';
  progress.sentRound = Math.max(oldProgress.sentRound, round);
  progress.sentCommit = Math.max(oldProgress.sentCommit, Math.min(context.commitIndex, prevIndex + count));
  progress.snapshot = null;
  return { progress, appends: messages, chunk: null };
}

/** Sends the follower nothing in this turn. If it lacks an update, the batch timer sends that later. */
function postpone(context: RaftContext, oldProgress: Progress, round: number): FollowerPlan {
  if (oldProgress.due !== 'later' || !hasUnsentUpdates(context, oldProgress, round)) {
    return { progress: oldProgress, appends: NO_APPENDS, chunk: null };
  }
  const progress = copyProgress(oldProgress);
  progress.due = 'soon';
  return { progress, appends: NO_APPENDS, chunk: null };
}

/**
 * Whether the leader has something new that it may send to a replicating follower: entries, a ReadIndex round, or a
 * commit index.
 */
export function hasUnsentUpdates(
  { log, commitIndex, settings }: RaftContext,
  { state, next, inflight, windowBytes, sentRound, sentCommit }: Progress,
  round: number,
): boolean {
  if (state !== 'replicating') return false;
  if (sentRound < round || sentCommit < Math.min(commitIndex, next - 1)) return true;
  return next <= lastIndex(log) && mayPipeline(inflight, windowBytes, settings);
}

/** Whether flow control allows another message with entries, given the messages and bytes that are still in flight. */
function mayPipeline(
  inflight: Progress['inflight'],
  windowBytes: number | null,
  settings: RaftContext['settings'],
): boolean {
  let bytes = 0;
  for (const message of inflight) bytes += message.bytes;
  return (
    inflight.length < settings.maxInflightMessages &&
    bytes < Math.min(settings.maxInflightBytes, windowBytes ?? Infinity)
  );
}

type AppendPlan = {
  readonly next: number;
  readonly appends: readonly PlannedAppend[];
  readonly inflight: Progress['inflight'];
};

function planProbe(context: RaftContext, to: string, progress: Progress): AppendPlan {
  const { next, inflight, paused, due } = progress;
  if (paused && due !== 'now') return { next, appends: NO_APPENDS, inflight };
  const { log, settings } = context;
  const lastLogIndex = lastIndex(log);
  const end =
    next > lastLogIndex ? lastLogIndex : chunkEnd(log, next, lastLogIndex, settings.maxMessageBytes);
  // Retransmitting large entries could fill a slow link, so a repeated probe leaves them out. It finds the same place
  // in the log, and costs one more round trip.
  const mayBeRetransmission = paused || progress.windowBytes !== null;
  const count = mayBeRetransmission && bytesOf(log, next, end) > REPEATED_BYTES ? 0 : end - next + 1;
  return { next, appends: [{ to, prevIndex: next - 1, count }], inflight };
}

function planPipeline(context: RaftContext, to: string, progress: Progress): AppendPlan {
  const { log, settings } = context;
  const lastLogIndex = lastIndex(log);
  if (progress.next > lastLogIndex)
    return { next: progress.next, appends: NO_APPENDS, inflight: progress.inflight };
  const appends: PlannedAppend[] = [];
  const inflight = progress.inflight.slice();
  let next = progress.next;
  while (next <= lastLogIndex && mayPipeline(inflight, progress.windowBytes, settings)) {
    const end = chunkEnd(log, next, lastLogIndex, settings.maxMessageBytes);
    appends.push({ to, prevIndex: next - 1, count: end - next + 1 });
    inflight.push({ last: end, bytes: bytesOf(log, next, end) });
    next = end + 1;
  }
  return { next, appends, inflight };
}

/** Updates a follower's progress from its response. Late, repeated and reordered responses do no harm. */
export function applyAppendResponse(log: Log, oldProgress: Progress, response: AppendResponse): Progress {
  const ackedRound = Math.max(oldProgress.ackedRound, response.round);
  return response.success
    ? applyMatch(log, oldProgress, response.index, ackedRound)
    : applyRejection(log, oldProgress, response, ackedRound);
}

/** Records that the follower's log equals the leader's up to `index`, through entries or a snapshot. */
export function applyMatch(log: Log, oldProgress: Progress, index: number, ackedRound: number): Progress {
  invariant(index <= lastIndex(log), 'a follower matches no more than the leader has', () => ({
    index,
    lastIndex: lastIndex(log),
  }));
  const { state, inflight } = oldProgress;
  const match = Math.max(oldProgress.match, index);
  const oldestInflight = inflight[0];
  // A response lets the leader send more if it answers a probe, or acknowledges the oldest message in flight. Such a
  // response must be processed even if `match` is unchanged, because it ends the probing or frees room in the window.
  const isAwaited = state === 'probing' || (oldestInflight !== undefined && oldestInflight.last <= match);
  // Most responses to heartbeats and to new commit indexes say nothing new. Not copying the progress saves time.
  const isUnchanged =
    match === oldProgress.match && ackedRound === oldProgress.ackedRound && oldProgress.active;
  if (isUnchanged && !isAwaited) return oldProgress;
  const hasNeededEntries = state === 'snapshot' && match >= log.base.index;
  const progress =
    state === 'probing' || hasNeededEntries
      ? enterState('replicating', oldProgress, match + 1)
      : copyProgress(oldProgress);
  progress.match = match;
  progress.active = true;
  progress.ackedRound = ackedRound;
  progress.next = Math.max(progress.next, match + 1);
  if (state === 'replicating' && isAwaited) {
    progress.inflight = inflight.filter(({ last }) => last > match);
    for (const { last, bytes } of inflight) {
      if (progress.windowBytes !== null && last <= match)
        progress.windowBytes += Math.min(bytes, WINDOW_STEP_BYTES);
    }
  }
  return progress;
}

function applyRejection(
  log: Log,
  oldProgress: Progress,
  response: AppendResponse,
  ackedRound: number,
): Progress {
  const { index: rejectedIndex, conflict } = response;
  const { state, match, next, recovery } = oldProgress;
  // The match index is normally a lower bound for the search, but two kinds of follower may have less. A recovering
  // follower's `match` can come from a delayed response that it sent before it lost its log. And a follower may have
  // discarded its log for a snapshot. For these, the leader probes back to the beginning if necessary.
  const mayLackMatch =
    (recovery !== null && match < recovery.since) || hasDiscardedMatch(oldProgress, response);
  const verifiedIndex = mayLackMatch ? 0 : match;
  // A follower never rejects an entry that it has acknowledged, so such a rejection must be a late response to an
  // earlier message.
  const isOutdated =
    rejectedIndex <= verifiedIndex ||
    (state === 'probing' && rejectedIndex !== next - 1) ||
    state === 'snapshot';
  const progress =
    isOutdated || conflict === null
      ? copyProgress(oldProgress)
      : enterState(
          'probing',
          oldProgress,
          Math.max(verifiedIndex + 1, Math.min(rejectedIndex, nextToTry(log, conflict))),
        );
  if (!isOutdated && hasLargeBacklog(log, progress.next)) progress.windowBytes = MIN_WINDOW_BYTES;
  progress.match = Math.min(match, progress.next - 1);
  progress.active = true;
  progress.ackedRound = ackedRound;
  return progress;
}

/**
 * Returns the next index that the leader tries after a follower's rejection. It skips a whole term at a time (paper
 * section 5.3, last paragraph). Each number is the term of an entry:
 *
 *     index     1  2  3  4  5  6  7
 *     leader    1  1  1  3  3  3  3
 *     follower  1  1  1  2  2
 *
 * The leader first assumes that the follower has entry 7. The follower reports that its log ends at 5, then that its
 * entries of term 2 begin at 4. The leader has no entry of term 2, so it tries 4: the logs agree up to 3, and the
 * follower truncates 4 and 5. If the leader had entries of term 2, the logs could agree up to the last of them.
 */
function nextToTry(log: Log, conflict: { readonly term: number; readonly index: number }): number {
  if (conflict.term === 0) return conflict.index;
  const lastIndexInTerm = lastIndexOfTerm(log, conflict.term);
  return lastIndexInTerm === 0 ? conflict.index : lastIndexInTerm + 1;
}

/**
 * Returns the hint that a follower sends when it rejects `prevIndex`: the term of its own entry there, and its first
 * index of that term. If its log is too short, the hint is term 0 and the index after its last entry.
 */
export function describeConflict(
  log: Log,
  prevIndex: number,
  termAtPrev: number,
): { readonly term: number; readonly index: number } {
  if (prevIndex > lastIndex(log)) return { term: 0, index: lastIndex(log) + 1 };
  return { term: termAtPrev, index: firstIndexOfTerm(log, termAtPrev) };
}

/** Whether the entries from `next` on are so large that retransmitting them could fill a slow link. */
function hasLargeBacklog(log: Log, next: number): boolean {
  let bytes = 0;
  for (let index = Math.max(next, log.base.index + 1); index <= lastIndex(log); index += 1) {
    bytes += bytesOf(log, index, index);
    if (bytes > REPEATED_BYTES) return true;
  }
  return false;
}
