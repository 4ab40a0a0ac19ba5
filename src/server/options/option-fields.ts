import * as v from 'valibot';
import { MODES } from '../../../machines/conflict-store/operations.ts';
import { isHttpUrl, LOG_FORMATS, LOG_LEVELS, randomId } from '../../core/platform/index.ts';
import { inWords, UsageError } from '../../core/util/index.ts';
import { isFields } from '../../core/wire/index.ts';
import type { OnError } from '../actors/executor/ports.ts';
import type { Authorize } from '../http/authorization.ts';
import { readHostAndPort } from '../transport/sockets.ts';
import { DEFAULTS, type FormatOption, isModulePath, type NodeOptions } from './node-options.ts';

const YEAR_MS = 365 * 24 * 60 * 60 * 1000;

/**
 * Builds a schema for a string option. `takes` describes the valid values in error messages, and `fits` tests whether a
 * value is valid.
 */
const text = (takes: string, fits = (given: string) => given !== '') =>
  v.pipe(v.string(takes), v.check(fits, takes));
const file = text('the path of a file');
const pemFile = text('a PEM file: certificate, key and CA belong together');
const address = text('a host and a port, such as 127.0.0.1:7070', (given) => readHostAndPort(given) !== null);
const wholeNumber = (max: number, min = 1) =>
  v.message(
    v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max)),
    `a whole number from ${min} to ${max}`,
  );

const some = (one: ReturnType<typeof text>) =>
  v.optional(
    v.pipe(
      v.unknown(),
      v.transform((given) => [given].flat()),
      v.array(one),
    ),
    [],
  );

/** The options of the PostgreSQL store. */
export const POSTGRES_FIELDS = {
  store: v.optional(
    v.custom<NonNullable<NodeOptions['store']>>(
      (given) =>
        typeof given === 'string'
          ? /^postgres(ql)?:\/\//.test(given)
          : isFields(given) && 'totalCount' in given,
      'a URL such as postgres://USER@HOST/DATABASE',
    ),
  ),
  storeSchema: v.optional(
    text('1 to 63 lowercase letters, digits and underscores', (name) =>
      /^(?!pg_|\d)[a-z\d_]{1,63}$/.test(name),
    ),
  ),
  leaseMs: v.optional(wholeNumber(600_000, 300)),
  advertise: v.optional(address),
};

/** The options of the conflict store. */
export const CONFLICT_FIELDS = {
  workload: v.optional(v.literal('lww-kv', 'lww-kv; leave it out for the Raft store')),
  mode: v.optional(v.picklist(MODES, inWords(MODES))),
  // A larger negative offset could give timestamps before 1970, which are invalid.
  clockOffsetMs: v.optional(wholeNumber(50 * YEAR_MS, -50 * YEAR_MS)),
  gossipIntervalMs: v.optional(wholeNumber(3_600_000)),
  tombstoneGraceMs: v.optional(wholeNumber(YEAR_MS, 0)),
};

/** The options of the Raft store. */
export const RAFT_FIELDS = {
  join: v.optional(text('the HTTP address of a node, such as http://127.0.0.1:7070', isHttpUrl)),
  manualInit: v.optional(v.boolean('true or false')),
  electionTimeoutMs: v.optional(wholeNumber(60_000), DEFAULTS.electionTimeoutMs),
  heartbeatMs: v.optional(wholeNumber(60_000), DEFAULTS.heartbeatMs),
};

/** The options of the stores that replicate to their own disks: Raft and the conflict store. */
export const MEMBER_FIELDS = {
  cluster: v.optional(
    v.custom<NonNullable<NodeOptions['cluster']>>(
      (given) =>
        isFields(given) && Object.values(given).every((hostAndPort) => typeof hostAndPort === 'string'),
      "names with addresses, such as { n1: '10.0.0.1:7071' }",
    ),
  ),
  dataDir: v.optional(text('the path of a directory')),
  clusterName: v.optional(text('a name'), DEFAULTS.clusterName),
};

/** The options of the stores that run actors: Raft and PostgreSQL. */
export const ACTOR_FIELDS = {
  actors: v.optional(
    v.custom(
      (given) => [given].flat().every(isModulePath) || isFields(given),
      'the path of a module, or machines by the names of their types, such as { order }',
    ),
  ),
  stepTimeoutMs: v.optional(wholeNumber(3_600_000)),
  executorTimeoutMs: v.optional(wholeNumber(3_600_000, 500)),
  maxPromises: v.optional(wholeNumber(1_000_000), DEFAULTS.maxPromises),
};

/** The other options. `checkEtcd` decides where those of etcd's protocol are valid. */
const COMMON_FIELDS = {
  id: v.optional(
    text('1 to 64 letters, digits, dots, dashes and underscores', (id) => /^[\w.-]{1,64}$/.test(id)),
  ),
  http: v.optional(address, DEFAULTS.http),
  etcd: v.optional(address),
  etcdAdvertise: v.optional(text('one URL without a path, such as https://n1.example.com:2379', isClientUrl)),
  etcdClientCa: v.optional(file),
  listen: v.optional(address),
  tls: v.optional(v.object({ cert: pemFile, key: pemFile, ca: pemFile }, 'the files cert, key and ca')),
  tokenFile: v.optional(file),
  allowOrigin: some(text('an origin without a path, such as https://app.example.com, or *', isOrigin)),
  allowHost: some(
    text('a name without a scheme, such as app.example.com', (name) => /^[\w.-]+(?::\d+)?$/.test(name)),
  ),
  authorize: v.optional(v.custom<Authorize>((given) => typeof given === 'function', 'a function')),
  onError: v.optional(v.custom<OnError>((given) => typeof given === 'function', 'a function')),
  insecure: v.optional(v.boolean('true or false'), false),
  rateLimit: v.optional(
    v.message(v.pipe(v.number(), v.minValue(1)), 'a number of at least 1'),
    Number.POSITIVE_INFINITY,
  ),
  logLevel: v.optional(v.picklist(LOG_LEVELS, inWords(LOG_LEVELS)), DEFAULTS.logLevel),
  logFormat: v.optional(v.picklist(LOG_FORMATS, inWords(LOG_FORMATS)), DEFAULTS.logFormat),
  stopTimeoutMs: v.optional(wholeNumber(3_600_000, 0), DEFAULTS.stopTimeoutMs),
  maxOpenCalls: v.optional(wholeNumber(1_000_000)),
};

const FIELDS = {
  ...COMMON_FIELDS,
  ...MEMBER_FIELDS,
  ...RAFT_FIELDS,
  ...ACTOR_FIELDS,
  ...POSTGRES_FIELDS,
  ...CONFLICT_FIELDS,
} satisfies { readonly [field in keyof NodeOptions]-?: unknown };

const SCHEMA = v.object(FIELDS, 'an object');
/** The options after the check of each on its own, with the defaults that depend on no other option. */
export type Fields = v.InferOutput<typeof SCHEMA> & { readonly id: string };

/** Validates each option on its own, and fills in the defaults. */
export function parseFields(options: NodeOptions, formatOption: FormatOption): Fields {
  const result = v.safeParse(SCHEMA, options, { abortEarly: true });
  if (!result.success) {
    const [issue] = result.issues;
    const path = (v.getDotPath(issue)?.replace(/\.\d+$/, '') ?? null) as keyof NodeOptions | null;
    // The URL of `store` may contain a password, and a text in place of `tls` may be a key.
    const hidden = path === 'store' ? 'not for PostgreSQL' : path === 'tls' ? 'not an object' : null;
    const shown = issue.input === undefined ? 'missing' : (hidden ?? issue.received);
    throw new UsageError(
      `${path === null ? 'the argument' : formatOption(path)} is ${shown}`,
      `it takes ${issue.message}`,
    );
  }
  const unknown = Object.keys(options).find((field) => !Object.hasOwn(FIELDS, field));
  const { store, id = store === undefined ? DEFAULTS.id : `w-${randomId().slice(0, 5)}` } = result.output;
  if (unknown === undefined) return { ...result.output, id };
  throw new UsageError(
    `there is no option ${unknown}`,
    `the options are ${inWords(Object.keys(FIELDS), 'and')}`,
  );
}

/** Returns the first option of these groups that is given, and differs from its default. */
export function findGiven(
  given: Fields,
  ...groups: readonly Partial<typeof FIELDS>[]
): keyof Fields | undefined {
  const fields = groups.flatMap((group) => Object.keys(group) as (keyof Fields)[]);
  return fields.find((field) => given[field] !== v.getDefault(FIELDS[field]));
}

function isClientUrl(url: string): boolean {
  return isHttpUrl(url) && /^https?:\/\/[^\s/?#@,]+$/.test(url);
}

function isOrigin(given: string): boolean {
  return given === '*' || (/^[a-z][\w+.-]*:\/\/[^/*?#@]+\/?$/i.test(given) && URL.canParse(given));
}
