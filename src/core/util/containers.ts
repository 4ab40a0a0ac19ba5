/** Helpers for values that are built from plain objects, arrays, maps and sets. */

export type Fields = { readonly [name: string]: unknown };

/** Returns an empty container of the same kind as a plain object, array, map or set, and null for any other object. */
export function createEmpty(value: object): object | null {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype) return new Array((value as unknown[]).length);
  if (prototype === Map.prototype) return new Map();
  if (prototype === Set.prototype) return new Set();
  return prototype === Object.prototype || prototype === null ? Object.create(prototype) : null;
}

/** Sets a field, even one with the name `__proto__`. */
export function define(object: object, name: PropertyKey, value: unknown, enumerable = true): void {
  Object.defineProperty(object, name, { value, enumerable, writable: true, configurable: true });
}

/**
 * Replaces objects within containers, at any depth. The given value is not changed, and no getter runs. Only the
 * containers that lead to a replaced object are copied. Shared objects and cycles keep their shape.
 * @param replace gets each object, and returns it or its replacement. The parts of a replaced object are not visited
 * @param limit the search ends after this many fields and objects, from the outside in
 */
export function replaceObjects<T>(
  root: T,
  replace: (value: object) => unknown,
  limit = Number.POSITIVE_INFINITY,
): T {
  const holders = new Map<object, object[]>();
  const replacements = new Map<unknown, unknown>();
  if (isObject(root)) holders.set(root, []);
  let count = 0;
  for (const value of holders.keys()) {
    const replacement = replace(value);
    if (replacement !== value) replacements.set(value, replacement);
    for (const part of replacement === value && count < limit ? listParts(value) : []) {
      if (!Array.isArray(value) || isObject(part)) count += 1;
      if (count > limit) break;
      if (!isObject(part)) continue;
      holders.getOrInsert(part, []).push(value);
    }
  }
  const copied: object[] = [];
  for (const value of replacements.keys()) {
    for (const holder of holders.get(value as object) ?? []) {
      if (replacements.has(holder)) continue;
      replacements.set(holder, createEmpty(holder));
      copied.push(holder);
    }
  }
  const resolve = (value: unknown) => (replacements.has(value) ? replacements.get(value) : value);
  for (const original of copied) fill(resolve(original) as object, original, resolve);
  return resolve(root) as T;
}

export function isObject<T extends object = object>(value: unknown): value is T {
  return typeof value === 'object' && value !== null;
}

/** Unlike `!isObject`, this is false for a function. */
export const isPrimitive = (value: unknown): boolean => Object(value) !== value;

/**
 * Lets a caller read the fields of any value. An object or a function is returned itself, a primitive is boxed, and null
 * and undefined give an empty object. Nothing is checked, so `T` only says which fields the caller expects.
 */
export const asObject = <T = Fields>(value: unknown): Partial<NoInfer<T>> => Object(value);

/** Returns the values in a container. Any other object has none. */
function listParts(value: object): readonly unknown[] {
  const prototype = Object.getPrototypeOf(value);
  if (value instanceof Map && prototype === Map.prototype) return [...value.keys(), ...value.values()];
  if (prototype === Set.prototype) return [...(value as Set<unknown>)];
  if (prototype === Array.prototype) return Object.values(value);
  if (prototype !== Object.prototype && prototype !== null) return [];
  return Object.getOwnPropertyNames(value).map((name) => Object.getOwnPropertyDescriptor(value, name)?.value);
}

function fill(copy: object, original: object, resolve: (value: unknown) => unknown): void {
  if (original instanceof Map)
    for (const [key, value] of original) (copy as typeof original).set(resolve(key), resolve(value));
  if (original instanceof Set) for (const value of original) (copy as typeof original).add(resolve(value));
  for (const [name, field] of Object.entries(Object.getOwnPropertyDescriptors(original)))
    Object.defineProperty(copy, name, 'value' in field ? { ...field, value: resolve(field.value) } : field);
}
