import type { JsonEvent } from '../../../../machines/operations.ts';
import { hash } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { plainText } from '../model/values.ts';
import type { Cause, Edit } from './cause.ts';
import type { Diagnostics } from './result.ts';

/**
 * In `actorum sim`, every write of an actor carries its trigger. Clients cannot observe when timers fire or invocations
 * finish, so the checker would otherwise have to search for the order of the steps.
 */

/** Describes what triggered a step. This is the parsed form of `ActorChange.cause`. */
export type RecordedCause = {
  readonly type: (Cause | Edit)['type'];
  /** Identifies the timer, invocation or message that triggered the step. */
  readonly key?: string | null;
  /** The invocations whose results the step has taken before that of `key`. */
  readonly earlierKeys?: readonly string[];
  /** The event that was delivered to the machine. */
  readonly event?: JsonEvent;
  /** The hash of the actor's row before the step. */
  readonly before: number;
  readonly failure?: string;
};

/**
 * Encodes a step's trigger as a JSON `RecordedCause`.
 * @param before the actor's row before the step
 * @param earlier the results that share this step's save
 */
export function encodeCause(
  cause: Cause | Edit,
  before: ActorRow | null,
  { event, failure }: Diagnostics,
  earlier?: readonly { readonly from: string | null }[],
): string {
  const key =
    'key' in cause
      ? cause.key
      : 'from' in cause
        ? cause.from
        : 'message' in cause
          ? cause.message.id
          : undefined;
  const earlierKeys = earlier?.map(({ from }) => from);
  return plainText({
    type: cause.type,
    key,
    earlierKeys,
    event,
    before: hashRow(before),
    failure: failure?.text,
  });
}

export function hashRow(row: ActorRow | null): number {
  return row === null ? 0 : hash(hash(0, row.view), row.details);
}
