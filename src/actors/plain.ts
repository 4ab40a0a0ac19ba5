import type { Json } from '../../machines/json.ts';

/** Messages between nodes may have 512 levels, and some are around the value. */
const MAX_LEVELS = 500;

/**
 * The value as plain JSON data: the same object if it is that already, and a copy without `undefined` otherwise. Nodes
 * must have the same state whether they have applied all events or have read it from a disk.
 *
 * @param where names the value in errors, such as `the context`
 * @param level how deep the value is in the whole
 * @throws Error for a value that JSON cannot hold, such as a date, a function or a class instance
 */
export function toPlain(value: unknown, where: string, level = 0): Json {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) throw new Error(`${where} is ${value}, which is no JSON`);
    // JSON has no -0.
    return value + 0;
  }
  if (level > MAX_LEVELS) throw new Error(`${where} is nested deeper than ${MAX_LEVELS} levels`);
  if (typeof value !== 'object') throw new Error(`${where} is ${article(typeof value)}, which is no JSON`);
  if (Array.isArray(value)) return plainList(value, where, level + 1);
  const prototype = Object.getPrototypeOf(value) as object | null;
  // Each context of the engine has its own `Object`.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) {
    const { name } = (value as object).constructor;
    throw new Error(`${where} is ${article(name)}, which is no JSON: keep its data in plain fields`);
  }
  let copy: { [name: string]: Json } | null = null;
  for (const [name, inner] of Object.entries(value)) {
    const plain = inner === undefined ? undefined : toPlain(inner, `${where}.${name}`, level + 1);
    if (Object.is(plain, inner) && inner !== undefined) continue;
    copy ??= { ...value } as { [name: string]: Json };
    if (plain === undefined) delete copy[name];
    else copy[name] = plain;
  }
  return copy ?? (value as Json);
}

function plainList(list: readonly unknown[], where: string, level: number): Json {
  let copy: Json[] | null = null;
  for (let i = 0; i < list.length; i += 1) {
    // As JSON does.
    const plain = list[i] === undefined ? null : toPlain(list[i], `${where}[${i}]`, level);
    if (Object.is(plain, list[i])) continue;
    copy ??= [...list] as Json[];
    copy[i] = plain;
  }
  return copy ?? (list as Json[]);
}

/** The active states of a machine: `paid`, or `shipping.packed` for a state within another. */
export function stateText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([name, inner]) => {
      const text = stateText(inner);
      return text === '' ? name : `${name}.${text}`;
    })
    .join(', ');
}

/** A deep copy of JSON data. */
export function copyOf<const T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}

/** A value as JSON for a message, with at most `length` characters. */
export function excerpt(value: unknown, length = 300): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length <= length ? text : `${text.slice(0, length - 3)}...`;
}

function article(noun: string): string {
  return `${/^[aeiou]/i.test(noun) ? 'an' : 'a'} ${noun}`;
}
