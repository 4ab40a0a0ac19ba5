import type { ProgressMark } from '../../../client/wire/progress.ts';
import type { ChildRecord, Invocation } from '../model/record.ts';
import type { SlotRequest } from '../model/sources.ts';
import type { PermitRequest } from './permits.ts';

/** What an owner keeps in memory for each unfinished invocation, and its place among those that wait. */

/** A waiting invocation stores this many characters of its concurrency key. */
const SHOWN_KEY_LENGTH = 200;

/** An actor that has unfinished invocations as of its latest commit. */
export type InvokingActor = {
  /** The index of the actor's latest committed step. */
  index: number;
  readonly name: string;
  readonly open: Map<string, OpenInvocation>;
  /** The number of commits that `follow` has seen. */
  commits: number;
};

export type OpenInvocation = SlotRequest & {
  readonly actor: InvokingActor;
  readonly child: ChildRecord;
  /** The invocation's latest progress record, which may not be committed yet. */
  invocation: Invocation;
  /**
   * The invocation's lifecycle phase:
   * - `waiting`: it is waiting for a concurrency slot, for its retry back-off, or to be restarted after crashes.
   * - `starting`: it has a slot, and will start once the attempt is committed.
   * - `running`: it has a slot and is running.
   * - `ended`: it has produced a result or was stopped.
   */
  phase: 'waiting' | 'starting' | 'running' | 'ended';
  /** Whether it waits for its permit. It waits for a slot only after that. */
  awaitsPermit: boolean;
  /**
   * Whether it has ended, and keeps its slot and permit until its result is committed. Otherwise a failover could
   * repeat it after a younger invocation has started.
   */
  keepsSlot: boolean;
  /** Whether its attempt counts against a rate, and the period of that start has not begun yet. */
  holdsStart: boolean;
  /** The number of the actor's latest commit that still had this invocation. */
  seenInCommit: number;
  /** The id of the running attempt. Each retry or restart is a new attempt. */
  attemptId: number | null;
  /** The mark of the running attempt's latest progress event, or null before the first. */
  mark: ProgressMark | null;
  /** The wall-clock time at which the latest attempt began. */
  beganMs: number;
  /** Whether a previous owner of the actor had already started this invocation. */
  readonly isInherited: boolean;
  /**
   * The number of units of the capacity of `Probation` that this invocation holds. It is nonzero only while the invocation is
   * suspected of crashing the process.
   */
  weight: number;
};

/** Whether a `concurrency` or a `rate` limits the invocation. One without a valid key only fails, so it takes no turn. */
export function isLimited({ source, keyProblem }: SlotRequest): boolean {
  return (source.concurrency ?? source.rate) !== undefined && keyProblem === undefined;
}

export function hasRate({ source, keyProblem }: SlotRequest): boolean {
  return source.rate !== undefined && keyProblem === undefined;
}

/**
 * Orders by age. Among invocations of the same millisecond, one that was interrupted is first. A retry joins the end
 * of the queue, so that failing invocations cannot starve all others.
 */
export function rankOf(open: OpenInvocation): number {
  const { invocation, isInherited } = open;
  return joinsEnd(open) ? invocation.retryMs! : invocation.sinceMs - (isInherited ? 0.5 : 0);
}

export function joinsEnd({ invocation }: OpenInvocation): boolean {
  return invocation.retryMs !== undefined;
}

export function buildPermitRequest(
  name: string,
  key: string,
  { source, concurrencyKey }: SlotRequest,
  place: Pick<PermitRequest, 'rank' | 'clock'>,
): PermitRequest {
  const { concurrency = Number.POSITIVE_INFINITY, rate } = source;
  return { name, key, counters: source.counters!, concurrencyKey, concurrency, rate, ...place };
}

export function showKey({ concurrencyKey }: SlotRequest): string | undefined {
  return concurrencyKey?.slice(0, SHOWN_KEY_LENGTH);
}

export function isSameAttempt(a: Invocation, b: Invocation): boolean {
  return a.epoch === b.epoch && a.attempts === b.attempts && a.isWaiting === b.isWaiting;
}
