import { isUsageError, UsageError } from '../../util/usage.ts';
import { digest } from './digest.ts';
import type { Model, Outcome, Sent } from './model.ts';
import { PairMap } from './tables.ts';

/** Values with an id each, and their hashes under each symmetry. */
class Interner<T> {
  readonly values: T[] = [];
  /** Two words for each symmetry of each value. */
  hashes = new Int32Array(1 << 12);
  /** The number of words of each value. */
  readonly width: number;
  readonly #ids = new PairMap();
  readonly #symmetries: Model['symmetries'];

  constructor(symmetries: Model['symmetries']) {
    this.#symmetries = symmetries;
    this.width = symmetries.length * 2;
  }

  /** @param data what identifies the value */
  idOf(value: T, data: unknown): number {
    const id = this.values.length;
    const index = id * this.width;
    if (index + this.width > this.hashes.length) {
      const more = new Int32Array(this.hashes.length * 2);
      more.set(this.hashes);
      this.hashes = more;
    }
    const { hashes } = this;
    digest(data, null, hashes, index);
    const known = this.#ids.get(hashes[index]!, hashes[index + 1]!);
    if (known >= 0) return known;
    for (const [i, names] of this.#symmetries.entries())
      if (i > 0) digest(data, names, hashes, index + 2 * i);
    this.#ids.add(hashes[index]!, hashes[index + 1]!, id);
    this.values.push(value);
    return id;
  }
}

/** What an event does to an actor. States, events and notes are ids. */
export type Effect = {
  readonly local: number;
  readonly sent: readonly number[];
  /** 0 for none. */
  readonly note: number;
  readonly error: Error | null;
};

/** An event from outside, and the shared state after it. */
type ExternalStep = { readonly event: number; readonly shared: number; readonly isCertain: boolean };

/** What becomes of a message in flight at an actor in a certain state: see `outcomeOf`. */
export const WAITS = 1;
export const DEAD = 2;
export const RESPONDS = 3;
export const IDLE = 4;

/** Instead of the id of a message of which nothing is left. */
export const NOTHING_LEFT = -1;
const MAX_ACTORS = 14;
/** How many events a state's table of outcomes holds at first. */
const OUTCOMES = 64;

/**
 * The functions of a model, on ids instead of values. Each is called once for each combination of arguments: most states of a
 * system are new combinations of known states of its actors.
 */
export class Effects<L, E, S> {
  readonly locals: Interner<L>;
  readonly events: Interner<Sent<E>>;
  readonly shared: Interner<S>;
  /** The place of the actor that gets an event, by the event's id. */
  readonly receivers: number[] = [];
  /** Whether an event, by its id, stays in flight when it is delivered. */
  readonly kept: boolean[] = [];
  readonly #model: Model<L, E, S>;
  readonly #notes: Interner<unknown>;
  readonly #effects: (readonly Effect[])[] = [];
  readonly #effectsOf = new PairMap();
  /** By the state's id, and then by the event's; 0 for unknown ones. */
  readonly #outcomes: Uint8Array[] = [];
  readonly #recorded = new PairMap();
  readonly #remainders = new PairMap();
  readonly #timeouts: (readonly number[])[] = [];
  readonly #externalEvents: (readonly ExternalStep[])[] = [];

  constructor(model: Model<L, E, S>, symmetries: Model['symmetries']) {
    if (model.actors.length > MAX_ACTORS) {
      throw new UsageError(
        `a check takes at most ${MAX_ACTORS} actors, and not ${model.actors.length}`,
        'check a smaller system: most bugs show with two to five actors',
      );
    }
    this.#model = model;
    this.locals = new Interner(symmetries);
    this.events = new Interner(symmetries);
    this.shared = new Interner(symmetries);
    this.#notes = new Interner(symmetries.slice(0, 1));
    this.#notes.idOf(null, null);
  }

  /** The first states, and the messages that the actors send at once. */
  first(): { readonly locals: readonly number[]; readonly shared: number; readonly sent: readonly number[] } {
    const { actors, shared: value } = this.#model;
    let shared = this.shared.idOf(value, value);
    const sent: number[] = [];
    const locals = actors.map((name, actor) => {
      const outcome = this.#model.start(name);
      for (const one of outcome.sent) sent.push(this.#eventId(one));
      if (outcome.note !== null)
        shared = this.record(shared, actor, this.#notes.idOf(outcome.note, outcome.note));
      return this.#localId(actor, outcome.local);
    });
    return { locals, shared, sent };
  }

  /** What an event leads to: nothing if it cannot happen now, several effects if chance decides. */
  of(actor: number, local: number, event: number): readonly Effect[] {
    const known = this.#effectsOf.get(local, event);
    if (known >= 0) return this.#effects[known]!;
    const effects = this.#compute(actor, local, event);
    this.#effectsOf.add(local, event, this.#effects.length);
    this.#effects.push(effects);
    return effects;
  }

  #compute(actor: number, local: number, event: number): readonly Effect[] {
    const name = this.#model.actors[actor]!;
    let outcomes: readonly Outcome<L, E>[];
    try {
      const { event: content } = this.events.values[event]!;
      outcomes = this.#model.step(name, this.locals.values[local]!, content);
    } catch (error) {
      if (!(error instanceof Error) || isUsageError(error)) throw error;
      return [{ local, sent: [], note: 0, error }];
    }
    return outcomes.map((outcome) => ({
      local: this.#localId(actor, outcome.local),
      sent: outcome.sent.map((one) => this.#eventId(one)),
      note: outcome.note === null ? 0 : this.#notes.idOf(outcome.note, outcome.note),
      error: null,
    }));
  }

  /**
   * What becomes of a message in flight: it waits for its delivery (WAITS), can never have an effect (DEAD), changes nothing now
   * (IDLE), or changes nothing but has responses or leaves something simpler (RESPONDS).
   */
  outcomeOf(local: number, event: number): number {
    const outcomes = this.#outcomes[local];
    const known = outcomes?.[event];
    if (known !== undefined && known !== 0) return known;
    const outcome = this.#classify(local, event);
    let row = this.#outcomes[local] ?? new Uint8Array(OUTCOMES);
    if (event >= row.length) {
      const more = new Uint8Array(2 ** Math.ceil(Math.log2(event + 1)));
      more.set(row);
      row = more;
    }
    row[event] = outcome;
    this.#outcomes[local] = row;
    return outcome;
  }

  #classify(local: number, event: number): number {
    const { event: content } = this.events.values[event]!;
    if (this.#model.isDead?.(this.locals.values[local]!, content) === true) return DEAD;
    if (!this.kept[event]) return WAITS;
    const effects = this.of(this.receivers[event]!, local, event);
    const settled = effects.filter((effect) => isSettled(effect, local));
    if (settled.some(({ sent }) => sent.length > 0)) return RESPONDS;
    if (settled.length < effects.length) return WAITS;
    return this.remainderOf(local, event) === event ? IDLE : RESPONDS;
  }

  /** What is left of a message after its response: see `Model.remainder`. */
  remainderOf(local: number, event: number): number {
    if (this.#model.remainder === undefined) return event;
    const known = this.#remainders.get(local, event);
    if (known >= 0) return known + NOTHING_LEFT;
    const { to, event: content } = this.events.values[event]!;
    const rest = this.#model.remainder(this.locals.values[local]!, content);
    const id = rest === null ? NOTHING_LEFT : this.#eventId({ to, event: rest });
    this.#remainders.add(local, event, id - NOTHING_LEFT);
    return id;
  }

  /** The shared state after something has happened at an actor. */
  record(shared: number, actor: number, note: number): number {
    const by = note * MAX_ACTORS + actor;
    const known = this.#recorded.get(shared, by);
    if (known >= 0) return known;
    const name = this.#model.actors[actor]!;
    const value = this.#model.record(this.shared.values[shared]!, name, this.#notes.values[note]);
    const id = this.shared.idOf(value, value);
    this.#recorded.add(shared, by, id);
    return id;
  }

  timeoutsOf(actor: number, local: number): readonly number[] {
    const to = this.#model.actors[actor]!;
    this.#timeouts[local] ??= this.#model
      .timeouts(to, this.locals.values[local]!)
      .map((event) => this.#eventId({ to, event }));
    return this.#timeouts[local] as readonly number[];
  }

  externalEventsOf(shared: number): readonly ExternalStep[] {
    const known = this.#externalEvents[shared];
    if (known !== undefined) return known;
    const found = this.#model
      .externalEvents(this.shared.values[shared]!)
      .map(({ to, event, shared: after, isCertain = false }) => ({
        event: this.#eventId({ to, event }),
        shared: this.shared.idOf(after, after),
        isCertain,
      }));
    this.#externalEvents[shared] = found;
    return found;
  }

  #localId(actor: number, local: L): number {
    return this.locals.idOf(local, [this.#model.actors[actor], this.#model.view(local)]);
  }

  #eventId(sent: Sent<E>): number {
    const id = this.events.idOf(sent, [sent.to, sent.event]);
    this.receivers[id] ??= this.#model.actors.indexOf(sent.to);
    this.kept[id] ??= this.#model.isRepeatable(sent.event);
    return id;
  }
}

/** Whether nothing follows from the effect but responses. */
export function isSettled({ local, note, error }: Effect, before: number): boolean {
  return local === before && note === 0 && error === null;
}
