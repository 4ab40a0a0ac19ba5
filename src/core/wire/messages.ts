import * as v from 'valibot';
import {
  type MergedEntry,
  MODES,
  type StoreOperation,
  type VectorPairs,
} from '../../../machines/conflict-store/operations.ts';
import type { NodeOperation, Opaque } from '../../../machines/operations.ts';
import type { AdminOperation } from '../../../machines/raft/admin.ts';
import type { Json } from '../../../machines/util/json.ts';
import { hasLog, WORKLOADS, type Workload } from '../../../machines/workloads.ts';
import { quoted } from '../util/format.ts';
import { inWords } from '../util/usage.ts';
import { ANY_JSON, FLAG, FLAG_RULE, INDEX, NAME } from './field-schemas.ts';
import { LESSON_REQUESTS } from './lesson-requests.ts';
import { REGISTER_OPERATIONS, REGISTER_SHAPES } from './register-operations.ts';
import type { StateMachineShapes } from './state-machine-shapes.ts';
import {
  type Fields,
  inBrief,
  isFields,
  isStorable,
  missingField,
  STORABLE,
  storageFault,
  wrongField,
} from './values.ts';

/** The schemas of operators' requests, which show or change the members and the leader of a cluster. */

const MEMBERS_RULE = 'a list of distinct node names';
const LIST = v.optional(
  v.pipe(
    v.array(NAME, MEMBERS_RULE),
    v.check((names) => new Set(names).size === names.length, MEMBERS_RULE),
    v.transform((names) => names.slice().sort()),
  ),
  [],
);

const isApart = (some: readonly string[], others: readonly string[]) =>
  !some.some((name) => others.includes(name));

const MEMBERS = v.pipe(
  v.object({ local: v.optional(FLAG, false) }),
  v.transform(({ local }) => ({ type: 'members' as const, local })),
);

const CHANGE_MEMBERS = v.pipe(
  v.object({ add: LIST, learners: LIST, remove: LIST, if_index: v.optional(INDEX) }),
  v.check(
    ({ add, learners, remove }) => add.length + learners.length + remove.length > 0,
    'a change: "add", "learners" or "remove" has to name a node',
  ),
  v.forward(
    v.check(({ add, learners }) => isApart(learners, add), 'a list of nodes that "add" does not name'),
    ['learners'],
  ),
  v.forward(
    v.check(
      ({ add, learners, remove }) => isApart(remove, add) && isApart(remove, learners),
      'a list of nodes that neither "add" nor "learners" names',
    ),
    ['remove'],
  ),
  v.transform(({ add, learners, remove, if_index: ifIndex = null }) => ({
    type: 'change_members' as const,
    add,
    learners,
    remove,
    ifIndex,
  })),
);

const TRANSFER_LEADERSHIP = v.pipe(
  v.object({ to: NAME }),
  v.transform(({ to }) => ({ type: 'transfer_leadership' as const, to })),
);

/** A schema for each of these operations, by its type. An operation without a schema does not compile. */
type SchemaTable<Operations extends Opaque> = {
  readonly [Operation in Operations as Operation['type']]: v.GenericSchema<unknown, Operation>;
};

/** The schema of each operation, by the type of its request. */
export const ADMIN_OPERATIONS: ReadonlyMap<string, v.GenericSchema<unknown, AdminOperation>> = new Map(
  Object.entries({
    members: MEMBERS,
    change_members: CHANGE_MEMBERS,
    transfer_leadership: TRANSFER_LEADERSHIP,
  } satisfies SchemaTable<AdminOperation>),
);

/**
 * The schemas of requests to the conflict store. Vectors and entries are objects whose keys clients choose, and
 * `__proto__` may be one of them. The schema library would ignore that key, so these objects are checked by hand.
 */

/** The highest count in a vector. A higher one could not be increased exactly. */
const MAX_COUNT = Number.MAX_SAFE_INTEGER - 1;
const COUNT_RULE = `an integer from 0 to ${MAX_COUNT}`;
const CONTEXT_RULE = `an object of actors, each with ${COUNT_RULE}`;

/** The latest time of a JavaScript `Date`, in seconds since 1970. */
const MAX_TS = 8.64e12;
const TS_RULE = `a finite number from 0 to ${MAX_TS}, in seconds`;
const ENTRY_RULE = 'an object with value and ts';
const ENTRIES_RULE = 'an object of keys, each with an entry {value, ts, deleted?, origin?}';

const MODE_RULE = MODES.join(' or ');

/** An error: a message that completes "must be …", and the path of the wrong value. */
type Fault = { readonly message: string; readonly path?: [v.UnknownPathItem, ...v.UnknownPathItem[]] };

/** A schema with its own check: `faultOf` finds the first error, and `take` converts a valid value. */
function byHand<T>(faultOf: (value: unknown) => Fault | null, take: (fields: Fields) => T) {
  return v.pipe(
    v.unknown(),
    v.rawTransform<unknown, T>(({ dataset, addIssue, NEVER }) => {
      const fault = faultOf(dataset.value);
      if (fault === null) return take(dataset.value as Fields);
      addIssue(fault);
      return NEVER;
    }),
  );
}

/** The part of a path that leads from `input` to its member `key`. */
function step(input: Fields, key: string): v.UnknownPathItem {
  const origin = Object.hasOwn(input, key) ? 'value' : 'key';
  return { type: 'unknown', origin, input, key, value: origin === 'value' ? input[key] : undefined };
}

function contextFault(value: unknown): Fault | null {
  if (!isFields(value)) return { message: CONTEXT_RULE };
  for (const [actor, count] of Object.entries(value)) {
    const isCount = Number.isInteger(count) && (count as number) >= 0 && (count as number) <= MAX_COUNT;
    if (!isCount) return { message: COUNT_RULE, path: [step(value, actor)] };
  }
  return null;
}

/** One invalid entry is enough to refuse a merge, because a merge takes effect completely or not at all. */
function entriesFault(entries: unknown): Fault | null {
  const value = entries as Fields;
  // For an object with many fields, `Object.entries` is several times slower than `Object.keys`.
  for (const key of Object.keys(value)) {
    const entry = value[key];
    if (!isFields(entry)) return { message: ENTRY_RULE, path: [step(value, key)] };
    for (const [field, rule, holds] of ENTRY_FIELDS) {
      if (!holds(Object.hasOwn(entry, field) ? entry[field] : undefined)) {
        return { message: rule, path: [step(value, key), step(entry, field)] };
      }
    }
  }
  return null;
}

const ENTRY_FIELDS: readonly (readonly [field: string, rule: string, holds: (value: unknown) => boolean])[] =
  [
    ['value', STORABLE, isStorable],
    ['ts', TS_RULE, isTimestamp],
    ['deleted', FLAG_RULE, (value) => value === undefined || typeof value === 'boolean'],
    // `origin` is checked and then ignored. If it decided between equal timestamps, the result would depend on the
    // node that relayed the entry.
    ['origin', 'a string', (value) => value === undefined || typeof value === 'string'],
  ];

function isTimestamp(value: unknown): boolean {
  return typeof value === 'number' && value >= 0 && value <= MAX_TS;
}

/** Removes the value of a deleted entry, so that equal deletions are equal data. */
function entryOf({ ts, deleted = false, value }: Fields): MergedEntry {
  // Adding 0 turns `-0` into 0.
  return {
    ts: (ts as number) + 0,
    deleted: deleted === true,
    value: deleted === true ? null : (value as Json),
  };
}

/** Textbooks write 0 for an actor without events, where our vectors have no entry. */
const CONTEXT = v.optional(
  byHand(
    contextFault,
    (fields): VectorPairs => (Object.entries(fields) as [string, number][]).filter(([, count]) => count > 0),
  ),
  {},
);

const ENTRIES = v.pipe(
  v.custom<unknown>(isFields, ENTRIES_RULE),
  byHand(entriesFault, (fields) =>
    Object.keys(fields).map((key) => [key, entryOf(fields[key] as Fields)] as const),
  ),
);

const STORE_SCHEMAS: SchemaTable<StoreOperation> = {
  kv_write: ofType('kv_write', { key: ANY_JSON, value: ANY_JSON, context: CONTEXT }),
  kv_read: ofType('kv_read', { key: ANY_JSON }),
  kv_delete: ofType('kv_delete', { key: ANY_JSON, context: CONTEXT }),
  kv_merge: ofType('kv_merge', { entries: ENTRIES }),
  set_mode: ofType('set_mode', { mode: v.picklist(MODES, MODE_RULE) }),
  vv_write: ofType('vv_write', { key: ANY_JSON, value: ANY_JSON, context: CONTEXT }),
  vv_read: ofType('vv_read', { key: ANY_JSON }),
  vv_delete: ofType('vv_delete', { key: ANY_JSON, context: CONTEXT }),
};

/** The schema of each operation of the conflict store, by the type of its request. Clients call `kv_write` just `write`. */
const STORE_OPERATIONS: OperationSchemas = new Map(
  Object.entries(STORE_SCHEMAS).map(([type, schema]) => [type === 'kv_write' ? 'write' : type, schema]),
);

function ofType<const T extends StoreOperation['type'], const E extends v.ObjectEntries>(type: T, fields: E) {
  return v.pipe(
    v.object(fields),
    v.transform((body) => ({ type, ...body })),
  );
}

/**
 * The schemas of clients' requests. The message of each schema completes "must be …". The first error found becomes
 * the text of error 12. Unknown fields are ignored.
 */

const NAMES_RULE = 'a list of distinct node names, the node_id among them';
const NAMES = v.pipe(
  v.array(NAME, NAMES_RULE),
  v.check((names) => new Set(names).size === names.length, NAMES_RULE),
);

const RYW_READ = v.pipe(
  v.object({ key: ANY_JSON, last_write_index: v.optional(INDEX), prefer_follower: v.optional(FLAG, false) }),
  v.transform(({ key, last_write_index: lastWriteIndex = null, prefer_follower: preferFollower }) => ({
    type: 'ryw_read' as const,
    key,
    lastWriteIndex,
    preferFollower,
  })),
);

/** The schema of each operation, by the type of its request. */
export type OperationSchemas = ReadonlyMap<string, v.GenericSchema<unknown, Opaque>>;

const LOG_OPERATIONS: OperationSchemas = new Map<string, v.GenericSchema<unknown, NodeOperation>>([
  ...Object.entries(REGISTER_OPERATIONS).map(([type, { request }]) => [type, request] as const),
  ['ryw_read', RYW_READ],
  ...ADMIN_OPERATIONS,
]);

/** What a node accepts from its clients and from its peers. */
export type Protocol = {
  readonly workload: Workload;
  /** The operations that clients may request. */
  readonly operations: OperationSchemas;
  /** The content of Raft's messages. A workload without a log ignores it. */
  readonly shapes: StateMachineShapes;
};

/** The protocol of a key-value store. */
export function keyValueProtocol(workload: Workload): Protocol {
  const operations = workload === 'lww-kv' ? STORE_OPERATIONS : LOG_OPERATIONS;
  return { workload, operations, shapes: REGISTER_SHAPES };
}

/** The types of the requests that the clients of a workload send. */
export function listWorkloadRequests(workload: Workload): string[] {
  if (workload.endsWith('-kv')) return [...keyValueProtocol(workload).operations.keys()];
  return Object.keys(LESSON_REQUESTS[workload] ?? {});
}

/** The workloads that take a type of request. */
function workloadsTaking(type: string): Workload[] {
  return WORKLOADS.filter((workload) => {
    if (ADMIN_OPERATIONS.has(type)) return hasLog(workload);
    return listWorkloadRequests(workload).includes(type);
  });
}

/** The text of error 10. If another workload takes the request, the text names it. */
export function unknownType(type: string, { workload, operations }: Omit<Protocol, 'shapes'>): string {
  const known = [
    ...new Set(['init', 'echo', ...operations.keys(), ...Object.keys(LESSON_REQUESTS[workload] ?? {})]),
  ].join(', ');
  const text = `unknown type ${quoted(type)}; with --workload ${workload} this node accepts ${known}`;
  const others = workloadsTaking(type).filter((other) => other !== workload);
  if (others.length === 0) return text;
  return `${text}; for ${type}, start it with --workload ${inWords(others)}`;
}

export const ECHO = v.object({ echo: ANY_JSON });

export const INIT = v.pipe(
  v.object({ node_id: NAME, node_ids: NAMES }),
  v.forward(
    v.check(({ node_id, node_ids }) => node_ids.includes(node_id), NAMES_RULE),
    ['node_ids'],
  ),
);

/** The result of parsing a body: the parsed value, or the text of error 12. */
export type ParsedBody<T> =
  { readonly ok: true; readonly value: T } | { readonly ok: false; readonly text: string };

/** Parses a body with a schema. An error text names the first wrong field. */
export function parseWithSchema<T>(schema: v.GenericSchema<unknown, T>, body: object): ParsedBody<T> {
  const result = v.safeParse(schema, body, { abortEarly: true });
  if (result.success) return { ok: true, value: result.output };
  return { ok: false, text: explain(result.issues[0], schema) };
}

/** The text of error 12 for the first error of a schema. */
function explain(issue: v.BaseIssue<unknown>, schema: object): string {
  const [top, ...below] = issue.path ?? [];
  if (top === undefined) return `the body must be ${issue.message}`;
  const name = String(top.key);
  const field = below.reduce((path, { key }) => `${path}[${placeOf(key)}]`, name);
  const last = below.at(-1) ?? top;
  if (last === top && top.origin === 'key') {
    const { entries } = schema as { entries: { [field: string]: { message?: string; type: string } } };
    const rule = entries[name]?.message ?? 'present';
    if (rule !== STORABLE) return missingField(name, rule);
    // Any value would do, so the client has probably given it another name.
    const required = Object.keys(entries).filter((field) => entries[field]!.type !== 'optional');
    const all = `; this request needs ${inWords(required.map(quoted), 'and')}`;
    return missingField(name, `any JSON value${required.length > 1 ? all : ''}`);
  }
  if (last.origin === 'key') return missingField(field, issue.message);
  // Takes the value from the path, because the input of a check over two fields is the whole body.
  return wrongField(field, issue.message, storageFault(last.value) ?? inBrief(last.value));
}

/** A part of a path within a list or an object. Names are quoted and shortened. */
function placeOf(key: unknown): string {
  return typeof key === 'string' ? quoted(key) : String(key);
}
