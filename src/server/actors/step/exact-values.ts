import * as v from 'valibot';
import { canonical } from '../../../../machines/json.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import { define } from '../../../util/containers.ts';
import { hash } from '../../../util/hash.ts';
import { isFields } from '../../../wire/values.ts';
import type { Path } from '../model/patches.ts';
import type { Codec, Refs } from '../model/values.ts';

/**
 * An export is JSON, which changes dates, `undefined`, class instances, shared objects and more. So the export has these
 * values a second time, in the codec's encoding. Each has a hash of its JSON, so that an import respects a later edit.
 */

export const EXACT_VALUES = v.object({
  places: v.array(v.object({ path: v.array(v.string()), hash: v.number() })),
  /** The fields whose value is `undefined`, as in `Patches`. */
  unset: v.array(v.tuple([v.number(), v.array(v.string())])),
  /** The encoded list of the values at those places. */
  text: v.string(),
});
type ExactValues = v.InferOutput<typeof EXACT_VALUES>;
type Fields = { [name: string]: unknown };

/** Lists the values within `root` that JSON changes, or that only look like refs. Returns undefined if there are none. */
export function listExactValues(codec: Codec, root: Fields, refs: Refs): ExactValues | undefined {
  const { plain, patches } = codec.split(root, String, refs);
  const { dates = [], unset = [], others } = patches ?? {};
  const paths = [...dates, ...(others?.paths ?? []), ...findMarkers(plain, [])].filter(
    (path) => refs.addressOf(Object(readPath(root, path))) === undefined,
  );
  if (paths.length + unset.length === 0) return undefined;
  const values = paths.map((path) => readPath(root, path));
  return {
    places: paths.map((path, at) => ({ path: [...path], hash: hashJson(values[at]) })),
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
  { places, unset, text }: ExactValues,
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
  if (value === undefined) return 0;
  const text = plainText(value);
  if (!text.includes('"Buffer"')) return hash(0, canonical(JSON.parse(text)));
  // The client turns a `Buffer` into a `Uint8Array`, whose JSON has another form.
  const json = JSON.parse(text, (_, one) => (one?.type === 'Buffer' ? { ...one.data } : one));
  return hash(0, canonical(json));
}
