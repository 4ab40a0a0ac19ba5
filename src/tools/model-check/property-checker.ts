import type { Model, Property, World } from './model.ts';
import type { Found } from './result.ts';
import type { StateRecord } from './state-record.ts';
import { PairMap } from './tables.ts';
import type { TransitionCache } from './transition-cache.ts';

/**
 * Checks the properties of a model in the records of a search. As long as no property reads the messages, a record that
 * differs from an earlier one only in its messages needs no check. That is true of most records.
 */
export class PropertyChecker<L, E, S> {
  readonly #names: readonly string[];
  readonly #transitions: TransitionCache<L, E, S>;
  readonly #seen = new PairMap();
  readonly #always: readonly Property<L, S, E>[];
  /** The `sometimes` properties, and the witnesses of the others, that no state has satisfied yet. */
  #goals: readonly Property<L, S, E>[];
  /** Whether a property has ever read the messages. */
  #readsMessages = false;

  constructor({ actors, properties }: Model<L, E, S>, transitions: TransitionCache<L, E, S>) {
    this.#names = actors;
    this.#transitions = transitions;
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
  findViolation(record: StateRecord): string | null {
    if (!this.#isNew(record)) return null;
    const world = this.worldOf(record);
    this.#goals = this.#goals.filter(({ holds }) => !holds(world));
    return this.findBroken(world);
  }

  findBroken(world: World<L, S, E>): string | null {
    return this.#always.find(({ holds }) => !holds(world))?.name ?? null;
  }

  #isNew(record: StateRecord): boolean {
    if (this.#readsMessages) return true;
    const { shared, locals } = this.#transitions;
    const sharedRow = record.sharedState * shared.width;
    let a = shared.hashes[sharedRow]!;
    let b = shared.hashes[sharedRow + 1]!;
    for (let actor = 0; actor < record.actorCount; actor += 1) {
      const row = record.actorState(actor) * locals.width;
      a = (a + locals.hashes[row]!) | 0;
      b = (b + locals.hashes[row + 1]!) | 0;
    }
    return this.#seen.addNew(a, b);
  }

  worldOf(record: StateRecord): World<L, S, E> {
    const { locals, shared, events } = this.#transitions;
    const ids = record.copyMessages();
    const actors: { [name: string]: L } = {};
    for (const [index, name] of this.#names.entries())
      actors[name] = locals.values[record.actorState(index)]!;
    const readMessages = () => {
      this.#readsMessages = true;
      return Array.from(ids, (id) => events.values[id]!);
    };
    return {
      actors,
      shared: shared.values[record.sharedState]!,
      get messages() {
        return readMessages();
      },
    };
  }
}
