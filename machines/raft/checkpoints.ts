import type { EventOf } from '../chart.ts';
import { decide, type Progress, type RaftContext, type Snapshots } from './context.ts';
import type { RaftEffect, RaftEvent } from './events.ts';
import { compact, entryAt, evict, type Log, lastIndex, termAt } from './log.ts';
import { membershipAt, sinceBase } from './membership.ts';
import type { Checkpoint } from './types.ts';

/**
 * Checkpoints and log compaction (paper section 7, thesis section 5.1). Every node takes its own checkpoints,
 * whatever its role. They are written in the background. When one is durable, the node truncates the beginning of its
 * log.
 */

type ContextPatch = Partial<RaftContext>;
const NO_EFFECTS: readonly RaftEffect[] = [];

/** The log may grow to this share of the state's size before a checkpoint (thesis section 5.1.2). */
const LOG_SHARE = 1 / 4;

/** Limits the number of retained entries, because each one takes a few bytes of memory even after it is evicted. */
const MAX_RETAINED_ENTRIES = 1_000_000;

/**
 * The factor by which the size of the state lengthens the interval between checkpoints; at least 1. Scattered writes
 * make a checkpoint rewrite much of the state, so a fixed interval would make each write cost more as the state grows.
 */
export function intervalFactor({ settings, snapshots }: Pick<RaftContext, 'settings' | 'snapshots'>): number {
  return Math.max(1, (LOG_SHARE * snapshots.stateBytes) / settings.checkpointBytes);
}

/** The length of the log from the latest checkpoint to `index`, in multiples of the interval of a small state. */
export function countIntervals(
  { checkpointEntries, checkpointBytes }: RaftContext['settings'],
  { checkpoint, appliedBytes }: Snapshots,
  index: number,
): number {
  const entries = index - (checkpoint === null ? 0 : checkpoint.index);
  return entries <= 0 ? 0 : Math.max(entries / checkpointEntries, appliedBytes / checkpointBytes);
}

/** Whether enough was applied since the latest checkpoint. Only one checkpoint is written at a time. */
function isCheckpointDue(
  settings: RaftContext['settings'],
  snapshots: Snapshots,
  commitIndex: number,
): boolean {
  if (snapshots.checkpointing !== null) return false;
  const intervals = countIntervals(settings, snapshots, commitIndex);
  return snapshots.isRequested ? intervals > 0 : intervals >= intervalFactor({ settings, snapshots });
}

/** The checkpoint of the state at `index`. */
function checkpointAt(log: Log, memberships: RaftContext['memberships'], index: number): Checkpoint {
  return { index, term: termAt(log, index), membership: membershipAt(memberships, index) };
}

/**
 * Starts a checkpoint if one is due after the log up to `commitIndex` is applied.
 * @returns the checkpoint to take as `due`; null for none
 */
export function planCheckpoint(
  context: RaftContext,
  log: Log,
  memberships: RaftContext['memberships'],
  commitIndex: number,
): { readonly snapshots: Snapshots; readonly due: Checkpoint | null } {
  const snapshotsAfterApply = addAppliedBytes(context, commitIndex, log);
  if (!isCheckpointDue(context.settings, snapshotsAfterApply, commitIndex))
    return { snapshots: snapshotsAfterApply, due: null };
  const due = checkpointAt(log, memberships, commitIndex);
  return {
    snapshots: { ...snapshotsAfterApply, checkpointing: due, appliedBytes: 0, isRequested: false },
    due,
  };
}

/** Counts the bytes of the entries that are applied next, up to `through`. */
export function addAppliedBytes(context: RaftContext, through: number, log = context.log): Snapshots {
  const { snapshots, commitIndex } = context;
  let bytes = 0;
  for (let index = commitIndex + 1; index <= through; index += 1) bytes += entryAt(log, index).bytes;
  if (bytes === 0) return snapshots;
  const { checkpoint, checkpointing, stateBytes, isRequested, incoming, discardedFor, recovering } =
    snapshots;
  const appliedBytes = snapshots.appliedBytes + bytes;
  return {
    checkpoint,
    checkpointing,
    stateBytes,
    appliedBytes,
    isRequested,
    incoming,
    discardedFor,
    recovering,
  };
}

/**
 * Starts a checkpoint, however little was applied since the last one. That needs no leader. If nothing was applied, or a
 * checkpoint is being written, the next one is due as soon as possible.
 */
export function hastenCheckpoint(context: RaftContext): ContextPatch {
  const { log, memberships, commitIndex } = context;
  const requested = { ...context, snapshots: { ...context.snapshots, isRequested: true } };
  const { snapshots, due } = planCheckpoint(requested, log, memberships, commitIndex);
  return { snapshots, decided: decide({ checkpoint: due }) };
}

/** Gives up the pending checkpoint, and makes the next one due. */
export function retryCheckpoint({ snapshots }: RaftContext): ContextPatch {
  return { snapshots: { ...snapshots, checkpointing: null, isRequested: true } };
}

export function takeCheckpoint({ decided: { checkpoint } }: RaftContext): readonly RaftEffect[] {
  return checkpoint === null ? NO_EFFECTS : [{ type: 'checkpoint', checkpoint }];
}

/** Whether this is the checkpoint that is being written. */
export function isAwaited(
  { snapshots: { checkpointing } }: RaftContext,
  event: EventOf<RaftEvent, 'checkpoint.durable' | 'checkpoint.skipped'>,
): boolean {
  return checkpointing !== null && checkpointing.index === event.index;
}

/** Truncates the log before a checkpoint that has become durable, except for the entries that followers may need. */
export function compactLog(
  context: RaftContext,
  event: EventOf<RaftEvent, 'checkpoint.durable'>,
): ContextPatch {
  const { log, memberships, snapshots, settings } = context;
  const { checkpointing } = snapshots;
  const tailStart = findTailStart(log, event.index, settings.trailingEntries, settings.checkpointBytes);
  const through = compactionPoint(context, event, tailStart);
  const retained = compact(log, through);
  const isCompacted = through > log.base.index;
  return {
    snapshots: {
      ...snapshots,
      checkpoint: checkpointing,
      checkpointing: null,
      stateBytes: event.stateBytes ?? 0,
    },
    log: event.freeBytes === undefined ? retained : evict(retained, tailStart - 1),
    memberships: isCompacted ? sinceBase(memberships, through) : memberships,
    decided: decide({ compactThrough: isCompacted ? through : 0 }),
  };
}

export function persistCompaction({ log, decided }: RaftContext): readonly RaftEffect[] {
  const { compactThrough } = decided;
  return compactThrough === 0 ? [] : [{ type: 'compact', through: compactThrough, term: log.base.term }];
}

/**
 * The last entry to truncate when there is a checkpoint at `index`. A tail before it stays, so that a follower that
 * is slightly behind needs no snapshot. A leader also keeps each follower's backlog while it is smaller than the
 * snapshot that would replace it, and both disks have room. That of a follower that responds, or is receiving a
 * snapshot, may reach `retainedBytes` with any state. For a checkpoint at 100 and a follower with 70 entries:
 *
 *     1 … 70       71 … 90            91 … 100    101 …
 *     truncated    for the follower   tail        not in the checkpoint
 *                  only on disk
 */
function compactionPoint(
  { log, settings: { retainedBytes, backlogShare }, progress }: RaftContext,
  event: EventOf<RaftEvent, 'checkpoint.durable'>,
  tailStart: number,
): number {
  const { index, stateBytes = 0, freeBytes = retainedBytes, freeBytesByPeer = {} } = event;
  let firstRetained = tailStart;
  for (const [peer, follower] of Object.entries(progress)) {
    const firstMissing = findBacklogStart(log, follower);
    if (firstMissing >= firstRetained) continue;
    const isCatchingUp = follower.active || follower.wasActive || follower.snapshot !== null;
    const peerBytes = Object.hasOwn(freeBytesByPeer, peer) ? freeBytesByPeer[peer]! : freeBytes;
    const usefulBytes = Math.min(backlogShare * stateBytes, peerBytes);
    const maxBytes = Math.min(freeBytes, Math.max(usefulBytes, isCatchingUp ? retainedBytes : 0));
    if (firstMissing >= findTailStart(log, index, MAX_RETAINED_ENTRIES, maxBytes))
      firstRetained = firstMissing;
  }
  return firstRetained - 1;
}

/**
 * The first entry that a follower needs. One that has not responded to this leader, such as the previous leader during
 * its reboot, may need any entry, unless the log has been truncated beyond the point of the election.
 */
function findBacklogStart(log: Log, { snapshot, match, next }: Progress): number {
  if (snapshot !== null) return snapshot.checkpoint.index + 1;
  return match === 0 ? Math.min(next, log.base.index + 1) : match + 1;
}

/** The first entry of the longest tail that ends at `through` within both limits. */
function findTailStart(log: Log, through: number, maxEntries: number, maxBytes: number): number {
  const lowestIndex = Math.max(log.base.index, through - maxEntries) + 1;
  let from = Math.min(through, lastIndex(log)) + 1;
  let bytes = 0;
  while (from > lowestIndex) {
    const entry = entryAt(log, from - 1);
    bytes += entry.bytes;
    if (bytes > maxBytes) break;
    from -= 1;
  }
  return from;
}
