import type { Effects } from './effects.ts';
import type { Model, Property, Sent, World } from './model.ts';
import { HEADER, MAX_MESSAGES } from './responses.ts';
import type { Found } from './result.ts';
import { PairMap } from './tables.ts';

/**
 * Checks the properties of a model in the records of a search. Most properties do not read the messages. So most records need no
 * check: their actors and shared state were seen together before.
 */
export class PropertyChecker<L, E, S> {
  readonly #names: readonly string[];
  readonly #effects: Effects<L, E, S>;
  readonly #seen = new PairMap();
  readonly #always: readonly Property<L, S, E>[];
  /** The `sometimes` properties, and the witnesses of the others, that no state has satisfied yet. */
  #goals: readonly Property<L, S, E>[];
  /** Whether a property has ever read the messages. */
  #readsMessages = false;

  constructor({ actors, properties }: Model<L, E, S>, effects: Effects<L, E, S>) {
    this.#names = actors;
    this.#effects = effects;
    this.#always = properties.filter(({ kind }) => kind === 'always');
    this.#goals = properties.flatMap((property) => {
      if (property.kind === 'sometimes') return [property];
      return property.witness === undefined ? [] : [{ ...property, holds: property.witness.holds }];
    });
  }

  /** The names of the properties whose goals were not reached. */
  listMissed(): Pick<Found, 'never' | 'unexercised'> {
    return {
      never: this.#goals.filter(({ kind }) => kind === 'sometimes').map(({ name }) => name),
      unexercised: this.#goals.filter(({ kind }) => kind !== 'sometimes').map(({ name }) => name),
    };
  }

  /** The property that does not hold in this record; null if all do. */
  brokenIn(block: Int32Array, at: number): string | null {
    if (!this.#isNew(block, at)) return null;
    const world = this.worldOf(block, at);
    this.#goals = this.#goals.filter(({ holds }) => !holds(world));
    return this.#always.find(({ holds }) => !holds(world))?.name ?? null;
  }

  /** The property that a record breaks which is known to break one. */
  firstBroken(record: Int32Array): string {
    const world = this.worldOf(record, 0);
    return this.#always.find(({ holds }) => !holds(world))?.name ?? 'a property';
  }

  #isNew(block: Int32Array, at: number): boolean {
    if (this.#readsMessages) return true;
    const { shared, locals } = this.#effects;
    const last = at + HEADER + this.#names.length;
    let a = 0;
    let b = 0;
    for (let i = at + HEADER; i <= last; i += 1) {
      const { hashes, width } = i === last ? shared : locals;
      const from = (block[i] as number) * width;
      a = (a + (hashes[from] as number)) | 0;
      b = (b + (hashes[from + 1] as number)) | 0;
    }
    if (this.#seen.get(a, b) >= 0) return false;
    this.#seen.add(a, b, 0);
    return true;
  }

  worldOf(block: Int32Array, at: number): World<L, S, E> {
    const { locals, shared, events } = this.#effects;
    const first = at + HEADER + this.#names.length + 1;
    const ids = block.slice(first, first + ((block[at] as number) & MAX_MESSAGES));
    const actors: { [name: string]: L } = {};
    for (const [index, name] of this.#names.entries()) {
      actors[name] = locals.values[block[at + HEADER + index] as number] as L;
    }
    const read = () => {
      this.#readsMessages = true;
      return Array.from(ids, (id) => events.values[id] as Sent<E>);
    };
    return {
      actors,
      shared: shared.values[block[first - 1] as number] as S,
      get messages() {
        return read();
      },
    };
  }
}
