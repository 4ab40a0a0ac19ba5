import { invariant } from '../util/assert.ts';
import type { Progress, RaftContext } from './context.ts';
import type { RaftEffect, SnapshotResponse } from './events.ts';
import { applyMatch, copyProgress, enterState, type FollowerPlan, NO_APPENDS } from './progress.ts';
import { pendingRound } from './reads.ts';

/**
 * This file has the leader's side of InstallSnapshot (paper figure 13). A follower that needs truncated entries
 * receives the latest durable checkpoint in chunks, one at a time. The leader sends the next chunk when the follower
 * has responded to the last one, and repeats an unacknowledged chunk with each heartbeat. The response names the key
 * after which to continue. So lost, repeated and late messages cost only time, and a follower that restarts continues
 * where it was.
 */

/** Plans the message for a follower that needs truncated entries: the next chunk, or a heartbeat. */
export function planSnapshot(
  context: RaftContext,
  to: string,
  oldProgress: Progress,
  round: number,
): FollowerPlan {
  const currentProgress = startSnapshotIfNeeded(context, oldProgress);
  const { snapshot, active, paused, due, sentRound } = currentProgress;
  // A silent follower gets no chunks: reading them is expensive, and the disk has to keep the old checkpoint for them.
  const sendsChunk = snapshot !== null && active && (!paused || due === 'now');
  if (!sendsChunk && due !== 'now' && sentRound >= round)
    return { progress: currentProgress, appends: NO_APPENDS, chunk: null };
  const progress = copyProgress(currentProgress);
  progress.due = 'later';
  progress.sentRound = Math.max(sentRound, round);
  if (sendsChunk) {
    progress.paused = true;
    return { progress, appends: NO_APPENDS, chunk: { to, ...snapshot } };
  }
  // All logs agree at index 0: a message that starts there is a heartbeat, and carries the round of reads.
  return { progress, appends: [{ to, prevIndex: 0, count: 0 }], chunk: null };
}

/**
 * Starts to send the latest checkpoint to the follower, as soon as it responds. A transfer in progress goes on as long
 * as the log still has the entries that follow its checkpoint.
 */
function startSnapshotIfNeeded(
  { log, snapshots: { checkpoint } }: RaftContext,
  oldProgress: Progress,
): Progress {
  const { state, snapshot, active } = oldProgress;
  const isCurrent = snapshot !== null && snapshot.checkpoint.index >= log.base.index;
  if (state === 'snapshot' && (isCurrent || !active)) return oldProgress;
  invariant(
    checkpoint !== null && checkpoint.index >= log.base.index,
    'a durable checkpoint replaces the truncated entries',
    () => ({ checkpoint: checkpoint?.index, base: log.base.index }),
  );
  const progress = enterState('snapshot', oldProgress, oldProgress.next);
  if (active) progress.snapshot = { checkpoint, after: null };
  return progress;
}

/**
 * Returns a follower's grace after a quorum check: how many more checks it may miss before the leader abandons its
 * snapshot transfer. A missed check lowers the grace by one. A response renews it if the follower is behind the latest
 * checkpoint, and otherwise ends it. The grace exists because one chunk on a slow link, or the installation of a
 * snapshot, can take longer than a check.
 */
export function graceAfterCheck({ settings, snapshots }: RaftContext, progress: Progress): number {
  if (!progress.active) return Math.max(0, progress.grace - 1);
  return progress.match < (snapshots.checkpoint?.index ?? 0) ? settings.graceChecks : 0;
}

/**
 * Updates a follower's progress from its response to a chunk. A response about another snapshot only shows that it is
 * alive.
 */
export function applySnapshotResponse(
  context: RaftContext,
  oldProgress: Progress,
  response: SnapshotResponse,
): Progress {
  const ackedRound = Math.max(oldProgress.ackedRound, response.round);
  if (response.done) return applyMatch(context.log, oldProgress, response.index, ackedRound);
  const progress = copyProgress(oldProgress);
  progress.active = true;
  progress.ackedRound = ackedRound;
  const { snapshot } = oldProgress;
  const isForCurrentSnapshot =
    snapshot !== null &&
    snapshot.checkpoint.index === response.index &&
    snapshot.checkpoint.term === response.snapshotTerm;
  // The leader sends no chunk for a repeated response. Otherwise each copy of it would lead to another chunk, and so to
  // another response.
  if (!isForCurrentSnapshot || snapshot.after === response.next) return progress;
  progress.snapshot = { checkpoint: snapshot.checkpoint, after: response.next };
  progress.paused = false;
  return progress;
}

/** Whether the follower is receiving a snapshot. */
export function isSendingSnapshot({ progress }: RaftContext, to: string): boolean {
  return Object.hasOwn(progress, to) && progress[to]?.snapshot !== null;
}

/**
 * Restarts a transfer after the disk has replaced the checkpoint that the follower was receiving. The leader starts
 * again with its latest checkpoint. If that is still the replaced one, the leader pauses until `checkpoint.durable`
 * reports the new one.
 */
export function restartSnapshot({ snapshots: { checkpoint } }: RaftContext, oldProgress: Progress): Progress {
  const { snapshot } = oldProgress;
  invariant(
    snapshot !== null && checkpoint !== null,
    'a snapshot is sent from a durable checkpoint',
    () => oldProgress,
  );
  const progress = copyProgress(oldProgress);
  progress.snapshot = { checkpoint, after: null };
  progress.paused = checkpoint.index === snapshot.checkpoint.index;
  return progress;
}

/** Returns the followers whose snapshot transfer has ended between the old progress and the new one. */
export function endedSnapshots(
  oldProgress: RaftContext['progress'],
  newProgress: RaftContext['progress'],
): readonly string[] {
  return Object.keys(oldProgress).filter(
    (peer) => oldProgress[peer]?.snapshot && !newProgress[peer]?.snapshot,
  );
}

export function sendChunks(context: RaftContext): readonly RaftEffect[] {
  const { term, reads, decided } = context;
  const { chunks, ended } = decided;
  if (chunks.length === 0 && ended.length === 0) return NO_EFFECTS;
  const round = pendingRound(reads);
  return [
    ...ended.map((to) => ({ type: 'snapshot.end', to }) as const),
    ...chunks.map((chunk) => ({ type: 'snapshot.send', ...chunk, term, round }) as const),
  ];
}

const NO_EFFECTS: readonly RaftEffect[] = [];

/** Ends all snapshot transfers, when this node stops leading. */
export function endSnapshots({ progress }: RaftContext): readonly RaftEffect[] {
  return endedSnapshots(progress, {}).map((to) => ({ type: 'snapshot.end', to }));
}
