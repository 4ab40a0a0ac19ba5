/**
 * A 64-bit hash of plain data. Two values of a search with 50 million states have the same hash with a probability below
 * one in ten thousand.
 */

import { fmix32 } from '../../core/util/hash.ts';
import { UsageError } from '../../core/util/usage.ts';

/** A permutation of the actors' names. A symmetry applies it everywhere, in values and in keys. */
export type Renaming = ReadonlyMap<string, string>;

const SEED_A = 0x9e3779b9 | 0;
const SEED_B = 0x7f4a7c15 | 0;
const FLOAT_VIEW = new Float64Array(1);
const FLOAT_WORDS = new Int32Array(FLOAT_VIEW.buffer);

let stateA = 0;
let stateB = 0;
let currentRenaming: Renaming | null = null;
let isExact = false;

/**
 * Writes the hash of `value` into `words`, at `index` and `index + 1`.
 * @param exactly whether classes, undefined fields, and the order of entries in objects, maps and sets count
 */
export function digest(
  value: unknown,
  names: Renaming | null,
  words: Int32Array,
  index: number,
  exactly = false,
): void {
  stateA = SEED_A;
  stateB = SEED_B;
  currentRenaming = names;
  isExact = exactly;
  try {
    fold(value);
  } catch (error) {
    // A cyclic value overflows the stack, which throws a RangeError.
    if (!(error instanceof RangeError)) throw error;
    throw new UsageError(
      'a context, an event or an input of the system contains itself',
      'refer to the other part by a name or an id',
    );
  }
  words[index] = finalize(stateA, stateB);
  words[index + 1] = finalize(stateB, stateA);
}

/** Whether two values have the same hash. */
export function hasSameHash(one: unknown, other: unknown): boolean {
  const words = new Int32Array(4);
  digest(one, null, words, 0);
  digest(other, null, words, 2);
  return words[0] === words[2] && words[1] === words[3];
}

function finalize(one: number, other: number): number {
  return fmix32(one ^ (other >>> 16));
}

function mix(word: number): void {
  stateA = Math.imul(stateA ^ word, 0xcc9e2d51);
  stateA = (stateA << 15) | (stateA >>> 17);
  stateB = Math.imul((stateB + word) | 0, 0x1b873593) ^ stateA;
  stateB = (stateB << 13) | (stateB >>> 19);
}

function mixText(text: string): void {
  mix(text.length);
  for (let i = 0; i < text.length; i += 1) mix(text.charCodeAt(i));
}

/**
 * Returns a string with the current renaming applied. Throws if a name is only a part of it, because that part could
 * not be renamed.
 */
function applyRenaming(text: string): string {
  if (currentRenaming === null) return text;
  const name = currentRenaming.get(text);
  if (name !== undefined) return name;
  const embeddedName = text.split(/[^A-Za-z0-9_]+/).find((word) => currentRenaming!.has(word));
  if (embeddedName === undefined) return text;
  throw new UsageError(
    `"${text}" contains the name "${embeddedName}" of a symmetric actor`,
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
        FLOAT_VIEW[0] = value;
        mix(2);
        mix(FLOAT_WORDS[0]!);
        mix(FLOAT_WORDS[1]!);
      }
      return;
    case 'string':
      mix(3);
      return mixText(applyRenaming(value));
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
    // Hash an error as `jsonText` writes it, so that a trace can be replayed from its JSON.
    fold(String(value));
  } else if (typeof (value as { readonly toJSON?: unknown }).toJSON === 'function') {
    fold((value as { toJSON(): unknown }).toJSON());
  } else {
    const fields = value as { readonly [name: string]: unknown };
    const names = Object.keys(fields).filter((name) => fields[name] !== undefined);
    foldUnordered(names, (name) => {
      mixText(applyRenaming(name));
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

/** Hashes a collection as the sum of its items' hashes, which does not depend on their order. */
function foldUnordered<T>(items: readonly T[], foldItem: (item: T) => void): void {
  const beforeA = stateA;
  const beforeB = stateB;
  let sumA = 0;
  let sumB = 0;
  for (const item of items) {
    stateA = SEED_B;
    stateB = SEED_A;
    foldItem(item);
    sumA = (sumA + finalize(stateA, stateB)) | 0;
    sumB = (sumB + finalize(stateB, stateA)) | 0;
  }
  stateA = beforeA;
  stateB = beforeB;
  mix(11);
  mix(items.length);
  mix(sumA);
  mix(sumB);
}
