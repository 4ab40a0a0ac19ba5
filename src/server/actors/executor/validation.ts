import type { AnyEventObject } from 'xstate';
import { isFields } from '../../../core/wire/index.ts';
import { isReserved } from '../../../core/xstate/events.ts';
import type { ActorTypes } from '../model/actor-types.ts';
import { decodeField, type ValueText } from '../model/bodies.ts';
import { type Issue, validate, validateEvent } from '../model/schemas.ts';
import { Unstorable } from '../model/values.ts';

/** Validates events and inputs against a machine's schemas. Schemas are user code, so the executor runs it. */

/** A request to validate an event or an input for the actor `type/id`. */
export type ValidateCall = {
  readonly type: string;
  readonly id: string;
  readonly field: 'event' | 'input';
  /** The event or input. Null if the client has given no input. */
  readonly sent: ValueText | null;
};

export type Validation = Valid | { readonly issues: readonly Issue[] };

export type Valid = {
  /** The schema's output, encoded. Null if the machine has no schema for the value. */
  readonly text: string | null;
  /** Set if the event cannot create its actor, because the input schema rejects the default input `{ id }`. */
  readonly implicitIssues: readonly Issue[] | undefined;
};

export async function validateField(
  types: ActorTypes,
  { type, id, field, sent }: ValidateCall,
): Promise<Validation> {
  const { schemas, isExplicit = true } = types.get(type) ?? {};
  const { input, events } = schemas ?? {};
  const value = sent === null ? { id } : decodeField(types.codec, sent, field);
  const parsed =
    field === 'input'
      ? input && (await validate(input, value))
      : events && (await validateEvent(events, value as AnyEventObject));
  if (parsed?.issues !== undefined) return { issues: parsed.issues };
  const defaultInputResult =
    field === 'event' && input !== undefined && !isExplicit ? await validate(input, { id }) : undefined;
  if (parsed === undefined) return { text: null, implicitIssues: defaultInputResult?.issues };
  if (field === 'event' && !isClientEvent(parsed.value))
    return { issues: [{ path: ['type'], message: 'its schema returns no event that a client may send' }] };
  try {
    return {
      text: types.codec.encode(parsed.value, (path) => field + path),
      implicitIssues: defaultInputResult?.issues,
    };
  } catch (error) {
    if (!(error instanceof Unstorable)) throw error;
    return { issues: [{ path: [], message: error.message }] };
  }
}

/** Reports whether a value is an event that clients may send. Types that start with `xstate.` are mostly reserved. */
export function isClientEvent(event: unknown): event is AnyEventObject {
  if (!isFields(event) || typeof event.type !== 'string' || event.type === '') return false;
  return !isReserved(event.type);
}
