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

/**
 * How much log a leader keeps for a follower that is down: one entry for every `itemsPerEntry` items of the state, and
 * at most `retainedShare` of `retainedBytes`. Sending that log is much cheaper than sending a snapshot. The limit grows
 * with the state, because the snapshot of a small state is cheap anyway.
 */
const OFFLINE_FOLLOWER_RETENTION = { itemsPerEntry: 20, retainedShare: 1 / 4 } as const;

/** Limits the number of retained entries, because each one takes a few bytes of memory even after it is evicted. */
const MAX_RETAINED_ENTRIES = 1_000_000;

/** Whether enough was applied since the latest checkpoint. Only one checkpoint is written at a time. */
function isCheckpointDue(
  settings: RaftContext['settings'],
  { checkpoint, checkpointing, appliedBytes }: Snapshots,
  commitIndex: number,
): boolean {
  if (checkpointing !== null) return false;
  const entries = commitIndex - (checkpoint === null ? 0 : checkpoint.index);
  return entries > 0 && (entries >= settings.checkpointEntries || appliedBytes >= settings.checkpointBytes);
}

/** The checkpoint of the state at `index`. */
function checkpointAt(log: Log, memberships: RaftContext['memberships'], index: number): Checkpoint {
  return { index, term: termAt(log, index), membership: membershipAt(memberships, index) };
}

function beginCheckpoint(
  { checkpoint, incoming, recovering }: Snapshots,
  checkpointing: Checkpoint,
): Snapshots {
  return { checkpoint, checkpointing, appliedBytes: 0, incoming, recovering };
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
  return { snapshots: beginCheckpoint(snapshotsAfterApply, due), due };
}

/** Counts the bytes of the entries that are applied next, up to `through`. */
export function addAppliedBytes(context: RaftContext, through: number, log = context.log): Snapshots {
  const { snapshots, commitIndex } = context;
  let bytes = 0;
  for (let index = commitIndex + 1; index <= through; index += 1) bytes += entryAt(log, index).bytes;
  if (bytes === 0) return snapshots;
  const { checkpoint, checkpointing, appliedBytes, incoming, recovering } = snapshots;
  return { checkpoint, checkpointing, appliedBytes: appliedBytes + bytes, incoming, recovering };
}

/** Makes the next checkpoint due, however little was applied since the last one. */
export function hastenCheckpoint({ settings, snapshots }: RaftContext): ContextPatch {
  const appliedBytes = Math.max(snapshots.appliedBytes, settings.checkpointBytes);
  return { snapshots: { ...snapshots, appliedBytes } };
}

/** Gives up the pending checkpoint, and makes the next one due. */
export function retryCheckpoint(context: RaftContext): ContextPatch {
  return hastenCheckpoint({ ...context, snapshots: { ...context.snapshots, checkpointing: null } });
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
    snapshots: { ...snapshots, checkpoint: checkpointing, checkpointing: null },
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
 * is slightly behind needs no snapshot. A leader also keeps, within limits, what its followers need: the
 * entries after their match index, or after the snapshot that they are receiving. For a checkpoint at 100 and a
 * follower with 70 entries:
 *
 *     1 … 70       71 … 90            91 … 100    101 …
 *     truncated    for the follower   tail        not in the checkpoint
 *                  only on disk
 */
function compactionPoint(
  { log, settings, progress }: RaftContext,
  event: EventOf<RaftEvent, 'checkpoint.durable'>,
  tailStart: number,
): number {
  const { index, items = 0, isFreeingSpace = false, freeBytes = settings.retainedBytes } = event;
  const retainedBytes = Math.min(settings.retainedBytes, freeBytes);
  let firstRetained = tailStart;
  for (const { active, wasActive, grace, match, snapshot } of Object.values(progress)) {
    const firstMissing = (snapshot === null ? match : snapshot.checkpoint.index) + 1;
    if (firstMissing >= firstRetained) continue;
    // A backlog has the data that is being freed. A follower would store all of it again during the replay.
    const hasGrace = grace > 0 && (!isFreeingSpace || wasActive || snapshot !== null);
    if (isFreeingSpace && !active && !hasGrace) continue;
    const lowestRetainable =
      active || hasGrace
        ? findTailStart(log, index, MAX_RETAINED_ENTRIES, retainedBytes)
        : findTailStart(
            log,
            index,
            Math.floor(items / OFFLINE_FOLLOWER_RETENTION.itemsPerEntry),
            OFFLINE_FOLLOWER_RETENTION.retainedShare * retainedBytes,
          );
    if (firstMissing >= lowestRetainable) firstRetained = firstMissing;
  }
  return firstRetained - 1;
}

/**
 * How many more checks of the quorum a follower may miss before it counts as down. One message
 * on a slow link, or the installation of a snapshot, can take longer than a check. Without this grace, each such pause
 * would restart the transfer. A follower that was up to date gets none.
 */
export function graceAfterCheck({ settings, snapshots }: RaftContext, progress: Progress): number {
  if (!progress.active) return Math.max(0, progress.grace - 1);
  return progress.match < (snapshots.checkpoint?.index ?? 0) ? settings.graceChecks : 0;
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
