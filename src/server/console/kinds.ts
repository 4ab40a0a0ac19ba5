import type { Json } from '../../../machines/json.ts';
import { isBinaryKind } from '../../client/wire/bytes.ts';
import type { Types } from '../../client/wire/rich-json.ts';

/**
 * Dates, maps and the like as people read and edit them: `{ "$Date": "2026-…" }`. Unlike a path in `$types`, such a mark
 * moves with its value.
 */

const MARK = /^\$(Date|Map|Set|BigInt|RegExp|URL|Error|undefined|NaN|-?Infinity)$/;

function isMarkName(name: string): boolean {
  return MARK.test(name) || (name.startsWith('$') && isBinaryKind(name.slice(1)));
}

function mapped(value: Json, visit: (inner: Json, name: string) => Json): Json {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((inner, index) => visit(inner, String(index)));
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, visit(inner, name)]));
}

/** An object of the richer encoding, with marks in place of its `$types`. */
export function marked<T extends object>(rich: T): T {
  const { $types = [], ...fields } = rich as { $types?: Types };
  const kinds = new Map($types.map(([kind, ...path]) => [JSON.stringify(path), kind]));
  const visit = (value: Json, path: readonly string[]): Json => {
    const plain = mapped(value, (inner, name) => visit(inner, [...path, name]));
    const kind = kinds.get(JSON.stringify(path));
    return kind === undefined || kind === 'null' ? plain : { [`$${kind}`]: plain };
  };
  return (kinds.size === 0 ? fields : visit(fields, [])) as T;
}

/** The reverse of `marked`. */
export function unmarked(given: Json): Json {
  const $types: string[][] = [];
  const visit = (value: Json, path: readonly string[]): Json => {
    const [first, ...others] = typeof value === 'object' && value !== null ? Object.entries(value) : [];
    const isMark = first !== undefined && others.length === 0 && path.length > 0 && isMarkName(first[0]);
    if (isMark) $types.push([first[0].slice(1), ...path]);
    return mapped(isMark ? first[1] : value, (inner, name) => visit(inner, [...path, name]));
  };
  const plain = visit(given, []);
  return $types.length === 0 ? plain : { ...(plain as object), $types };
}
