import { DevalueError, parse, stringify } from 'devalue';
import type { Json } from '../../machines/json.ts';
import { plainText } from '../client/values.ts';
import { UsageError } from '../util/usage.ts';

/** How the values of users' machines are stored: as JSON if that keeps them exactly, and with devalue otherwise. */

export { plainText };

type Class = abstract new (...args: never[]) => object;
type Fields = { [name: string]: unknown };

/**
 * An entry of `meta.classes`. A class alone is stored by its own fields. One with other state needs `encode` and `decode`.
 *
 * @example
 * meta: { classes: { Point, Money: { class: Money, encode: (m) => m.cents, decode: (cents) => new Money(cents) } } }
 */
export type StoredClass =
  | Class
  | { readonly class: Class; encode(value: never): unknown; decode(data: never): object };

/** Translates between actor refs and data. */
export type Refs = {
  /** Undefined for a value that is no ref of a durable actor. */
  addressOf(value: object): readonly string[] | undefined;
  refOf(address: readonly string[]): unknown;
};

/** A value cannot be stored. The message names its path. */
export class Unstorable extends Error {}

/** A function for the user's code that throws. The stack begins at its caller, so a stray error does not count as the node's. */
export function refusing(create: () => Error): () => never {
  return function refuse() {
    const error = create();
    (Error as { captureStackTrace?(error: object, above: unknown): void }).captureStackTrace?.(error, refuse);
    throw error;
  };
}

/** Begins each text that is no JSON. */
const RICH = '#';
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
/** devalue stores these by their content. It would drop a subclass, and fields that were added. */
const CONTAINERS: readonly Class[] = [Array, Map, Set, Date, RegExp, URL];

/** Stands for a value that devalue would change. devalue refuses it, and reports the path. */
class Refused {
  readonly what: string;

  constructor(what: string) {
    this.what = what;
  }
}

/** Encodes and decodes values, with the classes that the machines of a node have registered. */
export class Codec {
  readonly #byName = new Map<string, StoredClass>(Object.entries(ERRORS));
  readonly #names = new Map<object, string>(
    Object.entries(ERRORS).map(([name, one]) => [one.prototype, name]),
  );

  /** @throws UsageError when this is no class, the name is taken, or the class has private fields and no `encode` */
  register(name: string, given: StoredClass): void {
    const one = classOf(given);
    const where = `meta.classes.${name}`;
    const form = 'write { class, encode, decode }, where encode returns the data and decode takes it';
    if (typeof one !== 'function')
      throw new UsageError(`${where} is no class`, `give it a class, or ${form}`);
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
   * @param pathOf names a place in the value for an error, given its path such as `.items[2]`
   * @throws Unstorable for a function, a symbol, a promise, or an instance of a class that is not registered
   */
  encode(value: unknown, pathOf: (path: string) => string, refs?: Refs): string {
    if (isJson(value)) return JSON.stringify(value);
    const objects = (reduce: (one: object) => unknown) => (one: unknown) =>
      typeof one === 'object' && one !== null && reduce(one);
    try {
      const text = stringify(value, {
        Ref: objects((one) => refs?.addressOf(one)),
        Instance: objects((one) => this.#reduce(one)),
        Buffer: objects((one) => isBuffer(one) && [one.toString('base64')]),
        Entries: objects((one) => isPlain(one) && Object.hasOwn(one, '__proto__') && Object.entries(one)),
        Refused: objects(refusalOf),
      });
      return RICH + text;
    } catch (error) {
      if (!(error instanceof DevalueError)) throw error;
      throw new Unstorable(`${pathOf(error.path)} cannot be stored: ${adviceFor(error.value)}`);
    }
  }

  /** @throws Error when the text has an instance of a class that is not registered */
  decode(text: string, refs?: Refs): unknown {
    if (!text.startsWith(RICH)) return JSON.parse(text);
    // An object may be part of its own fields, which are then incomplete. So it gets them again at the end.
    const revived = new Map<object, { readonly object: object; fill(): void }>();
    const reviving =
      <Data extends object>(create: (data: Data) => object, fill: (object: object, data: Data) => void) =>
      (data: Data) => {
        const object = revived.get(data)?.object ?? create(data);
        revived.set(data, { object, fill: () => fill(object, data) });
        // The `decode` of a class around it reads the fields at once.
        fill(object, data);
        return object;
      };
    const value = parse(text.slice(RICH.length), {
      Ref: (address) => refs?.refOf(address),
      Instance: reviving((fields: Fields) => this.#create(fields), fillInstance),
      Buffer: ([base64]) => Buffer.from(base64, 'base64'),
      Entries: reviving(
        () => ({}),
        (object, entries: readonly (readonly [string, unknown] | undefined)[]) => {
          for (const entry of entries) if (entry !== undefined) define(object, ...entry);
        },
      ),
    });
    for (const { fill } of revived.values()) fill();
    return value;
  }

  /** The data of an error, or of an instance of a registered class; null for other objects. */
  #reduce(value: object): Fields | null {
    let prototype = Object.getPrototypeOf(value);
    const isError = value instanceof Error;
    // Libraries throw errors of their own classes. These keep name and fields, and become the nearest known class.
    while (isError && !this.#names.has(prototype)) prototype = Object.getPrototypeOf(prototype);
    const $class = this.#names.get(prototype);
    if ($class === undefined) return null;
    const given = this.#byName.get($class) as StoredClass;
    if (typeof given !== 'function') return { $class, $data: given.encode(value as never) };
    const inherited = isError ? ['name', 'message', 'code'].filter((name) => name in value) : [];
    const names = [...new Set([...Object.getOwnPropertyNames(value), ...inherited])];
    const $hidden = names.filter((name) => !Object.prototype.propertyIsEnumerable.call(value, name));
    // A second `$` keeps the fields of the user apart from ours.
    const fields = names.map((name) => [name.startsWith('$') ? `$${name}` : name, (value as Fields)[name]]);
    return { $class, $hidden, ...Object.fromEntries(fields) };
  }

  #create({ $class, $data }: Fields): object {
    const given = this.#byName.get(String($class));
    if (given === undefined) throw new Error(`it holds an instance of ${$class}, which meta.classes lacks`);
    if (typeof given !== 'function') return given.decode($data as never);
    const isError = given === Error || given.prototype instanceof Error;
    return isError ? Reflect.construct(Error, [], given) : Object.create(given.prototype);
  }
}

/**
 * Decodes a text for display, and runs no code of the user. An instance becomes its fields, and a ref its address.
 * @returns undefined if the text cannot be read so
 */
export function decodePlain(text: string): unknown {
  if (!text.startsWith(RICH)) return JSON.parse(text);
  try {
    return parse(text.slice(RICH.length), {
      Ref: (address) => address,
      Instance: ({ $class, $hidden, $data, stack, ...fields }: Fields) => $data ?? fields,
      Buffer: ([base64]) => base64,
      Entries: Object.fromEntries,
    });
  } catch {
    return undefined;
  }
}

function fillInstance(instance: object, { $class, $data, $hidden = [], ...fields }: Fields): void {
  for (const [stored, field] of Object.entries(fields)) {
    const name = stored.startsWith('$$') ? stored.slice(1) : stored;
    define(instance, name, field, !($hidden as string[]).includes(name));
  }
}

function define(object: object, name: string, value: unknown, enumerable = true): void {
  Object.defineProperty(object, name, { value, enumerable, writable: true, configurable: true });
}

function classOf(given: StoredClass): Class {
  return typeof given === 'function' ? given : given?.class;
}

function hasOnlyPublicFields(given: Class): boolean {
  if (CONTAINERS.some((container) => given.prototype instanceof container)) return false;
  for (let one = given; typeof one === 'function'; one = Object.getPrototypeOf(one))
    if (/this\.#|[cC]lassPrivateField|__private(?:Add|Get)/.test(Function.prototype.toString.call(one)))
      return false;
  return true;
}

function refusalOf(value: object): Refused | null {
  const container = CONTAINERS.find((one) => value instanceof one);
  if (container === undefined) return null;
  if (Object.getPrototypeOf(value) !== container.prototype) return new Refused(adviceFor(value));
  const added = Object.keys(value).find((name) => container !== Array || !/^\d+$/.test(name));
  return added === undefined
    ? null
    : new Refused(`this ${container.name} has the field "${added}"; keep that beside it`);
}

function adviceFor(value: unknown): string {
  if (value instanceof Refused) return value.what;
  if (typeof value !== 'object' || value === null) return `it is a ${typeof value}; keep data in its place`;
  if (typeof (value as Fields).then === 'function') return 'it is a promise; invoke it, and keep its output';
  if (isPlain(value)) return 'it has a symbol as a key; use a string';
  if ('sessionId' in value && 'send' in value) return 'it is an actor that this one has not spawned';
  const { name = 'a class' } = value.constructor ?? {};
  return `it is an instance of ${name}; add the class to meta.classes, or keep its data in plain fields`;
}

function isPlain(value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype;
}

function isBuffer(value: object): value is Buffer {
  return typeof Buffer === 'function' && Buffer.isBuffer(value);
}

/** Whether JSON keeps a value exactly. It does not if an object occurs twice, because a change of one copy would not show in the other. */
export function isJson(value: unknown, seen: Set<object> = new Set()): value is Json {
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean';
  if (value === null) return true;
  if (seen.has(value)) return false;
  seen.add(value);
  const names = Object.keys(value);
  if (Array.isArray(value)) {
    if (Object.getPrototypeOf(value) !== Array.prototype || names.length !== value.length) return false;
    for (const item of value) if (!isJson(item, seen)) return false;
    return true;
  }
  if (!isPlain(value) || Object.getOwnPropertySymbols(value).length > 0) return false;
  for (const name of names) if (!isJson((value as Fields)[name], seen)) return false;
  return true;
}

/** The message of whatever was thrown. */
export function reasonOf(error: unknown): string {
  try {
    const { message } = (error ?? {}) as { readonly message?: unknown };
    if (typeof message === 'string') return message;
    return typeof error === 'object' ? plainText(error) : String(error);
  } catch {
    return 'a value that cannot be shown';
  }
}
