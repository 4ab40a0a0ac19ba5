import { inspect, isDeepStrictEqual, types } from 'node:util';
import { asObject, isObject } from '../../core/util/containers.ts';
import { truncated } from '../../core/util/format.ts';
import { formatKey } from '../util/javascript.ts';
import { pairUp } from './pairing.ts';
import { HarnessError } from './session.ts';
import { contentOf, hasHiddenState, isPlain, kindOf, listFields } from './value-kinds.ts';

/** The one equality of `testModel`: for what `read` returns, for the inputs of calls, and for emitted events. */

type Difference = { readonly path: string; readonly expected: unknown; readonly actual: unknown };
/** The pairs of objects that are equal or are being compared. They end the descent into a cycle. */
type Assumed = Map<object, Set<object>>;

/**
 * The first field in which two values differ; null if they are deeply equal, apart from their prototypes.
 * @param subject names the values in an error
 * @throws HarnessError if the answer depends on state that an object hides
 */
export function findDifference(subject: string, expected: unknown, actual: unknown): Difference | null {
  const assumed: Assumed = new Map();

  function compare(expected: unknown, actual: unknown, path: string): Difference | null {
    if (Object.is(expected, actual)) return null;
    const here = { path, expected, actual };
    if (!isObject(expected) || !isObject(actual) || kindOf(expected) !== kindOf(actual)) return here;
    const partners = assumed.getOrInsertComputed(expected, () => new Set());
    if (partners.has(actual)) return null;
    partners.add(actual);
    const found = compareObjects(expected, actual, here);
    if (found !== null) partners.delete(actual);
    return found;
  }

  function compareObjects(expected: object, actual: object, here: Difference): Difference | null {
    const { path } = here;
    const verdict = (isEqual: boolean) => (isEqual ? null : here);
    const fits = (one: unknown, other: unknown) => compare(one, other, path) === null;
    const kind = kindOf(expected);
    if (kind === 'Array')
      return (
        compareFields(expected, actual, here) ??
        verdict(asObject(expected).length === asObject(actual).length)
      );
    if (isPlain(expected) && isPlain(actual)) return compareFields(expected, actual, here);
    if (kind === 'Map' || kind === 'Set')
      return haveSameItems(expected, actual, fits) ? compareFields(expected, actual, here) : here;
    if (isKnownToNode(expected)) return verdict(isDeepStrictEqual(expected, actual, { skipPrototype: true }));
    const content = toComparable(expected);
    if (content !== undefined) return verdict(fits(content, toComparable(actual)));
    // A plain object says which fields count, so the instance on the other side may have private ones, too.
    if (isPlain(expected) || isPlain(actual))
      return compareFields(expected, actual, here) ?? verdict(listFields(expected).length > 0);
    const isHidden = hasHiddenState(expected) || hasHiddenState(actual);
    const { equals, toJSON } = asObject(expected);
    if (typeof equals === 'function' && expected.constructor === actual.constructor) {
      if (isHidden) return verdict(equals.call(expected, actual) === true);
      // Fields may be caches, as in Luxon. `equals` alone would not do, because an entity compares only its id.
      if (typeof toJSON === 'function' && equals.call(expected, actual) === true) {
        const json: unknown = toJSON.call(expected);
        if (json !== expected && fits(json, toJSON.call(actual))) return null;
      }
    }
    const names = [expected, actual].flatMap(Object.getOwnPropertyNames);
    const found = compareFields(expected, actual, here, kind === 'Error' ? ERROR_FIELDS : names);
    if (found !== null) return found;
    // Without any field, the class is all that an instance says.
    if (!isHidden)
      return verdict(Reflect.ownKeys(expected).length > 0 || expected.constructor === actual.constructor);
    throw new HarnessError(
      `testModel cannot compare ${show(expected)} in ${subject}${formatPlace(path)}, because its fields do not show all of its state. Convert it to plain data on both sides, or give its class a method \`equals\``,
    );
  }

  function compareFields(expected: object, actual: object, here: Difference, more: readonly string[] = []) {
    const [own, other] = [listFields(expected), listFields(actual)];
    const fields = new Set([...more, ...own, ...other]);
    for (const field of fields) {
      const [one, two] = [Reflect.get(expected, field), Reflect.get(actual, field)];
      const found = Object.is(one, two) ? null : compare(one, two, here.path + formatAccess(expected, field));
      if (found !== null) return found;
    }
    // A field that is undefined differs from one that is absent.
    const countOf = (list: PropertyKey[]) =>
      more.length === 0 ? list.length : new Set([...more, ...list]).size;
    return countOf(own) === fields.size && countOf(other) === fields.size ? null : here;
  }

  return compare(expected, actual, '');
}

const ERROR_FIELDS = ['name', 'message', 'cause', 'errors'];

/** Node compares the content of these, and they contain no other objects. */
function isKnownToNode(value: object): boolean {
  const { isAnyArrayBuffer, isArrayBufferView, isBoxedPrimitive, isCryptoKey, isKeyObject, isRegExp } = types;
  return [isAnyArrayBuffer, isArrayBufferView, isBoxedPrimitive, isCryptoKey, isKeyObject, isRegExp].some(
    (is) => is(value),
  );
}

/** As in an object, the order of the names in a form does not count. The order of the values of one name does. */
function toComparable(value: object): unknown {
  if (kindOf(value) === 'AbortSignal') return [asObject(value).aborted, asObject(value).reason];
  const content = contentOf(value);
  return Array.isArray(content) ? content.sort(([a], [b]) => Number(a > b) - Number(a < b)) : content;
}

/** Whether two maps or two sets have equal items, in any order. */
function haveSameItems(expected: object, actual: object, fits: (a: unknown, b: unknown) => boolean): boolean {
  const [own, other] = [expected, actual].map((one) => new Map((one as Map<unknown, unknown>).entries())) as [
    Map<unknown, unknown>,
    Map<unknown, unknown>,
  ];
  if (own.size !== other.size) return false;
  for (const [key, value] of own) {
    if (isObject(key)) continue;
    if (!other.has(key) || !fits(value, other.get(key))) return false;
    own.delete(key);
    other.delete(key);
  }
  return !pairUp([...own], [...other], fits).includes(-1);
}

function formatAccess(owner: object, field: PropertyKey): string {
  if (typeof field !== 'string' || Array.isArray(owner)) return `[${String(field)}]`;
  const key = formatKey(field);
  return key === field ? `.${field}` : `[${key}]`;
}

function formatPlace(path: string): string {
  return path === '' ? '' : ` at ${path.replace(/^\./, '')}`;
}

/** @returns null if the values are equal */
export function describeDifference(subject: string, expected: unknown, actual: unknown): string | null {
  const first = findDifference(subject, expected, actual);
  if (first === null) return null;
  const sides = (one: Omit<Difference, 'path'>) =>
    `\n  machine:        ${show(one.expected)}\n  implementation: ${show(one.actual)}`;
  const whole = first.path === '' ? '' : `\nThe whole values:${sides({ expected, actual })}`;
  return `They differ in ${subject}${formatPlace(first.path)}:${sides(first)}${whole}`;
}

/** A value on one line. */
export function show(value: unknown): string {
  const text = inspect(value, { depth: 6, breakLength: Number.POSITIVE_INFINITY, compact: true });
  // Node does not show the content of the forms and URLs of a DOM such as jsdom.
  const content = isObject(value) && text.endsWith(' {}') ? contentOf(value) : undefined;
  if (content !== undefined) return `${text.slice(0, -2)}${show(content)}`;
  return truncated(text.replace(/\n\s*at .*/g, '').replace(/\n\s*/g, ' '), 500);
}
