import { toJsonSchema } from '@valibot/to-json-schema';
import type { GenericSchema } from 'valibot';
import type { Mode } from '../../../machines/conflict-store/operations.ts';
import {
  REPAIR_NAMES,
  REPAIRS,
  REQUESTS,
  type Repair,
  STATUSES,
} from '../../../machines/server/actor-requests.ts';
import { fromJson } from '../../../machines/util/index.ts';
import { FILTER_NAMES, FILTERS, type FilterName } from '../../client/wire/actor-lists.ts';
import { IMPORT_SCHEMA } from '../actors/step/import.ts';
import { MEMBERS_CHANGE, TRANSACTION } from './request-bodies.ts';

/**
 * Describes the routes with JSON Schema 2020-12 and OpenAPI 3.1. The route handlers get their allowed query parameters
 * from this module, and `openapi.ts` builds the OpenAPI document from it.
 */

export type Schema = { readonly [keyword: string]: unknown };

const ANY = {};
const TEXT = { type: 'string' };
const FLAG = { type: 'boolean' };
const INDEX = { type: 'integer', minimum: 0 };
const CURSOR = { anyOf: [INDEX, TEXT] };
const NUMBER = { type: 'number' };
const STATUS = { type: 'string', enum: STATUSES };
const orNull = (schema: Schema) => ({ anyOf: [schema, { type: 'null' }] });
const listOf = (items: Schema) => ({ type: 'array', items });
const named = (name: string) => ({ $ref: `#/components/schemas/${name}` });

/** The schema of an object with these required and optional properties. */
export function fields(
  required: { [name: string]: Schema },
  optional: { [name: string]: Schema } = {},
): Schema {
  const names = Object.keys(required);
  return {
    type: 'object',
    properties: { ...required, ...optional },
    ...(names.length > 0 && { required: names }),
  };
}

/** Converts the schema that validates a request. Defaults are left out, or generators would make their fields required. */
function derive(schema: GenericSchema): Schema {
  const converted = toJsonSchema(schema, { target: 'draft-2020-12', typeMode: 'input', errorMode: 'ignore' });
  return fromJson(
    JSON.stringify(converted, (key, value) => (key === 'default' || key === '$schema' ? undefined : value)),
  ) as Schema;
}

const pageOf = (item: Schema, next: Schema, more = {}) =>
  fields({ items: listOf(item), next: orNull(next), index: INDEX, ...more });

const FILTER_SCHEMAS = { word: TEXT, text: TEXT, time: TEXT, status: STATUS, flag: { ...FLAG, const: true } };
const FILTER_PARAMETERS = Object.fromEntries(
  Object.entries(FILTERS).map(([name, { takes, help }]) => [
    name,
    [`The actor is ${help}`, FILTER_SCHEMAS[takes]],
  ]),
) as Record<FilterName, [string, object]>;

/** The description and the schema of each query parameter. */
export const PARAMETERS = {
  prefix: ['Only keys that begin with this text', TEXT],
  limit: [
    'Maximum number of items; 100 by default, or about 10,000 for the keys of a lease',
    { type: 'integer', minimum: 1, maximum: 1000 },
  ],
  after: ['The `next` of the previous page', TEXT],
  at: ['Lists the keys as they were at this recent index, such as the `index` of the first page', INDEX],
  lease: ['The id of a lease to attach the key to', TEXT],
  majority: ['Responds with 503 unless the node reaches a majority', FLAG],
  copies: [
    'The number of nodes that must have the change on disk before the response. Without it, a change gets 202 if no majority has it',
    { type: 'integer', minimum: 1 },
  ],
  conflicts: ['In mode vv, lists only the keys that have several values', FLAG],
  replay: ['Starts the stream with the earlier progress events of the running attempts', FLAG],
  since: ['Starts the stream or long poll after this index or cursor', CURSOR],
  tag: ['A tag of an active state', TEXT],
  wait: [
    'How long to wait for `state`, `tag` and `status`, or for the actor to finish if none is given; `30s` by default',
    TEXT,
  ],
  ...FILTER_PARAMETERS,
  'where.NAME': ['The value that this field of `meta.indexes` must have', TEXT],
  count: ['Counts the actors instead of listing them', FLAG],
  stored: ['Adds the internal record of each actor', FLAG],
  all: ['Required if no filter is given', FLAG],
  repeated: ['Marks a repetition. A cluster that might select further actors for it refuses it', FLAG],
  local: ['Returns the local view of this node', FLAG],
  progress: ['Includes the replication progress of each member', FLAG],
} as const;

type Parameter = keyof typeof PARAMETERS;

/** The query parameters that each route accepts. Any other parameter is rejected with 400. */
export const QUERIES = {
  key: ['since'],
  keys: ['prefix', 'limit', 'after', 'at', 'since'],
  lease: ['limit', 'after'],
  conflictWrite: ['copies'],
  conflictKeys: ['prefix', 'conflicts', 'limit', 'after'],
  actor: ['state', 'tag', 'status', 'wait', 'since'],
  history: ['limit', 'after'],
  outbox: ['limit', 'after'],
  list: [...FILTER_NAMES, 'where.NAME', 'limit', 'after', 'count', 'stored'],
  bulk: [...FILTER_NAMES, 'where.NAME', 'all', 'limit', 'after', 'repeated'],
} as const satisfies { readonly [route: string]: readonly Parameter[] };

export const HEADERS = {
  'Idempotency-Key':
    'The change is applied once, however often it arrives within seven days or `meta.idempotencyRetention`. A refusal leaves the key unused',
  'Actorum-Timeout-Ms':
    'How long the client still waits. A change that would take longer is refused with 429',
  'If-Match': 'Only if the latest change has this ETag',
  'If-None-Match': '`*`: only if it does not exist',
  'Actorum-Index': 'Any node that has applied this index may respond',
  'Actorum-Session':
    'The same header from the response to the latest write, or `0` for a new session. Only a node that has the writes of this session responds',
  'Actorum-Stamp':
    'The same header from the response to an earlier write. This write gets a higher timestamp, even at a node that lacks that one',
  'Actorum-Majority': '`true`: a node that reaches no majority responds with 503, and changes nothing',
  'Actorum-Context':
    'The `context` of a response about this key. The change replaces the versions that it has seen',
} as const;

const CHANGE = ['Idempotency-Key', 'Actorum-Timeout-Ms', 'If-Match', 'If-None-Match'] as const;
const SESSION = ['Actorum-Session'] as const;
const READ = ['Actorum-Index'] as const;

const STATE_VALUE = { type: ['string', 'object', 'null'] };
const SUMMARY = { value: STATE_VALUE, status: STATUS, version: orNull(TEXT), since: orNull(NUMBER) };
const VIEW = { index: INDEX, value: STATE_VALUE, status: STATUS, context: ANY, output: ANY };
const EMITTED = listOf(named('Event'));
const WRITTEN = fields({ index: INDEX });
const OBJECT = { type: 'object' };
const NAMES = listOf(TEXT);
const PATH = listOf({ type: ['string', 'integer'] });
const REPLACEMENT = { value: STATE_VALUE, context: OBJECT };
const DEAD_LETTERS = {
  deadLetters: listOf(fields({ from: TEXT, event: named('Event') })),
  deadLetterCount: INDEX,
};

const KEY_STATE = { value: ANY, index: INDEX, created: INDEX, version: INDEX, lease: orNull(TEXT) };
const LEASE = { id: TEXT, ttlMs: INDEX, index: INDEX };

export const IMPORT_FIELDS = {
  ...(derive(IMPORT_SCHEMA).properties as { timers: Schema }),
  snapshot: OBJECT,
};

export const COMPONENTS = {
  Event: fields({ type: TEXT }),
  Step: fields({ ...VIEW, emitted: EMITTED }),
  Snapshot: fields(VIEW, {
    accepts: NAMES,
    emitted: EMITTED,
    version: orNull(TEXT),
    migratedFrom: TEXT,
    incompatible: FLAG,
    since: orNull(NUMBER),
    timers: listOf(fields({ key: TEXT, event: orNull(TEXT), due: NUMBER }, { child: TEXT })),
    children: listOf(
      fields({ id: TEXT, src: TEXT, value: STATE_VALUE, ended: FLAG }, { parent: TEXT, context: ANY }),
    ),
    invocations: listOf(
      fields({ id: TEXT, src: TEXT, key: TEXT, since: NUMBER, attempts: INDEX, waiting: FLAG }),
    ),
    error: orNull(fields({ message: TEXT, stack: orNull(TEXT) })),
    ...DEAD_LETTERS,
  }),
  Error: fields(
    { code: INDEX, text: TEXT, applied: { enum: [false, 'unknown'] } },
    {
      value: STATE_VALUE,
      accepts: NAMES,
      context: TEXT,
      filling: TEXT,
      overloaded: FLAG,
      blocked: FLAG,
      partial: FLAG,
      cutOff: FLAG,
      tooLarge: FLAG,
      path: PATH,
      issues: listOf(fields({ path: PATH, message: TEXT })),
      ...DEAD_LETTERS,
    },
  ),
};

export type OpenApiOperation = {
  /** The `operationId` in OpenAPI. */
  readonly id: string;
  readonly summary: string;
  /** Appended to the route's path, such as `/history`. */
  readonly suffix?: string;
  readonly query?: readonly Parameter[];
  readonly headers?: readonly (keyof typeof HEADERS)[];
  readonly body?: Schema;
  /** The schema of a successful JSON response. `status` is its HTTP status, 200 by default. */
  readonly response?: Schema;
  readonly status?: number;
  /** What the status 202 means, if the operation can have it. Its body is `response`, too. */
  readonly accepted?: string;
  /** The media type of a successful response that is not JSON, such as an event stream. */
  readonly media?: string;
};

const EVENTS = 'text/event-stream';
function describeRepair(name: Repair): OpenApiOperation {
  const { payload } = REQUESTS[name];
  return {
    id: `${name}Actor`,
    summary: `Repair: ${REPAIRS[name].help}`,
    suffix: `/${name}`,
    headers: CHANGE,
    body: fields({}, name === 'replace' ? REPLACEMENT : payload && { [payload.field]: TEXT }),
    response: name === 'discard' ? WRITTEN : named('Step'),
  };
}

/** Maps each route, such as `GET /kv/*`, to its OpenAPI operations. */
export type RouteOperations = { readonly [route: string]: readonly OpenApiOperation[] };

export const OPERATIONS: RouteOperations = {
  'GET /actors/:type/*': [
    {
      id: 'getActor',
      summary: 'Reads an actor, waits for a state, or streams its snapshots',
      query: [...QUERIES.actor, 'replay'],
      headers: READ,
      response: named('Snapshot'),
      media: EVENTS,
    },
    {
      id: 'exportActor',
      summary: "An actor as XState's persisted snapshot, with its timers",
      suffix: '/export',
      response: fields({ snapshot: OBJECT, timers: IMPORT_FIELDS.timers }),
    },
    {
      id: 'getHistory',
      summary: 'The latest steps of an actor, oldest first',
      suffix: '/history',
      query: QUERIES.history,
      headers: READ,
      response: pageOf(
        fields(
          { ...VIEW, emitted: EMITTED },
          {
            time: NUMBER,
            cause: TEXT,
            event: named('Event'),
            earlierEvents: listOf(named('Event')),
            from: TEXT,
            migratedFrom: TEXT,
          },
        ),
        INDEX,
        { truncated: FLAG },
      ),
    },
  ],
  'POST /actors/:type/*': [
    {
      id: 'sendEvent',
      summary: 'Sends an event',
      headers: CHANGE,
      body: named('Event'),
      response: named('Step'),
    },
    {
      id: 'sendWithInput',
      summary: 'Sends an event, and creates a missing actor from the input in the same commit',
      suffix: '/send',
      headers: CHANGE,
      body: fields({ event: named('Event') }, { input: ANY }),
      response: named('Step'),
    },
    ...REPAIR_NAMES.map(describeRepair),
  ],
  'PUT /actors/:type/*': [
    {
      id: 'createActor',
      summary: "Creates an actor from an input, or from XState's persisted snapshot",
      headers: CHANGE,
      body: fields({}, { input: ANY, ...IMPORT_FIELDS }),
      response: named('Step'),
      status: 201,
    },
  ],
  'DELETE /actors/:type/*': [
    { id: 'deleteActor', summary: 'Deletes an actor', headers: CHANGE, response: WRITTEN },
  ],
  'GET /actors/:type': [
    {
      id: 'listActors',
      summary: 'Lists or counts actors',
      query: QUERIES.list,
      headers: READ,
      response: {
        anyOf: [
          pageOf(fields({ id: TEXT, index: INDEX, ...SUMMARY, fields: OBJECT }, { retrying: FLAG }), TEXT),
          fields({
            count: INDEX,
            groups: listOf(fields({ ...SUMMARY, count: INDEX }, { retrying: FLAG })),
            index: INDEX,
          }),
        ],
      },
    },
  ],
  'POST /actors/:type': [
    {
      id: 'changeActors',
      summary: 'Repairs or deletes a page of actors',
      query: QUERIES.bulk,
      headers: ['Idempotency-Key', 'Actorum-Timeout-Ms'],
      body: fields({ action: { enum: [...REPAIR_NAMES, 'delete'] } }, REPLACEMENT),
      response: fields(
        {
          changed: INDEX,
          refused: listOf(fields({ id: TEXT, text: TEXT })),
          next: orNull(TEXT),
          index: INDEX,
        },
        { current: INDEX },
      ),
    },
  ],
  'GET /actors': [{ id: 'listTypes', summary: 'Lists the actor types', response: fields({ types: NAMES }) }],
  'POST /actors': [
    {
      id: 'watchActors',
      summary: 'Streams the snapshots of several actors',
      body: fields({
        actors: listOf(
          fields({ type: TEXT, id: TEXT }, { since: CURSOR, serial: INDEX, replay: FLAG, base: INDEX }),
        ),
      }),
      media: EVENTS,
    },
  ],
  'GET /outbox': [
    {
      id: 'listOutbox',
      summary: 'The events between actors that are not delivered yet, for `actorum actors check-upgrade`',
      query: QUERIES.outbox,
      response: pageOf(OBJECT, TEXT),
    },
  ],
  'GET /charts': [
    {
      id: 'listCharts',
      summary: 'The charts of the types, and the modules that export them',
      response: fields({
        items: listOf(fields({ type: TEXT, version: orNull(TEXT), hash: TEXT, indexes: NAMES })),
        files: NAMES,
        timeZone: TEXT,
        isReadOnly: FLAG,
      }),
    },
  ],
  'GET /charts/:type': [
    { id: 'getChart', summary: 'The states and transitions of a type', response: OBJECT },
  ],
  'GET /': [{ id: 'openConsole', summary: 'Redirects to the console', status: 302 }],
  'GET /ui': [{ id: 'findConsole', summary: 'Redirects to the console', status: 302 }],
  'GET /ui/': [{ id: 'getConsole', summary: 'The console', media: 'text/html' }],
  'POST /batch': [
    {
      id: 'batch',
      summary: 'Runs a batch of key and actor requests',
      body: listOf(fields({ method: TEXT, path: TEXT }, { headers: OBJECT, body: TEXT })),
      response: listOf(fields({ status: INDEX, headers: OBJECT, body: ANY })),
    },
  ],
  'GET /kv/*': [
    {
      id: 'getKey',
      summary: 'Reads a key, or streams its changes',
      query: QUERIES.key,
      headers: READ,
      response: ANY,
      media: EVENTS,
    },
  ],
  'PUT /kv/*': [
    {
      id: 'putKey',
      summary: 'Writes a key',
      query: ['lease'],
      headers: CHANGE,
      body: ANY,
      response: WRITTEN,
    },
  ],
  'DELETE /kv/*': [{ id: 'deleteKey', summary: 'Deletes a key', headers: CHANGE, response: WRITTEN }],
  'DELETE /kv': [
    {
      id: 'deletePrefix',
      summary: 'Atomically deletes all keys with a prefix',
      query: ['prefix'],
      headers: ['Idempotency-Key', 'Actorum-Timeout-Ms'],
      response: fields({ deleted: INDEX, index: INDEX }),
    },
  ],
  'POST /txn': [
    {
      id: 'transact',
      summary: 'Compares keys, and then reads, writes and deletes atomically',
      headers: ['Idempotency-Key', ...READ],
      body: derive(TRANSACTION),
      response: fields({
        succeeded: FLAG,
        results: listOf(
          fields({}, { items: listOf(fields({ key: TEXT, ...KEY_STATE })), count: INDEX, deleted: INDEX }),
        ),
        index: INDEX,
      }),
    },
  ],
  'POST /leases': [
    {
      id: 'grantLease',
      summary: 'Grants a lease',
      headers: ['Idempotency-Key', 'Actorum-Timeout-Ms'],
      body: fields({ ttlMs: INDEX }),
      response: fields(LEASE),
    },
  ],
  'GET /leases/:id': [
    {
      id: 'getLease',
      summary: 'The remaining time of a lease, and a page of its keys',
      query: QUERIES.lease,
      response: fields({ ...LEASE, remainingMs: INDEX, keys: NAMES, next: orNull(TEXT) }),
    },
  ],
  'POST /leases/:id/renew': [{ id: 'renewLease', summary: 'Renews a lease', response: fields(LEASE) }],
  'DELETE /leases/:id': [
    {
      id: 'revokeLease',
      summary: 'Revokes a lease and deletes its keys',
      headers: ['Idempotency-Key', 'Actorum-Timeout-Ms'],
      response: WRITTEN,
    },
  ],
  'GET /kv': [
    {
      id: 'listKeys',
      summary: 'Lists keys, or streams their changes',
      query: QUERIES.keys,
      headers: READ,
      response: pageOf(fields({ key: TEXT, value: ANY, index: INDEX }), TEXT),
      media: EVENTS,
    },
  ],
  'GET /registers/*': [
    {
      id: 'getRegister',
      summary: 'The chart of a key, its state and its versions',
      response: fields(
        {
          chart: TEXT,
          state: TEXT,
          versions: listOf(fields({ value: ANY }, { index: INDEX, ts: NUMBER, vector: OBJECT })),
        },
        { context: TEXT, lease: TEXT },
      ),
    },
  ],
  'GET /health': [{ id: 'getHealth', summary: 'Whether the node is healthy', response: OBJECT }],
  'GET /ready': [{ id: 'getReady', summary: 'Whether the node can serve requests', response: OBJECT }],
  'GET /status': [
    { id: 'getStatus', summary: 'The health of all members, and what needs attention', response: OBJECT },
  ],
  'GET /metrics': [{ id: 'getMetrics', summary: 'Metrics for Prometheus', media: 'text/plain' }],
  'GET /openapi.json': [{ id: 'getOpenApi', summary: 'This document', response: OBJECT }],
  'GET /members': [
    {
      id: 'getMembers',
      summary: 'The members of the cluster',
      query: ['local', 'progress'],
      response: fields({}, { leader: orNull(TEXT), voters: NAMES, learners: NAMES, index: INDEX }),
    },
  ],
  'POST /members': [
    {
      id: 'changeMembers',
      summary: 'Performs one step of a membership change',
      body: fields({}, { add: NAMES, learners: NAMES, remove: NAMES, if_index: INDEX }),
      response: OBJECT,
    },
  ],
  'POST /init': [
    {
      id: 'init',
      summary: 'Bootstraps a cluster started with `--manual-init`',
      response: fields({ bootstrapped: FLAG }),
    },
  ],
  'POST /compact': [
    {
      id: 'compact',
      summary: 'Compacts the key history, and defragments the database file of this node',
      response: fields({ beforeBytes: INDEX, afterBytes: INDEX }),
    },
  ],
  'GET /peers': [
    {
      id: 'getPeers',
      summary: 'Cluster information for a joining node',
      response: fields({ cluster: TEXT, addresses: OBJECT }, { bootstrapVoters: NAMES }),
    },
  ],
  'GET /leader': [{ id: 'getLeader', summary: 'The leader', response: fields({ leader: orNull(TEXT) }) }],
  'POST /leader': [
    {
      id: 'transferLeadership',
      summary: 'Makes a node the leader',
      body: fields({ to: TEXT }),
      response: OBJECT,
    },
  ],
  'GET /backup': [{ id: 'backup', summary: 'A consistent snapshot of all data', media: 'application/jsonl' }],
  'POST /restore': [
    { id: 'restore', summary: 'A part of a restore, for `actorum restore`', body: OBJECT, response: OBJECT },
  ],
  'GET /trace': [{ id: 'trace', summary: 'Streams a live trace of the node', media: 'application/jsonl' }],
};

const SIBLINGS = { values: listOf(ANY), conflict: FLAG, context: TEXT };

/**
 * Returns the OpenAPI operations for the routes that behave differently in the conflict store than in the Raft store.
 */
export function conflictOperations(mode: Mode): RouteOperations {
  const { headers, read, item, written, deleted } = {
    lww: {
      headers: [...SESSION, 'Actorum-Majority', 'Actorum-Stamp'] as const,
      read: ANY,
      item: { value: ANY, ts: NUMBER },
      written: { ts: NUMBER },
      deleted: { ts: NUMBER },
    },
    vv: {
      headers: [...SESSION, 'Actorum-Majority', 'Actorum-Context'] as const,
      read: fields(SIBLINGS),
      item: SIBLINGS,
      written: { context: TEXT },
      deleted: { context: TEXT, remaining: INDEX },
    },
  }[mode];
  const page = fields({ items: listOf(fields({ key: TEXT, ...item })), next: orNull(TEXT) });
  const query = QUERIES.conflictWrite;
  const accepted = 'This node has the change on disk, but no majority has confirmed it';
  const members = fields({ store: TEXT, mode: TEXT, nodes: NAMES, unreachable: NAMES });
  return {
    'GET /kv/*': [
      { id: 'getKey', summary: 'Reads a key from the local replica', headers: SESSION, response: read },
    ],
    'PUT /kv/*': [
      {
        id: 'putKey',
        summary: 'Writes a key',
        query,
        headers,
        body: ANY,
        response: fields(written),
        accepted,
      },
    ],
    'DELETE /kv/*': [
      { id: 'deleteKey', summary: 'Deletes a key', query, headers, response: fields(deleted), accepted },
    ],
    'GET /kv': [
      {
        id: 'listKeys',
        summary: 'Lists the keys of this node',
        query: QUERIES.conflictKeys,
        headers: SESSION,
        response: page,
      },
    ],
    'GET /ready': [
      {
        id: 'getReady',
        summary: 'Whether the node can serve requests',
        query: ['majority'],
        response: OBJECT,
      },
    ],
    'GET /members': [{ id: 'getMembers', summary: 'The nodes of the cluster', response: members }],
    'POST /members': [
      {
        id: 'changeMembers',
        summary: 'Adds and removes nodes',
        body: derive(MEMBERS_CHANGE),
        response: members,
      },
    ],
  };
}
