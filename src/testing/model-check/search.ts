import { isMemoryNearlyFull, residentBytes } from '../../host/memory.ts';
import { DEAD, type Effect, Effects, IDLE, isSettled, RESPONDS, WAITS } from './effects.ts';
import { Fingerprint } from './fingerprint.ts';
import { Frontier, Origins } from './frontier.ts';
import type { Model } from './model.ts';
import { PropertyChecker } from './property-checker.ts';
import { type ImmediateResponse, MAX_RESPONSES, Responder } from './responses.ts';
import type { Found, Progress, SearchOptions, TraceStep, Violation } from './result.ts';
import { StateRecord } from './state-record.ts';
import { ALL_AWAKE, notesAfter, States, TOUCHED } from './states.ts';

/**
 * Explores every state that a system can reach, breadth first, so a violation is found with a shortest trace.
 *
 * A state is a `StateRecord`: the ids of the actors' states, of the shared state, and of the messages in flight. What an
 * event does to an actor is computed once and remembered, because few of the actors' own states are new, even if most
 * combinations are. A visited state is kept as a fingerprint of 64 bits: the sum of its parts' hashes, so a step only
 * subtracts and adds what it has changed.
 *
 * A message is lost when nothing ever delivers it. So a lost message needs no state of its own, and a delivery without any effect
 * leads nowhere new.
 */

const MAX_OUTCOMES = 8;
const PROGRESS_EVERY = 1 << 11;

export class Search<L, E, S> {
  readonly #options: SearchOptions;
  /** For each symmetry, the place of each actor after the exchange of names. */
  readonly #places: readonly (readonly number[])[];
  readonly #effects: Effects<L, E, S>;
  readonly #visited = new States();
  readonly #checker: PropertyChecker<L, E, S>;
  #next = new Frontier();
  readonly #origins = new Origins();
  #steps = 0;
  #depth = 0;
  /** The record whose steps are taken now, and its fingerprint under each symmetry. */
  #current: StateRecord;
  readonly #sums: Fingerprint;
  /** The record after the step that is taken now, and its fingerprints. */
  readonly #successor: StateRecord;
  readonly #sumsAfter: Fingerprint;
  readonly #responder: Responder;
  /** The step to repeat for a trace, and the record after it; -1 during the search. */
  #wanted = -1;
  #repeated: Taken | null = null;
  #failure: { readonly steps: readonly number[] } | null = null;
  #isCut = false;
  /** How many states have no more steps to take. That is also the number of the current state. */
  #expanded = 0;

  constructor(model: Model<L, E, S>, options: SearchOptions = {}) {
    const { actors } = model;
    const symmetries = options.symmetry === false ? model.symmetries.slice(0, 1) : model.symmetries;
    this.#options = options;
    this.#current = new StateRecord(actors.length);
    this.#successor = new StateRecord(actors.length);
    this.#places = symmetries.map((names) =>
      actors.map((actor) => actors.indexOf(names.get(actor) ?? actor)),
    );
    this.#effects = new Effects(model, symmetries);
    this.#responder = new Responder(this.#effects as never);
    this.#sums = new Fingerprint(symmetries.length);
    this.#sumsAfter = new Fingerprint(symmetries.length);
    this.#checker = new PropertyChecker(model, this.#effects);
  }

  run(): Found<L, S, E> {
    const first = this.#begin();
    while (this.#expanded < this.#visited.size && this.#failure === null && !this.#isCut) {
      const before = this.#visited.size;
      const level = this.#next;
      this.#next = new Frontier();
      this.#expandAll(level);
      if (this.#visited.size > before) this.#depth += 1;
    }
    const progress = this.#progress();
    return {
      ...progress,
      complete: this.#failure === null && progress.open === 0,
      violation: this.#failure && this.#trace(first, this.#failure.steps),
      ...this.#checker.listMissed(),
    };
  }

  /** Takes all steps from the states of one depth. */
  #expandAll(level: Frontier): void {
    const { maxStates = Number.POSITIVE_INFINITY, onProgress } = this.#options;
    for (let part = level.shift(); part !== null; part = level.shift()) {
      for (let offset = 0; offset < part.end; offset += this.#current.length) {
        this.#expand(this.#current.open(part.block, offset));
        this.#expanded += 1;
        this.#isCut = this.#visited.size >= maxStates;
        if (this.#expanded % PROGRESS_EVERY === 0)
          this.#isCut ||= onProgress?.(this.#progress()) === true || isMemoryNearlyFull();
        if (this.#isCut || this.#failure !== null) return;
      }
    }
  }

  #progress(): Progress {
    const states = this.#visited.size;
    return {
      states,
      steps: this.#steps,
      depth: this.#depth,
      open: states - this.#expanded,
      bytes: residentBytes(),
    };
  }

  /** Adds the first state. @returns its record, and the responses to the first messages */
  #begin(): Settled {
    const { locals, shared, sent } = this.#effects.first();
    const record = this.#beginSuccessor(sent.length);
    for (const [actor, local] of locals.entries()) record.setActorState(actor, local);
    record.sharedState = shared;
    const responses: ImmediateResponse[] = [];
    this.#responder.log = responses;
    this.#responder.send(record, sent);
    this.#responder.settle(record, -1, this.#sums);
    this.#responder.log = null;
    this.#computeFingerprints(record);
    record.finish(this.#sums.least());
    this.#visited.visit(this.#sums.words, record.symmetry, ALL_AWAKE);
    this.#origins.add(0, 0);
    if (this.#checker.brokenIn(record) !== null) this.#failure = { steps: [] };
    this.#next.keep(record.length);
    return { record: record.copy(), responses };
  }

  /** Begins a record at the end of the queue, with space for these messages and the responses to them. */
  #beginSuccessor(messageCount: number): StateRecord {
    this.#next.reserve(this.#successor.lengthWith(messageCount + MAX_RESPONSES));
    this.#successor.begin(this.#next.block, this.#next.offset);
    return this.#successor;
  }

  #computeFingerprints(record: StateRecord): void {
    const { locals, shared, events } = this.#effects;
    const sums = this.#sums;
    sums.words.fill(0);
    for (let actor = 0; actor < record.actorCount; actor += 1)
      sums.add(locals.hashes, record.actorState(actor));
    sums.add(shared.hashes, record.sharedState);
    for (let k = 0; k < record.messageCount; k += 1) sums.add(events.hashes, record.message(k));
  }

  /** Takes every step from a record. */
  #expand(record: StateRecord): void {
    this.#current = record;
    this.#computeFingerprints(record);
    const { sharedState: shared, symmetry } = record;
    // For a trace, every step may be the one that is wanted.
    const notes = this.#wanted >= 0 ? ALL_AWAKE : this.#visited.notesOf(this.#sums.words, symmetry);
    const places = this.#places[symmetry]!;
    const isTouched = (notes & TOUCHED) !== 0;
    let code = 0;
    for (let k = 0; k < record.messageCount; k += 1) {
      const event = record.message(k);
      const actor = this.#effects.receivers[event]!;
      const sleeps = ((notes >>> places[actor]!) & 1) === 0;
      const local = record.actorState(actor);
      const isKept = this.#effects.kept[event]!;
      // The responses to a message that changes nothing are in flight already: see `Responder.settle`.
      const isIdle = isKept ? this.#effects.outcomeOf(local, event) === IDLE : record.hasMessage(event, k);
      if (!isIdle && !(sleeps && !isTouched)) {
        const effects = this.#effects.of(actor, local, event);
        for (let i = 0; i < effects.length; i += 1) {
          const effect = effects[i]!;
          const isWanted = !(isKept && isSettled(effect, local)) && (!sleeps || effect.note !== 0);
          if (isWanted) this.#take(effect, actor, event, shared, k, code + i);
        }
      }
      code += MAX_OUTCOMES;
    }
    for (let actor = 0; actor < record.actorCount; actor += 1) {
      const local = record.actorState(actor);
      const sleeps = ((notes >>> places[actor]!) & 1) === 0;
      for (const event of this.#effects.timeoutsOf(actor, local)) {
        if (!(sleeps && !isTouched)) {
          this.#takeAll(this.#effects.of(actor, local, event), actor, event, shared, TIMEOUT, sleeps, code);
        }
        code += MAX_OUTCOMES;
      }
    }
    for (const { event, shared: after } of this.#effects.externalEventsOf(shared)) {
      const actor = this.#effects.receivers[event]!;
      if (isTouched || ((notes >>> places[actor]!) & 1) === 1) {
        const effects = this.#effects.of(actor, record.actorState(actor), event);
        this.#takeAll(effects, actor, event, after, EXTERNAL, false, code);
      }
      code += MAX_OUTCOMES;
    }
  }

  /** @param sleeps whether only the outcomes that touch the shared state are needed */
  #takeAll(
    effects: readonly Effect[],
    actor: number,
    event: number,
    shared: number,
    cause: number,
    sleeps: boolean,
    code: number,
  ): void {
    for (let i = 0; i < effects.length; i += 1) {
      const effect = effects[i]!;
      if (!sleeps || effect.note !== 0) this.#take(effect, actor, event, shared, cause, code + i);
    }
  }

  /** Takes one step, and adds the state after it if it is new. */
  #take(
    effect: Effect,
    actor: number,
    event: number,
    sharedBefore: number,
    cause: number,
    code: number,
  ): void {
    const { local, sent, note, error } = effect;
    const current = this.#current;
    const before = current.actorState(actor);
    if (error !== null) {
      if (this.#wanted < 0) this.#fail(code);
      else if (this.#wanted === code)
        this.#repeated = { record: current.copy(), event, cause, responses: [], error: error.message };
      return;
    }
    if (local === before && sent.length === 0 && note === 0) return;
    this.#steps += 1;
    const shared = note === 0 ? sharedBefore : this.#effects.record(sharedBefore, actor, note);
    const sums = this.#sumsAfter;
    sums.words.set(this.#sums.words);
    sums.exchange(this.#effects.shared.hashes, current.sharedState, shared);
    sums.exchange(this.#effects.locals.hashes, before, local);
    const successor = this.#beginSuccessor(current.messageCount + sent.length);
    for (let i = 0; i < current.actorCount; i += 1) successor.setActorState(i, current.actorState(i));
    successor.setActorState(actor, local);
    successor.sharedState = shared;
    let respondingActor = -1;
    for (let k = 0; k < current.messageCount; k += 1) {
      const message = current.message(k);
      const isForActor = local !== before && this.#effects.receivers[message] === actor;
      const outcome = isForActor ? this.#effects.outcomeOf(local, message) : WAITS;
      if (outcome === RESPONDS) respondingActor = actor;
      if (outcome !== DEAD && (k !== cause || this.#effects.kept[message])) successor.addMessage(message);
      else sums.subtract(this.#effects.events.hashes, message);
    }
    const responder = this.#responder;
    responder.firstNewMessage = successor.messageCount;
    if (this.#wanted >= 0) responder.log = [];
    responder.send(successor, sent);
    responder.settle(successor, respondingActor, sums);
    let receivers = 0;
    for (let k = responder.firstNewMessage; k < successor.messageCount; k += 1) {
      const message = successor.message(k);
      sums.add(this.#effects.events.hashes, message);
      receivers |= 1 << this.#effects.receivers[message]!;
    }
    // The steps of earlier actors were possible before this one, and lead to the same state in the other order. Not so if one of
    // them has just got a message.
    const asleep = this.#options.partialOrder === false ? 0 : ((1 << actor) - 1) & ~receivers;
    const symmetry = sums.least();
    successor.finish(symmetry);
    if (this.#wanted >= 0) {
      if (this.#wanted !== code) return;
      this.#repeated = { record: successor.copy(), event, cause, responses: responder.log ?? [] };
      return;
    }
    // If several steps lead to a state, an actor sleeps in it only if it may sleep after all of them.
    const isTouched = cause === EXTERNAL || note !== 0;
    const notes = notesAfter(asleep, this.#places[symmetry]!, isTouched, this.#depth + 1);
    if (!this.#visited.visit(sums.words, symmetry, notes)) return;
    this.#next.keep(successor.length);
    this.#origins.add(this.#expanded, code);
    if (this.#checker.brokenIn(successor) !== null) this.#fail(code);
  }

  /** A step from the current state leads to a violation. */
  #fail(step: number): void {
    this.#failure ??= { steps: [...this.#origins.stepsTo(this.#expanded), step] };
  }

  /** Repeats the steps that lead to a violation. */
  #trace(first: Settled, steps: readonly number[]): Violation<L, S, E> {
    const taken: Taken[] = [];
    let { record } = first;
    for (const code of steps) {
      this.#wanted = code;
      this.#expand(record);
      taken.push(this.#repeated!);
      record = this.#repeated!.record;
    }
    return {
      property: taken.at(-1)?.error ?? this.#checker.firstBroken(record),
      start: this.#checker.worldOf(first.record),
      trace: traceOf(first, taken, this.#effects, this.#checker),
    };
  }
}

/** What causes a step, if it is not the delivery of the message at a place in the record. */
const TIMEOUT = -1;
const EXTERNAL = -2;

/** A record, and the responses that were added to it at once. */
type Settled = { readonly record: StateRecord; readonly responses: readonly ImmediateResponse[] };

/** A step that the search has taken again, and the record after it. */
type Taken = Settled & {
  readonly event: number;
  readonly cause: number;
  /** The error that the actor has thrown. */
  readonly error?: string;
};

/**
 * The steps of a trace for people. Responses that changed nothing else were no steps of the search. Those that a later
 * step needs are added, and messages are shown as they were sent.
 */
function traceOf<L, E, S>(
  first: Settled,
  taken: readonly Taken[],
  effects: Effects<L, E, S>,
  checker: PropertyChecker<L, E, S>,
): readonly TraceStep<L, S, E>[] {
  /** A message that was simplified, and what it was. */
  const originals = new Map<number, number>();
  const listResponses = ({ record, responses }: Settled) =>
    responses.map((response) => {
      const event = originals.get(response.event) ?? response.event;
      if (response.rest !== response.event) originals.set(response.rest, event);
      return { ...response, event, cause: 0, record };
    });
  const steps = [
    ...listResponses(first),
    ...taken.flatMap((step) => [
      { ...step, event: originals.get(step.event) ?? step.event, rest: step.event, sent: null },
      ...listResponses(step),
    ]),
  ];
  const needed = new Set<number>();
  const trace: TraceStep<L, S, E>[] = [];
  for (const { event, sent, rest, cause, record } of steps.reverse()) {
    if (sent !== null && !sent.some((id) => needed.has(id))) continue;
    needed.add(event).add(rest);
    const { to, event: content } = effects.events.values[event]!;
    const kind = cause === TIMEOUT ? 'timeout' : cause === EXTERNAL ? 'outside' : 'message';
    trace.push({ actor: to, event: content, cause: kind, world: checker.worldOf(record) });
  }
  return trace.reverse();
}
