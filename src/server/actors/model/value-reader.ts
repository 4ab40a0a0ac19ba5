import { isSuppression } from '../../../client/wire/rich-json.ts';
import type { TemporalData } from '../../../client/wire/temporal.ts';
import { asObject, define, isObject } from '../../../core/util/index.ts';
import { type CachedValue, isCached, type Shape } from './cached-value.ts';
import type { Copies } from './copies.ts';
import { createRows } from './rows.ts';
import {
  HEADER_FIELD,
  type Header,
  HIDDEN_FIELD,
  isTagged,
  mayHaveTypes,
  PLAIN,
  parseDate,
  parseTagged,
  SAME_CLASS,
  TAG,
} from './tagged-json.ts';
import type { Fields } from './value-forms.ts';

/** This file reads tagged JSON (see `tagged-json.ts`). The text of an import is not trusted. */

/** Builds the values that depend on registered classes and on actors. */
export type Revivers = {
  /** Returns an instance of a class, without its fields. */
  create(className: string): object;
  /** Calls the `decode` of a class. */
  decode(className: string, data: unknown): unknown;
  temporal(className: string, data: TemporalData): unknown;
  bytes(kind: string, base64: string): unknown;
  refOf(address: readonly string[]): unknown;
};

const MAX_ARRAY_INDEX = 2 ** 32 - 2;
/** The items of a shorter list are compared by their positions alone. */
const MIN_TRACKED_ITEMS = 8;

/** A call of the `decode` of a class. */
export type Decoding = { readonly className: string; readonly data: unknown; readonly instance: unknown };

let readerCount = 0;

export class ValueReader {
  /**
   * The calls of `decode` that got incomplete data. That happens in a cycle, when the data refers to an object that
   * contains the instance and is still being read.
   */
  readonly earlyDecodings: Decoding[] = [];
  readonly #id = ++readerCount;
  readonly #revivers: Revivers;
  readonly #labels: WeakMap<object, number> | undefined;
  readonly #objectsByLabel = new Map<unknown, unknown>();
  /** The labels of the objects that are being read, and how often one of those has occurred within itself. */
  readonly #openLabels = new Set<unknown>();
  #cycleCount = 0;
  #latestClass = '';

  /** @param labels gets the label of each object that has one */
  constructor(revivers: Revivers, labels?: WeakMap<object, number>) {
    this.#revivers = revivers;
    this.#labels = labels;
  }

  /**
   * Reads the next text of a `ValueWriter`.
   * @throws Error if it is invalid, or has an instance that the revivers cannot build
   */
  read(text: string): unknown {
    return this.#read(parseTagged(text));
  }

  /**
   * Returns what `read` would for the text of a cached value, without parsing it.
   * @param copies notes the new objects
   */
  copy(cached: CachedValue, copies?: Copies): unknown {
    const { shape, parts } = cached;
    let object: object;
    if (shape.type === 'Date') object = new Date(parts[0] as number);
    else if (shape.type === 'Temporal') object = this.#copyTemporal(cached, shape.name, copies !== undefined);
    else if (shape.type === 'fields') object = this.#copyFields(shape, parts, copies);
    else if (shape.type === 'string') return parts[0];
    else if (shape.type === 'text' || shape.type === 'opaque') return this.read(cached.text);
    else object = this.#copyList(cached, copies);
    copies?.objects.push(object);
    return object;
  }

  /** @param isForStep false for a copy that the encoder makes. It must share nothing with the value that is encoded */
  #copyTemporal(cached: CachedValue, name: string, isForStep: boolean): object {
    const shared = isForStep ? cached.shared : undefined;
    // A tree can have one part at two places, which must not become one object. And a failed step may have added a field.
    if (shared !== undefined && shared.reader !== this.#id && Object.keys(shared.value).length === 0) {
      shared.reader = this.#id;
      return shared.value;
    }
    const value = this.#revivers.temporal(name, cached.parts[0] as string) as object;
    if (isForStep) cached.shared = { value, reader: this.#id };
    return value;
  }

  #copyFields(
    shape: Extract<Shape, { type: 'fields' }>,
    parts: readonly unknown[],
    copies: Copies | undefined,
  ): object {
    const { owner, names, isAssignable } = shape;
    if (typeof owner === 'string') this.#latestClass = owner;
    const object = this.#createObject(owner);
    for (let position = 0; position < names.length; position += 1) {
      const name = names[position]!;
      const part = parts[position];
      const value = isCached(part) ? this.copy(part, copies) : part;
      if (isAssignable || !(name in object)) object[name] = value;
      else define(object, name, value);
    }
    return object;
  }

  #copyList(cached: CachedValue, copies: Copies | undefined): object {
    const { shape, parts } = cached;
    const items = parts.slice();
    const starts: number[] | undefined = copies && parts.length >= MIN_TRACKED_ITEMS ? [] : undefined;
    for (let position = 0; position < parts.length; position += 1) {
      const part = parts[position];
      starts?.push(copies!.objects.length);
      if (isCached(part)) items[position] = this.copy(part, copies);
    }
    if (starts !== undefined) copies!.lists.set(cached, { items: items.slice(), starts });
    if (shape.type !== 'Map') return shape.type === 'Set' ? new Set(items) : items;
    const map = new Map();
    for (let position = 0; position < items.length; position += 2)
      map.set(items[position], items[position + 1]);
    return map;
  }

  /** Converts parsed JSON, in place where possible. A container gets its label before its parts, which may refer to it. */
  #read(tagged: unknown, label?: number): unknown {
    if (!isObject(tagged))
      return isTagged(tagged) ? this.#registerLabel(this.#readText(tagged), label) : tagged;
    if (Array.isArray(tagged)) {
      // A tagged string is always longer than a bare tag, so a first item of two characters marks a tagged array.
      if (isTagged(tagged[0]) && tagged[0].length === 2) return this.#readTaggedArray(tagged, label);
      this.#registerLabel(tagged, label);
      for (let position = 0; position < tagged.length; position += 1)
        if (mayHaveTypes(tagged[position])) tagged[position] = this.#read(tagged[position]);
      return tagged;
    }
    const fields = tagged as Fields;
    if (Object.hasOwn(fields, HEADER_FIELD)) return this.#readInstance(fields, label);
    this.#registerLabel(fields, label);
    for (const name of Object.keys(fields))
      if (mayHaveTypes(fields[name])) fields[name] = this.#read(fields[name]);
    return fields;
  }

  #readText(tagged: string): unknown {
    const text = tagged.slice(2);
    switch (tagged.slice(0, 2)) {
      case TAG.escape:
        return text;
      case TAG.Date:
        return parseDate(text);
      case TAG.unset:
        return undefined;
      case TAG.BigInt:
        return BigInt(text);
      case TAG.URL:
        return new URL(text);
      case TAG.RegExp:
        return new RegExp(text.slice(1, text.lastIndexOf('/')), text.slice(text.lastIndexOf('/') + 1));
      case TAG.bytes:
        return this.#revivers.bytes(text.slice(0, text.indexOf(':')), text.slice(text.indexOf(':') + 1));
      default:
        throw new Error(`its data has the unknown tag ${tagged.slice(0, 2)}`);
    }
  }

  #readTaggedArray(tagged: readonly unknown[], label: number | undefined): unknown {
    const [tag, first, second, third] = tagged;
    switch (tag) {
      case TAG.Map: {
        const map = this.#registerLabel(new Map(), label);
        for (const [key, value] of tagged.slice(1) as [unknown, unknown][])
          map.set(this.#read(key), this.#read(value));
        return map;
      }
      case TAG.Set: {
        const set = this.#registerLabel(new Set(), label);
        for (const item of tagged.slice(1)) set.add(this.#read(item));
        return set;
      }
      case TAG.label: {
        this.#openLabels.add(first);
        const object = this.#read(second, Number(first));
        this.#openLabels.delete(first);
        return object;
      }
      case TAG.repeat:
        if (this.#openLabels.has(first)) this.#cycleCount += 1;
        if (this.#objectsByLabel.has(first)) return this.#objectsByLabel.get(first);
        throw new Error('the data from the `encode` of a class contains the instance itself; leave that out');
      case TAG.pair:
        return this.#read(first, label);
      case TAG.kind:
        return this.#read(second, label);
      case TAG.ref:
        return this.#revivers.refOf(first as string[]);
      case TAG.sparse:
        return this.#readSparse(first as number, second, label);
      case TAG.rows: {
        const rows = this.#registerLabel(createRows(String(first)), label);
        for (const row of Object.values(this.#read(second) as object)) rows.push(row);
        return rows;
      }
      case TAG.constant:
        if (first === 'Date') return this.#registerLabel(new Date(Number.NaN), label);
        return first === 'undefined' ? undefined : Number(first);
      case TAG.encoded:
        return this.#registerLabel(this.#readEncoded(String(first), second), label);
      case TAG.temporal:
        return this.#registerLabel(
          this.#revivers.temporal(String(first), this.#read(third) as TemporalData),
          label,
        );
      case TAG.boxed:
        return this.#registerLabel(asObject(this.#read(first)), label);
      case TAG.query:
        return this.#registerLabel(new URLSearchParams(String(this.#read(first))), label);
      default:
        throw new Error(`its data has the unknown tag ${tag}`);
    }
  }

  #readEncoded(className: string, tagged: unknown): unknown {
    const cycles = this.#cycleCount;
    const data = this.#read(tagged);
    const instance = this.#revivers.decode(className, data);
    if (this.#cycleCount > cycles) this.earlyDecodings.push({ className, data, instance });
    return instance;
  }

  #readSparse(length: number, items: unknown, label: number | undefined): unknown[] {
    const array = this.#registerLabel<unknown[]>([], label);
    // After this assignment, V8 allocates no memory for the holes.
    array[MAX_ARRAY_INDEX] = undefined;
    array.length = 0;
    for (const [position, item] of Object.entries(this.#read(items) as Fields))
      array[Number(position)] = item;
    array.length = length;
    return array;
  }

  #readInstance(fields: Fields, label: number | undefined): object {
    const header = fields[HEADER_FIELD] as Header;
    if (typeof header === 'string') this.#latestClass = header;
    const object = this.#registerLabel(this.#createObject(header), label);
    const hidden = fields[HIDDEN_FIELD] === undefined ? undefined : new Set(fields[HIDDEN_FIELD] as string[]);
    for (const stored of Object.keys(fields)) {
      if (stored === HEADER_FIELD || stored === HIDDEN_FIELD || stored.startsWith(TAG.shownField)) continue;
      const name = isTagged(stored) ? stored.slice(2) : stored;
      const value = this.#read(fields[stored]);
      // An assignment is faster, but would call a setter of the class.
      if (hidden === undefined && !(name in object)) object[name] = value;
      else define(object, name, value, !hidden?.has(name));
    }
    // It is stored as an `Error`, which every release can read.
    if (Object.getPrototypeOf(object) === Error.prototype && isSuppression(object))
      Object.setPrototypeOf(object, SuppressedError.prototype);
    return object;
  }

  #createObject(header: Header): Fields {
    if (header === PLAIN) return {};
    const isInstance = typeof header === 'string' || header === SAME_CLASS;
    return isInstance ? (this.#revivers.create(this.#latestClass) as Fields) : Object.create(null);
  }

  #registerLabel<T>(value: T, label: number | undefined): T {
    if (label === undefined) return value;
    this.#objectsByLabel.set(label, value);
    if (isObject(value)) this.#labels?.set(value, label);
    return value;
  }
}
