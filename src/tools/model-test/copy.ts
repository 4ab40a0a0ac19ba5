import { EventEmitter } from 'node:events';
import { define, isObject } from '../../core/util/containers.ts';
import { contentOf, hasHiddenState, isBuiltIn, isPlain, kindOf, listFields } from './value-kinds.ts';

/**
 * Copies the data in a value, because an implementation may change what it gets, and what it has passed. An error keeps
 * its identity, and so does an instance that is more than data, such as a connection.
 */
export function copyData<T>(value: T, copies = new Map<unknown, unknown>()): T {
  if (!isObject(value)) return value;
  if (copies.has(value)) return copies.get(value) as T;
  const copy = <Part>(part: Part) => copyData(part, copies);
  const result = createShell(value);
  copies.set(value, result ?? copyLeaf(value));
  if (result === null) return copies.get(value) as T;
  if (result instanceof Map)
    for (const [key, one] of value as unknown as typeof result) result.set(copy(key), copy(one));
  if (result instanceof Set) for (const one of value as unknown as typeof result) result.add(copy(one));
  for (const field of listFields(value)) define(result, field, copy(Reflect.get(value, field)));
  return result as T;
}

/** An object of the same class without the parts of the value; null if the value has no parts that can be copied. */
function createShell(value: object): object | null {
  const kind = kindOf(value);
  if (kind === 'Array') return (value as unknown[]).slice();
  if (kind === 'Map' || kind === 'Set')
    return isBuiltIn(value) ? Reflect.construct(value.constructor, []) : null;
  const isCopied =
    kind === 'Object' && (isPlain(value) || (!Object.isFrozen(value) && isData(value, new Set())));
  return isCopied ? Object.create(Object.getPrototypeOf(value)) : null;
}

/** Whether the fields of an object, and of its parts, are all that it has. */
function isData(value: unknown, seen: Set<object>): boolean {
  if (!isObject(value) || seen.has(value)) return typeof value !== 'function';
  seen.add(value);
  const kind = kindOf(value);
  if (kind === 'Map' || kind === 'Set') return isData([...(value as Set<unknown>)], seen);
  if (ArrayBuffer.isView(value) || kind === 'RegExp' || contentOf(value) !== undefined) return true;
  if (value instanceof EventEmitter || hasHiddenState(value)) return false;
  const properties = Reflect.ownKeys(value).map((key) => Object.getOwnPropertyDescriptor(value, key)!);
  return properties.every(
    (one) => (one.enumerable || kind === 'Array') && 'value' in one && isData(one.value, seen),
  );
}

/** Copies a built-in object that can change. All others stay as they are. */
function copyLeaf(value: object): object {
  const kind = kindOf(value);
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (!isBuiltIn(value) || kind.startsWith('Temporal.')) return value;
  if (ArrayBuffer.isView(value) || kind === 'ArrayBuffer' || kind === 'RegExp') return structuredClone(value);
  const content = contentOf(value);
  if (content === undefined) return value;
  if (kind !== 'FormData') return Reflect.construct(value.constructor, [content]);
  const form: FormData = Reflect.construct(value.constructor, []);
  for (const [name, one] of content as [string, string][]) form.append(name, one);
  return form;
}
