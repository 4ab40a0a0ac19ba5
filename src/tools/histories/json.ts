import type { Json } from './history.ts';

/**
 * The canonical JSON text of a value: two values are equal exactly when their texts are. The checkers have their own
 * version, so that an error in the checked system's comparison cannot hide itself.
 */
export function canonicalJson(value: Json): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  if (!isMap(value)) return JSON.stringify(value);
  const members = Object.entries(value)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, member]) => `${JSON.stringify(name)}:${canonicalJson(member)}`);
  return `{${members.join(',')}}`;
}

/** A key for maps that is the same for equal values. Numbers, the usual case, need no text. */
export function identity(value: Json): number | string {
  return typeof value === 'number' ? value : canonicalJson(value);
}

export function isMap(value: Json | undefined): value is { readonly [name: string]: Json } {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const SHOWN_LENGTH = 80;

/** A value for people: on one line, and cut when it is long. */
export function show(value: unknown): string {
  const text = JSON.stringify(value) ?? String(value);
  return text.length <= SHOWN_LENGTH ? text : `${text.slice(0, SHOWN_LENGTH - 1)}…`;
}
