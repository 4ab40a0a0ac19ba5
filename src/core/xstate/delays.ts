import { describeNonNumber } from '../util/milliseconds.ts';
import { ACTIONS, decodeEvent } from './events.ts';

/** XState takes a delay that is not a number for none, and `NaN` for 0. Either would send the event too early. */

type Delayed = { readonly delay?: unknown; readonly event?: { readonly type?: unknown } };

/** Returns the error of a resolved `raise` or `sendTo` whose delay is invalid, or else null. An `after` is a `raise`. */
export function findActionDelayError(action: {
  readonly type: string;
  readonly params: unknown;
}): Error | null {
  if (action.type !== ACTIONS.raise && action.type !== ACTIONS.sendTo) return null;
  const { delay, event } = (action.params ?? {}) as Delayed;
  return findDelayError(delay, event?.type);
}

/** Returns an error unless the delay of an event is a number of milliseconds, or undefined. */
export function findDelayError(delay: unknown, eventType: unknown): Error | null {
  if (delay === undefined || (typeof delay === 'number' && !Number.isNaN(delay))) return null;
  const event = decodeEvent(String(eventType));
  const subject = event.kind === 'after' ? `the delay "${event.delay}"` : `the delay of ${String(eventType)}`;
  const { value, advice } = describeNonNumber(delay);
  return new TypeError(`${subject} is ${value}, but a delay is a number of milliseconds; ${advice}`);
}
