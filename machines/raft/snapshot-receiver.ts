import { addAppliedBytes } from './checkpoints.ts';
import { decide, type RaftContext } from './context.ts';
import type { RaftEffect, SnapshotRequest } from './events.ts';
import { followLeader } from './following.ts';
import { emptyLog, type LogBase, lastIndex, termAt } from './log.ts';
import { clusterAt } from './membership.ts';
import type { Checkpoint, IncomingSnapshot } from './types.ts';

/**
 * This file has the follower's side of InstallSnapshot (paper figure 13). Chunks are addressed by key, not by offset,
 * and are durable before the follower acknowledges them. So it can continue after a restart. With a new leader the
 * transfer starts again, because after a rolling upgrade two nodes may divide the same state into different items. The
 * steps of the figure are:
 *
 * - 1: `terms.ts` rejects messages of earlier terms.
 * - 2 to 5: a first chunk starts a new snapshot and replaces an earlier one; the others follow it.
 * - 6: if the log has the last entry of the snapshot, the follower keeps its log, and commits up to that entry.
 * - 7 and 8: otherwise the snapshot replaces the log and the applied state.
 */

type ContextPatch = Partial<RaftContext>;

/**
 * Whether this node already has everything in the snapshot: it is committed, or the log has its last entry, and so
 * all entries before it (figure 13, step 6).
 */
export function holdsSnapshot(context: RaftContext, { checkpoint }: SnapshotRequest): boolean {
  return holdsEntry(context, checkpoint);
}

function holdsEntry({ log, commitIndex }: RaftContext, { index, term }: LogBase): boolean {
  return index <= commitIndex || (index <= lastIndex(log) && termAt(log, index) === term);
}

/**
 * Whether this node may discard its log and its state to make room for the snapshot, after it has handled this chunk.
 * It must then restart with its term, its vote and its chunks, and follow the rule of `discard.ts`.
 */
export function mayDiscardState(context: RaftContext, event: SnapshotRequest): boolean {
  const { term, log, snapshots } = context;
  const isReceiving =
    snapshots.incoming !== null && isSameSnapshot(snapshots.incoming, event.checkpoint, term);
  // After a discard for this snapshot, a late message may bring a few entries. They are not worth another restart.
  const isRepeated = snapshots.discardedFor?.index === event.checkpoint.index;
  const hasOldState = snapshots.checkpoint !== null || (lastIndex(log) > 0 && !isRepeated);
  return event.term === term && isReceiving && hasOldState && !holdsSnapshot(context, event);
}

/**
 * Whether this is the snapshot's last chunk, and the node can install it now. It cannot while it is still writing a
 * checkpoint of the state that the snapshot replaces. The leader then repeats the chunk.
 */
export function completesSnapshot(context: RaftContext, event: SnapshotRequest): boolean {
  return event.next === null && context.snapshots.checkpointing === null && isExpectedChunk(context, event);
}

/** Whether this is the next chunk, and not the last one. */
export function extendsSnapshot(context: RaftContext, event: SnapshotRequest): boolean {
  return event.next !== null && isExpectedChunk(context, event);
}

/**
 * Whether this is the chunk that the follower needs next. During a transfer, it accepts the first chunk of another
 * snapshot only if that snapshot is newer, or comes from a new leader. So a delayed chunk of an abandoned snapshot
 * cannot replace the current one.
 */
function isExpectedChunk({ snapshots, term }: RaftContext, { checkpoint, after }: SnapshotRequest): boolean {
  const { incoming } = snapshots;
  if (incoming === null) return after === null;
  if (isSameSnapshot(incoming, checkpoint, term)) return after === incoming.after;
  return after === null && (checkpoint.index > incoming.index || term > incoming.leaderTerm);
}

function isSameSnapshot(
  incoming: IncomingSnapshot,
  { index, term }: Checkpoint,
  leaderTerm: number,
): boolean {
  return incoming.index === index && incoming.term === term && incoming.leaderTerm === leaderTerm;
}

/**
 * Handles a snapshot whose entries this node already has. The node keeps its log, and advances its commit index to the
 * snapshot's index, because a snapshot contains only committed entries.
 */
export function commitThroughSnapshot(context: RaftContext, event: SnapshotRequest): ContextPatch {
  const { commitIndex } = context;
  const newCommitIndex = Math.max(commitIndex, event.checkpoint.index);
  return {
    ...followLeader(context, event),
    commitIndex: newCommitIndex,
    snapshots: addAppliedBytes(context, newCommitIndex),
    decided: decide({
      applyFrom: newCommitIndex > commitIndex ? commitIndex + 1 : 0,
      isNewLeader: context.leader !== event.from,
    }),
  };
}

/**
 * Whether the disk has chunks of a snapshot that will never be completed: the term of its leader is over, or the log
 * has caught up with it. A node with an empty log keeps the chunks anyway. They are its only evidence that the cluster
 * is not new, and keep it from voting in a first election.
 */
export function hasUselessChunks(context: RaftContext): boolean {
  const { term, log, snapshots } = context;
  const { incoming } = snapshots;
  if (incoming === null || lastIndex(log) === 0) return false;
  return incoming.leaderTerm < term || holdsEntry(context, incoming);
}

/** Forgets the snapshot that this node was receiving. */
export function abandonSnapshot({ snapshots }: RaftContext): ContextPatch {
  return { snapshots: { ...snapshots, incoming: null } };
}

/** Accepts a snapshot chunk, and records its last key as the point after which the transfer continues. */
export function takeChunk(context: RaftContext, event: SnapshotRequest): ContextPatch {
  const { index, term } = event.checkpoint;
  return {
    ...followLeader(context, event),
    snapshots: {
      ...context.snapshots,
      incoming: { index, term, after: event.next, leaderTerm: context.term },
    },
  };
}

/**
 * Installs a complete snapshot: it becomes this node's checkpoint, and the log is empty and starts after it (figure 13,
 * steps 7 and 8).
 */
export function installSnapshot(context: RaftContext, event: SnapshotRequest): ContextPatch {
  const { checkpoint } = event;
  const { index, term, membership } = checkpoint;
  return {
    ...followLeader(context, event),
    ...clusterAt(context.settings.id, index, membership),
    log: emptyLog({ index, term }),
    commitIndex: index,
    snapshots: {
      ...context.snapshots,
      checkpoint,
      checkpointing: null,
      stateBytes: 0,
      appliedBytes: 0,
      isRequested: false,
      incoming: null,
    },
  };
}

/** Writes the chunk to disk, beside the current state. */
export function stageChunk(
  _context: RaftContext,
  { checkpoint, after, items, next }: SnapshotRequest,
): readonly RaftEffect[] {
  return [{ type: 'snapshot.stage', checkpoint, after, items, next }];
}

/** Writes the last chunk, and then replaces log and state by the snapshot. */
export function persistSnapshot(context: RaftContext, event: SnapshotRequest): readonly RaftEffect[] {
  return [...stageChunk(context, event), { type: 'snapshot.install', checkpoint: event.checkpoint }];
}

export function restoreState(_context: RaftContext, { checkpoint }: SnapshotRequest): readonly RaftEffect[] {
  return [{ type: 'state.restore', checkpoint }];
}

/** Tells the leader that this node has the whole snapshot. */
export function acknowledgeSnapshot(context: RaftContext, event: SnapshotRequest): readonly RaftEffect[] {
  return [respond(context, event, null, true)];
}

/** Asks the leader for the next chunk, by naming the last key that this node has received of this snapshot. */
export function askForChunk(context: RaftContext, event: SnapshotRequest): readonly RaftEffect[] {
  const { incoming } = context.snapshots;
  const isReceiving = incoming !== null && isSameSnapshot(incoming, event.checkpoint, context.term);
  return [respond(context, event, isReceiving ? incoming.after : null, false)];
}

function respond(
  { term, snapshots: { recovering } }: RaftContext,
  { from, checkpoint, round }: SnapshotRequest,
  next: string | null,
  done: boolean,
): RaftEffect {
  const { index, term: snapshotTerm } = checkpoint;
  const message = { type: 'snapshot.response', term, index, snapshotTerm, next, done, round } as const;
  return { type: 'send', to: from, message: recovering === 0 ? message : { ...message, recovering } };
}
