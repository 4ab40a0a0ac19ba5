import { fromJson, type Json } from '../../../machines/util/index.ts';
import { isBinaryKind } from '../../client/wire/bytes.ts';
import type { Types } from '../../client/wire/rich-json.ts';
import { splitTemporalKind } from '../../client/wire/temporal.ts';

/**
 * Dates, maps and the like as people read and edit them: `{ "$Date": "2026-…" }`. Unlike a path in `$types`, such a tag
 * moves with its value.
 */

const TYPE_TAG = /^\$(Date|Map|Set|BigInt|RegExp|URL|URLSearchParams|Error|undefined|NaN|-?Infinity)$/;

function isTypeTag(name: string): boolean {
  const kind = name.startsWith('$') ? name.slice(1) : '';
  return TYPE_TAG.test(name) || isBinaryKind(kind) || splitTemporalKind(kind) !== undefined;
}

/** The name of the tag around a value, such as `$Date`, and the value in it. Undefined if it has none. */
export function findTypeTag(
  tagged: Json | undefined,
): { readonly name: string; readonly value: Json } | undefined {
  const [first, ...others] = typeof tagged === 'object' && tagged !== null ? Object.entries(tagged) : [];
  return first !== undefined && others.length === 0 && isTypeTag(first[0])
    ? { name: first[0], value: first[1] }
    : undefined;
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

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

function replaceNumbers(text: string, replace: (literal: string) => string): string {
  return text.replace(STRING_OR_NUMBER, (token) => (token.startsWith('"') ? token : replace(token)));
}

/**
 * Parses valid JSON without rounding its numbers: each becomes a placeholder.
 * @returns the value, and a function that turns it or a part of it into JSON with the numbers as they were typed
 */
export function parseTyped(text: string): { readonly value: Json; readonly print: (part: Json) => string } {
  const literals: string[] = [];
  return {
    value: fromJson(replaceNumbers(text, (literal) => String(literals.push(literal) - 1))) as Json,
    print: (part) => replaceNumbers(JSON.stringify(part), (position) => literals[Number(position)]!),
  };
}

/** Turns valid JSON with type tags into the body of a request. */
export function toBody(text: string): string {
  const { value, print } = parseTyped(text);
  return print(extractTypeTags(value));
}

/** The reverse of `inlineTypeTags`. */
function extractTypeTags(given: Json): Json {
  const $types: string[][] = [];
  const visit = (value: Json, path: readonly string[]): Json => {
    const tag = path.length > 0 ? findTypeTag(value) : undefined;
    if (tag !== undefined) $types.push([tag.name.slice(1), ...path]);
    return mapChildren(tag === undefined ? value : tag.value, (inner, name) => visit(inner, [...path, name]));
  };
  const plain = visit(given, []);
  return $types.length === 0 ? plain : { ...(plain as object), $types };
}
