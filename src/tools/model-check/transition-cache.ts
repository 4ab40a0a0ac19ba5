import { isUsageError, UsageError } from '../../core/util/usage.ts';
import { hashWith } from '../search/digest.ts';
import { type EventOutcome, type Model, rename, type Sent } from './model.ts';
import { enlarge, PairMap } from './tables.ts';

/** Assigns an id to each distinct value, and stores its hash under each symmetry. */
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
    const own = hashWith((digest) => digest.plain(data));
    const cached = this.#ids.get(own.a, own.b);
    if (cached >= 0) return cached;
    const id = this.values.length;
    const index = id * this.width;
    if (index + this.width > this.hashes.length) this.hashes = enlarge(this.hashes, index + this.width);
    for (const [i, names] of this.#symmetries.entries()) {
      const { a, b } =
        i === 0 ? own : hashWith((digest) => digest.plain(data, (text) => rename(names, text)));
      this.hashes.set([a, b], index + 2 * i);
    }
    this.#ids.add(own.a, own.b, id);
    this.values.push(value);
    return id;
  }
}

/** What an event does to an actor. States, events and notes are ids. */
export type CachedTransition = {
  readonly local: number;
  readonly sent: readonly number[];
  /** 0 for none. */
  readonly note: number;
  readonly error: Error | null;
};

/** An event from outside, and the shared state after it. */
type ExternalStep = { readonly event: number; readonly shared: number; readonly isCertain: boolean };

/** The classes of a message in flight, given its receiver's state. See `outcomeOf`. */
export const WAITS = 1;
export const DEAD = 2;
export const RESPONDS = 3;
export const IDLE = 4;

/** Takes the place of a message's id if nothing is left of that message after its response. */
export const NOTHING_LEFT = -1;
const MAX_ACTORS = 14;
/** The number of events that a state's table of outcomes holds before it has to grow. */
const INITIAL_OUTCOME_CAPACITY = 64;

/**
 * Memoizes the functions of a model, on ids instead of values. Each is called only once for each combination of
 * arguments. That saves most calls, because most states of a system are new combinations of known states of its actors.
 */
export class TransitionCache<L, E, S> {
  readonly locals: Interner<L>;
  readonly events: Interner<Sent<E>>;
  readonly shared: Interner<S>;
  /** For each event id, the index of the actor that receives it. */
  readonly receivers: number[] = [];
  /** For each event id, whether the message stays in flight after its delivery, so that it can arrive again. */
  readonly isRepeatable: boolean[] = [];
  readonly #model: Model<L, E, S>;
  readonly #notes: Interner<unknown>;
  readonly #transitions: (readonly CachedTransition[])[] = [];
  readonly #transitionIds = new PairMap();
  /** The results of `outcomeOf`, by the id of the state and then of the event; 0 if not computed yet. */
  readonly #outcomes: Uint8Array[] = [];
  readonly #sharedAfterNote = new PairMap();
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
  initialState(): {
    readonly locals: readonly number[];
    readonly shared: number;
    readonly sent: readonly number[];
  } {
    const { actors, shared: value } = this.#model;
    let shared = this.shared.idOf(value, value);
    const sent: number[] = [];
    const locals = actors.map((name, actor) => {
      const outcome = this.#model.start(name);
      for (const message of outcome.sent) sent.push(this.#eventId(message));
      if (outcome.note !== null)
        shared = this.record(shared, actor, this.#notes.idOf(outcome.note, outcome.note));
      return this.#localId(actor, outcome.local);
    });
    return { locals, shared, sent };
  }

  /**
   * Returns the transitions of an actor for an event: none if it is not enabled, and several if it is nondeterministic.
   */
  transitionsOf(actor: number, local: number, event: number): readonly CachedTransition[] {
    const cached = this.#transitionIds.get(local, event);
    if (cached >= 0) return this.#transitions[cached]!;
    const effects = this.#compute(actor, local, event);
    this.#transitionIds.add(local, event, this.#transitions.length);
    this.#transitions.push(effects);
    return effects;
  }

  #compute(actor: number, local: number, event: number): readonly CachedTransition[] {
    const name = this.#model.actors[actor]!;
    let outcomes: readonly EventOutcome<L, E>[];
    try {
      const { event: content } = this.events.values[event]!;
      outcomes = this.#model.step(name, this.locals.values[local]!, content);
    } catch (error) {
      if (!(error instanceof Error) || isUsageError(error)) throw error;
      return [{ local, sent: [], note: 0, error }];
    }
    return outcomes.map((outcome) => ({
      local: this.#localId(actor, outcome.local),
      sent: outcome.sent.map((message) => this.#eventId(message)),
      note: outcome.note === null ? 0 : this.#notes.idOf(outcome.note, outcome.note),
      error: null,
    }));
  }

  /**
   * Classifies a message in flight. Its delivery would change the receiver (`WAITS`), can never have an effect
   * (`DEAD`), has no effect now (`IDLE`), or only causes responses or leaves a simpler message (`RESPONDS`).
   */
  outcomeOf(local: number, event: number): number {
    const outcomes = this.#outcomes[local];
    const cached = outcomes?.[event];
    if (cached !== undefined && cached !== 0) return cached;
    const outcome = this.#classify(local, event);
    let row = this.#outcomes[local] ?? new Uint8Array(INITIAL_OUTCOME_CAPACITY);
    if (event >= row.length) {
      const grown = new Uint8Array(2 ** Math.ceil(Math.log2(event + 1)));
      grown.set(row);
      row = grown;
    }
    row[event] = outcome;
    this.#outcomes[local] = row;
    return outcome;
  }

  #classify(local: number, event: number): number {
    const { event: content } = this.events.values[event]!;
    if (this.#model.isDead?.(this.locals.values[local]!, content) === true) return DEAD;
    if (!this.isRepeatable[event]) return WAITS;
    const effects = this.transitionsOf(this.receivers[event]!, local, event);
    const settled = effects.filter((effect) => changesNothing(effect, local));
    if (settled.some(({ sent }) => sent.length > 0)) return RESPONDS;
    if (settled.length < effects.length) return WAITS;
    return this.remainderOf(local, event) === event ? IDLE : RESPONDS;
  }

  /** What is left of a message after its response: see `Model.remainder`. */
  remainderOf(local: number, event: number): number {
    if (this.#model.remainder === undefined) return event;
    const cached = this.#remainders.get(local, event);
    if (cached >= 0) return cached + NOTHING_LEFT;
    const { to, event: content } = this.events.values[event]!;
    const rest = this.#model.remainder(this.locals.values[local]!, content);
    const id = rest === null ? NOTHING_LEFT : this.#eventId({ to, event: rest });
    this.#remainders.add(local, event, id - NOTHING_LEFT);
    return id;
  }

  /** The shared state after something has happened at an actor. */
  record(shared: number, actor: number, note: number): number {
    const noteKey = note * MAX_ACTORS + actor;
    const cached = this.#sharedAfterNote.get(shared, noteKey);
    if (cached >= 0) return cached;
    const name = this.#model.actors[actor]!;
    const value = this.#model.record(this.shared.values[shared]!, name, this.#notes.values[note]);
    const id = this.shared.idOf(value, value);
    this.#sharedAfterNote.add(shared, noteKey, id);
    return id;
  }

  timeoutsOf(actor: number, local: number): readonly number[] {
    const to = this.#model.actors[actor]!;
    this.#timeouts[local] ??= this.#model
      .timeouts(to, this.locals.values[local]!)
      .map((event) => this.#eventId({ to, event }));
    return this.#timeouts[local]!;
  }

  externalEventsOf(shared: number): readonly ExternalStep[] {
    this.#externalEvents[shared] ??= this.#model
      .externalEvents(this.shared.values[shared]!)
      .map(({ to, event, shared: after, isCertain = false }) => ({
        event: this.#eventId({ to, event }),
        shared: this.shared.idOf(after, after),
        isCertain,
      }));
    return this.#externalEvents[shared];
  }

  #localId(actor: number, local: L): number {
    return this.locals.idOf(local, [this.#model.actors[actor], this.#model.view(local)]);
  }

  #eventId(sent: Sent<E>): number {
    const id = this.events.idOf(sent, [sent.to, sent.event]);
    this.receivers[id] ??= this.#model.actors.indexOf(sent.to);
    this.isRepeatable[id] ??= this.#model.isRepeatable(sent.event);
    return id;
  }
}

/** Whether a transition changes no state. It may still send responses. */
export function changesNothing({ local, note, error }: CachedTransition, before: number): boolean {
  return local === before && note === 0 && error === null;
}
