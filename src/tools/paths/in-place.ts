import { listParts, serializeExactly } from './serialize.ts';

/** Each object inside a value, with the parts that it had when it was recorded. */
type Contents = ReadonlyMap<object, readonly unknown[]>;

/**
 * Finds the context fields that steps change in place. Paths share their states, so such a change falsifies the search.
 * Each step is checked by itself, because a later one may undo the change.
 */
export class InPlaceChanges {
  readonly fields = new Set<string>();
  readonly #isIgnored: (field: string) => boolean;
  /** By the value of a field. Most steps leave most fields as they are, so each value is recorded once. */
  readonly #recorded = new Map<object, { readonly field: string; readonly contents: Contents }>();

  constructor(isIgnored: (field: string) => boolean) {
    this.#isIgnored = isIgnored;
  }

  /** Calls a function that takes a step from a state with this context. */
  watch<T>(context: Record<string, unknown>, step: () => T): T {
    const before = { ...context };
    for (const [field, value] of Object.entries(before))
      if (this.#isWatched(field) && isObject(value) && !this.#recorded.has(value))
        this.#recorded.set(value, { field, contents: recordContents(value) });
    const result = step();
    for (const [field, value] of Object.entries({ ...context, ...before })) {
      if (!this.#isWatched(field)) continue;
      const contents = isObject(value) ? this.#recorded.get(value)?.contents : undefined;
      if (!isSame(before[field], context[field]) || hasChanged(contents)) this.fields.add(field);
    }
    return result;
  }

  /** Checks all recorded values again. A step may also reach a value through a variable outside its context. */
  checkAll(): void {
    for (const { field, contents } of this.#recorded.values())
      if (this.#isWatched(field) && hasChanged(contents)) this.fields.add(field);
  }

  #isWatched(field: string): boolean {
    return !this.fields.has(field) && !this.#isIgnored(field);
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function recordContents(root: object): Contents {
  const contents = new Map([[root, listParts(root)]]);
  for (const parts of contents.values())
    for (const part of parts) if (isObject(part) && !contents.has(part)) contents.set(part, listParts(part));
  return contents;
}

function hasChanged(contents: Contents = new Map()): boolean {
  for (const [object, before] of contents) {
    const now = listParts(object);
    if (now.length !== before.length || now.some((part, index) => !isSame(part, before[index]))) return true;
  }
  return false;
}

/** A getter or `toJSON` may return a new object each time. */
function isSame(a: unknown, b: unknown): boolean {
  return Object.is(a, b) || (isObject(a) && serializeExactly(a) === serializeExactly(b));
}
