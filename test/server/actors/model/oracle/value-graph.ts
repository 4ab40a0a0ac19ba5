import { isObject } from '../../../../../src/core/util/containers.ts';
import { isRejection } from '../../../../../src/server/actors/model/error-fields.ts';
import { isTagged, PLAIN } from '../../../../../src/server/actors/model/tagged-json.ts';
import {
  type Fields,
  type Form,
  isDense,
  isJsonPrimitive,
} from '../../../../../src/server/actors/model/value-forms.ts';

/** Thrown when a value cannot be stored. The message identifies the value and gives the reason. */
export class Unstorable extends Error {}

/** Thrown as soon as the encoding of a value is known to exceed its limit. */
export class TooLong extends Unstorable {}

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

/**
 * One traversal of the values that are encoded together. It finds the objects that occur twice, and the parts that are
 * plain JSON. Those are usually most of a value, and the native `JSON.stringify` writes them several times faster.
 */
export class ValueGraph {
  /** The objects that occur more than once. */
  readonly repeated = new Set<object>();
  /** False if JSON keeps all values exactly. */
  needsTags = false;
  /** Whether the text must be read once to know that it can be: it has labels, is deep, or needs a class's `decode`. */
  needsCheck = false;
  readonly options: GraphOptions;
  /** Each object, and the one in which it occurs first. */
  readonly #holders = new Map<object, object | null>();
  /** The objects whose text has a tag. The form is kept if it is not that of a plain object or array. */
  readonly #tagged = new Map<object, Form | null>();
  /** A lower bound of the text's length. */
  #length = 0;

  constructor(options: GraphOptions) {
    this.options = options;
  }

  /** @throws TooLong */
  add(value: unknown): void {
    this.#visit(value, null, 0);
  }

  /** Returns the form of an object, or null if `JSON.stringify` writes its tagged JSON. */
  formOf(value: object): Form | null {
    const form = this.#tagged.get(value);
    if (form !== undefined) return form ?? plainFormOf(value);
    if (this.#holders.has(value)) return null;
    // A getter has returned a new object.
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

  #visit(value: unknown, holder: object | null, depth: number): void {
    this.#length += typeof value === 'string' ? value.length + 2 : 1;
    this.checkLength(this.#length);
    if (!isObject(value)) {
      if (isTagged(value)) this.#markTagged(holder);
      else if (!isJsonPrimitive(value)) this.#requireTags(holder);
      return;
    }
    if (this.#holders.has(value)) {
      // A ref is written as its address at each place, so it needs no label.
      if (this.#tagged.get(value)?.type !== 'ref') this.repeated.add(value);
      this.needsCheck = true;
      this.#requireTags(value);
      this.#requireTags(holder);
      return;
    }
    this.#holders.set(value, holder);
    if (depth > SAFE_DEPTH) this.needsCheck = true;
    const prototype = Object.getPrototypeOf(value);
    if (prototype === Array.prototype && isDense(value as unknown[])) {
      for (const item of value as unknown[]) this.#visit(item, value, depth + 1);
    } else if (prototype === Object.prototype && !needsForm(value)) {
      this.#visitFields(value, Object.keys(value), value, depth);
    } else this.#visitForm(value, depth);
  }

  #visitFields(fields: object, names: readonly string[], holder: object, depth: number): void {
    for (const name of names) {
      this.#length += name.length + 3;
      if (isTagged(name)) this.#markTagged(holder);
      this.#visit((fields as Fields)[name], holder, depth + 1);
    }
  }

  #visitForm(value: object, depth: number): void {
    const form = this.options.formOf(value);
    this.#requireTags(value);
    this.#tagged.set(value, form);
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

/**
 * Reports whether an object only looks plain, as a rejection or a ref does. A ref to another actor has the prototype of
 * a plain object, but a symbol as a key.
 */
function needsForm(value: object): boolean {
  return Object.getOwnPropertySymbols(value).length > 0 || isRejection(value);
}

/** Returns the form of an array without holes, or of a plain object. */
export function plainFormOf(value: object): Form {
  if (Array.isArray(value)) return { type: 'list', kind: undefined, items: value };
  return { type: 'fields', owner: PLAIN, fields: value, names: Object.keys(value) };
}
