import type { Json } from '../../../machines/json.ts';
import { isBinaryKind } from '../../client/wire/bytes.ts';
import type { Types } from '../../client/wire/rich-json.ts';

/**
 * Dates, maps and the like as people read and edit them: `{ "$Date": "2026-…" }`. Unlike a path in `$types`, such a tag
 * moves with its value.
 */

const TYPE_TAG = /^\$(Date|Map|Set|BigInt|RegExp|URL|Error|undefined|NaN|-?Infinity)$/;

function isTypeTag(name: string): boolean {
  return TYPE_TAG.test(name) || (name.startsWith('$') && isBinaryKind(name.slice(1)));
}

function mapChildren(value: Json, visit: (inner: Json, name: string) => Json): Json {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((inner, index) => visit(inner, String(index)));
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, visit(inner, name)]));
}

/** Replaces the `$types` list of a rich JSON object with a type tag around each value that it lists. */
export function inlineTypeTags<T extends object>(rich: T): T {
  const { $types = [], ...fields } = rich as { $types?: Types };
  const kinds = new Map($types.map(([kind, ...path]) => [JSON.stringify(path), kind]));
  const visit = (value: Json, path: readonly string[]): Json => {
    const plain = mapChildren(value, (inner, name) => visit(inner, [...path, name]));
    const kind = kinds.get(JSON.stringify(path));
    return kind === undefined || kind === 'null' ? plain : { [`$${kind}`]: plain };
  };
  return (kinds.size === 0 ? fields : visit(fields, [])) as T;
}

/** The reverse of `inlineTypeTags`. */
export function extractTypeTags(given: Json): Json {
  const $types: string[][] = [];
  const visit = (value: Json, path: readonly string[]): Json => {
    const [first, ...others] = typeof value === 'object' && value !== null ? Object.entries(value) : [];
    const isTagged = first !== undefined && others.length === 0 && path.length > 0 && isTypeTag(first[0]);
    if (isTagged) $types.push([first[0].slice(1), ...path]);
    return mapChildren(isTagged ? first[1] : value, (inner, name) => visit(inner, [...path, name]));
  };
  const plain = visit(given, []);
  return $types.length === 0 ? plain : { ...(plain as object), $types };
}
