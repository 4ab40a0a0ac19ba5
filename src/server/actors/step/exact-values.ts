import * as v from 'valibot';
import { canonical, fromJson, type Json } from '../../../../machines/util/index.ts';
import {
  binaryKindOf,
  decodeBytes,
  encodeBytes,
  isBinary,
  isBinaryKind,
  isBuiltInBinary,
} from '../../../client/wire/bytes.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import { asObject, crc32, define, hash, isObject } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { isRejection } from '../model/error-fields.ts';
import { isDense, isJsonPrimitive } from '../model/value-forms.ts';
import type { Codec, Refs } from '../model/values.ts';

/**
 * An export is JSON, which changes dates, `undefined`, class instances, shared objects and more. So the export has these
 * values a second time, in the codec's encoding. Each has a hash of its JSON, so that an import respects a later edit.
 * Bytes need no second copy, because their Base64 is exact.
 */

export const EXACT_VALUES_SCHEMA = v.object({
  places: v.array(v.object({ path: v.array(v.string()), hash: v.number() })),
  bytes: v.optional(
    v.array(
      v.object({
        path: v.array(v.string()),
        kind: v.custom<string>(isBinaryKind, 'it must name a binary class, such as "Uint8Array"'),
        checksum: v.number(),
      }),
    ),
  ),
  /**
   * The fields that JSON omits, each with its position among the keys of its object. They are `undefined`, unless
   * `places` lists them too.
   */
  unset: v.array(v.tuple([v.number(), v.array(v.string())])),
  /** The list of the values at those places. */
  tagged: v.string(),
});
type ExactValues = v.InferOutput<typeof EXACT_VALUES_SCHEMA>;
type Fields = { [name: string]: unknown };
type Path = readonly string[];

/** Lists the values within `root` that JSON changes, or that only look like refs. Returns undefined if there are none. */
export function listExactValues(codec: Codec, root: Fields, refs: Refs): ExactValues | undefined {
  const repeated = codec.findRepeated(root, refs);
  const found = { places: [], bytes: [], unset: [] } as Required<Omit<ExactValues, 'tagged'>>;
  const values: unknown[] = [];
  /** @param position the index of this field among the keys of its parent, or null if the parent is an array */
  const visit = (value: unknown, path: string[], position: number | null): void => {
    if (isObject(value) && refs.addressOf(value) !== undefined) return;
    const isUnique = isObject(value) && !repeated.has(value);
    if (isUnique && isBinary(value) && isBuiltInBinary(value))
      found.bytes?.push({ path, kind: binaryKindOf(value), checksum: crc32(encodeBytes(value)) });
    else if (isUnique && isJsonContainer(value)) {
      for (const [at, [name, field]] of Object.entries(value).entries())
        if (!isJsonPrimitive(field)) visit(field, [...path, name], Array.isArray(value) ? null : at);
    } else {
      const json = toFieldJson(path.at(-1)!, value);
      const isOmitted = json === undefined && position !== null;
      if (isOmitted) found.unset.push([position, path]);
      if (value === undefined) return;
      found.places.push({ path, hash: hashJson(isOmitted ? undefined : (json ?? null)) });
      values.push(value);
    }
  };
  visit(root, [], null);
  if (Object.values(found).every((list) => list?.length === 0)) return undefined;
  return { ...found, tagged: codec.encode(values, String, refs, Number.POSITIVE_INFINITY) };
}

/** Returns what the export shows for a field, or undefined if it omits the field. A `toJSON` can depend on the name. */
function toFieldJson(name: string, value: unknown): unknown {
  return value === undefined ? value : readPath(fromJson(plainText({ [name]: value })), [name]);
}

/**
 * Reports whether JSON keeps an object, apart from its values. An object with XState's marker field does not count,
 * because an import would mistake it for a ref.
 */
function isJsonContainer(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype)
    return isDense(value as unknown[]) && !(value as unknown[]).includes(undefined);
  const isPlain = prototype === Object.prototype && Object.getOwnPropertySymbols(value).length === 0;
  return isPlain && !isRejection(value) && !('xstate$$type' in value);
}

/**
 * Restores the listed values, in place, and returns them.
 * @throws Error if they have an instance of an unregistered class
 */
export function restoreNonJsonValues(
  codec: Codec,
  root: object,
  { places, bytes = [], unset, tagged }: ExactValues,
  refs: Refs,
): readonly unknown[] {
  const values = codec.decode(tagged, refs) as readonly unknown[];
  const missing = unset.filter(([, path]) => {
    const holder = readPath(root, path.slice(0, -1));
    // The client may already have revived this field, but as the last key of its object. Delete it, so that
    // `insertUnset` can restore the original order.
    return (
      isFields(holder) && readPath(root, path) === undefined && Reflect.deleteProperty(holder, path.at(-1)!)
    );
  });
  insertUnset(root, missing);
  for (const { path, kind, checksum } of bytes) {
    const value = readPath(root, path);
    // A client without the class has sent the same bytes as a `Uint8Array`.
    const base64 = isBinary(value) ? encodeBytes(value) : value;
    if (typeof base64 !== 'string' || crc32(base64) !== checksum) continue;
    define(readPath(root, path.slice(0, -1)) as object, path.at(-1)!, decodeBytes(kind, base64));
  }
  // Find all holders before restoring any value. Otherwise a later path could lead through a restored ref, and write
  // into an actor.
  const holders = places.map(({ path, hash }) =>
    hashJson(toFieldJson('', readPath(root, path))) === hash ? readPath(root, path.slice(0, -1)) : undefined,
  );
  for (const [index, { path }] of places.entries()) {
    const holder = holders[index];
    if (typeof holder === 'object' && holder !== null) define(holder, path.at(-1)!, values[index]);
  }
  return values;
}

/** Adds the unset fields at their positions, so that each object keeps the order of its keys. */
function insertUnset(root: object, unset: ExactValues['unset']): void {
  const keyOrders = new Map<Fields, { readonly names: string[]; readonly first: number }>();
  for (const [position, path] of unset) {
    const holder = readPath(root, path.slice(0, -1)) as Fields;
    const order = keyOrders.get(holder) ?? { names: Object.keys(holder), first: position };
    order.names.splice(position, 0, path.at(-1)!);
    keyOrders.set(holder, order);
  }
  for (const [holder, { names, first }] of keyOrders) {
    for (const name of names.slice(first)) {
      const value = Object.hasOwn(holder, name) ? holder[name] : undefined;
      delete holder[name];
      define(holder, name, value);
    }
  }
}

function readPath(root: unknown, path: Path): unknown {
  return path.reduce(
    (holder, name) => (Object.hasOwn(asObject(holder), name) ? (holder as Fields)[name] : undefined),
    root,
  );
}

function hashJson(json: unknown): number {
  return json === undefined ? 0 : hash(0, canonical(json as Json));
}
