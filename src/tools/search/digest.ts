import { fmix32 } from '../../core/util/hash.ts';
import { UsageError } from '../../core/util/usage.ts';
import { listHidden, listParts } from './parts.ts';

/**
 * A running hash of 64 bits. Its two halves process the same words with different constants (the rounds of MurmurHash3,
 * Appleby 2011). It is not cryptographic. Two of 50 million values have the same hash with a probability below one
 * in ten thousand.
 *
 * It hashes values directly, which takes a tenth of the time that is needed to hash their JSON text.
 */
export class Digest {
  // Integers of 32 bits, which V8 stores in the fields themselves.
  #a = 0x1eaf;
  #b = 0x5eed;

  get words(): DigestWords {
    return { a: this.#a, b: this.#b };
  }

  /** 16 hexadecimal digits. */
  get hex(): string {
    return [fmix32(this.#a ^ this.#b), fmix32(this.#b)]
      .map((half) => (half >>> 0).toString(16).padStart(8, '0'))
      .join('');
  }

  /** Adds an integer of 32 bits. */
  word(n: number): void {
    this.#take(n, n);
  }

  /** Adds all 64 bits of a number. */
  number(x: number): void {
    // Most numbers are small integers.
    if ((x | 0) === x) return this.#take(x, x ^ NUMBER);
    DOUBLE[0] = x;
    const [low, high] = [HALVES[0]!, HALVES[1]!];
    // Each half of the digest takes in both halves of the number.
    this.#take(low ^ Math.imul(high, 0x9e3779b1), high ^ Math.imul(low, 0x85ebca6b) ^ DOUBLES);
  }

  text(text: string): void {
    const position = placeOf(text);
    if (TEXTS[position] === text) return this.#take(FIRST[position]!, SECOND[position]!);
    const { a, b } = wordsOf(text);
    if (text.length <= KNOWN_LENGTH) {
      TEXTS[position] = text;
      FIRST[position] = a;
      SECOND[position] = b;
    }
    this.#take(a, b);
  }

  /**
   * Adds a JSON value, including the order of its members. This is the fast path for messages.
   *
   * @throws TypeError if the value is not JSON: if encoding and decoding would change it
   */
  json(value: unknown): void {
    switch (typeof value) {
      case 'number':
        if (!Number.isFinite(value) || Object.is(value, -0)) refuse(value);
        return this.number(value);
      case 'string':
        return this.text(value);
      case 'boolean':
        return this.word(value ? TRUE : FALSE);
      case 'object':
        if (value === null) return this.word(NULL);
        if (Array.isArray(value)) return this.#array(value);
        return this.#object(value as { readonly [name: string]: unknown });
      default:
        refuse(value);
    }
  }

  #array(values: readonly unknown[]): void {
    this.#take(ARRAY ^ values.length, Math.imul(values.length, 0x9e3779b1) ^ ARRAY);
    for (let i = 0; i < values.length; i += 1) this.json(values[i]);
  }

  #object(record: { readonly [name: string]: unknown }): void {
    const prototype = Object.getPrototypeOf(record);
    if (prototype !== Object.prototype && prototype !== null) refuse(record);
    this.word(OBJECT);
    for (const name in record) {
      this.text(name);
      this.json(record[name]);
    }
    this.word(END);
  }

  /** Adds any value, with all that a chart can observe: classes, undefined fields, and the order of entries. */
  exact(value: unknown): void {
    if (typeof value !== 'object' || value === null) return this.#leaf(value);
    if (Array.isArray(value)) {
      this.word(ARRAY ^ value.length);
      for (const item of value) this.exact(item);
      return;
    }
    this.word(OBJECT);
    this.#leaf(Object.getPrototypeOf(value)?.constructor.name);
    this.exact(listHidden(value, () => 0));
    this.exact(listParts(value));
  }

  /**
   * Adds any value as plain data, so that a trace has the same hash after a round trip through JSON. Classes, undefined
   * fields, and the order of entries in objects, maps and sets do not count.
   * @param rename replaces each text, in values and in keys
   */
  plain(value: unknown, rename = (text: string) => text): void {
    if (typeof value !== 'object' || value === null)
      return this.#leaf(typeof value === 'string' ? rename(value) : value);
    if (Array.isArray(value)) {
      this.word(ARRAY ^ value.length);
      for (const item of value) this.plain(item, rename);
      return;
    }
    if (value instanceof Map || value instanceof Set)
      return this.#unordered([...value], (item) => this.plain(item, rename));
    if (value instanceof Error) return this.plain(String(value), rename);
    const fields = value as { readonly [name: string]: unknown };
    if (typeof fields.toJSON === 'function') return this.plain(fields.toJSON(), rename);
    const names = Object.keys(fields).filter((name) => fields[name] !== undefined);
    this.#unordered(names, (name) => {
      this.text(rename(name));
      this.plain(fields[name], rename);
    });
  }

  #leaf(value: unknown): void {
    if (typeof value === 'number') return this.number(value);
    if (typeof value === 'string' || typeof value === 'boolean' || value === null) return this.json(value);
    this.word(OTHER);
    this.text(value === undefined ? '' : String(value));
  }

  /** Adds the sum of the items' hashes, which does not depend on their order. */
  #unordered<T>(items: readonly T[], add: (item: T) => void): void {
    const [a, b] = [this.#a, this.#b];
    let [sumA, sumB] = [0, 0];
    for (const item of items) {
      this.#a = OBJECT;
      this.#b = END;
      add(item);
      sumA = (sumA + finalize(this.#a, this.#b)) | 0;
      sumB = (sumB + finalize(this.#b, this.#a)) | 0;
    }
    this.#a = a;
    this.#b = b;
    this.word(OBJECT ^ items.length);
    this.#take(sumA, sumB);
  }

  /** One round, with a word for each half. */
  #take(n: number, m: number): void {
    let k = Math.imul(n, 0xcc9e2d51);
    k = Math.imul((k << 15) | (k >>> 17), 0x1b873593) ^ this.#a;
    this.#a = (Math.imul((k << 13) | (k >>> 19), 5) + 0xe6546b64) | 0;
    let j = Math.imul(m, 0x239b961b);
    j = Math.imul((j << 16) | (j >>> 16), 0xab0e9789) ^ this.#b;
    this.#b = (Math.imul((j << 19) | (j >>> 13), 5) + 0x561ccd1b) | 0;
  }
}

/**
 * The hash of what a function adds to a digest. Sums of such hashes are good hashes, too.
 * @throws UsageError if a value contains itself
 */
export function hashWith(add: (digest: Digest) => void): DigestWords {
  const digest = new Digest();
  try {
    add(digest);
  } catch (error) {
    // A cyclic value overflows the stack, which throws a RangeError.
    if (!(error instanceof RangeError)) throw error;
    throw new UsageError(
      'a context, an event or an input of the system contains itself',
      'refer to the other part by a name or an id',
    );
  }
  const { a, b } = digest.words;
  return { a: finalize(a, b), b: finalize(b, a) };
}

/** The exact hash of a value, as a text. */
export function fingerprint(value: unknown): string {
  const { a, b } = hashWith((digest) => digest.exact(value));
  return `${a} ${b}`;
}

/** Whether two values are equal as plain data. */
export function hasSameHash(one: unknown, other: unknown): boolean {
  const [ours, theirs] = [one, other].map((value) => hashWith((digest) => digest.plain(value)));
  return ours!.a === theirs!.a && ours!.b === theirs!.b;
}

function finalize(one: number, other: number): number {
  return fmix32(one ^ (other >>> 16));
}

/** The two halves of a digest. */
export type DigestWords = { readonly a: number; readonly b: number };

// These words stand for kinds of values, or for values. Numbers and texts are unlikely to have the same words.
const NUMBER = 0x2b992ddf;
const DOUBLES = 0x75bd924e;
const TRUE = 0x51ed270b;
const FALSE = 0x1ce4e5b9;
const NULL = 0x6b43a9b5;
const ARRAY = 0x38b34ae5;
const OBJECT = 0x4cf5ad43;
const OTHER = 0x3c6ef372;
const END = 0x2745937f;

const DOUBLE = new Float64Array(1);
const HALVES = new Int32Array(DOUBLE.buffer);

/**
 * A cache of the words of texts, because names and large values occur in many messages. Each text has one place.
 * If several texts share a place, the latest one is stored. A lookup takes a third of the time of a map.
 */
const PLACES = 1024;
const TEXTS: (string | null)[] = new Array(PLACES).fill(null);
const FIRST = new Int32Array(PLACES);
const SECOND = new Int32Array(PLACES);
const KNOWN_LENGTH = 32 * 1024;

function placeOf(text: string): number {
  const { length } = text;
  if (length === 0) return 0;
  // The large values of simulated clients differ only in their first characters.
  const inner = length > 64 ? text.charCodeAt(1) * 11 + text.charCodeAt(2) : text.charCodeAt(length >> 1);
  const hash = (length * 31 + text.charCodeAt(0)) * 31 + inner;
  return (Math.imul(hash, 31) + text.charCodeAt(length - 1)) & (PLACES - 1);
}

function wordsOf(text: string): DigestWords {
  // Local variables are faster here than fields, which would be written for every character.
  let a = 0x811c9dc5 ^ text.length;
  let b = 0x41c6ce57;
  for (let i = 0; i < text.length; i += 1) {
    const unit = text.charCodeAt(i);
    a = Math.imul(a ^ unit, 2654435761);
    a ^= a >>> 15;
    b = Math.imul(b ^ unit, 1597334677);
    b ^= b >>> 13;
  }
  return { a, b };
}

function refuse(value: unknown): never {
  const what =
    typeof value === 'object'
      ? `an object of ${value?.constructor?.name}`
      : Object.is(value, -0)
        ? '-0'
        : String(value);
  throw new TypeError(`${what} is not JSON: it would arrive as something else`);
}
