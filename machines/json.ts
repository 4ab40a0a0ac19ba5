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

/**
 * Parses JSON like `JSON.parse`, which no other code may call because of a bug in Node 24.16 and 26.10. There,
 * `JSON.parse` can replace a field name that contains an escape with a name from an earlier text, which may be another
 * user's. This function works around that.
 * @throws SyntaxError
 */
export function fromJson(text: string): unknown {
  const value = JSON.parse(text);
  return CONFUSES_NAMES && hasEscapedName(text) ? parseWithAliases(text) : value;
}

const CONFUSES_NAMES = confusesNames();

/**
 * Tests whether this version of Node has the `JSON.parse` bug that `fromJson` works around. The bug appears only if V8
 * knows exactly one successor of an object's shape. So the probe uses a number of fields that other objects rarely
 * have.
 */
function confusesNames(): boolean {
  const fields = Array.from({ length: 47 }, (_, number) => `"probe${number}":0`).join();
  const [earlier, later] = ['\\', '\n'].map((name) => JSON.parse(`{${fields},${JSON.stringify(name)}:0}`));
  return Object.keys(earlier).at(-1) === Object.keys(later).at(-1);
}

/** Matches the colon that follows a field name, at a given position of a JSON text. */
const COLON = /\s*:/y;

/** A fast filter that matches at the end of each field name that contains an escape, and seldom elsewhere. */
const MAYBE_ESCAPED_NAME = /"[ \t\n\r:](?<=\\.[^"\\]*".)/s;

/** Whether a valid JSON text has a field name that contains a backslash escape. */
function hasEscapedName(text: string): boolean {
  const first = text.indexOf('\\');
  // Stored records often have JSON inside strings, with many escaped quotes. Visiting each of those would add 40 % to
  // the time of parsing, so a regular expression rules out most such texts first.
  if (first < 0 || (text[first + 1] === '"' && !MAYBE_ESCAPED_NAME.test(text))) return false;
  for (let at = first; at >= 0; at = text.indexOf('\\', at)) {
    at = findStringEnd(text, at);
    if (isBeforeColon(text, at)) return true;
  }
  return false;
}

/** Returns the position after the closing quote of the string that contains `from`. */
function findStringEnd(text: string, from: number): number {
  for (let quote = text.indexOf('"', from); ; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text[quote - 1 - backslashes] === '\\') backslashes += 1;
    if (backslashes % 2 === 0) return quote + 1;
  }
}

function isBeforeColon(text: string, at: number): boolean {
  COLON.lastIndex = at;
  return COLON.test(text);
}

/**
 * Parses valid JSON without letting `JSON.parse` see an escaped field name, which it could confuse with another. It
 * replaces each name by a plain alias, parses that text, and then restores the names.
 */
function parseWithAliases(text: string): unknown {
  const aliases = new Map<string, string>();
  const pieces: string[] = [];
  let copied = 0;
  for (let start = text.indexOf('"'), end = 0; start >= 0; start = text.indexOf('"', end)) {
    end = findStringEnd(text, start + 1);
    if (!isBeforeColon(text, end)) continue;
    const name: string = JSON.parse(text.slice(start, end));
    if (!aliases.has(name)) aliases.set(name, `"#${aliases.size}"`);
    pieces.push(text.slice(copied, start), aliases.get(name)!);
    copied = end;
  }
  const names = [...aliases.keys()];
  const root = [JSON.parse(pieces.join('') + text.slice(copied))];
  // A reviver would overflow the stack on texts that `JSON.parse` accepts.
  const holders: object[] = [root];
  for (const holder of holders as { [name: string]: unknown }[]) {
    for (const [place, part] of Object.entries(holder)) {
      if (typeof part !== 'object' || part === null) continue;
      const restored = Array.isArray(part)
        ? part
        : Object.fromEntries(
            Object.entries(part).map(([alias, field]) => [names[Number(alias.slice(1))], field]),
          );
      holder[place] = restored;
      holders.push(restored);
    }
  }
  return root[0];
}

/** The value of a JSON text; undefined if the text is not JSON. */
export function parseJson(text: string): Json | undefined {
  try {
    return fromJson(text) as Json;
  } catch {
    return undefined;
  }
}

declare const IS_JSON: unique symbol;

/**
 * A string that is known to be valid JSON. The contexts and events of durable actors travel in this form, so that nodes
 * need not parse them.
 */
export type JsonText = (string & { readonly [IS_JSON]: true }) | '{}' | '[]' | 'null';

/** A placeholder for a JSON text that is left out because it is stored elsewhere, such as in the actor's history. */
export const OMITTED = '' as JsonText;

export function toJson(value: unknown): JsonText {
  return JSON.stringify(value) as JsonText;
}

export function jsonList(items: readonly JsonText[]): JsonText {
  return `[${items.join()}]` as JsonText;
}

/**
 * The fields from which `jsonObject` builds an object. Each value is already JSON text, a number or a boolean, and
 * `undefined` omits the field. The names are not escaped, so they must be plain.
 */
export type JsonFields = { readonly [name: string]: JsonText | number | boolean | undefined };

/**
 * Builds the JSON text of one object from the fields of several, without parsing them. A part that is JSON text must
 * begin and end with its braces.
 * @example
 * jsonObject({ index: 7 }, toJson({ value: 'paid' }), { emitted: '[]' }) // {"index":7,"value":"paid","emitted":[]}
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

/** Formats a value as JSON for an error message, shortened to at most `length` characters. */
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

/** Removes the `$types` fields, which record where a JSON text has dates and maps, without parsing the text. */
export function withoutTypes<Text extends string>(text: Text): Text {
  return text.includes(TYPES_MARK) ? (text.replace(/\t[^\t]*\t/g, '') as Text) : text;
}

/** Escapes the characters of an idempotency key that an HTTP header cannot carry. A second call changes nothing. */
export function escapeKey(text: string): string {
  return text.replace(/[^ -~]|^ | $/g, (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
