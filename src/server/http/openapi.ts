import { packageVersion } from '../../core/platform/index.ts';
import { isInternal } from '../../core/xstate/events.ts';
import type { ActorType, ActorTypes } from '../actors/model/actor-types.ts';
import type { JsonSchemas } from './json-schemas.ts';
import {
  COMPONENTS,
  fields,
  HEADERS,
  IMPORT_FIELDS,
  OPERATIONS,
  type OpenApiOperation,
  PARAMETERS,
  type RouteOperations,
  type Schema,
} from './route-schemas.ts';

const COMPONENT = '#/components/schemas/';

/** Builds a node's OpenAPI 3.1 document. It describes the routes, and each actor type's event and input schemas. */
export function buildDocument(
  routes: readonly { readonly method: string; readonly url: string }[],
  types: ActorTypes,
  described: ReadonlyMap<string, JsonSchemas>,
  overrides: RouteOperations = {},
): object {
  const paths: { [path: string]: { [method: string]: object } } = {};
  const schemas: { [name: string]: Schema } = { ...COMPONENTS };
  const operations = { ...OPERATIONS, ...overrides };
  const add = (path: string, method: string, operation: OpenApiOperation, of = types.all) => {
    const indexes = new Set(of.flatMap((type) => [...type.indexes.marks.keys()]));
    paths[path] = {
      ...paths[path],
      [method.toLowerCase()]: describeOperation(path, operation, [...indexes]),
    };
  };
  for (const { method, url } of routes) {
    const path = url.replace(/:(\w+)/g, '{$1}').replace('*', url.startsWith('/actors') ? '{id}' : '{key}');
    for (const operation of operations[`${method} ${url}`] ?? []) {
      add(path + (operation.suffix ?? ''), method, operation);
      if (!url.startsWith('/actors/:type')) continue;
      // In OpenAPI, a concrete path such as `/actors/order/{id}` takes precedence over `/actors/{type}/{id}`. So each
      // concrete path must list every operation, even those that have no type-specific schema.
      for (const [position, type] of types.all.entries()) {
        const name = /^[A-Za-z]\w*$/.test(type.name) ? type.name : `${position}`;
        const body = buildBodySchema(operation.id, type, described.get(type.name) ?? {}, (part, schema) =>
          addComponent(schemas, `${name}.${part}`, schema),
        );
        const own = { ...operation, id: `${operation.id}_${name}`, ...(body && { body }) };
        add(path.replace('{type}', encodeURIComponent(type.name)) + (operation.suffix ?? ''), method, own, [
          type,
        ]);
      }
    }
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Actorum', version: packageVersion() },
    // The URL is relative, because the node may be mounted under a path prefix.
    servers: [{ url: '.' }],
    security: [{}, { token: [] }],
    paths,
    components: { schemas, securitySchemes: { token: { type: 'http', scheme: 'bearer' } } },
  };
}

/** @param indexes the names that `where.NAME` stands for */
function describeOperation(path: string, operation: OpenApiOperation, indexes: readonly string[]): object {
  const { id, summary, query = [], headers = [], body, response, status = 200, media, accepted } = operation;
  const json = (schema: Schema) => ({ 'application/json': { schema } });
  const text = { type: 'string' };
  return {
    operationId: id,
    summary,
    parameters: [
      ...Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => ({
        name,
        in: 'path',
        required: true,
        schema: text,
      })),
      ...query.flatMap((parameter) => {
        const [description, schema] = PARAMETERS[parameter];
        const names = parameter === 'where.NAME' ? indexes.map((index) => `where.${index}`) : [parameter];
        return names.map((name) => ({ name, in: 'query', description, schema }));
      }),
      ...headers.map((name) => ({ name, in: 'header', description: HEADERS[name], schema: text })),
    ],
    ...(body && { requestBody: { required: true, content: json(body) } }),
    responses: {
      [status]: {
        description: 'Success',
        content: { ...(response && json(response)), ...(media && { [media]: { schema: text } }) },
      },
      ...(accepted && response && { 202: { description: accepted, content: json(response) } }),
      default: {
        description: '`applied` says whether the request may have happened',
        content: json({ $ref: '#/components/schemas/Error' }),
      },
    },
  };
}

/** Adds a schema to the document's components, and returns a reference to it. */
type Register = (name: string, schema: Schema) => Schema;

/** Builds the request body schema of an operation for one actor type; undefined if the generic schema applies. */
function buildBodySchema(
  operation: string,
  type: ActorType,
  schemas: JsonSchemas,
  register: Register,
): Schema | undefined {
  const { input } = schemas;
  if (operation === 'createActor')
    return input && fields({}, { input: register('input', input), ...IMPORT_FIELDS });
  if (operation === 'sendEvent') return buildEventSchema(type, schemas, register);
  if (operation !== 'sendWithInput') return undefined;
  const event = buildEventSchema(type, schemas, register) ?? { $ref: `${COMPONENT}Event` };
  return fields({ event }, { input: input ? register('input', input) : {} });
}

/** Builds the schema of an actor type's events; undefined if the generic schema applies. */
function buildEventSchema(
  { machine }: ActorType,
  { event, eventsByType }: JsonSchemas,
  register: Register,
): Schema | undefined {
  if (event !== undefined) return register('event', event);
  if (eventsByType === undefined) {
    const names = (machine.events as string[]).filter((type) => !isInternal(type));
    return names.length === 0 || names.some((type) => type.endsWith('*'))
      ? undefined
      : fields({ type: { enum: names } });
  }
  const anyOf = eventsByType.map(([type, schema], position) => {
    const { properties, required = [], ...rest } = schema;
    return register(`event.${/^[\w.-]+$/.test(type) ? type : position}`, {
      ...rest,
      type: 'object',
      properties: { ...(properties as object), type: { const: type } },
      required: [...new Set(['type', ...(required as string[])])],
    });
  });
  return anyOf.length === 0 ? undefined : { anyOf };
}

/**
 * Adds a schema to the OpenAPI document's `components`, and returns a reference to it. Each of its `$defs` becomes a
 * component of its own, because generators take `$defs` inside a component for a field of the value.
 */
function addComponent(
  schemas: { [name: string]: Schema },
  name: string,
  { $schema, $defs = {}, ...schema }: Schema,
): Schema {
  const parts = Object.entries($defs as { [key: string]: Schema }).map(([key, definition], position) => ({
    pointer: `#/$defs/${key}`,
    component: `${name}.defs.${/^[A-Za-z_][\w-]*$/.test(key) ? key : position}`,
    definition,
  }));
  parts.push({ pointer: '#', component: name, definition: schema });
  const relocate = (ref: string) => {
    const plain = ref.replaceAll('~1', '/').replaceAll('~0', '~');
    const part =
      parts.find(({ pointer }) => plain === pointer) ??
      parts.find(({ pointer }) => ref.startsWith(`${pointer}/`));
    return part === undefined ? ref : COMPONENT + part.component + plain.slice(part.pointer.length);
  };
  for (const { component, definition } of parts) {
    schemas[component] = JSON.parse(JSON.stringify(definition), (key, value) =>
      key === '$ref' && typeof value === 'string' ? relocate(value) : value,
    );
  }
  return { $ref: COMPONENT + name };
}
