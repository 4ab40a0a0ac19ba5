import { createEmpty, define } from '../util/containers.ts';

/**
 * This file decides which fields of an error are stored. The errors of libraries hold sockets, functions and the whole
 * request with its credentials. A machine must be able to keep any error, so those parts are left out and listed.
 */

type Fields = { [name: string]: unknown };

/** The ends of the names of fields and URL parameters that hold credentials. */
const SECRET =
  /(?:authorization|cookies?|pass(?:word|wd|phrase)|secret|token|(?:api|access|private|secret)[-_]?key|credentials?|^auth)$/i;
/** URL parameters with these names hold credentials, too. */
const SECRET_PARAMETER = /^(?:key|sig|.*signature)$/i;
/** Any other header may hold a credential. */
const HARMLESS_HEADER = /^(?:content-type|retry-after|.*request-?id)$/i;
const REQUEST_FIELDS = ['method', 'url'];
const RESPONSE_FIELDS = ['status', 'statusCode', 'statusText', 'headers', 'body'];
const MAX_LISTED = 20;
const LEFT_OUT = Symbol('left out');

/** Replaces the passwords and secret parameters of URLs, the secret fields of JSON, and bearer tokens in a text. */
export function hideCredentials(text: string): string {
  return text
    .replace(/(:\/\/[^\s/:@]{0,200}:)[^\s/@]{1,500}@/g, '$1***@')
    .replace(/\b(Bearer )[\w.~+/=-]{8,}/g, '$1***')
    .replace(/"([\w.-]{1,100})": ?"[^"\\]{1,2000}"/g, (all, name) =>
      SECRET.test(name) ? `"${name}":"***"` : all,
    )
    .replace(/([?&])([\w.-]{1,100})=[^\s&#"']+/g, (all, mark, name) =>
      SECRET.test(name) || SECRET_PARAMETER.test(name) ? `${mark}${name}=***` : all,
    );
}

/** Also true for an error from another realm, such as a `vm` context. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';
}

/**
 * Returns the given fields of an object without credentials and without values that cannot be stored. If anything is
 * missing, the field `leftOut` lists its paths. Fields that need no change keep their identity.
 * @param canStore judges objects other than errors, arrays, maps, sets and plain objects
 */
export function selectFields(
  object: object,
  names: readonly string[],
  canStore: (value: object) => boolean,
): readonly (readonly [name: string, value: unknown])[] {
  const selection = new Selection(canStore);
  const fields = names.flatMap((name) => {
    const changes = selection.changes;
    const copy = selection.field(object, name, name);
    if (copy === LEFT_OUT) return [];
    return [[name, selection.changes === changes ? (object as Fields)[name] : copy] as const];
  });
  if (selection.leftOut.length === 0) return fields;
  return [...fields, ['leftOut', selection.leftOut.slice(0, MAX_LISTED)]];
}

/** Copies values without the parts that must be left out. */
class Selection {
  readonly leftOut: string[] = [];
  /** Grows whenever a copy may differ from its original. */
  changes = 0;
  readonly #copies = new Map<object, { readonly copy: object; isChanged: boolean }>();
  readonly #canStore: (value: object) => boolean;

  constructor(canStore: (value: object) => boolean) {
    this.#canStore = canStore;
  }

  field(holder: object, name: string, path: string): unknown {
    try {
      const value = (holder as Fields)[name];
      if (isSecret(holder, name, value)) return this.#leaveOut(path);
      if (/headers$/i.test(name) && value != null) return this.#headers(value, path);
      return this.#value(value, path);
    } catch {
      // A getter has thrown, or the value is nested too deeply.
      return this.#leaveOut(path);
    }
  }

  #value(value: unknown, path: string): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return this.#leaveOut(path);
    if (typeof value === 'string' || value instanceof URL) return this.#text(value);
    // The codec selects the fields of an inner error when it gets there.
    if (typeof value !== 'object' || value === null || isError(value)) return value;
    const known = this.#copies.get(value);
    if (known !== undefined) {
      if (known.isChanged) this.changes += 1;
      return known.copy;
    }
    if ('headers' in value && 'method' in value && !isResponse(value))
      return this.#pick(value, REQUEST_FIELDS, path);
    const copy = createEmpty(value);
    if (copy !== null) return this.#fill(value, copy, path);
    if (this.#canStore(value)) return value;
    return isResponse(value) ? this.#pick(value, RESPONSE_FIELDS, path) : this.#leaveOut(path);
  }

  #text(value: string | URL): unknown {
    const text = hideCredentials(String(value));
    if (text === String(value)) return value;
    this.changes += 1;
    return text;
  }

  #fill(value: object, copy: object, path: string): object {
    const entry = { copy, isChanged: false };
    const changes = this.changes;
    this.#copies.set(value, entry);
    if (value instanceof Set || value instanceof Map) {
      for (const item of value) {
        const kept = this.#value(item, `${path}[…]`);
        if (kept === LEFT_OUT) continue;
        if (copy instanceof Map) copy.set(...(kept as [unknown, unknown]));
        else (copy as Set<unknown>).add(kept);
      }
    } else {
      for (const name of Object.keys(value)) {
        const isItem = Array.isArray(value) && /^\d+$/.test(name);
        const inner = isItem ? `${path}[${name}]` : `${path}.${name}`;
        const kept = isItem || !Array.isArray(value) ? this.field(value, name, inner) : this.#leaveOut(inner);
        if (kept !== LEFT_OUT) define(copy, name, kept);
      }
      if (Object.getOwnPropertySymbols(value).length > 0) this.changes += 1;
    }
    entry.isChanged = this.changes > changes;
    return copy;
  }

  /** Copies a few fields of a request or a response. */
  #pick(value: object, names: readonly string[], path: string): object {
    const copy: Fields = {};
    this.#copies.set(value, { copy, isChanged: true });
    this.#leaveOut(`${path}.*`);
    for (const name of names) {
      const kept = this.field(value, name, `${path}.${name}`);
      if (kept !== LEFT_OUT && kept !== undefined) copy[name] = kept;
    }
    return copy;
  }

  #headers(headers: unknown, path: string): unknown {
    if (typeof headers !== 'object' || Array.isArray(headers)) return this.#leaveOut(path);
    const isIterable = Symbol.iterator in (headers as object);
    const all = isIterable
      ? [...(headers as Iterable<[string, unknown]>)]
      : Object.entries(headers as object);
    const kept = all.filter(([name, value]) => HARMLESS_HEADER.test(name) && typeof value === 'string');
    if (kept.length < all.length) this.#leaveOut(`${path}.*`);
    this.changes += 1;
    return Object.fromEntries(kept);
  }

  #leaveOut(path: string): typeof LEFT_OUT {
    this.leftOut.push(path);
    this.changes += 1;
    return LEFT_OUT;
  }
}

function isSecret(holder: object, name: string, value: unknown): boolean {
  if (value == null || typeof value === 'number' || typeof value === 'boolean') return false;
  // Redis clients attach the failed command, and these two have the password among their arguments.
  if (name === 'args') return /^(?:auth|hello)$/i.test(String((holder as Fields).name));
  return SECRET.test(name);
}

function isResponse(value: object): boolean {
  const { status, statusCode } = value as Fields;
  return typeof (status ?? statusCode) === 'number';
}
