import { toJson } from '../../../machines/util/index.ts';
import { hash } from '../../core/util/index.ts';
import type { ActorRow, ActorSummary, StoredStep } from './actor-changes.ts';

/** What the Raft store and the PostgreSQL store both keep about an actor, and the index keys that both use. */

/** A committed actor. */
export type StoredActor = {
  readonly row: ActorRow;
  /** The index of its latest step. */
  readonly index: number;
  /** When it entered its state value, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The steps of an actor are numbered from 0. Its history holds those with `firstStep <= number < nextStep`. */
  readonly firstStep: number;
  readonly nextStep: number;
};

/** A step in the history of an actor, and the index at which it was committed. */
export type HistoryEntry = { readonly index: number; readonly step: StoredStep };

/** The view of a deleted actor, in streams and in the responses to repeated requests. */
export const DELETED_VIEW = toJson({ value: null, status: 'stopped', context: null, output: null });

export const TIME_DIGITS = 16;

/** A time as a text of fixed length, so that such texts sort by time. It is rounded up to whole milliseconds. */
export function timeField(ms: number): string {
  return String(Math.min(Math.max(0, Math.ceil(ms)), Number.MAX_SAFE_INTEGER)).padStart(TIME_DIGITS, '0');
}

/** A short name for a group: the actors of one type that have the same summary. */
export function groupKey(type: string, { status, value, version, stamp, isRetrying }: ActorSummary): string {
  const text = `${type}${status} ${value} ${version}${stamp}${isRetrying ? ' retrying' : ''}`;
  return `${hash(0, text).toString(36)}.${hash(text.length, text).toString(36)}`;
}

/** Reports whether two actors of a type are in the same group. A summary is missing if its actor does not exist. */
export function isSameSummary(a?: ActorSummary | null, b?: ActorSummary | null): boolean {
  return (
    a?.value === b?.value &&
    a?.status === b?.status &&
    a?.version === b?.version &&
    a?.stamp === b?.stamp &&
    a?.isRetrying === b?.isRetrying
  );
}
