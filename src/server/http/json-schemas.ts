import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec';
import { toJsonSchema } from '@valibot/to-json-schema';
import type { ActorTypes } from '../actors/model/actor-types.ts';
import { isSchema } from '../actors/model/schemas.ts';
import type { Schema } from './route-schemas.ts';

/** An actor type's schemas as JSON Schema. Events have either one shared schema (`event`) or one per event type. */
export type JsonSchemas = {
  readonly input?: Schema | undefined;
  readonly event?: Schema;
  readonly eventsByType?: readonly (readonly [type: string, schema: Schema])[];
};

/** Converts the schemas of all actor types to JSON Schema. This runs user code, so call it only in the executor. */
export function describeSchemas(types: ActorTypes): ReadonlyMap<string, JsonSchemas> {
  const described = new Map<string, JsonSchemas>();
  for (const { name, schemas } of types.all) {
    const { input, events } = schemas ?? {};
    const own = { input: input && convertSchema(input) };
    if (events === undefined) described.set(name, own);
    else if (isSchema(events)) described.set(name, { ...own, event: convertSchema(events) });
    else
      described.set(name, {
        ...own,
        eventsByType: Object.entries(events).map(([type, schema]) => [type, convertSchema(schema)]),
      });
  }
  return described;
}

/** Converts a Standard Schema's input type to JSON Schema. Returns `{}` if the schema's library cannot convert it. */
function convertSchema(schema: StandardSchemaV1): Schema {
  const { vendor, jsonSchema } = schema['~standard'] as StandardSchemaV1.Props &
    Partial<StandardJSONSchemaV1.Props>;
  const target = 'draft-2020-12';
  try {
    if (jsonSchema !== undefined)
      return jsonSchema.input({ target, libraryOptions: vendor === 'zod' ? { unrepresentable: 'any' } : {} });
    if (vendor === 'valibot')
      return toJsonSchema(schema as never, { target, typeMode: 'input', errorMode: 'ignore' }) as Schema;
  } catch {
    // Fall back to `{}`, which documents any value as valid. Requests are still validated with the original schema.
  }
  return {};
}
