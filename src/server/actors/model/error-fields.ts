import { isBinary } from '../../../client/wire/bytes.ts';
import { createEmpty, define } from '../../../core/util/index.ts';

/**
 * This file decides which fields of an error are stored. Errors from libraries often contain sockets, functions, or a
 * whole HTTP request with credentials. Storing an error must never fail or leak a secret, so such fields are omitted,
 * and their paths are listed in `leftOut`.
 */

type Fields = { [name: string]: unknown };

/** Matches the names of fields and URL parameters that hold credentials, such as `accessToken`. */
const SECRET_NAME_PATTERN =
  /(?:authorization|cookies?|pass(?:word|wd|phrase)|pwd|jwt|secrets?|tokens?|credentials?|^auth|^pass)$/i;
const SECRET_KEY_PATTERN =
  /(?:access|account|api|encryption|private|secret|signing|subscription)[-_]?keys?$/i;
/** Matches further names that hold credentials only when they are URL parameters. */
const SECRET_PARAMETER_PATTERN = /^(?:key|sig|.*signature)$/i;
/** Matches the HTTP headers that are safe to store. All others are omitted, since they may hold credentials. */
const HARMLESS_HEADER = /^(?:content-type|retry-after|.*request-?id)$/i;
/** The fields in which database libraries keep the values of a failed query. Any of those may be a password. */
const QUERY_VALUES = ['params', 'parameters', 'bindings', 'values', 'args'];
const REQUEST_FIELDS = ['method', 'url'];
const RESPONSE_FIELDS = ['status', 'statusCode', 'statusText', 'headers', 'body'];
const MAX_LISTED_PATHS = 20;
/** Size limit for one value in an error, roughly in characters. Longer strings are cut; other values are omitted. */
const MAX_VALUE_SIZE = 100_000;
/** The number of characters that are kept of a string longer than `MAX_VALUE_SIZE`. */
const KEPT_CHARACTERS = 1000;
const LEFT_OUT = Symbol('left out');

const rejections = new WeakSet<object>();

/** Marks an object with which an invocation has failed, so that it is stored like an `Error` even if it is none. */
export function markRejection(value: object): void {
  rejections.add(value);
}

export function isRejection(value: object): boolean {
  return rejections.has(value);
}

/**
 * Masks the credentials in a string. It recognizes URLs, forms, connection strings, JSON and HTTP headers, and the
 * values of a query as Drizzle and PostgreSQL print them.
 */
export function hideCredentials(text: string): string {
  return text
    .replace(/(\nparams: ).*?(?=\n {4}at |$)/gs, '$1***')
    .replace(/(Failing row contains \().*?(?=\n {4}at |$)/gs, '$1***)')
    .replace(/(:\/\/[^\s/:@]{0,200}:)[^\s/@]{1,500}@/g, '$1***@')
    .replace(/\b(Bearer )[\w.~+/=-]{8,}/g, '$1***')
    .replace(/\b(Basic )(?![A-Z]?[a-z]+\b(?!=))[\w+/=]{6,}/g, '$1***')
    .replace(/(?<=\r\n)([\w-]{1,100}): [^\r\n]+/g, (all, name) => (isSecretName(name) ? `${name}: ***` : all))
    .replace(/"([\w.-]{1,100})": ?"[^"\\]{1,2000}"/g, (all, name) =>
      isSecretName(name) ? `"${name}":"***"` : all,
    )
    .replace(/(?<=^|[\s;])([\w.-]{1,100})=[^\s;&"']+/g, (all, name) =>
      isSecretName(name) ? `${name}=***` : all,
    )
    .replace(/([?&])([\w.-]{1,100})=[^\s&#"']+/g, (all, mark, name) =>
      isSecretName(name) || SECRET_PARAMETER_PATTERN.test(name) ? `${mark}${name}=***` : all,
    );
}

/** Like `instanceof Error`, but also true for an error from another realm, such as a `vm` context. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';
}

/** Reports whether an object is an HTTP response that refers to its request, and so to its credentials. */
export function isHttpExchange(value: object): boolean {
  return 'headers' in value && ('request' in value || 'config' in value || 'req' in value);
}

/**
 * Returns the named fields of an object, without credentials and without values that cannot be stored. An extra field
 * `leftOut` lists the paths of anything omitted. Fields that need no change are not copied.
 * @param canStore reports whether an instance of a class can be stored
 */
export function selectFields(
  object: object,
  names: readonly string[],
  canStore: (value: object) => boolean,
): readonly (readonly [name: string, value: unknown])[] {
  const copier = new ErrorFieldCopier(canStore);
  const fields = names.flatMap((name) => {
    const changes = copier.changes;
    const copy = copier.copyField(object, name, name);
    if (copy === LEFT_OUT) return [];
    return [[name, copier.changes === changes ? (object as Fields)[name] : copy] as const];
  });
  if (copier.leftOut.length === 0) return fields;
  return [...fields, ['leftOut', copier.leftOut.slice(0, MAX_LISTED_PATHS)]];
}

/** Deep-copies the fields of an error, omitting credentials and values that cannot be stored. */
class ErrorFieldCopier {
  readonly leftOut: string[] = [];
  /** Counts omissions and edits. If the count is the same after copying a value, the copy equals the original. */
  changes = 0;
  /** The total size of the values copied so far, roughly in characters. */
  #size = 0;
  readonly #copies = new Map<object, { copy: object | typeof LEFT_OUT; isChanged: boolean }>();
  readonly #canStore: (value: object) => boolean;

  constructor(canStore: (value: object) => boolean) {
    this.#canStore = canStore;
  }

  copyField(holder: object, name: string, path: string): unknown {
    try {
      const value = (holder as Fields)[name];
      if (isSecret(holder, name, value)) return this.#leaveOut(path);
      if (isHeaders(name, value)) return this.#copyHeaders(value, path);
      return this.#copyValue(value, path);
    } catch {
      // A getter has thrown, or the value is nested too deeply.
      return this.#leaveOut(path);
    }
  }

  #copyValue(value: unknown, path: string): unknown {
    this.#size += 1;
    if (typeof value === 'function' || typeof value === 'symbol' || JSON.isRawJSON(value))
      return this.#leaveOut(path);
    if (typeof value === 'string' || value instanceof URL) return this.#copyText(value, path);
    // Return nested errors unchanged: the codec filters their fields when it serializes them.
    if (typeof value !== 'object' || value === null || isError(value) || isRejection(value)) return value;
    if (isBinary(value)) {
      if (value.byteLength > MAX_VALUE_SIZE) return this.#leaveOut(path);
      this.#size += value.byteLength;
    }
    const existing = this.#copies.get(value);
    if (existing !== undefined) {
      if (existing.isChanged) this.changes += 1;
      return existing.copy;
    }
    if ('headers' in value && 'method' in value && !isResponse(value))
      return this.#copyNamedFields(value, REQUEST_FIELDS, path);
    const copy = createEmpty(value);
    if (copy !== null) return this.#copyContents(value, copy, path);
    if (this.#canStore(value)) return value;
    return isResponse(value) ? this.#copyNamedFields(value, RESPONSE_FIELDS, path) : this.#leaveOut(path);
  }

  #copyText(value: string | URL, path: string): unknown {
    let text = hideCredentials(String(value).slice(0, MAX_VALUE_SIZE));
    if (String(value).length > MAX_VALUE_SIZE) {
      this.#leaveOut(path);
      text = `${text.slice(0, KEPT_CHARACTERS)}…`;
    }
    this.#size += text.length;
    if (text === String(value)) return value;
    this.changes += 1;
    return text;
  }

  #copyContents(value: object, copy: object, path: string): unknown {
    const entry = { copy, isChanged: false };
    const changes = this.changes;
    const size = this.#size;
    const isTooLarge = () => this.#size - size > MAX_VALUE_SIZE;
    this.#copies.set(value, entry);
    if (value instanceof Set || value instanceof Map) {
      for (const item of value) {
        if (isTooLarge()) break;
        const isHidden = value instanceof Map && isSecretName(String(item[0]));
        const kept = isHidden ? this.#leaveOut(`${path}.${item[0]}`) : this.#copyValue(item, `${path}[…]`);
        if (kept === LEFT_OUT) continue;
        if (copy instanceof Map) copy.set(...(kept as [unknown, unknown]));
        else (copy as Set<unknown>).add(kept);
      }
    } else {
      for (const name of Object.keys(value)) {
        if (isTooLarge()) break;
        this.#size += Array.isArray(value) ? 0 : name.length;
        const isItem = Array.isArray(value) && /^\d+$/.test(name);
        const fieldPath = isItem ? `${path}[${name}]` : `${path}.${name}`;
        const kept =
          isItem || !Array.isArray(value)
            ? this.copyField(value, name, fieldPath)
            : this.#leaveOut(fieldPath);
        if (kept !== LEFT_OUT) define(copy, name, kept);
      }
      if (Object.getOwnPropertySymbols(value).length > 0) this.changes += 1;
    }
    if (isTooLarge()) {
      this.#size = size;
      this.#copies.set(value, { copy: LEFT_OUT, isChanged: true });
      return this.#leaveOut(path);
    }
    entry.isChanged = this.changes > changes;
    return copy;
  }

  /** Copies only the named fields of an HTTP request or response object. */
  #copyNamedFields(value: object, names: readonly string[], path: string): object {
    const copy: Fields = {};
    this.#copies.set(value, { copy, isChanged: true });
    this.#leaveOut(`${path}.*`);
    for (const name of names) {
      const kept = this.copyField(value, name, `${path}.${name}`);
      if (kept !== LEFT_OUT && kept !== undefined) copy[name] = kept;
    }
    return copy;
  }

  #copyHeaders(headers: unknown, path: string): unknown {
    if (typeof headers !== 'object' || Array.isArray(headers)) return this.#leaveOut(path);
    const isIterable = Symbol.iterator in headers!;
    const all = isIterable ? [...(headers as Iterable<[string, unknown]>)] : Object.entries(headers!);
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
  if (QUERY_VALUES.includes(name) && ('query' in holder || 'sql' in holder)) return true;
  // MySQL drivers write the values into the statement.
  if (name === 'sql') return 'sqlState' in holder;
  // Redis clients attach the failed command to the error. The arguments of AUTH and HELLO contain the password.
  if (name === 'args') return /^(?:auth|hello)$/i.test(String((holder as Fields).name));
  return isSecretName(name);
}

function isSecretName(name: string): boolean {
  return SECRET_NAME_PATTERN.test(name) || SECRET_KEY_PATTERN.test(name);
}

/** Reports whether a field holds HTTP headers. superagent names that field `header`, and Node.js `_header`. */
function isHeaders(name: string, value: unknown): boolean {
  if (value == null) return false;
  return /headers$|^_header$|^auth.*header$/i.test(name) || (name === 'header' && typeof value === 'object');
}

function isResponse(value: object): boolean {
  const { status, statusCode } = value as Fields;
  return typeof (status ?? statusCode) === 'number';
}
