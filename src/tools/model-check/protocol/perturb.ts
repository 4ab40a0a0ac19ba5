import type { Prng } from '../../../core/util/prng.ts';

/** The number of values that are kept to replace others, and the number of parts that are searched for them. */
const LIMITS = { known: 200, visited: 5000 };

/** Makes small random changes to copies of values. */
export class Perturber {
  readonly #prng: Prng;
  readonly #known = new Set<unknown>([true, 1, 'other']);

  /** @param examples their strings and numbers replace those of other values */
  constructor(prng: Prng, examples: readonly unknown[]) {
    this.#prng = prng;
    const open = prng.shuffled(examples);
    for (
      let left = LIMITS.visited;
      left > 0 && open.length > 0 && this.#known.size < LIMITS.known;
      left -= 1
    ) {
      const value = open.pop();
      if (typeof value === 'string' || typeof value === 'number') this.#known.add(value);
      else if (Array.isArray(value) || isPlainObject(value)) open.push(...Object.values(value).slice(-20));
    }
  }

  /** Returns a value of the same kind, except that null becomes any other. Instances of other classes stay as they are. */
  perturb(value: unknown): unknown {
    const prng = this.#prng;
    if (value === null || value === undefined) return this.#draw();
    if (typeof value === 'boolean') return !value;
    if (typeof value === 'number') return prng.pick([value + 1, value - 1, -value - 1, 1000 * (value + 1)]);
    if (typeof value === 'string') return String(this.#draw());
    if (Array.isArray(value)) return this.#perturbList(value);
    if (value instanceof Set) return new Set(this.#perturbList([...value]));
    if (value instanceof Map) return new Map(this.#perturbEntries([...value]));
    return isPlainObject(value) ? Object.fromEntries(this.#perturbEntries(Object.entries(value))) : value;
  }

  #perturbList(items: readonly unknown[]): unknown[] {
    const prng = this.#prng;
    const added = () => Array.from({ length: prng.pick([1, 2, 10, 200]) }, () => this.perturb(items[0]));
    if (items.length === 0) return added();
    const index = prng.below(items.length);
    return prng.pick([
      () => items.toSpliced(index, 1),
      () => items.with(index, this.perturb(items[index])),
      () => items.toReversed(),
      () => [...items, items[index]],
      () => [...items, ...added()],
    ])();
  }

  #perturbEntries<Key>(entries: readonly (readonly [Key, unknown])[]): (readonly [Key, unknown])[] {
    const index = this.#prng.below(entries.length + 1);
    const entry = entries[index];
    if (entry === undefined) return [...entries, [this.#draw() as Key, this.perturb(entries[0]?.[1])]];
    return this.#prng.chance(0.2)
      ? entries.toSpliced(index, 1)
      : entries.with(index, [entry[0], this.perturb(entry[1])]);
  }

  #draw(): unknown {
    return this.#prng.pick([...this.#known]);
  }
}

function isPlainObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
