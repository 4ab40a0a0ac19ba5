/**
 * A 64-bit hash of plain data. Two values of a search with 50 million states have the same hash with a probability below
 * one in ten thousand.
 */

import { fmix32 } from '../../util/hash.ts';
import { UsageError } from '../../util/usage.ts';

/** Other names for the actors. A symmetry swaps names everywhere, in values and in keys. */
export type Names = ReadonlyMap<string, string>;

const SEED_A = 0x9e3779b9 | 0;
const SEED_B = 0x7f4a7c15 | 0;
const NUMBER = new Float64Array(1);
const WORDS = new Int32Array(NUMBER.buffer);

let a = 0;
let b = 0;
let renamed: Names | null = null;
let isExact = false;

/**
 * Writes the hash of `value` into `words`, at `index` and `index + 1`.
 * @param exactly whether classes, undefined fields, and the order of entries in objects, maps and sets count
 */
export function digest(
  value: unknown,
  names: Names | null,
  words: Int32Array,
  index: number,
  exactly = false,
): void {
  a = SEED_A;
  b = SEED_B;
  renamed = names;
  isExact = exactly;
  try {
    fold(value);
  } catch (error) {
    // The stack is full.
    if (!(error instanceof RangeError)) throw error;
    throw new UsageError(
      'a context, an event or an input of the system contains itself',
      'refer to the other part by a name or an id',
    );
  }
  words[index] = finish(a, b);
  words[index + 1] = finish(b, a);
}

/** Whether two values have the same hash. */
export function isSame(one: unknown, other: unknown): boolean {
  const words = new Int32Array(4);
  digest(one, null, words, 0);
  digest(other, null, words, 2);
  return words[0] === words[2] && words[1] === words[3];
}

function finish(one: number, other: number): number {
  return fmix32(one ^ (other >>> 16));
}

function mix(word: number): void {
  a = Math.imul(a ^ word, 0xcc9e2d51);
  a = (a << 15) | (a >>> 17);
  b = Math.imul((b + word) | 0, 0x1b873593) ^ a;
  b = (b << 13) | (b >>> 19);
}

function mixText(text: string): void {
  mix(text.length);
  for (let i = 0; i < text.length; i += 1) mix(text.charCodeAt(i));
}

/** A text after the exchange of names. */
function nameOf(text: string): string {
  if (renamed === null) return text;
  const name = renamed.get(text);
  if (name !== undefined) return name;
  const hidden = text.split(/[^A-Za-z0-9_]+/).find((word) => renamed!.has(word));
  if (hidden === undefined) return text;
  throw new UsageError(
    `"${text}" contains the name "${hidden}" of a symmetric actor`,
    'keep the name as a text of its own, or declare no symmetry',
  );
}

function fold(value: unknown): void {
  switch (typeof value) {
    case 'number':
      if (value === (value | 0)) {
        mix(1);
        mix(value);
      } else {
        NUMBER[0] = value;
        mix(2);
        mix(WORDS[0]!);
        mix(WORDS[1]!);
      }
      return;
    case 'string':
      mix(3);
      return mixText(nameOf(value));
    case 'boolean':
      return mix(value ? 4 : 5);
    case 'object':
      return value === null ? mix(6) : foldObject(value);
    case 'undefined':
      return mix(7);
    default:
      mix(8);
      return mixText(String(value));
  }
}

function foldObject(value: object): void {
  if (Array.isArray(value)) {
    mix(9);
    mix(value.length);
    for (const item of value) fold(item);
  } else if (isExact) {
    foldExactly(value);
  } else if (value instanceof Map || value instanceof Set) {
    foldUnordered([...value], fold);
  } else if (value instanceof Error) {
    // As in JSON: a trace can be repeated from its JSON.
    fold(String(value));
  } else if (typeof (value as { readonly toJSON?: unknown }).toJSON === 'function') {
    fold((value as { toJSON(): unknown }).toJSON());
  } else {
    const fields = value as { readonly [name: string]: unknown };
    const names = Object.keys(fields).filter((name) => fields[name] !== undefined);
    foldUnordered(names, (name) => {
      mixText(nameOf(name));
      fold(fields[name]);
    });
  }
}

function foldExactly(value: object): void {
  mix(10);
  fold(Object.getPrototypeOf(value)?.constructor.name);
  if ('toJSON' in value && typeof value.toJSON === 'function') fold(value.toJSON());
  if (value instanceof Error || value instanceof RegExp) fold(String(value));
  fold(value instanceof Map || value instanceof Set ? [...value] : Object.entries(value));
}

/** The sum of the items' own hashes does not depend on their order. */
function foldUnordered<T>(items: readonly T[], foldItem: (item: T) => void): void {
  const beforeA = a;
  const beforeB = b;
  let sumA = 0;
  let sumB = 0;
  for (const item of items) {
    a = SEED_B;
    b = SEED_A;
    foldItem(item);
    sumA = (sumA + finish(a, b)) | 0;
    sumB = (sumB + finish(b, a)) | 0;
  }
  a = beforeA;
  b = beforeB;
  mix(11);
  mix(items.length);
  mix(sumA);
  mix(sumB);
}
