import { isObject } from '../../../core/util/index.ts';
import { type CachedValue, isCached } from './cached-value.ts';
import type { Copies, Previous } from './copies.ts';
import { isTagged, PLAIN } from './tagged-json.ts';
import {
  type Fields,
  type Form,
  isDateAt,
  isDense,
  isJsonPrimitive,
  isShownAsStored,
  needsForm,
} from './value-forms.ts';

/** Thrown when a value cannot be stored. The message identifies the value and gives the reason. */
export class Unstorable extends Error {}

/** Thrown as soon as the encoding of a value is known to exceed its limit. */
export class TooLong extends Unstorable {}

/** What a changed container has in common with its `old` version. */
export type Kept = {
  readonly old: CachedValue;
  /** The cached values of its unchanged parts, by their new positions. */
  readonly parts: readonly unknown[];
};

export type GraphOptions = {
  formOf(value: object): Form;
  /** Formats a property path, such as `.items[2]`, for use in an error message. */
  pathOf(path: string): string;
  readonly maxLength: number;
};

/**
 * Values that are nested deeper than this are read back once before they are stored. A reader needs about as much stack
 * as a writer, but may have less left, so a value that could be written might overflow it.
 */
const SAFE_DEPTH = 200;
/** The most searches through one container for a part that has moved. This keeps a comparison linear in time. */
const MAX_SEARCHES = 16;
/** Stands for a part that the cached value lacks. It equals no value. */
const MISSING = Symbol('missing');

/**
 * One traversal of the values that are encoded together. It finds the objects that occur twice, and the parts that are
 * plain JSON. Those are usually most of a value, and the native `JSON.stringify` writes them several times faster. It
 * also finds the parts that equal those of a cached value, which need not be written at all.
 */
export class ValueGraph {
  /** The objects that occur more than once. */
  readonly repeated = new Set<object>();
  /** False if JSON keeps all values exactly. */
  needsTags = false;
  /** Whether the text must be read once to know that it can be: it has labels, is deep, or needs a class's `decode`. */
  needsCheck = false;
  /** False if a plain object or an array has a `toJSON`, whose result a cached value could not mirror. */
  isCacheable = true;
  readonly options: GraphOptions;
  /** Each object, and the one in which it occurs first. */
  readonly #holders = new Map<object, object | null>();
  /** The objects whose text has a tag or a cached part. The form is kept if it is not that of a plain object or array. */
  readonly #tagged = new Map<object, Form | null>();
  /** A lower bound of the text's length. */
  #length = 0;
  /** The objects that equal a cached value. */
  readonly #unchanged: object[] = [];
  /** The objects that `Copies` has found unchanged. They are not in `#holders`, unless they occur again. */
  readonly #claimed: object[] = [];
  #kept: Map<object, Kept> | undefined;
  #copies: Copies | undefined;
  #shared: ReadonlySet<object> | undefined;

  constructor(options: GraphOptions) {
    this.options = options;
  }

  /**
   * @param shared objects that are known to occur twice. They have labels, so no cached text fits them
   * @returns whether the value equals the previous one
   * @throws TooLong
   */
  add(value: unknown, previous?: Previous, shared?: ReadonlySet<object>): boolean {
    this.#copies = previous?.copies;
    this.#shared = shared;
    return this.#visit(value, null, 0, previous?.value);
  }

  /** Returns all shared objects if one of them was taken for unchanged. The values then need a new graph. */
  findNewSharing(): ReadonlySet<object> | undefined {
    if (this.#claimed.length === 0 && this.repeated.size === 0) return undefined;
    const claimed = this.#claimed.filter((object) => this.#holders.has(object));
    const isNew = claimed.length > 0 || this.#unchanged.some((object) => this.repeated.has(object));
    return isNew ? new Set([...claimed, ...this.repeated]) : undefined;
  }

  findKept(container: object): Kept | undefined {
    return this.#kept?.get(container);
  }

  /** Returns the form of an object, or null if `JSON.stringify` writes its tagged JSON. */
  formOf(value: object): Form | null {
    const form = this.#tagged.get(value);
    if (form !== undefined) return form ?? plainFormOf(value);
    if (this.#holders.has(value)) return null;
    // A getter has returned a new object, which replaces one that was counted.
    this.#length = 0;
    this.add(value);
    return this.formOf(value);
  }

  /** @throws TooLong if this length exceeds the limit */
  checkLength(length: number): void {
    const { maxLength, pathOf } = this.options;
    if (length > maxLength)
      throw new TooLong(
        `${pathOf('') || 'its state'} has more than ${maxLength} characters when it is encoded`,
      );
  }

  /** Returns whether the value equals `old`, which is a primitive or a cached value. */
  #visit(value: unknown, holder: object | null, depth: number, old?: unknown): boolean {
    this.#length += typeof value === 'string' ? value.length + 2 : 1;
    this.checkLength(this.#length);
    if (!isObject(value)) {
      if (isTagged(value)) this.#markTagged(holder);
      else if (!isJsonPrimitive(value)) this.#requireTags(holder);
      return isCached(old) ? old.shape.type === 'string' && old.parts[0] === value : Object.is(value, old);
    }
    if (this.#holders.has(value)) {
      // A ref is written as its address at each place, so it needs no label.
      if (this.#tagged.get(value)?.type !== 'ref') this.repeated.add(value);
      this.needsCheck = true;
      this.#requireTags(value);
      this.#requireTags(holder);
      return false;
    }
    this.#holders.set(value, holder);
    if (depth > SAFE_DEPTH) this.needsCheck = true;
    const prototype = Object.getPrototypeOf(value);
    if (this.#copies !== undefined && (prototype === Object.prototype || prototype === Array.prototype))
      this.isCacheable &&= typeof (value as Fields).toJSON !== 'function';
    if (isCached(old) && !this.#shared?.has(value)) {
      const isUnchanged = this.#compare(value, prototype, depth, old);
      if (isUnchanged) this.#unchanged.push(value);
      if (isUnchanged !== undefined) return isUnchanged;
    }
    if (prototype === Array.prototype && isDense(value as unknown[])) {
      for (const item of value as unknown[]) this.#visit(item, value, depth + 1);
    } else if (prototype === Object.prototype && !needsForm(value)) {
      this.#visitFields(value, Object.keys(value), value, depth);
    } else this.#visitForm(value, this.#addForm(value), depth);
    return false;
  }

  /** Visits an object, and returns whether it equals the cached value. Undefined if it is yet to be visited. */
  #compare(value: object, prototype: unknown, depth: number, old: CachedValue): boolean | undefined {
    const { shape } = old;
    if (shape.type === 'Date') {
      if (!isDateAt(value, old.parts[0])) return undefined;
      this.needsTags = true;
      return true;
    }
    if (old.shared?.value === value && Object.keys(value).length === 0) {
      this.needsTags = true;
      return true;
    }
    if (prototype === Array.prototype && isDense(value as unknown[])) {
      if (shape.type !== 'Array') return undefined;
      return this.#compareParts(value, value, undefined, depth, old);
    }
    if (prototype === Object.prototype && !needsForm(value)) {
      if (shape.type !== 'fields' || shape.owner !== PLAIN) return undefined;
      return this.#compareParts(value, value, Object.keys(value), depth, old);
    }
    const form = this.#addForm(value);
    if (
      form.type === 'fields' &&
      shape.type === 'fields' &&
      form.owner === shape.owner &&
      isShownAsStored(value, form)
    )
      return this.#compareParts(value, form.fields, form.names, depth, old);
    if (form.type === 'list' && shape.type === (form.kind ?? 'Array'))
      return this.#compareParts(value, form.items, undefined, depth, old);
    if (form.type === 'map' && shape.type === 'Map')
      return this.#compareParts(value, listEntries(form.map), undefined, depth, old);
    this.#visitForm(value, form, depth);
    return form.type === 'text' && 'kind' in shape && form.kind === shape.kind && form.text === old.parts[0];
  }

  /**
   * Visits the parts of a container. A field is compared with the old one of its name. An item is compared with the one
   * that it is a copy of, or else with the one at its place.
   * @param source has the fields with these names, or is the list of items
   */
  #compareParts(
    container: object,
    source: object,
    names: readonly string[] | undefined,
    depth: number,
    old: CachedValue,
  ): boolean {
    const { shape, parts } = old;
    const count = (names ?? (source as unknown[])).length;
    const copied = shape.type === 'fields' ? undefined : this.#copies!.lists.get(old);
    const oldKeys = shape.type === 'fields' ? shape.names : copied?.items;
    /** Undefined while all parts are those of `old`, in their order. */
    let kept: unknown[] | undefined;
    for (let at = 0, next = 0, searches = 0; at < count; at += 1) {
      const name = names?.[at];
      const part = name === undefined ? (source as unknown[])[at] : (source as Fields)[name];
      if (name !== undefined) this.#countName(name, container);
      let from = next;
      if (oldKeys !== undefined && oldKeys[next] !== (name ?? part)) {
        from = searches < MAX_SEARCHES ? oldKeys.indexOf(name ?? part, next) : -1;
        if (from === -1 && searches++ < MAX_SEARCHES) from = oldKeys.indexOf(name ?? part);
        if (from === -1 && name === undefined) from = next;
      }
      const oldPart = from >= 0 && from < parts.length ? parts[from] : MISSING;
      const isClaimed =
        copied !== undefined &&
        isCached(oldPart) &&
        this.#copies!.claim(part, oldPart, copied.starts[from]!, this.#claimed);
      if (isClaimed && oldPart.needsTags) this.needsTags = true;
      const isUnchanged = isClaimed || this.#visit(part, container, depth + 1, oldPart);
      if (kept === undefined && !(isUnchanged && from === at)) kept = parts.slice(0, at);
      kept?.push(isUnchanged ? oldPart : undefined);
      if (from !== -1) next = from + 1;
    }
    if (kept === undefined && count === parts.length) return true;
    kept ??= parts.slice(0, count);
    if (kept.some(isCached)) {
      this.#markTagged(container);
      this.#kept ??= new Map();
      this.#kept.set(container, { old, parts: kept });
    }
    return false;
  }

  #visitFields(fields: object, names: readonly string[], holder: object, depth: number): void {
    for (const name of names) {
      this.#countName(name, holder);
      this.#visit((fields as Fields)[name], holder, depth + 1);
    }
  }

  #countName(name: string, holder: object): void {
    this.#length += name.length + 3;
    if (isTagged(name)) this.#markTagged(holder);
  }

  #addForm(value: object): Form {
    const form = this.options.formOf(value);
    this.#requireTags(value);
    this.#tagged.set(value, form);
    return form;
  }

  #visitForm(value: object, form: Form, depth: number): void {
    if (form.type === 'fields') this.#visitFields(form.fields, form.names, value, depth);
    else if (form.type === 'text') this.#visit(form.text, value, depth);
    else if (form.type === 'list') for (const item of form.items) this.#visit(item, value, depth + 1);
    else if (form.type === 'map') {
      for (const [key, item] of form.map) {
        this.#visit(key, value, depth + 1);
        this.#visit(item, value, depth + 1);
      }
    } else if (form.type === 'wrapper') {
      this.needsCheck = true;
      this.#visit(form.data, value, depth + 1);
    }
  }

  #requireTags(object: object | null): void {
    this.needsTags = true;
    this.#markTagged(object);
  }

  /** Notes that the text of an object has a tag, and so do those of its holders. */
  #markTagged(object: object | null): void {
    for (
      let ancestor = object;
      ancestor !== null && !this.#tagged.has(ancestor);
      ancestor = this.#holders.get(ancestor) ?? null
    )
      this.#tagged.set(ancestor, null);
  }
}

/** Lists the keys and the values of a map in turn. */
function listEntries(map: ReadonlyMap<unknown, unknown>): unknown[] {
  const parts: unknown[] = [];
  for (const [key, value] of map) parts.push(key, value);
  return parts;
}

/** Returns the form of an array without holes, or of a plain object. */
export function plainFormOf(value: object): Form {
  if (Array.isArray(value)) return { type: 'list', kind: undefined, items: value };
  return { type: 'fields', owner: PLAIN, fields: value, names: Object.keys(value) };
}
