import type { ActorChange, ActorRow } from '../../../machines/durable/changes.ts';
import { type CommitOperation, decodeChange } from '../../../machines/durable/encoding.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import { hash } from '../../util/hash.ts';
import { plainText } from '../model/values.ts';
import type { Diagnostics } from './result.ts';
import type { Cause, Edit } from './step.ts';

/**
 * In `actorum sim` and `actorum test`, the cluster records every actor write and its trigger in a step log. Clients
 * cannot observe when timers fire or invocations finish, so without this log the checker would have to search for the
 * order of the steps.
 */

/** One committed write in the step log. `change.cause` is a JSON-encoded `RecordedCause`. */
export type StepLogEntry = {
  readonly index: number;
  readonly change: ActorChange & { readonly cause: string };
};

/** The response to a `StepLogOperation`: one page of the step log. */
export type StepLogPage = {
  /** The encoded entries. Decode them with `decodeStepLogEntry`. */
  readonly entries: readonly string[];
  /** The commit index up to which this page is complete. */
  readonly through: number;
  /** The wall-clock time on the node that served the request. */
  readonly nowMs: number;
};

/** Describes what triggered a step. This is the parsed form of `ActorChange.cause`. */
export type RecordedCause = {
  readonly type: (Cause | Edit)['type'];
  /** Identifies the timer, invocation or message that triggered the step. */
  readonly key?: string | null;
  /** The event that was delivered to the machine. */
  readonly event?: JsonEvent;
  /** The hash of the actor's row before the step. */
  readonly before: number;
  readonly failure?: string;
};

export function decodeStepLogEntry(text: string): StepLogEntry {
  const [index, op] = JSON.parse(text) as readonly [number, CommitOperation];
  return { index, change: decodeChange(op) as StepLogEntry['change'] };
}

/**
 * Encodes a step's trigger as a JSON `RecordedCause`.
 * @param before the actor's row before the step
 */
export function encodeCause(
  cause: Cause | Edit,
  before: ActorRow | null,
  { event, failure }: Diagnostics,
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
