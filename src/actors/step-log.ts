import type { ActorChange, ActorRow } from '../../machines/durable/changes.ts';
import { type CommitOperation, decodeChange } from '../../machines/durable/encoding.ts';
import type { JsonEvent } from '../../machines/operations.ts';
import { hash } from '../util/hash.ts';
import type { Cause, Edit, StepResult } from './step.ts';
import { plainText } from './values.ts';

/**
 * In `actorum sim` and `actorum test`, the cluster keeps every change with its cause in a step log. Clients cannot see
 * when timers fire and invocations end. The step log gives the checker the order of all steps, so it need not search.
 */

/** A committed change, with its `RecordedCause` as JSON. */
export type StepLogEntry = {
  readonly index: number;
  readonly change: ActorChange & { readonly cause: string };
};

/** The answer to a `StepLogOperation`. */
export type StepLogPage = {
  /** The entries, for `decodeStepLogEntry`. */
  readonly entries: readonly string[];
  /** The page has all entries up to this index. */
  readonly through: number;
  /** The wall clock of the node that took the request. */
  readonly nowMs: number;
};

/** The `cause` of a change, parsed. */
export type RecordedCause = {
  readonly type: (Cause | Edit)['type'];
  /** The key of the timer or the invocation, or the id of the message. */
  readonly key?: string | null;
  /** The event that the machine got. */
  readonly event?: JsonEvent;
  /** The hash of the row on which the step ran. */
  readonly before: number;
  readonly failure?: string;
};

export function decodeStepLogEntry(text: string): StepLogEntry {
  const [index, op] = JSON.parse(text) as readonly [number, CommitOperation];
  return { index, change: decodeChange(op) as StepLogEntry['change'] };
}

/** Encodes a `RecordedCause` as JSON. @param before the row on which the step ran */
export function encodeCause(
  cause: Cause | Edit,
  before: ActorRow | null,
  { event, failure }: StepResult,
): string {
  const key =
    'key' in cause
      ? cause.key
      : 'from' in cause
        ? cause.from
        : 'message' in cause
          ? cause.message.id
          : undefined;
  return plainText({ type: cause.type, key, event, before: hashRow(before), failure: failure?.text });
}

export function hashRow(row: ActorRow | null): number {
  return row === null ? 0 : hash(hash(0, row.view), row.details);
}
