import { isObject } from '../../../core/util/index.ts';
import { type CachedValue, isCached } from './cached-value.ts';
import { PLAIN } from './tagged-json.ts';
import { type Fields, isDateAt, isDense, needsForm } from './value-forms.ts';

/** What the encoder knows of the previous version of a value. */
export type Previous = { readonly value: CachedValue | undefined; readonly copies: Copies };

/** The items that a reader has put into a list, and for each the position of its first object in `Copies.objects`. */
export type CopiedList = { readonly items: readonly unknown[]; readonly starts: readonly number[] };

/**
 * The objects that a reader has made from a cached value for one step. They show where an item of a list was before it
 * moved. They are also known to be distinct, so an item that the step has left alone needs no search for shared objects.
 */
export class Copies {
  /** Each object follows its parts. It is replaced with null once it is claimed. */
  readonly objects: (object | null)[] = [];
  /** Only long lists are noted. */
  readonly lists = new Map<CachedValue, CopiedList>();
  #next = 0;

  /**
   * Reports whether a value is still the very copy that begins at `start`, and is unchanged. This succeeds only once for
   * each object. It fails for anything but JSON, dates and Temporal values, which the caller must then compare itself.
   * @param claimed gets the objects of the value
   */
  claim(value: unknown, cached: CachedValue, start: number, claimed: object[]): boolean {
    this.#next = start;
    if (!this.#isIntact(value, cached)) return false;
    for (let at = start; at < this.#next; at += 1) {
      claimed.push(this.objects[at]!);
      this.objects[at] = null;
    }
    return true;
  }

  #isIntact(value: unknown, { shape, parts }: CachedValue): boolean {
    if (!isObject(value)) return shape.type === 'string' && value === parts[0];
    if (shape.type === 'Date') return this.objects[this.#next++] === value && isDateAt(value, parts[0]);
    if (shape.type === 'Temporal')
      return this.objects[this.#next++] === value && Object.keys(value).length === 0;
    const prototype = Object.getPrototypeOf(value);
    if (shape.type === 'fields') {
      if (shape.owner !== PLAIN || prototype !== Object.prototype) return false;
      const { names } = shape;
      let at = 0;
      for (const name in value) {
        if (name !== names[at] || !this.#isIntactPart((value as Fields)[name], parts[at])) return false;
        at += 1;
      }
      if (at !== names.length || needsForm(value)) return false;
    } else {
      const items = value as unknown[];
      if (shape.type !== 'Array' || prototype !== Array.prototype) return false;
      if (items.length !== parts.length || !isDense(items)) return false;
      for (let at = 0; at < parts.length; at += 1)
        if (!this.#isIntactPart(items[at], parts[at])) return false;
    }
    return this.objects[this.#next++] === value && typeof (value as Fields).toJSON !== 'function';
  }

  #isIntactPart(value: unknown, part: unknown): boolean {
    return isCached(part) ? this.#isIntact(value, part) : Object.is(value, part);
  }
}
