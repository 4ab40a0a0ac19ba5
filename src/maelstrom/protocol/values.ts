import type { AnyActorRef } from 'xstate';

/** The rules for the values in a user's chart. */

/** A mistake in a user's chart. Until `NodeActor` adds the place, its message continues "the chart …". */
export class ChartError extends Error {
  override readonly name = 'ChartError';
}

/** Every copy of XState has its own classes, so this looks at a field. */
export function isActorRef(value: object): value is AnyActorRef {
  return '_actorScope' in value;
}

function isPlain(value: object): boolean {
  return Array.isArray(value) || (Object.getPrototypeOf(value) ?? Object.prototype) === Object.prototype;
}

/** Whether a value stays the same on its way through JSON. A field that is undefined counts as absent. */
function isJson(value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean';
  if (value === null) return true;
  // Unlike `every`, `findIndex` visits the holes of an array.
  if (Array.isArray(value)) return value.findIndex((item) => !isJson(item)) < 0;
  return isPlain(value) && Object.values(value).every((field) => field === undefined || isJson(field));
}

/** @throws ChartError if the value would change on its way through JSON */
export function toJsonText(value: unknown, what: string): string {
  if (isJson(value)) return JSON.stringify(value);
  throw new ChartError(
    `puts a value that is not JSON into ${what}; use arrays, plain objects and finite numbers`,
  );
}

/** The sizes of the frozen values. `Object.isFrozen` would also accept one of which only the top level is frozen. */
const sizes = new WeakMap<object, number>();
const MAX_DEPTH = 1000;
/** So many characters take as much memory as a value. */
const CHARACTERS_PER_VALUE = 8;

/**
 * Makes every change to a value throw, so that an identical object means an unchanged one. It skips actor refs.
 * @returns the number of values in it
 * @throws ChartError if a part can be neither frozen nor compared
 */
export function deepFreeze(value: unknown, depth = 0): number {
  if (typeof value === 'function') refuseValue('a function');
  if (typeof value === 'string') return 1 + Math.floor(value.length / CHARACTERS_PER_VALUE);
  if (typeof value !== 'object' || value === null) return 1;
  const known = sizes.get(value);
  if (known !== undefined) return known;
  if (!isPlain(value) && isActorRef(value)) return 1;
  if (depth > MAX_DEPTH)
    throw new ChartError('keeps a value that contains itself in its context; refer to its parts by ids');
  if (hasHiddenState(value)) refuseValue(`an instance of ${value.constructor.name}`);
  const isCollection = value instanceof Map || value instanceof Set;
  if (isCollection && Object.isExtensible(value)) {
    for (const method of ['add', 'set', 'delete', 'clear'])
      Object.defineProperty(value, method, { value: refuseChange });
  }
  Object.freeze(value);
  let size = 1;
  for (const inner of isCollection ? value.values() : Object.values(value))
    size += deepFreeze(inner, depth + 1);
  sizes.set(value, size);
  return size;
}

function hasHiddenState(value: object): boolean {
  if (isPlain(value)) return false;
  if (ArrayBuffer.isView(value) || value instanceof Promise) return true;
  // Private fields are visible only in the source of a class.
  return String(value.constructor).includes('this.#');
}

function refuseValue(kind: string): never {
  throw new ChartError(
    `keeps ${kind} in its context, where changes cannot be tracked; use objects, arrays, maps and sets`,
  );
}

function refuseChange(): never {
  throw new TypeError('Cannot change a read only collection');
}
