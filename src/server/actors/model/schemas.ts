import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { UsageError } from '../../../core/util/index.ts';

/**
 * The `schemas` field of a machine's `setup`, used to validate client input. It accepts any Standard Schema, such as a
 * zod or valibot schema. XState 5 ignores this field; XState 6 uses the same format. See docs/access.md.
 *
 * @example
 * setup({ schemas: { events: { PAY: z.object({ amount: z.number().positive() }), SHIP: z.object({}) } } satisfies Schemas })
 */
export type Schemas = {
  readonly input?: StandardSchemaV1;
  /**
   * Either a single schema for all events, or one schema per event type that clients may send. A per-type schema does
   * not need to declare the `type` field.
   */
  readonly events?: StandardSchemaV1 | { readonly [type: string]: StandardSchemaV1 };
};

export type Issue = { readonly path: readonly (string | number)[]; readonly message: string };

/** The result of validation: either the parsed value to pass to the machine, or a list of issues. */
export type Validated =
  { readonly value: unknown; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** At most this many violations are reported. Each repeats the field names in its path. */
const MAX_ISSUES = 20;

export function isSchema(value: unknown): value is StandardSchemaV1 {
  return typeof (value as StandardSchemaV1 | undefined)?.['~standard']?.validate === 'function';
}

/**
 * Returns a machine's schemas, or null if none of them is a Standard Schema. This ignores the JSON Schemas that
 * Stately's editor writes to the same `schemas` field.
 * @throws UsageError if only some are Standard Schemas, since the others would silently go unchecked
 */
export function readSchemas(name: string, machine: AnyStateMachine): Schemas | null {
  const { input, events } = (machine.schemas ?? {}) as Schemas;
  const eventSchemas = isSchema(events)
    ? [['events', events] as const]
    : Object.entries(events ?? {}).map(([type, schema]) => [`events.${type}`, schema] as const);
  const allSchemas = input === undefined ? eventSchemas : [['input', input] as const, ...eventSchemas];
  if (!allSchemas.some(([, schema]) => isSchema(schema))) return null;
  const [invalidName] = allSchemas.find(([, schema]) => !isSchema(schema)) ?? [];
  if (invalidName === undefined) return { ...(input && { input }), ...(events && { events }) };
  throw new UsageError(
    `schemas.${invalidName} of ${name} is not a Standard Schema`,
    'write it with zod, valibot or the like',
  );
}

export async function validate(schema: StandardSchemaV1, value: unknown): Promise<Validated> {
  let result: StandardSchemaV1.Result<unknown>;
  try {
    result = await schema['~standard'].validate(value);
  } catch (error) {
    // Report only the error's name. The message may contain secrets, and the client has not been authorized yet.
    const name = error instanceof Error ? error.name : 'an error';
    return { issues: [{ path: [], message: `its schema throws ${name} for this value` }] };
  }
  if (result.issues === undefined) return result;
  const issues = result.issues.slice(0, MAX_ISSUES).map(({ message, path = [] }) => {
    const keys = Array.from(path, (part) => (typeof part === 'object' ? part.key : part));
    return {
      path: keys.map((key) => (typeof key === 'number' ? key : String(key))),
      message: String(message),
    };
  });
  return { issues };
}

/**
 * Returns the input for an actor that is created implicitly by its first event. The input is `{ id }`, parsed by the
 * input schema if that succeeds. Async schemas are skipped, because steps are synchronous.
 */
export function implicitInput(schemas: Schemas | null | undefined, id: string): unknown {
  const result = schemas?.input?.['~standard'].validate({ id });
  if (result instanceof Promise) result.catch(() => {});
  else if (result !== undefined && result.issues === undefined) return result.value;
  return { id };
}

export async function validateEvent(
  events: NonNullable<Schemas['events']>,
  event: AnyEventObject,
): Promise<Validated> {
  if (isSchema(events)) return validate(events, event);
  const { type, ...fields } = event;
  const schema = Object.hasOwn(events, type) ? events[type] : undefined;
  if (schema === undefined) {
    const message = `it is ${JSON.stringify(type.slice(0, 100))}; clients may send ${Object.keys(events).join(', ')}`;
    return { issues: [{ path: ['type'], message }] };
  }
  // Validate the event without its `type` field first, because a strict schema would reject that field. If the schema
  // turns out to require `type`, validate again with the field included.
  let result = await validate(schema, fields);
  if (result.issues?.some(({ path }) => path[0] === 'type')) result = await validate(schema, event);
  if (result.issues !== undefined) return result;
  return { value: { ...{ type }, ...(result.value as object), ...{ type } } };
}
