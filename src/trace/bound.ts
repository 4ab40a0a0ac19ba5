import type { Json } from '../../machines/json.ts';
import { firstIndexOfTerm, type Log, termAt } from '../../machines/raft/log.ts';
import { truncated } from '../util/format.ts';

/**
 * Limits the size of values in a trace, because a log may have a million entries, and a value 16 MB. A short text
 * replaces each part that is left out.
 */

const MAX_TEXT = 160;
const MAX_ITEMS = 8;
const MAX_FIELDS = 32;
const MAX_DEPTH = 6;
/** The most values of all kinds in one value. */
const MAX_VALUES = 200;
/** Of a log, only the last entries are recorded, because only they change. */
const MAX_ENTRIES = 3;

const LEFT_OUT = '…';

/** How many more values may be recorded. */
type Budget = { left: number };

/**
 * A value as JSON, with at most 200 values of at most 200 characters. Values that JSON does not have become texts:
 * `12n`, `TypeError: …`, `actor x:3`. A log is recorded as a `TracedLog`.
 */
export function bounded(value: unknown): Json {
  return tell(value, { left: MAX_VALUES }, 0);
}

/** An object with at most 32 fields, each of which is bounded separately. */
export function boundedFields(value: { readonly [field: string]: unknown }): { [field: string]: Json } {
  return fieldsOf(value, bounded);
}

function tell(value: unknown, budget: Budget, depth: number): Json {
  budget.left -= 1;
  if (typeof value === 'string') return truncated(value, MAX_TEXT);
  // Adding 0 turns -0 into 0, because JSON has only one zero.
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : String(value);
  if (typeof value === 'boolean') return value;
  if (typeof value === 'function') return truncated(`function ${value.name}`.trim(), MAX_TEXT);
  if (typeof value === 'bigint') return truncated(`${value}n`, MAX_TEXT);
  if (typeof value === 'symbol') return truncated(String(value), MAX_TEXT);
  if (typeof value !== 'object' || value === null) return null;
  if (depth === MAX_DEPTH || budget.left <= 0) return LEFT_OUT;
  const inner = (item: unknown) => (budget.left <= 0 ? LEFT_OUT : tell(item, budget, depth + 1));
  if (Array.isArray(value)) return listOf(value, inner);
  if (isLog(value)) return logOf(value, inner);
  const prototype = Object.getPrototypeOf(value);
  const plain = prototype === Object.prototype || prototype === null ? value : plainOf(value);
  return plain === value ? fieldsOf(value as { readonly [field: string]: unknown }, inner) : inner(plain);
}

/** An object of a class as something plain, if its fields would not tell what it is. */
function plainOf(value: object): unknown {
  const { sessionId, nodeName, toJSON } = value as { readonly [field: string]: unknown };
  if (typeof sessionId === 'string') return `actor ${(value as { readonly id?: string }).id ?? sessionId}`;
  if (typeof nodeName === 'string') return `<${nodeName.toLowerCase()}>`;
  if (value instanceof Error) return `${value.name}: ${value.message}`;
  if (value instanceof Map) return convertMap(value);
  if (value instanceof Set) return [...value];
  if (ArrayBuffer.isView(value)) return `${value.constructor.name} of ${value.byteLength} bytes`;
  if (typeof toJSON === 'function') return toJSON.call(value);
  return Object.keys(value).length === 0 ? value.constructor.name : value;
}

/** A map as an object. If a key is an object itself, it has no useful text, so the map becomes a list of pairs. */
function convertMap(map: ReadonlyMap<unknown, unknown>): object {
  const pairs = [...map];
  if (pairs.some(([key]) => typeof key === 'object' && key !== null)) return pairs;
  return Object.fromEntries(pairs.map(([key, item]) => [String(key), item]));
}

function fieldsOf(
  value: { readonly [field: string]: unknown },
  inner: (item: unknown) => Json,
): { [field: string]: Json } {
  const fields: { [field: string]: Json } = {};
  let count = 0;
  for (const name in value) {
    const field = value[name];
    if (field === undefined) continue;
    count += 1;
    if (count > MAX_FIELDS) continue;
    // An assignment would not create a field named "__proto__".
    const property = { value: inner(field), enumerable: true, configurable: true, writable: true };
    Object.defineProperty(fields, truncated(name, MAX_TEXT), property);
  }
  if (count > MAX_FIELDS) fields[LEFT_OUT] = `${count - MAX_FIELDS} more fields`;
  return fields;
}

function listOf(list: readonly unknown[], inner: (item: unknown) => Json): Json {
  const items = list.slice(0, MAX_ITEMS).map(inner);
  if (list.length > MAX_ITEMS) items.push(`… ${list.length - MAX_ITEMS} more`);
  return items;
}

/** A Raft log in a trace. */
export type TracedLog = {
  /** The index of its last entry. */
  readonly length: number;
  /** Its latest terms, oldest first, each with the index of its first entry that is not compacted. */
  readonly terms: readonly (readonly [index: number, term: number])[];
  readonly last: readonly Json[];
};

/** A log shares its array with others (machines/raft/log.ts). Entries beyond its `length` do not belong to it. */
function isLog(value: object): value is Log {
  const { base, entries, length } = value as Partial<Log>;
  if (typeof base?.index !== 'number' || !Array.isArray(entries) || typeof length !== 'number') return false;
  return length === base.index || typeof entries[length - base.index - 1]?.term === 'number';
}

function logOf(log: Log, inner: (item: unknown) => Json): TracedLog {
  const { base, entries, length } = log;
  const terms: [number, number][] = [];
  for (let end = length; end > base.index && terms.length < MAX_ITEMS; ) {
    const term = termAt(log, end);
    const first = firstIndexOfTerm(log, term);
    terms.unshift([first, term]);
    end = first - 1;
  }
  const own = length - base.index;
  return { length, terms, last: entries.slice(Math.max(0, own - MAX_ENTRIES), own).map(inner) };
}
