import { firstIndexOfTerm, type Log, termAt } from '../../../machines/raft/log.ts';
import type { Json } from '../../../machines/util/json.ts';
import { type Fields, isObject } from '../util/containers.ts';
import { truncated } from '../util/format.ts';
import type { Edit } from './format.ts';

/**
 * Limits the size of values in a trace, because a log may have a million entries, and a value 16 MB. A short text
 * replaces each part that is left out. A large collection keeps the items that a step has changed, and its last ones.
 */

const MAX_TEXT = 160;
const MAX_ITEMS = 32;
/** A collection of this size is never split, so that a log entry keeps all its fields. */
const FEW_ITEMS = 8;
const MAX_DEPTH = 6;
/** The most values of all kinds in one value. */
const MAX_VALUES = 200;
/** Of a log, only the last entries are recorded, because only they change. */
const MAX_ENTRIES = 3;
export const MAX_TERMS = 8;

const LEFT_OUT = '…';

/** How many more values may be recorded. */
type Budget = { left: number };
type Path = Edit['path'];

/**
 * A value as JSON, with about 200 values of 200 characters at most. Values that JSON does not have become texts:
 * `12n`, `TypeError: …`, `actor x:3`. A log is recorded as a `TracedLog`.
 * @param changed the paths within the value that are recorded first
 */
export function bounded(value: unknown, changed: readonly Path[] = []): Json {
  return tell(value, changed, { left: MAX_VALUES }, 0);
}

/** The first 32 fields of an object, each of which is bounded separately. */
export function boundedFields(value: Fields): { [field: string]: Json } {
  const names = keysOf(value);
  return joinFields(names, new Map(names.slice(0, MAX_ITEMS).map((name) => [name, bounded(value[name])])));
}

/** The last 32 differences between two versions of a field, in the order of their places. */
export function listEdits(field: string, before: unknown, after: unknown): Edit[] {
  const edits: Edit[] = [];
  function compare(path: Path, oldValue: unknown, newValue: unknown): void {
    if (Object.is(oldValue, newValue) || edits.length === MAX_ITEMS) return;
    const [from, to] = [plainOf(oldValue), plainOf(newValue)];
    if (from === to) return;
    if (
      path.length > MAX_DEPTH ||
      !isObject(from) ||
      !isObject(to) ||
      Array.isArray(from) !== Array.isArray(to)
    ) {
      edits.unshift({
        path,
        ...(from !== undefined && { from: bounded(from) }),
        ...(to !== undefined && { to: bounded(to) }),
      });
      return;
    }
    const [left, right] = Array.isArray(from) && Array.isArray(to) ? dropCommonEnd(from, to) : [from, to];
    const [oldItems, newItems] = [new Map(Object.entries(left)), new Map(Object.entries(right))];
    for (const key of [...new Set([...oldItems.keys(), ...newItems.keys()])].reverse())
      if (oldItems.get(key) !== newItems.get(key))
        compare([...path, truncated(key, MAX_TEXT)], oldItems.get(key), newItems.get(key));
  }
  compare([field], before, after);
  return edits;
}

/** Items that have only moved, because of an insertion or a removal before them, do not count as changed. */
function dropCommonEnd(from: readonly unknown[], to: readonly unknown[]): [unknown[], unknown[]] {
  const shorter = Math.min(from.length, to.length);
  let start = 0;
  while (start < shorter && from[start] === to[start]) start += 1;
  let end = 0;
  while (start + end < shorter && from.at(-1 - end) === to.at(-1 - end)) end += 1;
  return [from.slice(0, from.length - end), to.slice(0, to.length - end)];
}

/** The rest of each path that begins with this key. */
export function pathsBelow(paths: readonly Path[], key: string): Path[] {
  return paths.filter(([first]) => first === key).map((path) => path.slice(1));
}

function tell(original: unknown, changed: readonly Path[], budget: Budget, depth: number): Json {
  const value = plainOf(original);
  budget.left -= 1;
  if (typeof value === 'string') return truncated(value, MAX_TEXT);
  // Adding 0 turns -0 into 0, because JSON has only one zero.
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : String(value);
  if (typeof value === 'boolean') return value;
  if (typeof value === 'function') return truncated(`function ${value.name}`.trim(), MAX_TEXT);
  if (typeof value === 'bigint') return truncated(`${value}n`, MAX_TEXT);
  if (typeof value === 'symbol') return truncated(String(value), MAX_TEXT);
  if (!isObject<Fields>(value)) return null;
  if (depth === MAX_DEPTH || budget.left <= 0) return LEFT_OUT;
  if (isLog(value)) return logOf(value, (entry) => tell(entry, [], budget, depth + 1));
  const keys = Array.isArray(value) ? lastIndexesOf(value) : keysOf(value);
  const changedKeys = changed.flatMap(([key]) =>
    key !== undefined && Object.hasOwn(value, key) && value[key] !== undefined ? key : [],
  );
  const kept = new Map<string, Json>();
  for (const key of new Set([...keys.slice(-MAX_ITEMS), ...changedKeys].reverse())) {
    if (kept.size === MAX_ITEMS || (budget.left <= FEW_ITEMS && keys.length > FEW_ITEMS)) break;
    kept.set(key, tell(value[key], pathsBelow(changed, key), budget, depth + 1));
  }
  return Array.isArray(value) ? joinItems(value.length, kept) : joinFields(keys, kept);
}

function lastIndexesOf({ length }: readonly unknown[]): string[] {
  const first = Math.max(0, length - MAX_ITEMS);
  return Array.from({ length: length - first }, (_, offset) => String(first + offset));
}

function keysOf(value: Fields): string[] {
  return Object.keys(value).filter((key) => value[key] !== undefined);
}

/** An object of a class as something plain, if its fields would not tell what it is. */
export function plainOf(value: unknown): unknown {
  if (!isObject<Fields>(value) || Array.isArray(value)) return value;
  if ([Object.prototype, null].includes(Object.getPrototypeOf(value))) return value;
  const { id, sessionId, nodeName, toJSON } = value;
  if (typeof sessionId === 'string') return `actor ${id ?? sessionId}`;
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

function joinFields(names: readonly string[], kept: ReadonlyMap<string, Json>): { [field: string]: Json } {
  const fields = names
    .filter((name) => kept.has(name))
    .map((name) => [truncated(name, MAX_TEXT), kept.get(name)]);
  if (kept.size < names.length) fields.push([LEFT_OUT, `${names.length - kept.size} more fields`]);
  return Object.fromEntries(fields);
}

function joinItems(length: number, kept: ReadonlyMap<string, Json>): Json {
  const items: Json[] = [];
  let next = 0;
  for (const index of [...kept.keys(), length].map(Number).sort((a, b) => a - b)) {
    if (index > next) items.push(`… ${index - next} more`);
    if (index < length) items.push(kept.get(String(index)) ?? null);
    next = index + 1;
  }
  return items;
}

/** The number of items that this item of a bounded list replaces; 0 for an ordinary one. */
export function countOmitted(item: Json): number {
  return typeof item === 'string' ? Number(/^… (\d+) more$/.exec(item)?.[1] ?? 0) : 0;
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
  for (let end = length; end > base.index && terms.length < MAX_TERMS;) {
    const term = termAt(log, end);
    const first = firstIndexOfTerm(log, term);
    terms.unshift([first, term]);
    end = first - 1;
  }
  const own = length - base.index;
  return { length, terms, last: entries.slice(Math.max(0, own - MAX_ENTRIES), own).map(inner) };
}
