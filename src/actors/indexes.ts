import type { AnyStateMachine, MachineContext, StateValue } from 'xstate';
import type { ActorSummary, FieldValue, IndexedFields } from '../../machines/durable/changes.ts';
import { ERROR } from '../../machines/operations.ts';
import { isFields } from '../protocol/values.ts';
import { hash } from '../util/hash.ts';
import { UsageError } from '../util/usage.ts';
import { HttpError } from './errors.ts';
import { describeError, Unstorable } from './values.ts';

/**
 * Computes the fields of `meta.indexes`, and decides whether an index is complete.
 *
 * A row has the values, and a stamp that tells which code has computed them. The stamp is part of the row's summary, and
 * the stores count the actors of each summary. So those counts show whether every actor is in an index. No other state
 * describes a fill, and none can become wrong in a failover, a rollback or a restore.
 *
 * | mark in a stamp | meaning                                                                          |
 * | --------------- | -------------------------------------------------------------------------------- |
 * | `@HASH`         | the version of the machine whose context the functions have read                 |
 * | `NAME:HASH`     | the function with this source text has run                                       |
 * | `NAME!`         | it has failed during a fill, so the actor has no value                           |
 * | `NAME~`         | a migration has changed its value, so actors of other versions may be out of date |
 */

/** Computes an indexed field from an actor's snapshot. `undefined` counts as null. */
export type IndexFunction = (snapshot: {
  readonly context: MachineContext;
  readonly value: StateValue;
}) => FieldValue | undefined;

/** The indexes of an actor type, without their functions. */
export type Indexes = {
  readonly version: string;
  /** The mark of each index, by its name. */
  readonly marks: ReadonlyMap<string, string>;
};

/** What a row stores of its indexes. */
export type Indexed = { readonly fields: IndexedFields; readonly stamp: string };

type IndexedType = { readonly name: string; readonly machine: AnyStateMachine; readonly indexes: Indexes };
type IndexInput = Parameters<IndexFunction>[0];

const MAX_INDEXES = 16;
/** A lookup has the value in its URL. */
const MAX_VALUE_LENGTH = 1024;
const NAME = /^[a-z][\w-]{0,63}$/i;

/** @throws UsageError if `meta.indexes` has the wrong shape */
export function readIndexes(type: string, machine: AnyStateMachine): Indexes {
  const given: unknown = machine.config.meta?.indexes ?? {};
  const example = 'write { customer: ({ context }) => context.customerId }';
  if (!isFields(given)) throw new UsageError(`meta.indexes of ${type} is no object`, example);
  const marks = new Map<string, string>();
  for (const [name, compute] of Object.entries<unknown>(given)) {
    if (!NAME.test(name))
      throw new UsageError(
        `meta.indexes of ${type} has the name ${JSON.stringify(name)}`,
        'a name begins with a letter, and has up to 64 letters, digits, "_" and "-"',
      );
    if (typeof compute !== 'function')
      throw new UsageError(`meta.indexes.${name} of ${type} is no function`, example);
    marks.set(name, `${name}:${hash(0, String(compute)).toString(36)}`);
  }
  if (marks.size > MAX_INDEXES)
    throw new UsageError(`${type} has ${marks.size} indexes`, `at most ${MAX_INDEXES} are allowed`);
  return { version: `@${hash(0, machine.version ?? '').toString(36)}`, marks };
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
 * Computes the fields of a stored actor during a fill. A failure leaves the actor out of that index, so that it does not
 * block the lookups of all others.
 * @param input the actor's snapshot, or why there is none. Without one, the values of unchanged functions stay
 */
export function refillFields(
  type: IndexedType,
  stored: Partial<Indexed>,
  input: IndexInput | string,
): Indexed & { readonly failure: string | null } {
  const { version, marks } = type.indexes;
  const earlier = splitStamp(stored.stamp);
  const fields: { [name: string]: FieldValue } = {};
  const stamp = [version, ...marks.values()];
  let failure: string | null = null;
  for (const [name, mark] of marks) {
    const before =
      earlier.includes(mark) && !earlier.includes(`${name}!`) ? stored.fields?.[name] : undefined;
    try {
      const value = typeof input === 'string' ? before : computeField(type, name, input);
      if (value === undefined) throw new Error(`the index ${name} cannot be computed: ${input}`);
      fields[name] = value;
      if (before !== undefined && before !== value && !earlier.includes(version)) stamp.push(`${name}~`);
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
  } catch (error) {
    throw new Unstorable(`the index ${name} throws: ${describeError(error)}`);
  }
  if (field === null || typeof field === 'boolean' || Number.isFinite(field)) return field as FieldValue;
  if (typeof field === 'string' && field.length <= MAX_VALUE_LENGTH) return field;
  // The step fails already. A later rejection of an async function has nothing to add.
  if (field instanceof Promise) field.catch(() => {});
  throw new Unstorable(
    `the index ${name} returns ${describeValue(field)}; it takes a string of up to ${MAX_VALUE_LENGTH} characters, a finite number, a boolean or null`,
  );
}

function describeValue(value: unknown): string {
  if (typeof value === 'string') return `${value.length} characters`;
  if (typeof value === 'number') return String(value);
  return `a value of the type ${Object.prototype.toString.call(value).slice('[object '.length, -1)}`;
}

function splitStamp(stamp: string | undefined): readonly string[] {
  return stamp?.split(' ') ?? [];
}

/** Reports whether other code has computed the fields of a row with this stamp, or none has. */
export function isStale({ version, marks }: Indexes, stamp: string | undefined): boolean {
  const own = splitStamp(stamp);
  return ![version, ...marks.values()].every((mark) => own.includes(mark));
}

export function hasFailed(stamp: string | undefined): boolean {
  return stamp?.includes('!') === true;
}

/** Returns the stored fields that the present functions have computed. */
export function selectCurrentFields(
  { marks }: Indexes,
  { stamp }: ActorSummary,
  fields: IndexedFields | null,
): IndexedFields {
  const own = splitStamp(stamp);
  return Object.fromEntries(
    Object.entries(fields ?? {}).filter(([name]) => own.includes(marks.get(name) as string)),
  );
}

/**
 * Checks that every actor is in these indexes.
 * @param groups all groups of the type, read together with the entries
 * @throws HttpError 503 if an index is being filled
 */
export function requireFilled(
  { name: type, indexes }: IndexedType,
  names: readonly string[],
  groups: readonly (ActorSummary & { readonly count: number })[],
): void {
  const countWith = (...marks: string[]) =>
    groups
      .filter(({ stamp }) => marks.every((mark) => splitStamp(stamp).includes(mark)))
      .reduce((sum, { count }) => sum + count, 0);
  for (const name of names) {
    const mark = indexes.marks.get(name) as string;
    const isMigrating = countWith(indexes.version, `${name}~`) > 0;
    const filled = isMigrating ? countWith(mark, indexes.version) : countWith(mark);
    if (filled === countWith()) continue;
    const percent = Math.floor((100 * filled) / countWith());
    const text = `the index ${name} of ${type} is being filled (${percent}% done); repeat the lookup later`;
    throw new HttpError(503, ERROR.temporarilyUnavailable, text, { 'retry-after': '1' }, { filling: name });
  }
}
