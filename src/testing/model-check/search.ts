import { isMemoryNearlyFull, residentBytes } from '../../host/memory.ts';
import { DEAD, type Effect, Effects, IDLE, isSettled, RESPONDS, WAITS } from './effects.ts';
import { Fingerprint } from './fingerprint.ts';
import { Frontier, Origins } from './frontier.ts';
import type { Model, Sent } from './model.ts';
import { PropertyChecker } from './property-checker.ts';
import { GROWTH, HEADER, type ImmediateResponse, isRepeated, MAX_MESSAGES, Responder } from './responses.ts';
import type { Found, Progress, SearchOptions, TraceStep, Violation } from './result.ts';
import { ALL_AWAKE, notesAfter, States, TOUCHED } from './states.ts';

/**
 * Explores every state that a system can reach, breadth first, so a violation is found with a shortest trace.
 *
 * A state is a record of integers: the ids of the actors' states, of the shared state, and of the messages in flight. What an
 * event does to an actor is computed once and remembered, because few of the actors' own states are new, even if most
 * combinations are. A visited state is kept as a fingerprint of 64 bits: the sum of its parts' hashes, so a step only
 * subtracts and adds what it has changed.
 *
 * A message is lost when nothing ever delivers it. So a lost message needs no state of its own, and a delivery without any effect
 * leads nowhere new.
 */

/*
 * A record: the number of messages (12 bits) with the symmetry that gives the least fingerprint, then the ids of the actors'
 * states, of the shared state, and of the messages in flight.
 */
const MAX_OUTCOMES = 8;
const PROGRESS_EVERY = 1 << 11;

export class Search<L, E, S> {
  readonly #options: SearchOptions;
  readonly #count: number;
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
  #block: Int32Array = new Int32Array(0);
  #at = 0;
  readonly #sums: Fingerprint;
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
    this.#count = actors.length;
    this.#places = symmetries.map((names) =>
      actors.map((actor) => actors.indexOf(names.get(actor) ?? actor)),
    );
    this.#effects = new Effects(model, symmetries);
    this.#responder = new Responder(this.#effects as never, actors.length);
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
      for (let at = 0; at < part.end; ) {
        this.#open(part.block, at);
        this.#expand();
        this.#expanded += 1;
        this.#isCut = this.#visited.size >= maxStates;
        if (this.#expanded % PROGRESS_EVERY === 0)
          this.#isCut ||= onProgress?.(this.#progress()) === true || isMemoryNearlyFull();
        if (this.#isCut || this.#failure !== null) return;
        at += HEADER + this.#count + 1 + ((part.block[at] as number) & MAX_MESSAGES);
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
    this.#next.reserve(HEADER + locals.length + 1 + sent.length + GROWTH);
    const { block, at } = this.#next;
    block.set([0, ...locals, shared], at);
    const first = at + HEADER + locals.length + 1;
    const responses: ImmediateResponse[] = [];
    this.#responder.old = first;
    this.#responder.log = responses;
    const sentEnd = this.#responder.send(block, at, first, sent);
    const end = this.#responder.settle(block, at, sentEnd, -1, this.#sums);
    this.#responder.log = null;
    block[at] = end - first;
    this.#open(block, at);
    block[at] = (block[at] as number) | (this.#sums.least() << 12);
    this.#visited.visit(this.#sums.words, this.#sums.least(), ALL_AWAKE);
    this.#origins.add(0, 0);
    if (this.#checker.brokenIn(block, at) !== null) this.#failure = { steps: [] };
    this.#next.keep(end - at);
    return { record: block.slice(at, end), responses };
  }

  /** Chooses the record whose steps are taken next. */
  #open(block: Int32Array, at: number): void {
    this.#block = block;
    this.#at = at;
    const { locals, shared, events } = this.#effects;
    const sums = this.#sums;
    sums.words.fill(0);
    const messages = at + HEADER + this.#count + 1;
    const end = messages + ((block[at] as number) & MAX_MESSAGES);
    for (let i = at + HEADER; i < messages - 1; i += 1) sums.add(locals.hashes, block[i] as number);
    sums.add(shared.hashes, block[messages - 1] as number);
    for (let i = messages; i < end; i += 1) sums.add(events.hashes, block[i] as number);
  }

  /** Takes every step from the current record. */
  #expand(): void {
    const block = this.#block;
    const locals = this.#at + HEADER;
    const messages = locals + this.#count + 1;
    const shared = block[messages - 1] as number;
    const head = block[this.#at] as number;
    const total = head & MAX_MESSAGES;
    // For a trace, every step may be the one that is wanted.
    const notes = this.#wanted >= 0 ? ALL_AWAKE : this.#visited.notesOf(this.#sums.words, head >>> 12);
    const places = this.#places[head >>> 12] as readonly number[];
    const isTouched = (notes & TOUCHED) !== 0;
    let code = 0;
    for (let k = 0; k < total; k += 1) {
      const event = block[messages + k] as number;
      const actor = this.#effects.receivers[event] as number;
      const sleeps = ((notes >>> (places[actor] as number)) & 1) === 0;
      const local = block[locals + actor] as number;
      const isKept = this.#effects.kept[event] as boolean;
      // The responses to a message that changes nothing are in flight already: see `Responder.settle`.
      const isIdle = isKept ? this.#effects.outcomeOf(local, event) === IDLE : isRepeated(block, messages, k);
      if (!isIdle && !(sleeps && !isTouched)) {
        const effects = this.#effects.of(actor, local, event);
        for (let i = 0; i < effects.length; i += 1) {
          const effect = effects[i] as Effect;
          const isWanted = !(isKept && isSettled(effect, local)) && (!sleeps || effect.note !== 0);
          if (isWanted) this.#take(effect, actor, event, shared, k, code + i);
        }
      }
      code += MAX_OUTCOMES;
    }
    for (let actor = 0; actor < this.#count; actor += 1) {
      const local = block[locals + actor] as number;
      const sleeps = ((notes >>> (places[actor] as number)) & 1) === 0;
      for (const event of this.#effects.timeoutsOf(actor, local)) {
        if (!(sleeps && !isTouched)) {
          this.#takeAll(this.#effects.of(actor, local, event), actor, event, shared, TIMEOUT, sleeps, code);
        }
        code += MAX_OUTCOMES;
      }
    }
    for (const { event, shared: after } of this.#effects.externalEventsOf(shared)) {
      const actor = this.#effects.receivers[event] as number;
      if (isTouched || ((notes >>> (places[actor] as number)) & 1) === 1) {
        const effects = this.#effects.of(actor, block[locals + actor] as number, event);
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
      const effect = effects[i] as Effect;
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
    const block = this.#block;
    const at = this.#at;
    const count = this.#count;
    const before = block[at + HEADER + actor] as number;
    if (error !== null) {
      if (this.#wanted < 0) this.#fail(code);
      else if (this.#wanted === code)
        this.#repeated = { record: block.slice(at), event, cause, responses: [], error: error.message };
      return;
    }
    if (local === before && sent.length === 0 && note === 0) return;
    this.#steps += 1;
    const shared = note === 0 ? sharedBefore : this.#effects.record(sharedBefore, actor, note);
    const messages = at + HEADER + count + 1;
    const total = (block[at] as number) & MAX_MESSAGES;
    const sums = this.#sumsAfter;
    sums.words.set(this.#sums.words);
    sums.exchange(this.#effects.shared.hashes, block[messages - 1] as number, shared);
    sums.exchange(this.#effects.locals.hashes, before, local);
    this.#next.reserve(HEADER + count + 1 + total + sent.length + GROWTH);
    const { block: to, at: start } = this.#next;
    for (let i = 0; i < count; i += 1) to[start + HEADER + i] = block[at + HEADER + i] as number;
    to[start + HEADER + actor] = local;
    to[start + HEADER + count] = shared;
    const first = start + HEADER + count + 1;
    let end = first;
    let asks = -1;
    for (let k = 0; k < total; k += 1) {
      const message = block[messages + k] as number;
      const isForActor = local !== before && this.#effects.receivers[message] === actor;
      const outcome = isForActor ? this.#effects.outcomeOf(local, message) : WAITS;
      if (outcome === RESPONDS) asks = actor;
      if (outcome !== DEAD && (k !== cause || this.#effects.kept[message])) to[end++] = message;
      else sums.subtract(this.#effects.events.hashes, message);
    }
    const responder = this.#responder;
    responder.old = end;
    if (this.#wanted >= 0) responder.log = [];
    end = responder.settle(to, start, responder.send(to, start, end, sent), asks, sums);
    let receivers = 0;
    for (let k = responder.old; k < end; k += 1) {
      const message = to[k] as number;
      sums.add(this.#effects.events.hashes, message);
      receivers |= 1 << (this.#effects.receivers[message] as number);
    }
    // The steps of earlier actors were possible before this one, and lead to the same state in the other order. Not so if one of
    // them has just got a message.
    const asleep = this.#options.partialOrder === false ? 0 : ((1 << actor) - 1) & ~receivers;
    const symmetry = sums.least();
    to[start] = (end - first) | (symmetry << 12);
    if (this.#wanted >= 0) {
      if (this.#wanted !== code) return;
      this.#repeated = { record: to.slice(start, end), event, cause, responses: responder.log ?? [] };
      return;
    }
    // If several steps lead to a state, an actor sleeps in it only if it may sleep after all of them.
    const isTouched = cause === EXTERNAL || note !== 0;
    const notes = notesAfter(asleep, this.#places[symmetry] as readonly number[], isTouched, this.#depth + 1);
    if (!this.#visited.visit(sums.words, symmetry, notes)) return;
    this.#next.keep(end - start);
    this.#origins.add(this.#expanded, code);
    if (this.#checker.brokenIn(to, start) !== null) this.#fail(code);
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
      this.#open(record, 0);
      this.#expand();
      taken.push(this.#repeated as Taken);
      record = (this.#repeated as Taken).record;
    }
    return {
      property: taken.at(-1)?.error ?? this.#checker.firstBroken(record),
      start: this.#checker.worldOf(first.record, 0),
      trace: traceOf(first, taken, this.#effects, this.#checker),
    };
  }
}

/** What causes a step, if it is not the delivery of the message at a place in the record. */
const TIMEOUT = -1;
const EXTERNAL = -2;

/** A record, and the responses that were added to it at once. */
type Settled = { readonly record: Int32Array; readonly responses: readonly ImmediateResponse[] };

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
    const { to, event: content } = effects.events.values[event] as Sent<E>;
    const kind = cause === TIMEOUT ? 'timeout' : cause === EXTERNAL ? 'outside' : 'message';
    trace.push({ actor: to, event: content, cause: kind, world: checker.worldOf(record, 0) });
  }
  return trace.reverse();
}
