import { UsageError } from '../../util/usage.ts';
import { HEADER, MAX_MESSAGES } from './answers.ts';
import type { Effects } from './effects.ts';
import type { Model, Property, Sent, World } from './model.ts';
import type { Found } from './result.ts';
import { PairMap } from './tables.ts';

/** Threads exchange the goals that they have not reached as the bits of one integer. */
const MAX_GOALS = 31;

/**
 * Checks the properties of a model in the records of a search. Most properties do not read the messages. So most records need no
 * check: their actors and shared state were seen together before.
 */
export class PropertyChecker<L, E, S> {
  readonly #names: readonly string[];
  readonly #effects: Effects<L, E, S>;
  readonly #seen = new PairMap();
  readonly #always: readonly Property<L, S, E>[];
  /** What some state should satisfy: the properties of the kind `sometimes`, and the witnesses of the others. */
  readonly #goals: readonly Property<L, S, E>[];
  /** The goals that have held in no state so far: a bit for each. */
  neverHeld: number;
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
    if (this.#goals.length > MAX_GOALS) {
      throw new UsageError(
        `a check takes at most ${MAX_GOALS} witnesses and properties of the kind "sometimes", not ${this.#goals.length}`,
        'divide them among several checks',
      );
    }
    this.neverHeld = 2 ** this.#goals.length - 1;
  }

  /** The names of the properties to which these goals belong. */
  namesOf(bits: number): Pick<Found, 'never' | 'unexercised'> {
    const missed = this.#goals.filter((_, i) => ((bits >>> i) & 1) === 1);
    return {
      never: missed.filter(({ kind }) => kind === 'sometimes').map(({ name }) => name),
      unexercised: missed.filter(({ kind }) => kind !== 'sometimes').map(({ name }) => name),
    };
  }

  /** The property that does not hold in this record; null if all do. */
  brokenIn(block: Int32Array, at: number): string | null {
    if (!this.#isNew(block, at)) return null;
    const world = this.worldOf(block, at);
    for (let i = 0; this.neverHeld >>> i > 0; i += 1) {
      if (((this.neverHeld >>> i) & 1) === 1 && this.#goals[i]?.holds(world) === true)
        this.neverHeld &= ~(1 << i);
    }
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
