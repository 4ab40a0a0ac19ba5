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
