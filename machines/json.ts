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

/** About how long a value is as JSON. Escapes are not counted. */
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

/** The value of a JSON text; undefined if the text is not JSON. */
export function parseJson(text: string): Json | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

declare const IS_JSON: unique symbol;

/** Text that is valid JSON. Contexts and events travel in this form, so that nodes need not parse them. */
export type JsonText = (string & { readonly [IS_JSON]: true }) | '{}' | '[]' | 'null';

/** Takes the place of a text that is stored elsewhere, such as in a delta or in the history. */
export const OMITTED = '' as JsonText;

export function toJson(value: unknown): JsonText {
  return JSON.stringify(value) as JsonText;
}

export function jsonList(items: readonly JsonText[]): JsonText {
  return `[${items.join()}]` as JsonText;
}

/** The fields of an object, with values that need no encoding. Names must need no escapes. Undefined omits a field. */
export type JsonFields = { readonly [name: string]: JsonText | number | boolean | undefined };

/**
 * Joins the fields of several objects without parsing them. A text must begin and end with its braces.
 * @example jsonObject({ index: 7 }, toJson({ value: 'paid' }), { emitted: '[]' }) // {"index":7,"value":"paid","emitted":[]}
 */
export function jsonObject(...parts: readonly (JsonText | JsonFields)[]): JsonText {
  const pieces: unknown[] = [];
  for (const part of parts) {
    if (typeof part !== 'string') {
      for (const name in part) if (part[name] !== undefined) pieces.push(',', `"${name}":`, part[name]);
    } else if (part !== '{}') pieces.push(',', part.slice(1, -1));
  }
  pieces[0] = '{';
  pieces.push('}');
  // Streams buffer many of these texts. In V8, `join` returns a flat string, whereas `+` builds a larger rope.
  return pieces.join('') as JsonText;
}

/** A value as JSON for a message, with at most `length` characters. */
export function excerpt(value: unknown, length = 300): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length <= length ? text : `${text.slice(0, length - 3)}...`;
}

/**
 * The character that encloses each `$types` field, so that `withoutTypes` can remove the field without parsing. That
 * field names the dates and maps in the JSON of an actor or an event. A tab is white space to a parser, and
 * `JSON.stringify` never writes one.
 */
export const TYPES_MARK = '\t';

/** JSON without its fields `$types`. */
export function withoutTypes<Text extends string>(text: Text): Text {
  return text.includes(TYPES_MARK) ? (text.replace(/\t[^\t]*\t/g, '') as Text) : text;
}

/** Escapes the characters of an idempotency key that an HTTP header cannot carry. A second call changes nothing. */
export function escapeKey(text: string): string {
  return text.replace(/[^ -~]|^ | $/g, (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
