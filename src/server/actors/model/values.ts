import { DevalueError, parse, stringify } from 'devalue';
import { binaryKindOf, decodeBytes, encodeBytes, isBinary } from '../../../client/wire/bytes.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import { define, isObject, replaceObjects } from '../../../util/containers.ts';
import { UsageError } from '../../../util/usage.ts';
import {
  hideCredentials,
  isError,
  isExchange,
  isRejection,
  markRejection,
  selectFields,
} from './error-fields.ts';
import { applyPatches, formatPath, isFlatJson, type Patches, Splitter } from './patches.ts';
import { type StoredTemporal, TemporalCodec, temporalNameOf } from './temporal.ts';

/** This file serializes application values: as JSON with patches (see `patches.ts`), and with devalue where needed. */

export { plainText };

/** @inline */
type Class = abstract new (...args: never[]) => object;
type Fields = { [name: string]: unknown };

/**
 * An entry of `meta.classes`, which registers a class for serialization. Given just a class, instances are stored as
 * their own properties. A class with hidden state, such as private fields, needs `encode` and `decode`. The
 * `Temporal` object of a polyfill registers all of its classes.
 *
 * @example
 * meta: { classes: { Point, Money: { class: Money, encode: (m) => m.cents, decode: (cents) => new Money(cents) } } }
 */
export type StoredClass =
  | Class
  | { readonly class: Class; encode(value: never): unknown; decode(data: never): object }
  | { readonly Instant: Class; readonly PlainDate: Class };

type CustomClass = Extract<StoredClass, { class: Class }>;

/** Converts between actor refs and their serializable addresses. */
export type Refs = {
  /** Returns the address of a durable actor's ref, or undefined if `value` is not such a ref. */
  addressOf(value: object): readonly string[] | undefined;
  refOf(address: readonly string[]): unknown;
};

/** Thrown when a value cannot be stored. The message identifies the value and gives the reason. */
export class Unstorable extends Error {}

/** Thrown as soon as the encoding of a value is known to exceed its limit. */
export class TooLong extends Unstorable {}

/** No row holds more characters. A long field name is repeated in each patch below it, so a small value can get there. */
const MAX_LENGTH = 4_000_000;

/**
 * Returns a stub that throws whenever user code calls it. The stack trace starts at the caller, so an uncaught error is
 * attributed to user code and does not crash the node.
 */
export function refusing(create: () => Error): () => never {
  return function refuse() {
    const error = create();
    (Error as { captureStackTrace?(error: object, above: unknown): void }).captureStackTrace?.(error, refuse);
    throw error;
  };
}

/** An object as plain JSON, and what is needed to restore it. */
export type Split = {
  /** It shares its unchanged parts with the given object. */
  readonly plain: Fields;
  /** Undefined if the JSON is exact. */
  readonly patches: Patches | undefined;
  /** The values of `patches.others` as they will be restored. An error, for example, has lost its credentials. */
  readonly copies: readonly unknown[];
};

/** The prefix of an encoded value that has patches. It is followed by the JSON of `[plain, patches]`. */
const RICH = '#';
/** This key only tells `console.log` how to print an object, so it is not stored. Prisma adds it to extended rows. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom');
const ERRORS = {
  Error,
  AggregateError,
  EvalError,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
};
/**
 * Built-in classes whose instances need an extra check before encoding. devalue would silently store a subclass
 * instance as its base class, and would drop any added properties.
 */
const CONTAINERS: readonly Class[] = [Array, Map, Set, Date, RegExp, URL];

/**
 * A marker that is substituted for a value that devalue would encode lossily. devalue cannot encode the marker and
 * throws, and its error gives the property path of the original value.
 */
class Refused {
  readonly what: string;

  constructor(what: string) {
    this.what = what;
  }
}

/** Serializes and deserializes application values, including instances of the classes registered in `meta.classes`. */
export class Codec {
  readonly #byName = new Map<string, Class | CustomClass>(Object.entries(ERRORS));
  readonly #names = new Map<object, string>(
    Object.entries(ERRORS).map(([name, one]) => [one.prototype, name]),
  );
  readonly #temporal = new TemporalCodec();
  /** The errors that are being serialized right now. This stops endless recursion if an error refers to itself. */
  readonly #selecting = new Set<object>();

  /**
   * Registers a class so that its instances can be stored.
   * @throws UsageError if `given` is not a class, the name is already in use, or the class has private fields but no
   * `encode`
   */
  register(name: string, entry: StoredClass): void {
    if (this.#temporal.register(name, entry)) return;
    const given = entry as Class | CustomClass;
    const one = classOf(given);
    const where = `meta.classes.${name}`;
    const form = 'write { class, encode, decode }, where encode returns the data and decode takes it';
    if (typeof one !== 'function')
      throw new UsageError(`${where} is not a class`, `give it a class, or ${form}`);
    if (classOf(this.#byName.get(name) ?? given) !== one)
      throw new UsageError(`two classes have the name "${name}"`, 'give each its own name in meta.classes');
    const isComplete =
      typeof given === 'function'
        ? hasOnlyPublicFields(given)
        : typeof given.encode === 'function' && typeof given.decode === 'function';
    if (!isComplete) throw new UsageError(`the fields of ${where} do not show all of its state`, form);
    this.#byName.set(name, given);
    this.#names.set(one.prototype, name);
  }

  /**
   * Serializes a value to a string.
   * @param pathOf formats a property path, such as `.items[2]`, for use in an error message
   * @param maxLength encoding stops with `TooLong` once the paths of the patches alone have more characters
   * @throws Unstorable if the value contains a function, a symbol, a promise, or an instance of an unregistered class
   */
  encode(value: unknown, pathOf: (path: string) => string, refs?: Refs, maxLength = MAX_LENGTH): string {
    if (isFlatJson(value)) return JSON.stringify(value);
    const innerPathOf = (path: string) => pathOf(path.slice('[0]'.length));
    const { plain, patches } = this.split({ 0: value }, innerPathOf, refs, maxLength);
    return patches === undefined ? JSON.stringify(value) : RICH + JSON.stringify([plain[0], patches]);
  }

  /**
   * Deserializes a string produced by `encode`.
   * @throws Error if it contains an instance of an unregistered class
   */
  decode(text: string, refs?: Refs): unknown {
    return decodeWith(text, (root, patches) => this.patch(root, patches, refs));
  }

  /**
   * Splits the fields of a new object into plain JSON and patches. Values that need devalue are also decoded, so that
   * nothing is stored that cannot be read.
   * @throws Unstorable see `encode`
   */
  split(
    fields: Fields,
    pathOf: (path: string) => string,
    refs?: Refs,
    maxLength = MAX_LENGTH,
    shared?: ReadonlySet<object>,
  ): Split {
    let length = 0;
    const countPath = (added: number) => {
      length += added;
      if (length > maxLength)
        throw new TooLong(
          `${pathOf('') || 'its state'} has more than ${maxLength} characters when it is encoded; use less data, or shorter field names`,
        );
    };
    const splitter = new Splitter(countPath, refs && ((one) => refs.addressOf(one)), shared);
    const plain = splitter.split(fields) as Fields;
    const { dates, unset, others, seen } = splitter;
    if (plain === fields && unset.length === 0) return { plain, patches: undefined, copies: [] };
    const patches = {
      dates: unlessEmpty(dates),
      bytes: unlessEmpty(splitter.bytes),
      unset: unlessEmpty(unset),
      refs: unlessEmpty(splitter.refs),
    };
    if (others.length === 0) return { plain, patches, copies: [] };

    const paths = others.map(({ path }) => path);
    const expand = (path: string) => path.replace(/^\[(\d+)\]/, (_, at) => formatPath(paths[at] ?? []));
    const visited = new Set<object>();
    const text = this.stringify(
      others.map(({ value }) => value),
      (path) => pathOf(expand(path)),
      refs,
      visited,
    );
    // An object that is both in the JSON and among the other values would become two. Leave it to devalue everywhere.
    if (shared === undefined && [...visited].some((one) => seen.has(one)))
      return this.split(fields, pathOf, refs, maxLength, visited);
    try {
      return { plain, patches: { ...patches, others: { paths, text } }, copies: this.parse(text, refs) };
    } catch (error) {
      throw new Unstorable(`${pathOf('') || 'its state'} could not be read again: ${describeError(error)}`);
    }
  }

  /**
   * Restores the object that `split` has got, by changing its parsed JSON in place.
   * @throws Error if it contains an instance of an unregistered class
   */
  patch(plain: object, patches: Patches, refs?: Refs): void {
    applyPatches(plain, patches, {
      refOf: (address) => refs?.refOf(address),
      parseOthers: (text) => this.parse(text, refs),
    });
  }

  canStore(value: unknown, refs?: Refs): boolean {
    try {
      this.split({ value }, String, refs);
      return true;
    } catch {
      return false;
    }
  }

  /** Marks the value with which an invocation has failed, so that it is stored like an `Error` even if it is none. */
  noteRejection(value: unknown, refs?: Refs): void {
    if (typeof value !== 'object' || value === null || isError(value) || Array.isArray(value)) return;
    if (isPlain(value) || !this.canStore(value, refs)) markRejection(value);
  }

  /** Replaces each error inside a value with a copy that has no credentials. */
  cleanErrors<T>(value: T, refs?: Refs): T {
    return replaceObjects(value, (one) =>
      isError(one) || isRejection(one) ? this.split({ one }, String, refs).copies[0] : one,
    );
  }

  /**
   * Serializes values with devalue alone, for `parse`.
   * @param visited gets every object within the values
   */
  stringify(
    values: readonly unknown[],
    pathOf: (path: string) => string,
    refs: Refs | undefined,
    visited = new Set<object>(),
  ): string {
    const objects = (reduce: (one: object) => unknown) => (one: unknown) =>
      typeof one === 'object' && one !== null && reduce(one);
    try {
      return stringify(values, {
        Ref: objects((one) => {
          visited.add(one);
          return refs?.addressOf(one);
        }),
        Instance: objects((one) => this.#reduce(one, refs)),
        Temporal: objects((one) => this.#reduceTemporal(one)),
        // devalue would store the whole buffer of a view, and would take a `Buffer` for a `Uint8Array`.
        Bytes: objects((one) => isBinary(one) && [binaryKindOf(one), encodeBytes(one)]),
        Entries: objects((one) => this.#reduceEntries(one, refs)),
        Refused: objects(checkContainer),
      });
    } catch (error) {
      if (!(error instanceof DevalueError)) throw error;
      throw new Unstorable(`${pathOf(error.path)} cannot be stored: ${explainRefusal(error.value)}`);
    }
  }

  parse(text: string, refs?: Refs): readonly unknown[] {
    // With circular references, an object is created before all its fields have been decoded. Remember each object, so
    // that its fields can be assigned again once decoding has finished.
    const revived = new Map<object, { readonly object: object; fill(): void }>();
    const reviving =
      <Data extends object>(create: (data: Data) => object, fill: (object: object, data: Data) => void) =>
      (data: Data) => {
        const object = revived.get(data)?.object ?? create(data);
        revived.set(data, { object, fill: () => fill(object, data) });
        // Assign the fields now as well as after decoding, because an enclosing class's `decode` may read them
        // immediately.
        fill(object, data);
        return object;
      };
    const values = parse(text, {
      Ref: (address) => refs?.refOf(address),
      Instance: reviving((fields: Fields) => this.#create(fields), fillInstance),
      Temporal: (stored) => this.#temporal.decode(stored),
      Bytes: ([kind, base64]) => decodeBytes(kind, base64),
      Entries: reviving(
        () => ({}),
        (object, entries: readonly (readonly [string, unknown] | undefined)[]) => {
          for (const entry of entries) if (entry !== undefined) define(object, ...entry);
        },
      ),
    });
    for (const { fill } of revived.values()) fill();
    return values;
  }

  /** Returns the serializable fields of an error or an instance of a registered class, or null for any other object. */
  #reduce(value: object, refs?: Refs): Fields | Refused | null {
    let prototype = Object.getPrototypeOf(value);
    // Store an unregistered error class as its nearest registered base class. The error keeps its name and fields.
    while (isError(value) && !this.#names.has(prototype))
      prototype = Object.getPrototypeOf(prototype) ?? Error.prototype;
    const $class = this.#names.get(prototype);
    if ($class === undefined) return null;
    const given = this.#byName.get($class) as Class | CustomClass;
    if (typeof given !== 'function') return { $class, $data: given.encode(value as never) };
    if (!isError(value) && hasSymbolData(value))
      return new Refused(`this ${$class} has a symbol as a key; give it encode and decode in meta.classes`);
    const names = Object.getOwnPropertyNames(value);
    const own = isError(value)
      ? this.#selectErrorFields(value, names, refs)
      : names.map((name) => [name, (value as Fields)[name]] as const);
    const $hidden = own
      .map(([name]) => name)
      .filter((name) => name in value && !Object.prototype.propertyIsEnumerable.call(value, name));
    // Prefix `$` to field names that would collide with `$class` and `$hidden`, and to `__proto__`, which devalue
    // rejects.
    const fields = own.map(([name, field]) => [/^\$|^__proto__$/.test(name) ? `$${name}` : name, field]);
    return { $class, $hidden, ...Object.fromEntries(fields) };
  }

  /** Returns the entries of a thrown non-`Error` object, or of a plain one that devalue refuses. Else false. */
  #reduceEntries(value: object, refs?: Refs): readonly unknown[] | false {
    if (!isRejection(value)) return isPlain(value) && needsEntries(value) && Object.entries(value);
    const getters = ['status', 'statusText', 'url'].filter((name) => name in value);
    return this.#selectErrorFields(value, [...Object.keys(value), ...getters], refs);
  }

  #selectErrorFields(error: object, own: readonly string[], refs?: Refs): ReturnType<typeof selectFields> {
    if (this.#selecting.has(error)) return [];
    const inherited = ['name', 'message', 'code', 'cause'].filter((name) => name in error);
    this.#selecting.add(error);
    const fields = selectFields(error, [...new Set([...own, ...inherited])], (one) =>
      this.canStore(one, refs),
    );
    this.#selecting.delete(error);
    return fields;
  }

  /** Serializes a Temporal value. devalue's own support is not used, because it needs a global `Temporal` to decode. */
  #reduceTemporal(value: object): StoredTemporal | Refused | null {
    const name = temporalNameOf(value);
    if (name === null) return null;
    const advice = 'write meta: { classes: { Temporal } }';
    return (
      this.#temporal.encode(name, value) ?? new Refused(`it is a Temporal.${name} of a polyfill; ${advice}`)
    );
  }

  #create({ $class, $data }: Fields): object {
    const given = this.#byName.get(String($class));
    if (given === undefined) throw new Error(`it holds an instance of ${$class}, which meta.classes lacks`);
    if (typeof given !== 'function') return given.decode($data as never);
    const isErrorClass = given === Error || given.prototype instanceof Error;
    return isErrorClass ? Reflect.construct(Error, [], given) : Object.create(given.prototype);
  }
}

/**
 * Decodes a stored value for display, without running user code. Class instances become plain objects, actor refs
 * become addresses, and bytes stay Base64.
 * @returns undefined if the text cannot be decoded this way
 */
export function decodePlain(text: string): unknown {
  const refOf = (address: readonly string[]) => address;
  const parseOthers = (others: string) =>
    parse(others, {
      Ref: refOf,
      Instance: ({ $class, $hidden, $data, stack, ...fields }: Fields) => $data ?? fields,
      Temporal: ([, text]) => text,
      Bytes: ([, base64]) => base64,
      Entries: Object.fromEntries,
    });
  try {
    return decodeWith(text, (root, patches) =>
      applyPatches(root, { ...patches, bytes: undefined }, { refOf, parseOthers }),
    );
  } catch {
    return undefined;
  }
}

function decodeWith(text: string, patch: (root: object, patches: Patches) => void): unknown {
  if (!text.startsWith(RICH)) return JSON.parse(text);
  const [plain, patches] = JSON.parse(text.slice(RICH.length)) as [unknown, Patches];
  // Here, null stands for a value that a patch supplies.
  const root: Fields = plain === null ? {} : { 0: plain };
  patch(root, patches);
  return root[0];
}

function unlessEmpty<T>(list: readonly T[]): readonly T[] | undefined {
  return list.length === 0 ? undefined : list;
}

function fillInstance(instance: object, { $class, $data, $hidden = [], ...fields }: Fields): void {
  if ($data !== undefined) return;
  for (const [stored, field] of Object.entries(fields)) {
    const name = stored.startsWith('$') ? stored.slice(1) : stored;
    define(instance, name, field, !($hidden as string[]).includes(name));
  }
}

function classOf(given: Class | CustomClass): Class {
  return typeof given === 'function' ? given : given?.class;
}

export function hasOnlyPublicFields(given: Class): boolean {
  if (CONTAINERS.some((container) => given.prototype instanceof container)) return false;
  for (let one = given; typeof one === 'function'; one = Object.getPrototypeOf(one))
    if (/this\.#|[cC]lassPrivateField|__private(?:Add|Get)/.test(Function.prototype.toString.call(one)))
      return false;
  return true;
}

function checkContainer(value: object): Refused | null {
  const container = CONTAINERS.find((one) => value instanceof one);
  if (container === undefined) return null;
  if (Object.getPrototypeOf(value) !== container.prototype) return new Refused(explainRefusal(value));
  const added = Object.keys(value).find((name) => container !== Array || !/^\d+$/.test(name));
  return added === undefined
    ? null
    : new Refused(`this ${container.name} has the field "${added}"; keep that beside it`);
}

function explainRefusal(value: unknown): string {
  if (value instanceof Refused) return value.what;
  if (typeof value !== 'object' || value === null) return `it is a ${typeof value}; store plain data instead`;
  if (typeof (value as Fields).then === 'function') return 'it is a promise; invoke it, and keep its output';
  if (isPlain(value)) return 'it has a symbol as a key; use a string';
  if ('sessionId' in value && 'send' in value) return 'it is an actor that this one has not spawned';
  const { name = 'a class' } = value.constructor ?? {};
  return `it is an instance of ${name}; add the class to meta.classes, or keep its data in plain fields`;
}

function isPlain(value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype;
}

function needsEntries(value: object): boolean {
  return Object.hasOwn(value, '__proto__') || (Object.hasOwn(value, INSPECT) && !hasSymbolData(value));
}

function hasSymbolData(value: object): boolean {
  return Object.getOwnPropertySymbols(value).some((key) => key !== INSPECT);
}

/**
 * The maximum length of a value that the history, a log or a trace shows, in characters. Events sent over HTTP are always
 * shorter than this, but an import can be longer.
 */
export const MAX_SHOWN_LENGTH = 1100 * 1024;

/** Returns a value as plain JSON for display. Of a long one, only the type remains. */
export function shortText(value: unknown): string {
  if (!isLongerThan(value, MAX_SHOWN_LENGTH)) return plainText(value);
  const { type } = value as Fields;
  return plainText({ type: typeof type === 'string' ? type : undefined, truncated: true });
}

/**
 * Reports whether a low estimate of a value's JSON exceeds `limit` characters, and reads no more than that. It calls
 * `toJSON`. Errors and HTTP exchanges do not count, because `selectFields` shortens them.
 */
export function isLongerThan(root: unknown, limit: number): boolean {
  if (!isObject(root)) return typeof root === 'string' && root.length > limit;
  const objects = new Set<object>([[root]]);
  let length = 0;
  const exceedsLimit = (part: unknown, name?: unknown) => {
    if (part === undefined || typeof part === 'function') return false;
    length += 1 + (typeof name === 'string' ? name.length + 3 : 0);
    if (!isObject(part)) length += String(part).length;
    else if (isBinary(part)) length += (4 * part.byteLength) / 3;
    else objects.add(part);
    return length > limit;
  };
  for (const object of objects) if (someJsonPart(object, exceedsLimit)) return true;
  return false;
}

function someJsonPart(object: object, test: (part: unknown, name?: unknown) => boolean): boolean {
  if (isRejection(object)) return false;
  if (Array.isArray(object)) return object.some(test);
  // Every date has the same length, and formatting one is slow.
  if (object instanceof Date) return test('1970-01-01T00:00:00.000Z');
  if (isError(object) || isExchange(object)) return false;
  if (object instanceof Map || object instanceof Set) {
    for (const key of object.keys())
      if (test(key) || (object instanceof Map && test(object.get(key)))) return true;
    return false;
  }
  try {
    const { toJSON } = object as Fields;
    const json: unknown = typeof toJSON === 'function' ? toJSON.call(object, '') : object;
    return json === object
      ? Object.keys(object).some((name) => test((object as Fields)[name], name))
      : test(json);
  } catch {
    // The caller meets the same error if it serializes this object.
    return false;
  }
}

/** Returns a message for any thrown value, even one that is not an `Error`. Credentials in it are hidden. */
export function describeError(error: unknown): string {
  try {
    const { message } = (error ?? {}) as { readonly message?: unknown };
    if (typeof message === 'string') return hideCredentials(message);
    return hideCredentials(typeof error === 'object' ? shortText(error) : String(error));
  } catch {
    return 'a value that cannot be shown';
  }
}
