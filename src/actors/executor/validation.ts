import type { AnyEventObject } from 'xstate';
import { isFields } from '../../protocol/values.ts';
import type { ActorTypes } from '../actor-types.ts';
import { type Issue, validate, validateEvent } from '../schemas.ts';
import { Unstorable } from '../values.ts';

/** The executor's call `validate`, which runs the schemas of a machine. */

/** Asks to validate an event or an input, as `Codec` has encoded it. */
export type ValidateCall = {
  readonly type: string;
  readonly id: string;
  readonly field: 'event' | 'input';
  /** Null for an input that was left out. */
  readonly text: string | null;
};

export type Validation = {
  /** The parsed value, encoded; null if the machine has no schema for it, or if there are issues. */
  readonly text: string | null;
  readonly issues?: readonly Issue[];
  /** For an event: why the input `{ id }`, with which the event would create its actor, is invalid. */
  readonly implicitIssues?: readonly Issue[] | undefined;
};

export async function validateField(
  types: ActorTypes,
  { type, id, field, text }: ValidateCall,
): Promise<Validation> {
  const { schemas, isExplicit = true } = types.get(type) ?? {};
  const { input, events } = schemas ?? {};
  const value = text === null ? { id } : types.codec.decode(text);
  const parsed =
    field === 'input'
      ? input && (await validate(input, value))
      : events && (await validateEvent(events, value as AnyEventObject));
  if (parsed?.issues !== undefined) return { text: null, issues: parsed.issues };
  const implicit =
    field === 'event' && input !== undefined && !isExplicit ? await validate(input, { id }) : undefined;
  if (parsed === undefined) return { text: null, implicitIssues: implicit?.issues };
  if (field === 'event' && !isClientEvent(parsed.value))
    return {
      text: null,
      issues: [{ path: ['type'], message: 'its schema returns no event that a client may send' }],
    };
  try {
    return {
      text: types.codec.encode(parsed.value, (path) => field + path),
      implicitIssues: implicit?.issues,
    };
  } catch (error) {
    if (!(error instanceof Unstorable)) throw error;
    return { text: null, issues: [{ path: [], message: error.message }] };
  }
}

/** Reports whether a client may send this. XState raises the other `xstate.*` events itself. */
export function isClientEvent(event: unknown): event is AnyEventObject {
  if (!isFields(event) || typeof event.type !== 'string' || event.type === '') return false;
  return !event.type.startsWith('xstate.') || event.type === 'xstate.route';
}
