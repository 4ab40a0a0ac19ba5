import { isError, isRejection, markRejection } from './error-fields.ts';
import { type Codec, hasOnlyPublicFields, type Refs } from './values.ts';

/** What one object held at the time of a capture. */
type CapturedContents = {
  /** The values inside it, which are captured in turn. */
  readonly parts: readonly unknown[];
  hasChanged(): boolean;
  /** Returns a new object like the captured one, without its parts. */
  create(): object;
  fill?(copy: never, parts: readonly unknown[]): void;
};

/**
 * The maximum number of objects and fields that a capture reads. It reads breadth first, so even a list that is too
 * large is captured before its rows.
 */
export const MAX_EVENT_PARTS = 500_000;

/**
 * A value as it was at one moment. XState handles an event within `send`, so the sender may then reuse its objects. A
 * durable actor handles the event later, and perhaps twice. `structuredClone` would refuse refs and functions, and would
 * lose classes and the identity of constants. An object that cannot be copied is passed on as it is.
 */
export class Capture<T> {
  /** False if some changes may not be undone: the value is very large, or has an instance of an unregistered class. */
  readonly isComplete: boolean;
  readonly #value: T;
  readonly #contents = new Map<unknown, CapturedContents>();

  constructor(value: T, codec: Codec) {
    this.#value = value;
    const objects = new Set<object>(isCapturable(value) ? [value] : []);
    /**
     * Caches whether each unregistered class has only public fields, because checking that for every instance would be
     * slow.
     */
    const isCopyableByClass = new Map<object, boolean>();
    let size = 0;
    for (const object of objects) {
      const prototype = Object.getPrototypeOf(object);
      let contents = isCopyableByClass.has(prototype) ? null : readContents(object, codec);
      if (contents === null) {
        if (!isCopyableByClass.has(prototype))
          isCopyableByClass.set(prototype, hasOnlyPublicFields(prototype?.constructor ?? Object));
        if (isCopyableByClass.get(prototype) && isDataOnly(object)) contents = readFields(object);
      }
      if (contents !== null) this.#contents.set(object, contents);
      for (const part of contents?.parts ?? [])
        if (objects.size < MAX_EVENT_PARTS && isCapturable(part)) objects.add(part);
      size += 1 + (Array.isArray(object) ? 0 : (contents?.parts.length ?? 0));
      if (size >= MAX_EVENT_PARTS) break;
    }
    this.isComplete = isCopyableByClass.size === 0 && size < MAX_EVENT_PARTS;
  }

  /** Returns the value as it was. Only the objects that have changed since, and those that hold them, are copies. */
  restore(): T {
    const copies = new Map<unknown, object>();
    for (const [object, { hasChanged, create }] of this.#contents)
      if (hasChanged()) copies.set(object, create());
    if (copies.size === 0) return this.#value;

    const holders = this.#listHolders();
    for (const object of copies.keys()) {
      for (const [holder, { create }] of holders.get(object) ?? [])
        if (!copies.has(holder)) copies.set(holder, create());
    }
    for (const [object, copy] of copies) {
      const { parts, fill } = this.#contents.get(object)!;
      const restored = parts.map((part) => copies.get(part) ?? part);
      fill?.(copy as never, restored);
    }
    return copies.get(this.#value) as T;
  }

  #listHolders(): ReadonlyMap<unknown, readonly [unknown, CapturedContents][]> {
    const holders = new Map<unknown, [unknown, CapturedContents][]>();
    for (const object of this.#contents.keys()) holders.set(object, []);
    for (const entry of this.#contents) for (const part of entry[1].parts) holders.get(part)?.push(entry);
    return holders;
  }
}

/** Reports whether a value is an object other than an actor ref. */
function isCapturable(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !('sessionId' in value && 'getSnapshot' in value);
}

/** Reports whether an instance is only data. A copy of an emitter or of an object of the platform would not work. */
function isDataOnly(instance: object): boolean {
  if (Object.prototype.toString.call(instance) !== '[object Object]' || 'on' in instance) return false;
  return (
    Object.getOwnPropertySymbols(instance).length === 0 &&
    Object.values(Object.getOwnPropertyDescriptors(instance)).every(
      (field) => 'value' in field && typeof field.value !== 'function',
    )
  );
}

/** Returns null for an instance of an unregistered class. */
function readContents(object: object, codec: Codec): CapturedContents | null {
  const prototype = Object.getPrototypeOf(object);
  if (prototype === Object.prototype || prototype === null || isError(object)) return readFields(object);
  if (prototype === Array.prototype) return readArray(object as unknown[]);
  if (prototype === Map.prototype) return readMap(object as Map<unknown, unknown>);
  if (prototype === Set.prototype) return readSet(object as Set<unknown>);
  if (prototype === Date.prototype) return readDate(object as Date);
  try {
    const isBinary =
      object instanceof ArrayBuffer || (ArrayBuffer.isView(object) && !(object instanceof DataView));
    return isBinary ? readBytes(object) : readEncoded(object, codec);
  } catch {
    return null;
  }
}

/** Reads the own fields of an object. No getter runs. */
function readFields(object: object): CapturedContents {
  const describe = (name: PropertyKey) => Object.getOwnPropertyDescriptor(object, name)!;
  const names = Reflect.ownKeys(object);
  const fields = names.map(describe);
  const parts = fields.map(({ value }) => value);
  return {
    parts,
    hasChanged: () =>
      hasDifferentItems(names, Reflect.ownKeys(object)) ||
      names.some((name, position) => !Object.is(describe(name).value, parts[position])),
    create: () => Object.setPrototypeOf(isError(object) ? new Error() : {}, Object.getPrototypeOf(object)),
    fill(copy: object, values) {
      if (isRejection(object)) markRejection(copy);
      for (const [position, field] of fields.entries())
        Object.defineProperty(
          copy,
          names[position]!,
          'value' in field ? { ...field, value: values[position] } : field,
        );
    },
  };
}

function readArray(array: readonly unknown[]): CapturedContents {
  const parts = array.slice();
  return {
    parts,
    hasChanged: () => hasDifferentItems(parts, array),
    create: () => parts.slice(),
    fill: Object.assign,
  };
}

function readMap(map: ReadonlyMap<unknown, unknown>): CapturedContents {
  const list = () => [...map.keys(), ...map.values()];
  const { size } = map;
  const parts = list();
  return {
    parts,
    hasChanged: () => hasDifferentItems(parts, list()),
    create: () => new Map(),
    fill(copy: Map<unknown, unknown>, values) {
      for (let position = 0; position < size; position += 1)
        copy.set(values[position], values[size + position]);
    },
  };
}

function readSet(set: ReadonlySet<unknown>): CapturedContents {
  const parts = [...set];
  return {
    parts,
    hasChanged: () => hasDifferentItems(parts, [...set]),
    create: () => new Set(),
    fill(copy: Set<unknown>, values) {
      for (const value of values) copy.add(value);
    },
  };
}

function readDate(date: Date): CapturedContents {
  const time = date.getTime();
  return { parts: [], hasChanged: () => !Object.is(time, date.getTime()), create: () => new Date(time) };
}

function readBytes(binary: ArrayBuffer | ArrayBufferView): CapturedContents {
  // The `slice` of a `Buffer` would share its memory.
  const copy = (source: typeof binary) =>
    source instanceof ArrayBuffer ? source.slice(0) : Uint8Array.prototype.slice.call(source);
  const bytesOf = (source: typeof binary) =>
    source instanceof ArrayBuffer
      ? Buffer.from(source)
      : Buffer.from(source.buffer, source.byteOffset, source.byteLength);
  const saved = copy(binary);
  const hasChanged = () => saved.byteLength !== binary.byteLength || !bytesOf(saved).equals(bytesOf(binary));
  return { parts: [], hasChanged, create: () => copy(saved) };
}

/** Reads any other storable object, such as an instance of a registered class. */
function readEncoded(object: object, codec: Codec): CapturedContents {
  const actors: object[] = [];
  const refs: Refs = {
    addressOf(value) {
      if (isCapturable(value)) return undefined;
      if (!actors.includes(value)) actors.push(value);
      return [String(actors.indexOf(value))];
    },
    refOf: ([position]) => actors[Number(position)],
  };
  const text = codec.encode(object, String, refs);
  return {
    parts: [],
    hasChanged: () => !codec.canStore(object, refs) || codec.encode(object, String, refs) !== text,
    create: () => codec.decode(text, refs) as object,
  };
}

function hasDifferentItems(before: ArrayLike<unknown>, now: ArrayLike<unknown>): boolean {
  if (before.length !== now.length) return true;
  for (let position = 0; position < now.length; position += 1)
    if (!Object.is(before[position], now[position])) return true;
  return false;
}
