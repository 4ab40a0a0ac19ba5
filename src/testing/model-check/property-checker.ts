import type { Effects } from './effects.ts';
import type { Model, Property, World } from './model.ts';
import type { Found } from './result.ts';
import type { StateRecord } from './state-record.ts';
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
  brokenIn(record: StateRecord): string | null {
    if (!this.#isNew(record)) return null;
    const world = this.worldOf(record);
    this.#goals = this.#goals.filter(({ holds }) => !holds(world));
    return this.#always.find(({ holds }) => !holds(world))?.name ?? null;
  }

  /** The property that a record breaks which is known to break one. */
  firstBroken(record: StateRecord): string {
    const world = this.worldOf(record);
    return this.#always.find(({ holds }) => !holds(world))?.name ?? 'a property';
  }

  #isNew(record: StateRecord): boolean {
    if (this.#readsMessages) return true;
    const { shared, locals } = this.#effects;
    const sharedRow = record.sharedState * shared.width;
    let a = shared.hashes[sharedRow]!;
    let b = shared.hashes[sharedRow + 1]!;
    for (let actor = 0; actor < record.actorCount; actor += 1) {
      const row = record.actorState(actor) * locals.width;
      a = (a + locals.hashes[row]!) | 0;
      b = (b + locals.hashes[row + 1]!) | 0;
    }
    if (this.#seen.get(a, b) >= 0) return false;
    this.#seen.add(a, b, 0);
    return true;
  }

  worldOf(record: StateRecord): World<L, S, E> {
    const { locals, shared, events } = this.#effects;
    const ids = record.copyMessages();
    const actors: { [name: string]: L } = {};
    for (const [index, name] of this.#names.entries()) {
      actors[name] = locals.values[record.actorState(index)]!;
    }
    const read = () => {
      this.#readsMessages = true;
      return Array.from(ids, (id) => events.values[id]!);
    };
    return {
      actors,
      shared: shared.values[record.sharedState]!,
      get messages() {
        return read();
      },
    };
  }
}
