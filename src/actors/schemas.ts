import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { UsageError } from '../util/usage.ts';

/**
 * The `schemas` of a machine's `setup`: any Standard Schema, such as those of zod and valibot. Nodes check what clients send
 * with them. XState 5 ignores the field, and XState 6 has it in this form. See docs/access.md.
 *
 * @example
 * setup({ schemas: { events: { PAY: z.object({ amount: z.number().positive() }), SHIP: z.object({}) } } satisfies Schemas })
 */
export type Schemas = {
  readonly input?: StandardSchemaV1;
  /**
   * One schema for all events, or one for each type that clients may send. A schema for one type need not mention the
   * field `type`.
   */
  readonly events?: StandardSchemaV1 | { readonly [type: string]: StandardSchemaV1 };
};

export type Issue = { readonly path: readonly (string | number)[]; readonly message: string };

/** The value that the machine gets, or what is wrong with the given one. */
export type Validated =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

export function isSchema(value: unknown): value is StandardSchemaV1 {
  return typeof (value as StandardSchemaV1 | undefined)?.['~standard']?.validate === 'function';
}

/**
 * Reads the schemas of a machine; null if it has no Standard Schema. That includes machines from Stately's editor,
 * which writes JSON Schemas into the same field.
 * @throws UsageError when only some are Standard Schemas, so that a part would go unchecked
 */
export function readSchemas(name: string, machine: AnyStateMachine): Schemas | null {
  const { input, events } = (machine.schemas ?? {}) as Schemas;
  const ofEvents = isSchema(events)
    ? [['events', events] as const]
    : Object.entries(events ?? {}).map(([type, schema]) => [`events.${type}`, schema] as const);
  const all = input === undefined ? ofEvents : [['input', input] as const, ...ofEvents];
  if (!all.some(([, schema]) => isSchema(schema))) return null;
  const [wrong] = all.find(([, schema]) => !isSchema(schema)) ?? [];
  if (wrong === undefined) return { ...(input && { input }), ...(events && { events }) };
  throw new UsageError(
    `schemas.${wrong} of ${name} is no Standard Schema`,
    'write it with zod, valibot or the like',
  );
}

export async function validate(schema: StandardSchemaV1, value: unknown): Promise<Validated> {
  let result: StandardSchemaV1.Result<unknown>;
  try {
    result = await schema['~standard'].validate(value);
  } catch (error) {
    // Show only the error's name. Its message may contain secrets, and the client is not authorized yet.
    const name = error instanceof Error ? error.name : 'an error';
    return { issues: [{ path: [], message: `its schema throws ${name} for this value` }] };
  }
  if (result.issues === undefined) return result;
  const issues = result.issues.map(({ message, path = [] }) => {
    const keys = Array.from(path, (part) => (typeof part === 'object' ? part.key : part));
    return { path: keys.map((key) => (typeof key === 'number' ? key : String(key))), message };
  });
  return { issues };
}

/**
 * The input of an actor that an event creates: `{ id }`, as its schema returns it. An async schema is skipped, because
 * a step cannot wait.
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
  // Try without the field `type` first, because a strict schema would refuse it. Try again if the schema requires it.
  let result = await validate(schema, fields);
  if (result.issues?.some(({ path }) => path[0] === 'type')) result = await validate(schema, event);
  if (result.issues !== undefined) return result;
  return { value: { ...{ type }, ...(result.value as object), ...{ type } } };
}
