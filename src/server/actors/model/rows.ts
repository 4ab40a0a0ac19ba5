import { fromJson, type Json } from '../../../../machines/util/index.ts';
import { define, isPrimitive } from '../../../core/util/index.ts';

/** The stored form of a query result of postgres.js: an array with metadata, such as `count`, that is not enumerable. */
class Rows extends Array<unknown> {
  static override get [Symbol.species](): ArrayConstructor {
    return Array;
  }
}

/** Version 3 has these as hidden fields, and version 4 as accessors. */
const METADATA: readonly PropertyKey[] = ['count', 'state', 'command', 'columns', 'statement'];

/**
 * Returns the metadata of a query result as JSON, or null if this array has any other fields or methods.
 * Only primitives are kept. The objects describe the driver's connection, and include its key for cancelling queries.
 */
export function encodeRowsMetadata(array: readonly unknown[]): string | null {
  const prototype = Object.getPrototypeOf(array);
  const isResult =
    prototype?.constructor?.[Symbol.species] === Array &&
    Object.getPrototypeOf(prototype) === Array.prototype;
  if (!isResult) return null;
  // The indexes and `length` come first, and so does `constructor`.
  const names = [...Reflect.ownKeys(array).slice(array.length + 1), ...Reflect.ownKeys(prototype).slice(1)];
  if (!names.every((name) => METADATA.includes(name))) return null;
  const fields = names.map((name) => [name, Reflect.get(array, name)]);
  return JSON.stringify(Object.fromEntries(fields.filter(([, value]) => isPrimitive(value))));
}

export function createRows(metadata: string): unknown[] {
  const rows = new Rows();
  for (const [name, value] of Object.entries(fromJson(metadata) as { readonly [name: string]: Json }))
    define(rows, name, value, false);
  return rows;
}
