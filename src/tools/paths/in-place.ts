import { isObject } from '../../core/util/containers.ts';
import { listState, recordParts } from '../search/parts.ts';

/**
 * Finds the context fields that steps change in place. Paths share their states, so such a change falsifies the search.
 * Each step is checked by itself, because a later one may undo the change.
 */
export class InPlaceChanges {
  readonly fields = new Set<string>();
  readonly #isIgnored: (field: string) => boolean;
  /** By the value of a field. Most steps leave most fields as they are, so each value is recorded once. */
  readonly #recorded = new Map<unknown, { readonly field: string; hasChanged(): boolean }>();

  constructor(isIgnored: (field: string) => boolean) {
    this.#isIgnored = isIgnored;
  }

  /** Calls a function that takes a step from a state in which the machine and its children have these contexts. */
  watch<T>(contexts: readonly Record<string, unknown>[], step: () => T): T {
    const copies = contexts.map((context) => ({ ...context }));
    for (const [field, value] of copies.flatMap(Object.entries))
      if (this.#isWatched(field) && isObject(value) && !this.#recorded.has(value))
        this.#recorded.set(value, { field, ...recordParts(value, listState) });
    const result = step();
    for (const [index, context] of contexts.entries())
      for (const field of Object.keys({ ...context, ...copies[index] })) {
        const value = copies[index]![field];
        // A getter may return a new object each time.
        const isReplaced = !Object.is(value, context[field]) && Object.is(context[field], context[field]);
        if (this.#isWatched(field) && (isReplaced || this.#recorded.get(value)?.hasChanged()))
          this.fields.add(field);
      }
    return result;
  }

  /** Checks all recorded values again. A step may also reach a value through a variable outside its context. */
  checkAll(): void {
    for (const { field, hasChanged } of this.#recorded.values())
      if (this.#isWatched(field) && hasChanged()) this.fields.add(field);
  }

  #isWatched(field: string): boolean {
    return !this.fields.has(field) && !this.#isIgnored(field);
  }
}
