import type { AnyStateMachine, MachineContext, StateValue } from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import { type TimeValue, timeTextOf } from '../../../client/wire/rich-json.ts';
import { hash, UsageError } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { HttpError } from '../../util/http-error.ts';
import type { ActorSummary, FieldValue, IndexedFields, Listing } from '../../wire/actor-changes.ts';
import { listTerms } from './function-source.ts';
import { describeError, Unstorable } from './values.ts';

/**
 * This file computes the secondary indexes of `meta.indexes`, and decides whether an index is complete.
 *
 * Each row stores its indexed values and a stamp, which identifies the code that computed them. The stores count actors
 * per stamp, so those counts show whether a backfill has finished. No separate progress record exists that a failover,
 * a rollback or a restore could make wrong. A stamp is a list of these marks:
 *
 * - `@HASH`: the machine version, and the exact source text of the index functions. If only this mark differs, as
 *   after a rebuild, lookups go on while a backfill verifies the values.
 * - `NAME:HASH`: an index function with these terms (see `listTerms`) has run.
 * - `NAME!`: the function failed during a backfill, so the actor is not in this index.
 * - `NAME~`: that verification has found another value, so the values of actors with another `@HASH` may be outdated.
 */

/**
 * Computes an indexed field from an actor's snapshot. A result of `undefined` is stored as null, and a date or a Temporal
 * value as its JSON.
 */
export type IndexFunction = (snapshot: {
  readonly context: MachineContext;
  readonly value: StateValue;
}) => FieldValue | TimeValue | undefined;

/** Identifies the code behind an actor type's indexes: hashes of the machine version and of each index function. */
export type Indexes = {
  readonly version: string;
  /** Maps each index name to `NAME:HASH`, where the hash covers the terms of the index function. */
  readonly marks: ReadonlyMap<string, string>;
};

/** The index data in an actor's row: the field values, and a `stamp` that identifies the code that computed them. */
export type Indexed = { readonly fields: IndexedFields; readonly stamp: string };

type IndexedType = { readonly name: string; readonly machine: AnyStateMachine; readonly indexes: Indexes };
type IndexInput = Parameters<IndexFunction>[0];

const MAX_INDEXES = 16;
/** The maximum length of an indexed string. It is limited because a lookup passes the value in a URL. */
const MAX_VALUE_LENGTH = 1024;
const INDEX_NAME_PATTERN = /^[a-z][\w-]{0,63}$/i;

/** Validates a machine's `meta.indexes`, and hashes its functions. Throws `UsageError` if it is malformed. */
export function readIndexes(type: string, machine: AnyStateMachine): Indexes {
  const functions: unknown = machine.config.meta?.indexes ?? {};
  const example = 'write { customer: ({ context }) => context.customerId }';
  if (!isFields(functions)) throw new UsageError(`meta.indexes of ${type} is not an object`, example);
  const marks = new Map<string, string>();
  for (const [name, compute] of Object.entries<unknown>(functions)) {
    if (!INDEX_NAME_PATTERN.test(name))
      throw new UsageError(
        `meta.indexes of ${type} has the name ${JSON.stringify(name)}`,
        'a name begins with a letter, and has up to 64 letters, digits, "_" and "-"',
      );
    if (typeof compute !== 'function')
      throw new UsageError(`meta.indexes.${name} of ${type} is not a function`, example);
    marks.set(name, `${name}:${hash(0, JSON.stringify(listTerms(String(compute)))).toString(36)}`);
  }
  if (marks.size > MAX_INDEXES)
    throw new UsageError(`${type} has ${marks.size} indexes`, `at most ${MAX_INDEXES} are allowed`);
  const exactSource = [machine.version ?? '', ...Object.values(functions).map(String)].join('\n');
  return { version: `@${hash(0, exactSource).toString(36)}`, marks };
}

/**
 * Computes all fields for a step. Returns undefined if the type has no indexes.
 * @throws Unstorable if a function throws, or returns a value that an index cannot hold
 */
export function computeFields(type: IndexedType, input: IndexInput): Indexed | undefined {
  const { version, marks } = type.indexes;
  if (marks.size === 0) return undefined;
  const fields = Object.fromEntries([...marks.keys()].map((name) => [name, computeField(type, name, input)]));
  return { fields, stamp: [version, ...marks.values()].join(' ') };
}

/**
 * Recomputes the indexed fields of a stored actor during a backfill. If a function fails, the actor is left out of that
 * index, so that the backfill can still finish.
 * @param input the actor's snapshot, or an error message if it cannot be loaded. In that case, the values of unchanged
 * index functions are kept
 */
export function refillFields(
  type: IndexedType,
  stored: Indexed,
  input: IndexInput | string,
): Indexed & { readonly failure: string | null } {
  const { version, marks } = type.indexes;
  const storedMarks = stored.stamp.split(' ');
  const fields: { [name: string]: FieldValue } = {};
  const stamp = [version, ...marks.values()];
  let failure: string | null = null;
  for (const [name, mark] of marks) {
    const storedValue =
      storedMarks.includes(mark) && !storedMarks.includes(`${name}!`) ? stored.fields[name] : undefined;
    try {
      const value = typeof input === 'string' ? storedValue : computeField(type, name, input);
      if (value === undefined) throw new Error(`the index ${name} cannot be computed: ${input}`);
      fields[name] = value;
      if (storedValue !== undefined && storedValue !== value && !storedMarks.includes(version))
        stamp.push(`${name}~`);
    } catch (error) {
      failure ??= (error as Error).message;
      stamp.push(`${name}!`);
    }
  }
  return { fields, stamp: stamp.join(' '), failure };
}

function computeField({ machine }: IndexedType, name: string, { context, value }: IndexInput): FieldValue {
  let field: unknown;
  try {
    field = machine.config.meta.indexes[name]({ context, value }) ?? null;
    field = timeTextOf(field) ?? field;
  } catch (error) {
    throw new Unstorable(`the index ${name} throws: ${describeError(error)}`, { cause: error });
  }
  if (field === null || typeof field === 'boolean' || Number.isFinite(field)) return field as FieldValue;
  if (typeof field === 'string' && field.length <= MAX_VALUE_LENGTH) return field;
  // An async index function fails the step below. Ignore its promise, to avoid an unhandled rejection.
  if (field instanceof Promise) field.catch(() => {});
  throw new Unstorable(
    `the index ${name} returns ${describeValue(field)}; it takes a string of up to ${MAX_VALUE_LENGTH} characters, a finite number, a boolean, null, a valid date or a Temporal value`,
  );
}

function describeValue(value: unknown): string {
  if (typeof value === 'string') return `${value.length} characters`;
  if (typeof value === 'number') return String(value);
  return `a value of the type ${Object.prototype.toString.call(value).slice('[object '.length, -1)}`;
}

/** Reports whether a row needs reindexing, because its `stamp` is missing or was written by different code. */
export function isStale({ version, marks }: Indexes, stamp: string): boolean {
  const stampMarks = stamp.split(' ');
  return ![version, ...marks.values()].every((mark) => stampMarks.includes(mark));
}

export function hasFailed(stamp: string): boolean {
  return stamp.includes('!');
}

/** Returns an actor's indexed fields, except those that an outdated index function has computed. */
export function selectCurrentFields({ marks }: Indexes, { summary, fields }: Listing): IndexedFields {
  const stampMarks = summary.stamp.split(' ');
  return Object.fromEntries(Object.entries(fields).filter(([name]) => stampMarks.includes(marks.get(name)!)));
}

/**
 * Checks that the named indexes cover every actor of the type.
 * @param groups the actor counts per summary, read from the same snapshot as the index entries
 * @throws HttpError 503 if the backfill of an index has not finished
 */
export function requireFilled(
  { name: type, indexes }: IndexedType,
  names: readonly string[],
  groups: readonly (ActorSummary & { readonly count: number })[],
): void {
  const countWith = (...marks: string[]) =>
    groups
      .filter(({ stamp }) => marks.every((mark) => stamp.split(' ').includes(mark)))
      .reduce((sum, { count }) => sum + count, 0);
  for (const name of names) {
    const mark = indexes.marks.get(name)!;
    const isMigrating = countWith(indexes.version, `${name}~`) > 0;
    const filled = isMigrating ? countWith(mark, indexes.version) : countWith(mark);
    if (filled === countWith()) continue;
    const percent = Math.floor((100 * filled) / countWith());
    const text = `the index ${name} of ${type} is being filled (${percent}% done); retry the query later`;
    throw new HttpError(503, ERROR.temporarilyUnavailable, text, { 'retry-after': '1' }, { filling: name });
  }
}
