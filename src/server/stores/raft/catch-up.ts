import { bytesOf, type Progress, type RaftContext } from '../../../../machines/raft/index.ts';
import type { SnapshotProgress } from '../../../core/replica/raft/index.ts';
import { counted, formatBytes, formatNumber } from '../../../core/util/index.ts';

/** The progress of a follower that is more than a second behind its leader. */
export type CatchUp = {
  /** The size of the log entries that the follower still needs, not counting any snapshot. */
  readonly logBytes: number;
  /** How much of a snapshot the leader has sent; null while the follower receives log entries. */
  readonly snapshot: SnapshotProgress | null;
  /** The rate at which the follower receives data. Like the cluster's write rate below, it covers a few seconds. */
  readonly receivedBytesPerSecond: number;
  readonly writtenBytesPerSecond: number;
  /**
   * True if the follower receives less than the cluster writes, lags by nearly all the log that the leader may keep, or
   * needs one snapshot after another.
   */
  readonly isTooSlow: boolean;
};

/** How far one follower is behind, as measured by the leader. */
export type FollowerLag = {
  readonly id: string;
  /** The number of committed entries that the follower lacks. */
  readonly lagEntries: number;
  readonly catchUp: CatchUp | null;
};

type Sample = {
  readonly atMs: number;
  /** The log index after which the follower needs entries: its match index, or the index of the snapshot being sent. */
  readonly position: number;
  readonly isSnapshot: boolean;
  readonly writtenBytes: number;
  readonly logBytes: number;
  readonly snapshotBytes: number;
  /** The number of snapshots that the follower has begun since it fell behind. */
  readonly attempts: number;
};

/** The number of samples over which rates are averaged. A follower's rate is judged only once it has this many. */
const SAMPLES = 6;
/** A follower counts as too slow if it lags by this fraction of the log that the leader can retain. */
const RETAINED_SHARE = 0.8;
/** It also does after so many snapshots, because the leader's disk or heap may end each one before that. */
const MAX_ATTEMPTS = 2;

/** Runs on the leader, and measures how far each follower is behind and whether it is catching up. */
export class LagMeter {
  /** The total size of all log entries that this node has applied. */
  #writtenBytes = 0;
  #commitIndex = 0;
  #samples = new Map<string, readonly Sample[]>();

  countWritten(bytes: number): void {
    this.#writtenBytes += bytes;
  }

  /**
   * Takes a sample of each follower's lag. Call it about once a second.
   * @param reachable the followers that respond. Only these can count as catching up
   * @returns one entry per follower whose log this leader knows, or an empty list if this node is not the leader
   */
  measure(
    context: RaftContext,
    reachable: readonly string[],
    sentTo: (follower: string) => SnapshotProgress | null,
    nowMs: number,
  ): FollowerLag[] {
    const { log, commitIndex } = context;
    const earlier = this.#samples;
    const lags: FollowerLag[] = [];
    this.#samples = new Map();
    for (const [follower, progress] of Object.entries(context.progress)) {
      // A new leader begins with a match index of 0, whatever the follower has.
      const isUnanswered = progress.state === 'probing' && !earlier.has(follower);
      if (progress.match === 0 && (isUnanswered || !reachable.includes(follower))) continue;
      const lagEntries = Math.max(0, commitIndex - progress.match);
      if (progress.match >= this.#commitIndex || !reachable.includes(follower)) {
        lags.push({ id: follower, lagEntries, catchUp: null });
        continue;
      }
      const snapshot = progress.snapshot === null ? null : sentTo(follower);
      const position = positionOf(progress);
      const previous = earlier.get(follower)?.at(-1);
      const isNewSnapshot = progress.snapshot !== null && position !== previous?.position;
      const sample: Sample = {
        atMs: nowMs,
        position,
        isSnapshot: progress.snapshot !== null,
        writtenBytes: this.#writtenBytes,
        logBytes: bytesOf(log, Math.max(position, log.base.index) + 1, commitIndex),
        snapshotBytes: snapshot?.bytes ?? 0,
        attempts: (previous?.attempts ?? 0) + Number(isNewSnapshot),
      };
      const comparable = (earlier.get(follower) ?? []).filter((one) => isSameTransfer(one, sample));
      const samples = [...comparable, sample].slice(-SAMPLES);
      this.#samples.set(follower, samples);
      const rates = ratesOf(samples);
      const isTooSlow =
        rates.isTooSlow ||
        sample.attempts > MAX_ATTEMPTS ||
        sample.logBytes > RETAINED_SHARE * context.settings.retainedBytes;
      const catchUp = { ...rates, logBytes: sample.logBytes, snapshot, isTooSlow };
      lags.push({ id: follower, lagEntries, catchUp });
    }
    this.#commitIndex = commitIndex;
    return lags;
  }
}

function positionOf({ snapshot, match }: Progress): number {
  return snapshot === null ? match : snapshot.checkpoint.index;
}

function isSameTransfer(one: Sample, other: Sample): boolean {
  if (one.isSnapshot !== other.isSnapshot) return false;
  return !one.isSnapshot || one.position === other.position;
}

function ratesOf(samples: readonly Sample[]) {
  const [first, last] = [samples[0], samples.at(-1)] as [Sample, Sample];
  const seconds = Math.max(1, last.atMs - first.atMs) / 1000;
  const written = last.writtenBytes - first.writtenBytes;
  const received = last.isSnapshot
    ? last.snapshotBytes - first.snapshotBytes
    : written - (last.logBytes - first.logBytes);
  return {
    receivedBytesPerSecond: Math.round(Math.max(0, received) / seconds),
    writtenBytesPerSecond: Math.round(written / seconds),
    isTooSlow: samples.length === SAMPLES && received < written,
  };
}

/** Describes a follower's catch-up progress in one line, for the log and the web console. */
export function describeCatchUp(node: string, lagEntries: number, catchUp: CatchUp): string {
  const { snapshot, logBytes, isTooSlow, receivedBytesPerSecond, writtenBytesPerSecond } = catchUp;
  const state =
    snapshot === null
      ? `it lacks ${counted(lagEntries, 'entry', 'entries')} (${formatBytes(logBytes)})`
      : `it has ${formatNumber(snapshot.items)} of ${counted(snapshot.totalItems, 'item')} of a snapshot ` +
        `(${formatBytes(snapshot.bytes)}), and ${formatBytes(logBytes)} of log follow`;
  if (!isTooSlow) return `${node} is catching up: ${state}`;
  // Both rates are 0 in the first sample of a snapshot, because a rate needs two samples.
  const rates =
    receivedBytesPerSecond === 0 && writtenBytesPerSecond === 0
      ? ''
      : `it receives ${formatBytes(receivedBytesPerSecond)}/s, and the cluster writes ${formatBytes(writtenBytesPerSecond)}/s; `;
  return `${node} cannot catch up: ${rates}${state}. Give it a faster link or disk, or reduce the writes`;
}
