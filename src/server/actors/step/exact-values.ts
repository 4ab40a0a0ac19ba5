import * as v from 'valibot';
import { canonical } from '../../../../machines/json.ts';
import { decodeBytes, encodeBytes, isBinary, isBinaryKind } from '../../../client/wire/bytes.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import { define } from '../../../util/containers.ts';
import { crc32, hash } from '../../../util/hash.ts';
import { isFields } from '../../../wire/values.ts';
import type { Path } from '../model/patches.ts';
import type { Codec, Refs } from '../model/values.ts';

/**
 * An export is JSON, which changes dates, `undefined`, class instances, shared objects and more. So the export has these
 * values a second time, in the codec's encoding. Each has a hash of its JSON, so that an import respects a later edit.
 * Bytes need no second copy, because their Base64 is exact.
 */

export const EXACT_VALUES = v.object({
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
  /** The fields whose value is `undefined`, as in `Patches`. */
  unset: v.array(v.tuple([v.number(), v.array(v.string())])),
  /** The encoded list of the values at those places. */
  text: v.string(),
});
type ExactValues = v.InferOutput<typeof EXACT_VALUES>;
type Fields = { [name: string]: unknown };

/** Lists the values within `root` that JSON changes, or that only look like refs. Returns undefined if there are none. */
export function listExactValues(codec: Codec, root: Fields, refs: Refs): ExactValues | undefined {
  const { plain, patches } = codec.split(root, String, refs, Number.POSITIVE_INFINITY);
  const { dates = [], bytes = [], unset = [], others } = patches ?? {};
  const paths = [...dates, ...(others?.paths ?? []), ...findMarkers(plain, [])].filter(
    (path) => refs.addressOf(Object(readPath(root, path))) === undefined,
  );
  if (paths.length + bytes.length + unset.length === 0) return undefined;
  const values = paths.map((path) => readPath(root, path));
  return {
    places: paths.map((path, at) => ({ path: [...path], hash: hashJson(values[at]) })),
    bytes: bytes.map(([kind, path]) => ({
      path: [...path],
      kind,
      checksum: crc32(readPath(plain, path) as string),
    })),
    unset: unset.map(([position, path]) => [position, [...path]]),
    text: codec.stringify(values, String, refs),
  };
}

/**
 * Puts the listed values back, in place, and returns them.
 * @throws Error if they have an instance of an unregistered class
 */
export function applyExactValues(
  codec: Codec,
  root: object,
  { places, bytes = [], unset, text }: ExactValues,
  refs: Refs,
): readonly unknown[] {
  const values = codec.parse(text, refs);
  const missing = unset.filter(([, path]) => {
    const holder = readPath(root, path.slice(0, -1));
    // The client's copy has such a field already, but as the last one.
    return (
      isFields(holder) &&
      readPath(root, path) === undefined &&
      Reflect.deleteProperty(holder, path.at(-1) as string)
    );
  });
  codec.patch(root, { unset: missing });
  for (const { path, kind, checksum } of bytes) {
    const value = readPath(root, path);
    // A client without the class has sent the same bytes as a `Uint8Array`.
    const base64 = isBinary(value) ? encodeBytes(value) : value;
    if (typeof base64 !== 'string' || crc32(base64) !== checksum) continue;
    define(readPath(root, path.slice(0, -1)) as object, path.at(-1) as string, decodeBytes(kind, base64));
  }
  // Find all holders first. A path must not lead through a restored ref, into an actor.
  const holders = places.map(({ path, hash }) =>
    hashJson(readPath(root, path)) === hash ? readPath(root, path.slice(0, -1)) : undefined,
  );
  for (const [at, { path }] of places.entries()) {
    const holder = holders[at];
    if (typeof holder === 'object' && holder !== null) define(holder, path.at(-1) as string, values[at]);
  }
  return values;
}

/** Yields the paths of the objects that have XState's marker for a ref. */
function* findMarkers(json: object, path: Path): Iterable<Path> {
  if ('xstate$$type' in json) yield path;
  for (const [name, field] of Object.entries(json))
    if (Object(field) === field) yield* findMarkers(field, [...path, name]);
}

function readPath(root: unknown, path: Path): unknown {
  return path.reduce(
    (holder, name) => (Object.hasOwn(Object(holder), name) ? (holder as Fields)[name] : undefined),
    root,
  );
}

function hashJson(value: unknown): number {
  return value === undefined ? 0 : hash(0, canonical(JSON.parse(plainText(value))));
}
