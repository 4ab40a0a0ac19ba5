import {
  type Binary,
  binaryKindOf,
  decodeBytes,
  encodeBytes,
  isBinaryKind,
  isBuiltInBinary,
} from '../../../client/wire/bytes.ts';
import type { Types } from '../../../client/wire/rich-json.ts';
import { define } from '../../../util/containers.ts';
import { isRejection } from './error-fields.ts';

/**
 * This file splits a value into plain JSON and patches, which restore the parts that JSON would change. One `Date` in a
 * large context therefore costs one patch, and the rest goes through the native JSON functions.
 */

/** The property names that lead from the root to a value. */
export type Path = readonly string[];

/** What JSON loses of a value. Empty lists are omitted. */
export type Patches = {
  /** The paths of dates, which the JSON has as ISO strings. */
  readonly dates?: readonly Path[] | undefined;
  /** The binary values, which the JSON has as Base64. */
  readonly bytes?: readonly (readonly [kind: string, path: Path])[] | undefined;
  /** The fields whose value is `undefined`, each with its position among the keys of its object. */
  readonly unset?: readonly (readonly [position: number, path: Path])[] | undefined;
  readonly refs?: readonly (readonly [address: readonly string[], path: Path])[] | undefined;
  /** All other values, and every object that occurs twice. `text` is their list, serialized by devalue. */
  readonly others?: { readonly paths: readonly Path[]; readonly text: string } | undefined;
};

type Fields = { [name: string]: unknown };
type AddressOf = (value: object) => readonly string[] | undefined;

/** Recently decoded dates, in both directions. The next step converts most of them again, which V8 does slowly. */
const dateTexts = new Map<number, string>();
const dateTimes = new Map<string, number>();
const ISO_LENGTH = 24;
const MAX_DATE_TEXTS = 10_000;

/** One traversal of a value. It copies only the containers that lead to a patched value. */
export class Splitter {
  readonly dates: Path[] = [];
  readonly bytes: (readonly [kind: string, path: Path])[] = [];
  readonly unset: (readonly [position: number, path: Path])[] = [];
  readonly refs: (readonly [address: readonly string[], path: Path])[] = [];
  /** The values that need devalue. The JSON has null in their place. */
  readonly others: { readonly value: unknown; readonly path: Path }[] = [];
  /** The objects that have become part of the JSON. */
  readonly seen = new Set<object>();
  readonly #countPath: (length: number) => void;
  readonly #addressOf: AddressOf | undefined;
  readonly #shared: ReadonlySet<object> | undefined;
  readonly #path: (string | number)[] = [];

  /**
   * @param countPath gets the length of each patch's path, and throws to stop the traversal
   * @param shared objects that must go to `others`, because they are known to occur twice
   */
  constructor(countPath: (length: number) => void, addressOf?: AddressOf, shared?: ReadonlySet<object>) {
    this.#countPath = countPath;
    this.#addressOf = addressOf;
    this.#shared = shared;
  }

  /** Returns the JSON part of a value. That is the value itself if it has only JSON and unset fields. */
  split(value: unknown): unknown {
    if (isJsonPrimitive(value)) return value;
    if (typeof value !== 'object' || value === null) return this.#leaveOut(value);
    const prototype = Object.getPrototypeOf(value);
    if (prototype === Array.prototype) return this.#splitArray(value as unknown[]);
    if (prototype === Date.prototype) return this.#splitDate(value as Date);
    if (isPlainObject(value)) return this.#splitObject(value as Fields);
    if (isBuiltInBinary(value)) return this.#splitBytes(value);
    const address = this.#addressOf?.(value);
    if (address === undefined) return this.#leaveOut(value);
    this.refs.push([address, this.#copyPath()]);
    return (value as { toJSON(): unknown }).toJSON();
  }

  #splitArray(array: readonly unknown[]): unknown {
    if (!isDense(array) || !this.#claim(array)) return this.#leaveOut(array);
    let copy: unknown[] | undefined;
    for (let position = 0; position < array.length; position += 1) {
      const item = array[position];
      const plain = this.#splitAt(position, item);
      if (plain === item) continue;
      copy ??= array.slice();
      copy[position] = plain;
    }
    return copy ?? array;
  }

  #splitObject(object: Fields): unknown {
    if (isRejection(object) || !this.#claim(object)) return this.#leaveOut(object);
    const names = Object.keys(object);
    let copy: Fields | undefined;
    for (let position = 0; position < names.length; position += 1) {
      const name = names[position] as string;
      const field = object[name];
      if (field === undefined) {
        this.unset.push([position, [...this.#copyPath(), name]]);
        continue;
      }
      const plain = this.#splitAt(name, field);
      if (plain === field) continue;
      copy ??= { ...object };
      copy[name] = plain;
    }
    return copy ?? object;
  }

  #splitDate(date: Date): unknown {
    const isOrdinary = !Number.isNaN(date.getTime()) && Object.keys(date).length === 0;
    if (!isOrdinary || !this.#claim(date)) return this.#leaveOut(date);
    this.dates.push(this.#copyPath());
    return dateTexts.get(date.getTime()) ?? date.toISOString();
  }

  #splitBytes(value: Binary): unknown {
    if (!this.#claim(value)) return this.#leaveOut(value);
    this.bytes.push([binaryKindOf(value), this.#copyPath()]);
    return encodeBytes(value);
  }

  #splitAt(name: string | number, value: unknown): unknown {
    if (isJsonPrimitive(value)) return value;
    this.#path.push(name);
    const plain = this.split(value);
    this.#path.pop();
    return plain;
  }

  /** Marks an object as a part of the JSON. Returns false if it occurs elsewhere too, because JSON would copy it. */
  #claim(value: object): boolean {
    const { size } = this.seen;
    return !this.#shared?.has(value) && this.seen.add(value).size > size;
  }

  #leaveOut(value: unknown): null {
    this.others.push({ value, path: this.#copyPath() });
    return null;
  }

  #copyPath(): Path {
    const path = this.#path.map((name) => `${name}`);
    this.#countPath(path.reduce((length, name) => length + name.length + 3, 0));
    return path;
  }
}

/** Reports whether a value is an object of JSON primitives, as most events are. It then needs no `Splitter`. */
export function isFlatJson(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return isPlainObject(value) && !isRejection(value) && Object.values(value).every(isJsonPrimitive);
}

/** A ref to another actor has the same prototype, but a symbol as a key. */
function isPlainObject(value: object): boolean {
  return (
    Object.getPrototypeOf(value) === Object.prototype && Object.getOwnPropertySymbols(value).length === 0
  );
}

function isJsonPrimitive(value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  return typeof value === 'string' || typeof value === 'boolean' || value === null;
}

/** Reports whether an array has neither holes nor named fields. */
function isDense(array: readonly unknown[]): boolean {
  return Object.values(array).length === array.length && !array.includes(undefined);
}

/** Decodes the parts of `Patches` that depend on registered classes and on actors. */
export type Revivers = {
  refOf(address: readonly string[]): unknown;
  parseOthers(text: string): readonly unknown[];
};

/** Applies patches to parsed JSON, in place. */
export function applyPatches(root: object, patches: Patches, revivers: Revivers): void {
  const { dates = [], bytes = [], unset = [], refs = [], others } = patches;
  for (const path of dates) reviveDate(root, path, 0);
  for (const [kind, path] of bytes) reviveBytes(root, kind, path, 0);
  for (const [address, path] of refs) setAt(root, path, revivers.refOf(address));
  if (others !== undefined) {
    const values = revivers.parseOthers(others.text);
    for (const [position, path] of others.paths.entries()) setAt(root, path, values[position]);
  }
  insertUnset(root, unset);
}

/** Restores the dates and bytes that a field `$types` lists. The `Patches` of a view do not repeat them. */
export function applyTypes(root: object, types: Types): void {
  for (const entry of types) {
    const [kind] = entry;
    if (kind === 'Date') reviveDate(root, entry, 1);
    else if (isBinaryKind(kind)) reviveBytes(root, kind, entry, 1);
  }
}

export function setAt(root: object, path: Path, value: unknown): void {
  findHolder(root, path, 0)[path.at(-1) as string] = value;
}

/** Formats a path as JavaScript would, such as `.items[2]`. */
export function formatPath(path: Path): string {
  const format = (name: string) => {
    if (/^\d+$/.test(name)) return `[${name}]`;
    return /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
  };
  return path.map(format).join('');
}

function reviveDate(root: object, path: Path, start: number): void {
  const holder = findHolder(root, path, start);
  const name = path[path.length - 1] as string;
  const text = holder[name] as string | null;
  // An invalid date is null here, and another patch restores it.
  if (text === null) return;
  holder[name] = new Date(dateTimes.get(text) ?? parseDate(text));
}

function reviveBytes(root: object, kind: string, path: Path, start: number): void {
  const holder = findHolder(root, path, start);
  const name = path[path.length - 1] as string;
  holder[name] = decodeBytes(kind, holder[name] as string);
}

function parseDate(text: string): number {
  const time = new Date(text).getTime();
  // A registered subclass of `Date` may have written another format.
  if (text.length !== ISO_LENGTH || !text.endsWith('Z')) return time;
  if (dateTimes.size >= MAX_DATE_TEXTS) {
    dateTexts.clear();
    dateTimes.clear();
  }
  dateTexts.set(time, text);
  dateTimes.set(text, time);
  return time;
}

/** Returns the object that holds the last name of a path. Inherited fields are never followed. */
function findHolder(root: object, path: Path, start: number): Fields {
  let holder = root as Fields;
  for (let depth = start; depth < path.length - 1; depth += 1) {
    const name = path[depth] as string;
    if (!Object.hasOwn(holder, name)) throw new Error(`its data lacks ${formatPath(path.slice(start))}`);
    holder = holder[name] as Fields;
  }
  return holder;
}

/** Adds the unset fields at their positions, so that each object keeps the order of its keys. */
function insertUnset(root: object, unset: NonNullable<Patches['unset']>): void {
  const orders = new Map<Fields, { readonly names: string[]; readonly first: number }>();
  for (const [position, path] of unset) {
    const holder = findHolder(root, path, 0);
    const order = orders.get(holder) ?? { names: Object.keys(holder), first: position };
    order.names.splice(position, 0, path.at(-1) as string);
    orders.set(holder, order);
  }
  for (const [holder, { names, first }] of orders) {
    for (const name of names.slice(first)) {
      const value = Object.hasOwn(holder, name) ? holder[name] : undefined;
      delete holder[name];
      define(holder, name, value);
    }
  }
}
