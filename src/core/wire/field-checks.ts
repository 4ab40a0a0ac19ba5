import { quoted } from '../util/format.ts';
import { type Fields, isFields } from './values.ts';

/**
 * A message between nodes is validated with one check for each of its fields. The checks are written by hand for speed: an
 * `append.request` has dozens of entries, and arrives thousands of times a second. A schema would cost as much again
 * as parsing the JSON.
 */

type Check<Context> = (value: unknown, context: Context) => boolean;

/** The check of a field. That of a list also has the check of its `element`, so that a warning can name the wrong one. */
export type FieldCheck<Context> = Check<Context> & { readonly element?: Check<Context> };

/** A check for each field of a message, including the optional ones. A field without a check does not compile. */
export type FieldChecks<Message, Context> = {
  readonly [Field in Exclude<keyof Message, 'type' | 'from'>]-?: FieldCheck<Context>;
};

/** The checks of one type of message, as pairs of a field and its check. */
export type MessageShape<Context> = readonly (readonly [field: string, check: FieldCheck<Context>])[];

/** Converts the checks of each type of message to a map, which is safe to index with a type from the network. */
export function toShapes<Context>(checksByType: {
  readonly [type: string]: { readonly [field: string]: FieldCheck<Context> };
}): ReadonlyMap<string, MessageShape<Context>> {
  return new Map(Object.entries(checksByType).map(([type, checks]) => [type, Object.entries(checks)]));
}

/** Returns the check of a list whose elements all pass `element`. */
export function listOf<Context>(element: Check<Context>): FieldCheck<Context> {
  const check: Check<Context> = (list, context) =>
    Array.isArray(list) && list.every((value) => element(value, context));
  return Object.assign(check, { element });
}

/** Returns the check of a field that may be left out. */
export function optional<Context>(check: FieldCheck<Context>): FieldCheck<Context> {
  const orMissing: Check<Context> = (value, context) => value === undefined || check(value, context);
  return Object.assign(orMissing, check);
}

/**
 * Finds the first part of a message that fails its check.
 * @returns a sentence such as `field "entries[2]", with the operation "delete", is invalid`; null if all parts are valid
 */
export function findMalformedPart<Context>(
  body: Fields,
  shape: MessageShape<Context>,
  context: Context,
): string | null {
  for (const [field, check] of shape) {
    const value = body[field];
    if (check(value, context)) continue;
    if (value === undefined) return `field "${field}" is missing`;
    const { element } = check;
    if (element === undefined || !Array.isArray(value)) return `field "${field}" is invalid`;
    const position = value.findIndex((one) => !element(one, context));
    return `field "${field}[${position}]"${describeContent(value[position])} is invalid`;
  }
  return null;
}

/** Names the operation or the outcome in an element of a list. An unknown one is the usual reason for a refusal. */
function describeContent(element: unknown): string {
  if (!isFields(element)) return '';
  const [name, content] = 'outcome' in element ? ['outcome', element.outcome] : ['operation', element.op];
  return isFields(content) && typeof content.type === 'string'
    ? `, with the ${name} ${quoted(content.type)},`
    : '';
}
