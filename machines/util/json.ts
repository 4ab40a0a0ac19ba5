/** A JSON value. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/**
 * The canonical text of a JSON value: two values are equal exactly if their texts are equal. The members of objects
 * are sorted by name. `1` and `1.0` are equal, `"1"` and `1` are not. (RFC 8785 does the same, but also defines the
 * text of numbers byte by byte.)
 *
 * @param value nested no deeper than the codec accepts
 */
export function canonical(value: Json): string {
  return hasObject(value) ? sortedText(value) : JSON.stringify(value);
}

function hasObject(value: Json): boolean {
  return typeof value === 'object' && value !== null && (!Array.isArray(value) || value.some(hasObject));
}

function sortedText(value: Json): string {
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(sortedText).join(',')}]`;
  const object = value as { readonly [name: string]: Json };
  const members = Object.keys(object)
    .sort()
    .map((name) => `${JSON.stringify(name)}:${sortedText(object[name] as Json)}`);
  return `{${members.join(',')}}`;
}

/** Estimates the length of a value as JSON. It ignores the escapes of a plain string, and takes 8 for a number. */
export function lengthOf(value: Json): number {
  if (typeof value === 'string') return value.length + 2;
  return typeof value === 'object' ? JSON.stringify(value).length : 8;
}

/**
 * Whether two JSON values have the same canonical text: `{"a":1,"b":2}` equals `{"b":2,"a":1}`, and `-0` equals `0`.
 * Much faster than comparing the texts.
 */
export function sameJson(a: Json, b: Json): boolean {
  if (a === b) return true;
  if (a === null || b === null || typeof a !== 'object' || typeof b !== 'object') return false;
  if (Array.isArray(a)) {
    if (!Array.isArray(b) || a.length !== b.length) return false;
    for (let i = 0; i < a.length; i += 1) if (!sameJson(a[i] as Json, b[i] as Json)) return false;
    return true;
  }
  if (Array.isArray(b)) return false;
  const [left, right] = [a as JsonObject, b as JsonObject];
  const names = Object.keys(left);
  if (names.length !== Object.keys(right).length) return false;
  for (const name of names) {
    if (!Object.hasOwn(right, name) || !sameJson(left[name] as Json, right[name] as Json)) return false;
  }
  return true;
}

type JsonObject = { readonly [name: string]: Json };

/** Formats a value as JSON for an error message, shortened to at most `length` characters. */
export function excerpt(value: unknown, length = 300): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length <= length ? text : `${text.slice(0, length - 3)}...`;
}
