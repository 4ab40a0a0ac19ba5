import { fromJson, withoutTypes } from '../../../../machines/util/index.ts';
import { decodeBytes, isBinary } from '../../../client/wire/bytes.ts';
import { bodyOf, isSuppression, plainText, revive } from '../../../client/wire/rich-json.ts';
import { temporalNameOf } from '../../../client/wire/temporal.ts';
import { asObject, define, isObject, replaceObjects, UsageError } from '../../../core/util/index.ts';
import type { CachedValue } from './cached-value.ts';
import type { Previous } from './copies.ts';
import {
  hideCredentials,
  isError,
  isHttpExchange,
  isRejection,
  markRejection,
  selectFields,
} from './error-fields.ts';
import { PLAIN, TAG } from './tagged-json.ts';
import {
  decodeTemporal,
  isFromPolyfill,
  isTemporalPrototype,
  POLYFILL_ADVICE,
  temporalFormOf,
} from './temporal.ts';
import {
  builtInFormOf,
  CONTAINERS,
  type Fields,
  type FieldsForm,
  type Form,
  hasSymbolData,
  refuse,
} from './value-forms.ts';
import { TooLong, Unstorable, ValueGraph } from './value-graph.ts';
import { type Decoding, type Revivers, ValueReader } from './value-reader.ts';
import { ValueWriter, type WriterOptions } from './value-writer.ts';

/** This file serializes application values: as JSON where that is exact, and otherwise as tagged JSON. */

export { plainText, TooLong, Unstorable };

/** @inline */
type Class = abstract new (...args: never[]) => object;

/**
 * An entry of `meta.classes`, which registers a class for serialization. Given just a class, instances are stored as
 * their own properties. A class with hidden state, such as private fields, needs `encode` and `decode`.
 * Temporal needs no entry. One for it only says how an earlier release has named it in keys.
 *
 * @example
 * classes: { Point, Money: { class: Money, encode: (m: Money) => m.cents, decode: (n: number) => new Money(n) } }
 */
export type StoredClass =
  | Class
  // `class` is not a `Class`, because the types of a library may hide the constructor, as those of luxon and dayjs do.
  | {
      readonly class: { readonly prototype: object };
      encode(value: never): unknown;
      decode(data: never): object;
    }
  | { readonly Instant: Class; readonly PlainDate: Class };

type CustomClass = Extract<StoredClass, { class: object }> & { readonly class: Class };

/** Converts between actor refs and their serializable addresses. */
export type Refs = {
  /** Returns the address of a durable actor's ref, or undefined if `value` is not such a ref. */
  addressOf(value: object): readonly string[] | undefined;
  refOf(address: readonly string[]): unknown;
  /** The labels of the shared objects that were decoded with these refs. Encoding keeps them. */
  readonly labels?: WeakMap<object, number>;
};

/**
 * The maximum length of an encoded value, which is also that of a row. Even a value that is small in memory can reach
 * it, because a shared string is written once for each place.
 */
const MAX_LENGTH = 4_000_000;

/**
 * Returns a stub that throws whenever user code calls it. The stack trace starts at the caller, so an uncaught error is
 * attributed to user code and does not crash the node.
 */
export function createThrowingStub(create: () => Error): () => never {
  return function refuse() {
    const error = create();
    (Error as { captureStackTrace?(error: object, above: unknown): void }).captureStackTrace?.(error, refuse);
    throw error;
  };
}

/** One of the values that are encoded together. The plain JSON of a view is what clients see of its value. */
export type Part = { readonly name: string | null; readonly value: unknown; readonly isView: boolean };

/** The texts of several values. Either all are tagged JSON, or all are plain JSON. */
export type EncodedParts = {
  readonly texts: readonly string[];
  readonly isTagged: boolean;
  /** The first value, if it was to be cached, and the number of its characters that have come from the cache. */
  readonly cached?: CachedValue | undefined;
  readonly reusedLength?: number;
};

type EncodeOptions = {
  readonly maxLength?: number;
  /** Asks for tagged JSON even if plain JSON would be exact. */
  readonly isTagged?: boolean;
  /** Asks to cache the first value, which must be an object of a view. */
  readonly previous?: Previous | undefined;
};

/** `previous` is set if the first value is to be cached, and `isUnchanged` if it equals the previous one. */
type Traversal = {
  readonly graph: ValueGraph;
  readonly previous: Previous | undefined;
  readonly isUnchanged: boolean;
};

type PathOf = (path: string) => string;

/** The prefix of an encoded value that is tagged JSON. */
export const TAGGED_PREFIX = '#';
/** The order of the fields of an error that are not enumerable. It is that of its JSON, so that each is written once. */
const ERROR_ORDER = ['name', 'message', 'cause', 'errors', 'error', 'suppressed'];
const BUILT_IN_ERRORS = {
  Error,
  AggregateError,
  EvalError,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
};

/** Serializes and deserializes application values, including instances of the classes registered in `meta.classes`. */
export class Codec {
  readonly #classesByName = new Map<string, Class | CustomClass>(Object.entries(BUILT_IN_ERRORS));
  readonly #namesByPrototype = new Map<object, string>(
    Object.entries(BUILT_IN_ERRORS).map(([name, one]) => [one.prototype, name]),
  );
  /** The name under which `meta.classes` has `Temporal`, if it does. See `spelling.ts`. */
  temporalName: string | undefined;
  /** The errors that are being serialized right now. This stops endless recursion if an error refers to itself. */
  readonly #errorsInProgress = new Set<object>();

  /**
   * Registers a class so that its instances can be stored.
   * @throws UsageError if `given` is not a class, the name is already in use, or the class has private fields but no
   * `encode`
   */
  register(name: string, entry: StoredClass): void {
    const { prototype } = (asObject(entry).PlainDate ?? asObject(entry)) as { readonly prototype: object };
    if (temporalNameOf(prototype) !== undefined) {
      if (isFromPolyfill(Object.create(prototype)))
        throw new UsageError(`meta.classes.${name} is from a polyfill of Temporal`, POLYFILL_ADVICE);
      if (!isTemporalPrototype(prototype))
        throw new UsageError(
          `meta.classes.${name} is a subclass of ${Reflect.get(prototype, Symbol.toStringTag)}`,
          'write { class, encode, decode }, where encode returns its text and decode takes it',
        );
      this.temporalName ??= name;
      return;
    }
    const registration = entry as Class | CustomClass;
    const registeredClass = classOf(registration);
    const where = `meta.classes.${name}`;
    const form = 'write { class, encode, decode }, where encode returns the data and decode takes it';
    if (typeof registeredClass !== 'function')
      throw new UsageError(`${where} is not a class`, `give it a class, or ${form}`);
    if (classOf(this.#classesByName.get(name) ?? registration) !== registeredClass)
      throw new UsageError(`two classes have the name "${name}"`, 'give each its own name in meta.classes');
    const isComplete =
      typeof registration === 'function'
        ? hasOnlyPublicFields(registration)
        : typeof registration.encode === 'function' && typeof registration.decode === 'function';
    if (!isComplete) throw new UsageError(`the fields of ${where} do not show all of its state`, form);
    this.#classesByName.set(name, registration);
    this.#namesByPrototype.set(registeredClass.prototype, name);
  }

  /**
   * Serializes a value to a string, in time that is linear in its length.
   * @param pathOf formats a property path, such as `.items[2]`, for use in an error message
   * @param maxLength encoding stops with `TooLong` soon after this many characters
   * @throws Unstorable if the value contains a function, a symbol, a promise, or an instance of an unregistered class
   */
  encode(value: unknown, pathOf: PathOf, refs?: Refs, maxLength = MAX_LENGTH): string {
    const { texts, isTagged } = this.encodeParts([{ name: null, value, isView: false }], pathOf, refs, {
      maxLength,
    });
    return isTagged ? TAGGED_PREFIX + texts[0] : texts[0]!;
  }

  /** Like `encode`, for an event or an input. An unregistered instance counts as its `toJSON`, as in the client. */
  encodeArgument(value: unknown, name: 'event' | 'input', maxLength: number): string {
    const encode = (given: unknown) => this.encode(given, (path) => name + path, undefined, maxLength);
    const convert = (part: object) => {
      if (typeof (part as Fields).toJSON !== 'function' || isFromPolyfill(part) || this.canStore(part))
        return part;
      return revive(fromJson(bodyOf({ '…': part }, name).body) as Fields)['…'];
    };
    try {
      return encode(value);
    } catch (error) {
      if (error instanceof TooLong) throw error;
      const converted = replaceObjects(value, convert);
      // The caller has checked only the original's type.
      if (name === 'event' && (converted as Fields | null)?.type !== (value as Fields).type)
        throw new Error(`event.toJSON() must return an object with the type ${(value as Fields).type}`);
      return encode(converted);
    }
  }

  /**
   * Deserializes a string produced by `encode`.
   * @throws Error if it contains an instance of an unregistered class
   */
  decode(text: string, refs?: Refs): unknown {
    return text.startsWith(TAGGED_PREFIX)
      ? this.createReader(refs).read(text.slice(TAGGED_PREFIX.length))
      : fromJson(text);
  }

  /**
   * Serializes values that can share objects. Nothing is returned that `createReader` could not read.
   * @throws Unstorable see `encode`
   */
  encodeParts(
    parts: readonly Part[],
    pathOf: PathOf,
    refs: Refs | undefined,
    { maxLength = MAX_LENGTH, isTagged = false, previous }: EncodeOptions,
  ): EncodedParts {
    const knownRefs = new KnownRefs(refs);
    const write = (
      { graph, previous, isUnchanged }: Traversal,
      values: readonly unknown[],
      options: Omit<WriterOptions, 'copy'>,
    ) => {
      const writer = new ValueWriter(graph, { ...options, copy: (one) => this.createReader().copy(one) });
      const unchanged = isUnchanged ? previous?.value : undefined;
      const cached = previous && writer.writeCached(values[0] as object, parts[0]!.name!, unchanged);
      const texts = parts.map(({ name, isView }, at) =>
        at === 0 && cached ? cached.text : writer.write(values[at], name, isView),
      );
      return {
        texts,
        isTagged: true,
        cached,
        reusedLength: writer.reusedLength,
        needsCopy: writer.needsCopy,
      };
    };
    const values = parts.map(({ value }) => value);
    const given = this.#traverse(values, knownRefs, pathOf, maxLength, previous);
    const isPlain = !isTagged && !given.graph.needsTags;
    if (isPlain && !given.previous) return { texts: values.map((one) => JSON.stringify(one)), isTagged };
    const written = write(given, values, { labels: refs?.labels, isDecoded: false, isPlain });
    if (isPlain) {
      const isExact = (at: number) => at === 0 && !written.cached?.hasEscapes;
      return {
        ...written,
        texts: written.texts.map((text, at) => (isExact(at) ? text : withoutTypes(text))),
        isTagged,
      };
    }
    if (!given.graph.needsCheck && !written.needsCopy) return written;
    const { texts, cached } = written;
    const reader = this.createReader(knownRefs);
    let copies: readonly unknown[];
    try {
      copies = texts.map((text, at) => (at === 0 && cached ? reader.copy(cached) : reader.read(text)));
      for (const decoding of reader.earlyDecodings) this.#checkDecoding(decoding);
    } catch (error) {
      throw new Unstorable(`${pathOf('') || 'its state'} could not be read again: ${describeError(error)}`);
    }
    if (!written.needsCopy) return written;
    // Clients must see only what is stored. An error, for example, has lost its credentials.
    const stored = this.#traverse(copies, knownRefs, pathOf, maxLength, previous);
    return write(stored, copies, { labels: knownRefs.labels, isDecoded: true, isPlain });
  }

  /** Returns a reader for tagged texts of `encodeParts`, which it must get in their order. */
  createReader(refs?: Refs): ValueReader {
    const revivers: Revivers = {
      create: (name) => this.#createInstance(name),
      decode: (name, data) => this.#decodeInstance(name, data),
      temporal: decodeTemporal,
      bytes: decodeBytes,
      refOf: (address) => refs?.refOf(address),
    };
    return new ValueReader(revivers, refs?.labels);
  }

  /** Returns the objects that occur more than once within a value. */
  findRepeated(value: unknown, refs: Refs): ReadonlySet<object> {
    return this.#traverse([value], refs, String, Infinity).graph.repeated;
  }

  canStore(value: unknown, refs?: Refs): boolean {
    try {
      this.encode(value, String, refs, Infinity);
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
    return replaceObjects(value, (one) => {
      if (!isError(one) && !isRejection(one)) return one;
      const knownRefs = new KnownRefs(refs);
      return this.decode(this.encode(one, String, knownRefs, Infinity), knownRefs);
    });
  }

  #traverse(
    values: readonly unknown[],
    refs: Refs,
    pathOf: PathOf,
    maxLength: number,
    previous?: Previous,
    shared?: ReadonlySet<object>,
  ): Traversal {
    const graph = new ValueGraph({ formOf: (value) => this.formOf(value, refs), pathOf, maxLength });
    const isUnchanged = graph.add(values[0], previous, shared);
    for (let at = 1; at < values.length; at += 1) graph.add(values[at]);
    const nowShared = graph.findNewSharing();
    if (graph.isCacheable && nowShared === undefined) return { graph, previous, isUnchanged };
    // Getters can share other objects at each traversal, so a third one compares nothing.
    const comparesAgain = graph.isCacheable && shared === undefined;
    return this.#traverse(values, refs, pathOf, maxLength, comparesAgain ? previous : undefined, nowShared);
  }

  /** Returns the outermost level of an object as it is stored. */
  formOf(value: object, refs: Refs): Form {
    let prototype = Object.getPrototypeOf(value);
    if (prototype === Date.prototype) return builtInFormOf(value);
    const address = refs.addressOf(value);
    if (address !== undefined) return { type: 'ref', address };
    // Store an unregistered error class as its nearest registered base class. The error keeps its name and fields.
    while (isError(value) && !this.#namesByPrototype.has(prototype))
      prototype = Object.getPrototypeOf(prototype) ?? Error.prototype;
    const name = this.#namesByPrototype.get(prototype);
    if (name !== undefined) return this.#instanceFormOf(value, name, refs);
    const temporalName = temporalNameOf(value);
    if (temporalName !== undefined) {
      const form = temporalFormOf(value, temporalName);
      return typeof form === 'string' ? refuse(form) : form;
    }
    if (!isRejection(value) || isBinary(value)) return builtInFormOf(value);
    const getters = ['status', 'statusText', 'url'].filter((one) => one in value);
    const fields = Object.fromEntries(
      this.#selectErrorFields(value, [...Object.keys(value), ...getters], refs),
    );
    return { type: 'fields', owner: PLAIN, fields, names: Object.keys(fields) };
  }

  /** Returns the form of an error or of an instance of a registered class. */
  #instanceFormOf(value: object, owner: string, refs: Refs): Form {
    const registration = this.#classesByName.get(owner)!;
    if (typeof registration !== 'function')
      return { type: 'wrapper', head: [TAG.encoded, owner], data: registration.encode(value as never) };
    const ownNames = Object.getOwnPropertyNames(value);
    const isHidden = (name: string) =>
      name in value && !Object.prototype.propertyIsEnumerable.call(value, name);
    if (!isError(value)) {
      if (hasSymbolData(value))
        return refuse(`this ${owner} has a symbol as a key; give it encode and decode in meta.classes`);
      return withHidden({ type: 'fields', owner, fields: value, names: ownNames }, ownNames.filter(isHidden));
    }
    const fields = Object.fromEntries(this.#selectErrorFields(value, ownNames, refs));
    const all = Object.keys(fields);
    const hidden = [...new Set([...ERROR_ORDER.filter((name) => all.includes(name)), ...all])].filter(
      isHidden,
    );
    const names = [...all.filter((name) => !isHidden(name)), ...hidden];
    return withHidden({ type: 'fields', owner, fields, names }, hidden);
  }

  #selectErrorFields(
    error: object,
    ownNames: readonly string[],
    refs: Refs,
  ): ReturnType<typeof selectFields> {
    if (this.#errorsInProgress.has(error)) return [];
    const inherited = ['name', 'message', 'code', 'cause'].filter((name) => name in error);
    this.#errorsInProgress.add(error);
    const fields = selectFields(error, [...new Set([...ownNames, ...inherited])], (one) =>
      this.canStore(one, refs),
    );
    this.#errorsInProgress.delete(error);
    return fields;
  }

  #createInstance(name: string): object {
    const registration = this.#findClass(name);
    if (typeof registration !== 'function')
      throw new Error(`it holds the fields of a ${name}, but meta.classes now has a decode for that class`);
    const isErrorClass = registration === Error || registration.prototype instanceof Error;
    return isErrorClass ? Reflect.construct(Error, [], registration) : Object.create(registration.prototype);
  }

  #decodeInstance(name: string, data: unknown): object {
    const registration = this.#findClass(name);
    if (typeof registration !== 'function') return registration.decode(data as never);
    throw new Error(`it holds an encoded ${name}, but meta.classes no longer has a decode for that class`);
  }

  /** Within a cycle, a `decode` may keep its data, which is completed later. A copy of that data stays incomplete. */
  #checkDecoding({ className, data, instance }: Decoding): void {
    const registration = this.#findClass(className) as CustomClass;
    if (!isSameData(registration.encode(instance as never), data))
      throw new Error(
        `the data of a ${className} leads back to that instance, so its \`decode\` copies it before it is complete; link such objects by id`,
      );
  }

  #findClass(name: string): Class | CustomClass {
    const registration = this.#classesByName.get(name);
    if (registration === undefined)
      throw new Error(`it holds an instance of ${name}, which meta.classes lacks`);
    return registration;
  }
}

/**
 * Decodes a stored value for display, without running user code. Class instances become plain objects, actor refs
 * become addresses, and bytes stay Base64.
 * @returns undefined if the text cannot be decoded this way
 */
export function decodePlain(text: string): unknown {
  const instances: Fields[] = [];
  const reader = new ValueReader({
    create: () => instances[instances.push({}) - 1]!,
    decode: (_, data) => data,
    temporal: (_, data) => data,
    bytes: (_, base64) => base64,
    refOf: (address) => address,
  });
  try {
    const value = text.startsWith(TAGGED_PREFIX)
      ? reader.read(text.slice(TAGGED_PREFIX.length))
      : fromJson(text);
    for (const instance of instances) {
      // Show the name and the message of an error, but not its stack.
      delete instance.stack;
      for (const name of Object.getOwnPropertyNames(instance)) define(instance, name, instance[name]);
    }
    return value;
  } catch {
    return undefined;
  }
}

/** Refs that decode each address to the very object that was encoded, and that have labels of their own. */
class KnownRefs implements Refs {
  readonly #refs: Refs | undefined;
  #byAddress: Map<string, object> | undefined;
  #labels: WeakMap<object, number> | undefined;

  constructor(refs: Refs | undefined) {
    this.#refs = refs;
  }

  get labels(): WeakMap<object, number> {
    this.#labels ??= new WeakMap();
    return this.#labels;
  }

  addressOf(value: object): readonly string[] | undefined {
    const address = this.#refs?.addressOf(value);
    if (address === undefined) return undefined;
    this.#byAddress ??= new Map();
    this.#byAddress.set(JSON.stringify(address), value);
    return address;
  }

  refOf(address: readonly string[]): unknown {
    return this.#byAddress?.get(JSON.stringify(address));
  }
}

/** Compares two values by their classes and their visible parts. It does not enter an object that both have. */
function isSameData(one: unknown, other: unknown, seen = new Set<object>()): boolean {
  if (Object.is(one, other)) return true;
  if (!isObject(one) || !isObject(other)) return false;
  if (Object.getPrototypeOf(one) !== Object.getPrototypeOf(other)) return false;
  if (seen.has(one) || isBinary(one)) return true;
  seen.add(one);
  const [parts, otherParts] = [listParts(one), listParts(other)];
  return (
    parts.length === otherParts.length && parts.every((part, at) => isSameData(part, otherParts[at], seen))
  );
}

function listParts(object: object): readonly unknown[] {
  return object instanceof Map || object instanceof Set ? [...object] : Object.entries(object).flat();
}

function withHidden(form: FieldsForm, hidden: readonly string[]): FieldsForm {
  return hidden.length === 0 ? form : { ...form, hidden };
}

function classOf(registration: Class | CustomClass): Class {
  return typeof registration === 'function' ? registration : registration?.class;
}

export function hasOnlyPublicFields(someClass: Class): boolean {
  if (CONTAINERS.some((container) => someClass.prototype instanceof container)) return false;
  for (let ancestor = someClass; typeof ancestor === 'function'; ancestor = Object.getPrototypeOf(ancestor))
    if (/this\.#|[cC]lassPrivateField|__private(?:Add|Get)/.test(Function.prototype.toString.call(ancestor)))
      return false;
  return true;
}

function isPlain(value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype;
}

/**
 * The maximum length of a value that the history, a log or a trace shows, in characters. Events sent over HTTP are always
 * shorter than this, but an import can be longer.
 */
export const MAX_SHOWN_LENGTH = 1100 * 1024;

/** Returns a value as plain JSON for display. If the value is too long, only its `type` is kept. */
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
  if (isError(object) || isHttpExchange(object)) return false;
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
    if (isError(error) && isSuppression(error))
      return `${describeError(error.suppressed)}; then its cleanup failed: ${describeError(error.error)}`;
    const { message } = (error ?? {}) as { readonly message?: unknown };
    if (typeof message === 'string') return hideCredentials(message);
    return hideCredentials(typeof error === 'object' ? shortText(error) : String(error));
  } catch {
    return 'a value that cannot be shown';
  }
}
