import { type JsonText, TYPES_MARK } from '../../../machines/util/json-text.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { nameClass } from '../../core/util/class-name.ts';
import {
  binaryKindOf,
  decodeBytes,
  encodeBytes,
  isBinary,
  isBinaryKind,
  isBuffer,
  isBuiltInBinary,
} from './bytes.ts';
import {
  describeTemporal,
  reviveTemporal,
  splitTemporalKind,
  type TemporalValue,
  temporalNameOf,
} from './temporal.ts';

/**
 * How dates, maps and the like travel: as plain JSON, with a field `$types` that says what each such value was. Nodes and
 * clients share this file. See docs/http.md, "Dates and maps".
 */

/** The media type of requests and responses that may have `$types`. */
export const RICH_JSON = 'application/vnd.actorum+json';

/** For each value that JSON changes: its kind, and its path in the plain JSON. Outer values come first. */
export type Types = (readonly [kind: string, ...path: string[]])[];

const OWN_FIELD = '$types';
const CONVERTED = 'an object with toJSON';

type Fields = { [name: string]: unknown };

const KINDS: readonly (readonly [kind: string, of: abstract new (...args: never[]) => object])[] = [
  ['Date', Date],
  ['Map', Map],
  ['Set', Set],
  ['RegExp', RegExp],
  ['URL', URL],
  ['URLSearchParams', URLSearchParams],
  ['Error', Error],
];

/** Takes the place of a `Buffer`, whose `toJSON` would build an array of all bytes before a replacer sees it. */
class BufferView extends Uint8Array {}

function hideBuffer(value: unknown): unknown {
  if (!isBuffer(value)) return value;
  return new BufferView(value.buffer as ArrayBuffer, value.byteOffset, value.byteLength);
}

/** Returns a container, or a copy of it if one of its own values is a `Buffer`. */
function hideBuffers(container: object): object {
  if (Array.isArray(container)) return container.some(isBuffer) ? container.map(hideBuffer) : container;
  if (!Object.values(container).some(isBuffer)) return container;
  return Object.fromEntries(Object.entries(container).map(([name, field]) => [name, hideBuffer(field)]));
}

/** Returns the name that `$types` has for a value, or undefined if it lists none. */
export function kindOf(value: unknown, keepsUndefined: boolean): string | undefined {
  if (isBinary(value)) return value instanceof BufferView ? 'Buffer' : binaryKindOf(value);
  const temporalName = temporalNameOf(value);
  if (temporalName !== undefined) return describeTemporal(value as object, temporalName).kind;
  if (typeof value === 'object') return KINDS.find(([, of]) => value instanceof of)?.[0];
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : String(value);
  return typeof value === 'bigint'
    ? 'BigInt'
    : value === undefined && keepsUndefined
      ? 'undefined'
      : undefined;
}

export type TimeValue = Date | TemporalValue;

/** Returns the text of a valid date or of a Temporal value, as JSON has it. Undefined for any other value. */
export function timeTextOf(value: unknown): string | undefined {
  const isTime = value instanceof Date || temporalNameOf(value) !== undefined;
  return isTime ? ((value as TimeValue).toJSON() ?? undefined) : undefined;
}

/** About how many characters repeated objects may take: a base, a share for each other character, and a maximum. */
const REPEATS = { base: 300_000, perCharacter: 500, most: 4_000_000 } as const;

/** The most characters in the paths of `$types`. A long name is repeated in the path of every value below it. */
const MAX_PATHS_LENGTH = 32_000_000;

/** JSON repeats a shared object once for every path to it, which can take exponential time. This counts the repeats. */
export class Repeats {
  readonly seen = new Set<object>();
  #unique = 0;
  #repeated = 0;
  #pathsLength = 0;

  /** Counts a path of `$types`, and returns it. @throws RangeError once all paths together exceed their limit */
  addPath(path: readonly string[]): readonly string[] {
    for (const name of path) this.#pathsLength += name.length + 3;
    if (this.#pathsLength <= MAX_PATHS_LENGTH) return path;
    throw new RangeError('the paths of its dates, maps and the like are too long; use shorter field names');
  }

  /** Counts a field, and returns false once the repeated ones exceed their limit. */
  add(length: number, isRepeated: boolean): boolean {
    if (isRepeated) this.#repeated += length;
    else this.#unique += length;
    return this.#repeated <= Math.min(REPEATS.most, REPEATS.base + REPEATS.perCharacter * this.#unique);
  }
}

/**
 * A value in plain JSON. Maps and sets become lists, large integers strings, bytes Base64, errors their fields and their
 * cause, and an object within itself null. The rest follows `JSON.stringify`.
 *
 * @param types gets the kinds of the changed values, with paths that begin with `root`
 * @param onLoss called for each value that `types` cannot bring back
 * @throws RangeError if shared objects or the names in paths would be repeated too often
 */
export function plainText(
  value: unknown,
  types?: Types,
  root: readonly string[] = [],
  onLoss?: (what: string, path: readonly string[]) => void,
  repeats = new Repeats(),
): JsonText {
  /** The objects from the root to the current one: each after its `toJSON`, as it is written, and as it was. */
  const outer: (readonly [given: object, written: object, name: string, isRepeated: boolean, object])[] = [];
  const pathOf = (name: string) => [...root, ...[...outer.map((one) => one[2]), name].slice(1)];
  const text = JSON.stringify(hideBuffer(value), function (this: Fields, name, json: unknown) {
    const original = this[name];
    const binary = isBinary(original) ? original : json;
    const isSent = types !== undefined && onLoss !== undefined;
    const given = isBinary(binary) ? encodeBytes(binary) : isSent ? keepMessage(original, json) : json;
    while (outer.length > 0 && outer.at(-1)?.[1] !== this) outer.pop();
    const length =
      (Array.isArray(this) ? 2 : name.length + 5) + (typeof given === 'string' ? given.length : 0);
    if (!repeats.add(length, outer.at(-1)?.[3] === true))
      throw new RangeError(
        `${pathOf(name).slice(0, 6).join('.')} has shared or circular objects, which JSON would repeat too often; refer to them by id`,
      );
    if (types !== undefined) {
      // In a request, an undefined field counts as missing, as options and schemas expect.
      const kind = kindOf(original, onLoss === undefined || Array.isArray(this));
      // The result of a `toJSON` may itself be a value that JSON changes.
      const written = kind ?? (onLoss && kindOf(json, false));
      if (written !== undefined) types.push([written, ...repeats.addPath(pathOf(name))]);
      if (onLoss !== undefined) {
        const loss =
          kind === undefined ? describeJsonLoss(original, given) : describeKindLoss(original, kind);
        if (loss !== null) onLoss(loss, pathOf(name));
      }
    }
    if (typeof given === 'bigint' || given instanceof RegExp || given instanceof URLSearchParams)
      return String(given);
    if (typeof given !== 'object' || given === null) return given;
    // `toJSON` may return a new object each time.
    const identity = original as object;
    if (outer.some((one) => one[0] === given || one[4] === identity)) {
      onLoss?.('a circular reference', pathOf(name));
      return null;
    }
    const container =
      given instanceof Map || given instanceof Set
        ? [...given]
        : given instanceof Error
          ? errorFieldsOf(given)
          : given;
    const written = hideBuffers(container);
    outer.push([given, written, name, outer.at(-1)?.[3] || repeats.seen.has(identity), identity]);
    repeats.seen.add(identity);
    return written;
  });
  return (text ?? 'null') as JsonText;
}

/** The fields of an error in JSON: the enumerable ones, and the standard ones except for the stack. */
export function errorFieldsOf(error: Error): Fields {
  const { name, message, cause } = error;
  const { error: later, suppressed } = error as Partial<SuppressedError>;
  return {
    ...error,
    name,
    message,
    ...('cause' in error && { cause }),
    ...(Object.hasOwn(error, 'errors') && { errors: (error as AggregateError).errors }),
    ...(isSuppression(error) && { error: later, suppressed }),
  };
}

/** Reports whether an error has both errors of a `SuppressedError`. Safari lacks that class. */
export function isSuppression(error: object): error is SuppressedError {
  return (error as Error).name === 'SuppressedError' && 'suppressed' in error;
}

/** An error arrives as an error, so it keeps its name and message beside the fields that its `toJSON` returns. */
function keepMessage(original: unknown, json: unknown): unknown {
  if (!(original instanceof Error) || json === original) return json;
  return { name: original.name, message: original.message, ...(typeof json === 'object' && json) };
}

/** Describes a value of which its kind in `$types` would lose a part. Null for any other. */
function describeKindLoss(value: unknown, kind: string): string | null {
  if (typeof value !== 'object' || value === null || kind === 'Error' || kind === 'Buffer') return null;
  if (isBinary(value)) return isBuiltInBinary(value) ? null : describeInstance(value);
  const temporalName = temporalNameOf(value);
  if (temporalName !== undefined && !describeTemporal(value, temporalName).isExact)
    return `a ${kind} that its \`from\` does not restore`;
  const field = findAddedField(value);
  return field === undefined ? null : `a ${kind} with the field "${field}"`;
}

/**
 * Returns a field that was added to a built-in object, such as the time zone that a subclass of `Date` keeps.
 * @param items the number of leading fields that are the content itself, as the characters of a string are
 */
export function findAddedField(container: object, items = 0): string | undefined {
  return Object.keys(container)[items];
}

/**
 * Describes a value of which JSON would lose a part at the outermost level. Null for any other.
 * @param converted the value after its `toJSON`
 */
function describeJsonLoss(value: unknown, converted: unknown): string | null {
  // The promises of some libraries have a `toJSON`, which returns only their status.
  if (!Object.is(value, converted) && !isThenable(value)) {
    const loss = describeJsonLoss(converted, converted);
    return loss === null ? CONVERTED : `an object whose toJSON returns ${loss}`;
  }
  if (Array.isArray(value)) return hasNamedFields(value) ? 'an array with named fields' : null;
  const isLost =
    typeof value === 'object'
      ? value !== null && isEmptiedByJson(value)
      : typeof value === 'function' || typeof value === 'symbol';
  return isLost ? describeInstance(value as object) : null;
}

function describeInstance(value: object): string {
  if (JSON.isRawJSON(value)) return 'a JSON.rawJSON';
  return value.constructor?.name ? `a ${value.constructor.name}` : `an instance of ${nameClass(value)}`;
}

/** Reports whether an array has fields besides its items, as the result of `RegExp.exec` has. */
export function hasNamedFields(array: readonly unknown[]): boolean {
  return Object.values(array).length > array.reduce((items: number) => items + 1, 0);
}

/** Reports whether `await` would unwrap a value, as it does a promise of any library, or a query builder. */
export function isThenable(value: unknown): boolean {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}

/** Reports whether an object has data outside its enumerable fields, as a map or an instance with only private fields has. */
export function isEmptiedByJson(object: object): boolean {
  if (Array.isArray(object)) return false;
  if (Object.prototype.toString.call(object) !== '[object Object]' || isThenable(object)) return true;
  const prototype = Object.getPrototypeOf(object);
  if (prototype === null) return JSON.isRawJSON(object);
  return Object.getPrototypeOf(prototype) !== null && Object.keys(object).length === 0;
}

/** Adds `$types` to the JSON of an object, if there are any. `withoutTypes` removes the field without parsing. */
export function withTypes(text: JsonText, types: Types): JsonText {
  if (types.length === 0 || !text.endsWith('}') || text === '{}') return text;
  return `${text.slice(0, -1)}${TYPES_MARK},"$types":${JSON.stringify(types)}${TYPES_MARK}}` as JsonText;
}

/** An object as JSON with `$types`. */
export function richText(value: object): JsonText {
  const types: Types = [];
  const text = plainText(value, types);
  // A parser keeps the last of two fields `$types`. So ours carries the plain JSON of one that the object has itself.
  const own = (value as Fields).$types;
  return withTypes(text, own === undefined ? types : [...types, [OWN_FIELD, plainText(own)]]);
}

/**
 * The body of a request, with its media type. In an event or an input, the result of a `toJSON` counts as the value.
 * A context must arrive exactly.
 * @param name what the error calls the object
 * @throws TypeError for a value that the machine would get as something else
 */
export function bodyOf(
  value: object,
  name: string,
): { readonly body: string; readonly headers?: { readonly 'content-type': string } } {
  const types: Types = [];
  const refuse = (what: string, path: readonly string[]) => {
    const place = [name, ...path].filter(Boolean);
    if (what === CONVERTED && (place[0] === 'event' || place[0] === 'input')) return;
    throw new TypeError(
      `${place.join('.')} is ${what}, which cannot be sent; send plain data, dates, maps, sets or bytes`,
    );
  };
  const body = plainText(value, types, [], refuse);
  if (types.length === 0) return { body };
  if ('$types' in value) refuse('a reserved name', ['$types']);
  return { body: withTypes(body, types), headers: { 'content-type': RICH_JSON } };
}

const isPlain = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/** @throws Error unless the plain value has the form that `plainText` gives this kind */
function restored(kind: unknown, plain: unknown): unknown {
  if (plain === null) {
    if (kind === 'undefined') return undefined;
    if (kind === 'NaN' || kind === 'Infinity' || kind === '-Infinity') return Number(kind);
    // Any other object was within itself.
    return kind === 'Date' ? new Date(Number.NaN) : null;
  }
  if (typeof plain === 'string') {
    if (kind === 'Date' && !Number.isNaN(Date.parse(plain))) return new Date(plain);
    if (kind === 'BigInt') return BigInt(plain);
    if (isBinaryKind(kind)) return decodeBytes(kind, plain);
    if (kind === 'URL') return new URL(plain);
    if (kind === 'URLSearchParams') return new URLSearchParams(plain);
    const temporal = splitTemporalKind(kind);
    if (temporal !== undefined) return reviveTemporal(temporal[0], temporal[1], plain);
    const end = plain.lastIndexOf('/');
    if (kind === 'RegExp') return new RegExp(plain.slice(1, end), plain.slice(end + 1));
  } else if (Array.isArray(plain)) {
    if (kind === 'Map') return new Map(plain);
    if (kind === 'Set') return new Set(plain);
  } else if (isPlain(plain) && kind === 'Error')
    return Object.defineProperties(new Error(), Object.getOwnPropertyDescriptors(plain));
  throw new Error(`the value is not a valid ${String(kind)}`);
}

/** Whether a text names a day that exists, in ISO 8601. `Date.parse` also takes "room 1" and February 31. */
function isIsoDate(text: string): boolean {
  const [, day] = /^((?:[+-]\d\d)?\d{4}-\d\d-\d\d)(?:T|$)/.exec(text) ?? [];
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) && !Number.isNaN(Date.parse(text));
}

/** The most numbers among the keys of a map or the items of a set in a request. V8 can take quadratic time for more. */
export const MAX_NUMERIC_KEYS = 1000;

const COST_LIMITS =
  'clients cannot send a RegExp, a BigInt of over 1000 digits, a URL with a host of 400 characters, ' +
  `or a Map or Set with over ${MAX_NUMERIC_KEYS} numbers as keys`;

/** Whether a value may take far longer to build than its length suggests. A pattern or a long number can take seconds. */
function isCostly(kind: unknown, plain: unknown): boolean {
  if (Array.isArray(plain)) {
    const keys = kind === 'Map' ? plain.map((entry) => entry?.[0]) : plain;
    return keys.filter((key) => typeof key === 'number' || typeof key === 'bigint').length > MAX_NUMERIC_KEYS;
  }
  if (typeof plain !== 'string') return false;
  if (kind === 'BigInt') return !/^-?\d{1,1000}$/.test(plain);
  // Parsers skip tabs and line breaks, so these could hide a long host.
  if (kind === 'URL') return /^(?!data:)[^:]*:[/\\]*[^/\\?#]{400}|[\t\n\r]/.test(plain);
  return kind === 'RegExp';
}

type ReviveOptions = {
  /** For the body of a request: called for each entry that does not fit or is costly. Its value stays plain. */
  readonly onFault?: (entry: unknown, error: Error) => void;
  /**
   * Different keys of a map or a set can have the same JSON, such as two instances with `toJSON`. In an export, such a
   * container stays a list. It would otherwise lose items, which an import would take for an edit.
   */
  readonly isExport?: boolean;
};

/** Brings back the values that `$types` of a parsed object names, in place, and removes that field. */
export function revive<T>(parsed: T, { onFault, isExport = false }: ReviveOptions = {}): T {
  if (!isPlain(parsed) || !Array.isArray(parsed.$types)) return parsed;
  const types: unknown[] = parsed.$types;
  delete (parsed as Fields).$types;
  /** A request could repeat an entry, so that one long value is examined many times. */
  const visited = onFault && new Set<string>();
  for (const entry of types.reverse()) {
    try {
      const [kind, ...path] = entry as string[];
      if (visited !== undefined) visitOnce(visited, path);
      // In a request, this JSON would escape the checks of the body.
      if (kind === OWN_FIELD && onFault === undefined) {
        (parsed as Fields).$types = fromJson(path[0]!);
        continue;
      }
      const holder = path.slice(0, -1).reduce(readOwn, parsed);
      const name = path.at(-1)!;
      if (kind === 'undefined' && onFault === undefined && isPlain(holder)) {
        // JSON has left the field out. An assignment would not create one with the name `__proto__`.
        Object.defineProperty(holder, name, { enumerable: true, writable: true, configurable: true });
        continue;
      }
      const value = readOwn(holder, name);
      if (onFault !== undefined && isCostly(kind, value)) throw new Error(COST_LIMITS);
      if (
        onFault !== undefined &&
        kind === 'Date' &&
        value !== null &&
        !(typeof value === 'string' && isIsoDate(value))
      )
        throw new Error(
          `${JSON.stringify(value).slice(0, 60)} is an invalid date; write it as "2026-03-02" or "2026-03-02T09:30:00Z"`,
        );
      const revived = restored(kind, value);
      const isCollection = revived instanceof Map || revived instanceof Set;
      if (isExport && isCollection && revived.size < (value as unknown[]).length) continue;
      (holder as Fields)[name] = revived;
    } catch (error) {
      onFault?.(entry, error as Error);
    }
  }
  return parsed;
}

function visitOnce(visited: Set<string>, path: readonly unknown[]): void {
  const text = JSON.stringify(path.map(String));
  if (visited.has(text)) throw new Error('the path is repeated');
  visited.add(text);
}

function readOwn(holder: unknown, name: string): unknown {
  if ((isPlain(holder) || Array.isArray(holder)) && Object.hasOwn(holder, name))
    return (holder as Fields)[name];
  throw new Error('there is no such path');
}
