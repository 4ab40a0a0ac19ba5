import type { Json } from './history.ts';

/**
 * The canonical JSON text of a value: two values are equal exactly when their texts are. The checkers have their own
 * version, so that an error in the checked system's comparison cannot hide itself.
 */
export function canonicalJson(value: Json): string {
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  const members = Object.entries(value as { readonly [name: string]: Json })
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, member]) => `${JSON.stringify(name)}:${canonicalJson(member)}`);
  return `{${members.join(',')}}`;
}

/** A key for maps that is the same for equal values. Numbers, the usual case, need no text. */
export function identity(value: Json): number | string {
  return typeof value === 'number' ? value : canonicalJson(value);
}

const SHOWN_LENGTH = 80;

/** A value for people: on one line, and cut when it is long. */
export function show(value: unknown): string {
  const text = JSON.stringify(value) ?? String(value);
  return text.length <= SHOWN_LENGTH ? text : `${text.slice(0, SHOWN_LENGTH - 1)}…`;
}
