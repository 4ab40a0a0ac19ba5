import {
  type Binary,
  binaryKindOf,
  encodeBytes,
  isBinary,
  isBuiltInBinary,
} from '../../../client/wire/bytes.ts';
import { errorFieldsOf, findAddedField, kindOf } from '../../../client/wire/rich-json.ts';
import { nameClass } from '../../../core/util/index.ts';
import { isError, isRejection } from './error-fields.ts';
import { encodeRowsMetadata } from './rows.ts';
import { formatDate, PLAIN, TAG } from './tagged-json.ts';

/** This file describes the outermost level of a value: as it is stored (`Form`), and as clients see it (`Display`). */

export type Fields = { [name: string]: unknown };

export type FieldsForm = {
  readonly type: 'fields';
  /** The name of its registered class, `PLAIN`, or null if it has no prototype. */
  readonly owner: string | typeof PLAIN | null;
  readonly fields: object;
  readonly names: readonly string[];
  /** The names that are not enumerable. */
  readonly hidden?: readonly string[];
};

export type Form =
  | FieldsForm
  /** A string with a tag. `kind` is its name in `$types`. */
  | { readonly type: 'text'; readonly kind: string; readonly text: string }
  | { readonly type: 'list'; readonly kind: 'Set' | undefined; readonly items: readonly unknown[] }
  | { readonly type: 'map'; readonly map: ReadonlyMap<unknown, unknown> }
  | { readonly type: 'invalid date' }
  | { readonly type: 'ref'; readonly address: readonly string[] }
  /** An array that begins with `head` and ends with the data. */
  | { readonly type: 'wrapper'; readonly head: readonly (string | number)[]; readonly data: unknown }
  | { readonly type: 'refused'; readonly reason: string };

/** This key only tells `console.log` how to print an object, so it is not stored. Prisma adds it to extended rows. */
const INSPECT_SYMBOL = Symbol.for('nodejs.util.inspect.custom');

/** The built-in classes whose subclasses and added fields would be lost. */
export const CONTAINERS: readonly (abstract new (...args: never[]) => object)[] = [
  ...[Array, Map, Set, Date, RegExp, URL, URLSearchParams, ArrayBuffer, DataView],
  Object.getPrototypeOf(Uint8Array),
];

export function refuse(reason: string): Form {
  return { type: 'refused', reason };
}

/** Returns the form of an object that belongs to no registered class. It may come from another realm. */
export function builtInFormOf(value: object): Form {
  if (isBinary(value)) return binaryFormOf(value);
  const prototype = Object.getPrototypeOf(value);
  if (Array.isArray(value)) return Array.isArray(prototype) ? arrayFormOf(value) : rowsFormOf(value);
  if (prototype === Object.prototype || prototype === null) return objectFormOf(value, prototype && PLAIN);
  const base = Object.getPrototypeOf(prototype);
  const name =
    prototype === Date.prototype
      ? 'Date'
      : Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (base === null && name === 'Object') return objectFormOf(value, PLAIN);
  const isSubclass = base === null || Object.getPrototypeOf(base) !== null;
  const form = isSubclass ? undefined : BUILT_IN_FORMS.get(name)?.(value as never);
  if (form === undefined) return refuse(explainUnstorable(value));
  return refuseField(name, findAddedField(value, name === 'String' ? String(value).length : 0)) ?? form;
}

function binaryFormOf(value: Binary): Form {
  const kind = binaryKindOf(value);
  if (!isBuiltInBinary(value)) return refuse(explainUnstorable(value));
  if ('resizable' in value && value.resizable)
    return refuse('it is a resizable ArrayBuffer; store a slice of it');
  const added = mayHaveFields(value) ? Object.keys(value).find((name) => !/^\d+$/.test(name)) : undefined;
  return refuseField(kind, added) ?? { type: 'text', kind, text: encodeBytes(value) };
}

/** `Object.keys` builds a string for each element of a typed array. Node compares the other fields without that. */
function mayHaveFields(value: Binary): boolean {
  const isEqual = globalThis.process?.getBuiltinModule?.('node:util').isDeepStrictEqual;
  if (isEqual === undefined || !('subarray' in value) || value.byteLength === 0) return true;
  return !isEqual(value, (value as Uint8Array).subarray());
}

const boxedFormOf = (value: object): Form => ({ type: 'wrapper', head: [TAG.boxed], data: value.valueOf() });

const BUILT_IN_FORMS = new Map<string, (value: never) => Form>([
  [
    'Date',
    (date: Date) =>
      Number.isNaN(date.getTime())
        ? { type: 'invalid date' }
        : { type: 'text', kind: 'Date', text: formatDate(date) },
  ],
  ['Map', (map: Map<unknown, unknown>) => ({ type: 'map', map })],
  ['Set', (set: Set<unknown>) => ({ type: 'list', kind: 'Set', items: [...set] })],
  [
    'RegExp',
    (pattern: RegExp) =>
      pattern.lastIndex === 0
        ? { type: 'text', kind: 'RegExp', text: String(pattern) }
        : refuse('this RegExp is in the middle of a search; set its lastIndex to 0'),
  ],
  ['URL', (url: URL) => ({ type: 'text', kind: 'URL', text: url.href })],
  ['URLSearchParams', (query: object) => ({ type: 'wrapper', head: [TAG.query], data: String(query) })],
  ...['Number', 'String', 'Boolean', 'BigInt'].map((name) => [name, boxedFormOf] as const),
]);

function objectFormOf(value: object, owner: FieldsForm['owner']): Form {
  if (hasSymbolData(value)) return refuse('it has a symbol as a key; use a string');
  if (owner === null && JSON.isRawJSON(value))
    return refuse('it is a JSON.rawJSON; store its text, and call rawJSON where you need it');
  return { type: 'fields', owner, fields: value, names: Object.keys(value) };
}

function arrayFormOf(array: readonly unknown[]): Form {
  if (isDense(array)) return { type: 'list', kind: undefined, items: array };
  const isIndex = (name: string) => /^(0|[1-9]\d*)$/.test(name) && Number(name) < array.length;
  const extraField = Object.keys(array).find((name) => !isIndex(name));
  return (
    refuseField('Array', extraField) ?? {
      type: 'wrapper',
      head: [TAG.sparse, array.length],
      data: { ...array },
    }
  );
}

function rowsFormOf(array: readonly unknown[]): Form {
  const metadata = isDense(array) ? encodeRowsMetadata(array) : null;
  if (metadata === null) return refuse(explainUnstorable(array));
  return { type: 'wrapper', head: [TAG.rows, metadata], data: [...array] };
}

/** Reports whether an array has neither holes nor named fields. */
export function isDense(array: readonly unknown[]): boolean {
  if (Object.values(array).length !== array.length) return false;
  // An array with as many named fields as holes passes the test above. Named fields are listed last, so check that the
  // last key is the last index.
  return !array.includes(undefined) || Object.keys(array).at(-1) === String(array.length - 1);
}

function refuseField(container: string, name: string | undefined): Form | undefined {
  return name === undefined ? name : refuse(`this ${container} has the field "${name}"; keep that beside it`);
}

/**
 * Reports whether an object only looks plain, as a rejection or a ref does. A ref to another actor has the prototype of
 * a plain object, but a symbol as a key.
 */
export function needsForm(value: object): boolean {
  return Object.getOwnPropertySymbols(value).length > 0 || isRejection(value);
}

/** Reports whether an object is a date with this time, and has no fields. */
export function isDateAt(value: object, time: unknown): boolean {
  if (Object.getPrototypeOf(value) !== Date.prototype) return false;
  return (value as Date).getTime() === time && Object.keys(value).length === 0;
}

export function hasSymbolData(value: object): boolean {
  return Object.getOwnPropertySymbols(value).some((key) => key !== INSPECT_SYMBOL);
}

function explainUnstorable(value: object): string {
  if (typeof (value as Fields).then === 'function') return 'it is a promise; invoke it, and keep its output';
  if ('sessionId' in value && 'send' in value) return 'it is an actor that this one has not spawned';
  return `it is an instance of ${nameClass(value)}; add the class to meta.classes, or keep its data in plain fields`;
}

export function isJsonPrimitive(value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  return typeof value === 'string' || typeof value === 'boolean' || value === null;
}

/** Reports whether the plain JSON of an object is the text of its form, without the marks. */
export function isShownAsStored(value: object, form: Form): boolean {
  if (form.type === 'wrapper') return false;
  if (form.type !== 'fields') return true;
  if (form.hidden !== undefined || typeof (value as Fields).toJSON === 'function') return false;
  if (isRejection(value)) return false;
  return typeof form.owner !== 'string' || (!isError(value) && kindOf(value, true) === undefined);
}

/** The outermost level of a value as `plainText` writes it. */
export type Display = {
  /** Its name in `$types`. */
  readonly kind: string | undefined;
  /** A JSON primitive, an array or an object. Undefined if JSON omits the value. */
  readonly json: unknown;
  /** The value, and the result of its `toJSON`. Within either of them, it is shown as null. */
  readonly source: unknown;
  readonly converted: unknown;
};

/** @param name the field name or array index under which JSON has the value. `toJSON` gets it as its argument. */
export function displayOf(value: unknown, name: string | number): Display {
  const toJSON = isBinary(value) || typeof value === 'function' ? undefined : (value as Fields)?.toJSON;
  const converted = typeof toJSON === 'function' ? toJSON.call(value, String(name)) : value;
  return { kind: kindOf(value, true), json: shallowJsonOf(converted), source: value, converted };
}

/** Keeps a field out of a view if the `toJSON` of its value returns nothing, as `JSON.stringify` does. */
export function hideIfOmitted(member: ObjectMember): ObjectMember {
  const { name, role, value, display } = member;
  const hasToJson = !isBinary(value) && typeof (value as Fields)?.toJSON === 'function';
  const isOmitted =
    role === 'both' && display === undefined && hasToJson && displayOf(value, name).json === undefined;
  return isOmitted ? { name, role: 'stored', value } : member;
}

function shallowJsonOf(value: unknown): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : null;
  if (typeof value === 'bigint' || value instanceof RegExp || value instanceof URLSearchParams)
    return String(value);
  if (isBinary(value)) return encodeBytes(value);
  if (value instanceof Map || value instanceof Set) return [...value];
  if ([Number, String, Boolean, BigInt].some((box) => value instanceof box))
    return shallowJsonOf((value as object).valueOf());
  return value instanceof Error ? errorFieldsOf(value) : value;
}

/** One field of an object in a view. It is `stored`, `shown`, or `both`. */
export type ObjectMember = {
  readonly name: string;
  readonly role: 'stored' | 'shown' | 'both';
  readonly value: unknown;
  /** What is shown in its place, unless that is the value itself. */
  readonly display?: Display | undefined;
};

/** Merges the stored fields of an object with those that it shows, keeping both orders. Most are written only once. */
export function mergeMembers(stored: FieldsForm, shown: Fields): readonly ObjectMember[] {
  const names = Object.keys(shown);
  const positions = new Map(names.map((name, position) => [name, position]));
  const members: ObjectMember[] = [];
  let next = 0;
  const addShown = (end: number) => {
    for (; next < end; next += 1) {
      const name = names[next]!;
      const display = displayOf(shown[name], name);
      if (display.json !== undefined || display.kind === 'undefined')
        members.push({ name, role: 'shown', value: undefined, display });
    }
  };
  for (const name of stored.names) {
    const value = (stored.fields as Fields)[name];
    const position = positions.get(name) ?? -1;
    const display =
      position < next || Object.is(value, shown[name]) ? undefined : displayOf(shown[name], name);
    if (position < next || (display !== undefined && (display.json === undefined || value === undefined))) {
      members.push({ name, role: 'stored', value });
      continue;
    }
    addShown(position);
    members.push({ name, role: 'both', value, display });
    next += 1;
  }
  addShown(names.length);
  return members;
}
