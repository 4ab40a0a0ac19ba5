import type { AnyEventObject } from 'xstate';
import { formatNumber, messageOf } from '../../core/util/format.ts';
import type { AnyModel } from './model.ts';
import { createTimerEvent, pendingOf, timerOf, withTime } from './pending.ts';
import type { Runner, Trigger } from './runner.ts';
import { listRunningTimers } from './schedule.ts';
import { listMoves, type Move, type Visit } from './visit.ts';

/** Ends a wait in which a short timer repeats. */
export const MAX_TIMERS_PER_WAIT = 10_000;

/** A step that cannot happen at this point of a path. If the machine throws in it, that error is the `cause`. */
export class ImpossibleStep extends RangeError {}

/** Returns the result of some steps, or the reason why one of them is impossible. All other errors pass. */
export function attempt<T>(takeSteps: () => T): T | ImpossibleStep {
  try {
    return takeSteps();
  } catch (error) {
    if (error instanceof ImpossibleStep) return error;
    throw error;
  }
}

/** A runner that may know the result of a step from a search. The path of such a visit is that of the search. */
export type Stepper = Runner & { readonly recall?: (move: Move) => Visit | undefined };

/** A path of the machine on a clock with exact times, where a search has only bounds. Immutable. */
export class Moment {
  readonly visit: Visit;
  /** The time since the start. */
  readonly nowMs: number;
  /** When each running timer is due, in the order of their starts. */
  readonly dueMs: ReadonlyMap<string, number>;
  readonly #runner: Stepper;

  private constructor(runner: Stepper, visit: Visit, nowMs: number, dueMs: ReadonlyMap<string, number>) {
    this.#runner = runner;
    this.visit = visit;
    this.nowMs = nowMs;
    this.dueMs = dueMs;
  }

  /** @param input an index of the model's inputs @throws ImpossibleStep */
  static start({ inputs }: AnyModel, runner: Stepper, input: number): Moment {
    const before = new Moment(runner, undefined as never, 0, new Map());
    return before.#take({ input, depth: 0, via: null }, { input: inputs?.[input] });
  }

  /** @param seed of the step's random numbers; by default, they are those of a search @throws ImpossibleStep */
  send(event: AnyEventObject, possible: readonly AnyEventObject[] = [], seed?: number): Moment {
    const { input, depth, state } = this.visit;
    const move = { input, depth: depth + 1, via: { from: this.visit, event, possible } };
    return this.#take(move, { state, event: withTime(event, this.nowMs, seed) });
  }

  /** A new start at this time, without the timers of the old one. @throws ImpossibleStep */
  restart(input: object): Moment {
    const before = new Moment(this.#runner, this.visit, this.nowMs, new Map());
    const move = { input: this.visit.input, depth: 0, via: null };
    return before.#after(before.#compute(move, { input: withTime(input, this.nowMs) }));
  }

  /** Fires the timers that are due by a time, and yields the moment after each. @throws ImpossibleStep */
  *fireUntil(endMs: number, seed?: number): Generator<Moment> {
    let moment: Moment = this;
    for (let count = 0; ; count += 1) {
      const firstMs = Math.min(...moment.dueMs.values());
      if (firstMs > endMs) return;
      if (count === MAX_TIMERS_PER_WAIT)
        throw new ImpossibleStep(`more than ${formatNumber(count)} timers fire in one step`);
      const [id] = moment.dueMs.entries().find(([, ms]) => ms === firstMs)!;
      moment = moment.at(firstMs).send(createTimerEvent(moment.visit.state, id), [], seed && seed + count);
      yield moment;
    }
  }

  /** The same state at a later time. No timer may be due before. */
  at(nowMs: number): Moment {
    return new Moment(this.#runner, this.visit, nowMs, this.dueMs);
  }

  /** The same moment, if the timer that has led to it does not matter. */
  toIncidental(): Moment {
    return new Moment(this.#runner, { ...this.visit, isIncidental: true }, this.nowMs, this.dueMs);
  }

  #take(move: Move, trigger: Trigger): Moment {
    return this.#after(this.#runner.recall?.(move) ?? this.#compute(move, trigger));
  }

  #after(visit: Visit): Moment {
    const { state } = visit;
    const dueMs = new Map(this.dueMs);
    for (const { id, delayMs } of pendingOf(state).last.timers) {
      dueMs.delete(id);
      dueMs.set(id, this.nowMs + delayMs);
    }
    const running = listRunningTimers(state);
    for (const id of dueMs.keys()) if (!running.includes(id)) dueMs.delete(id);
    return new Moment(this.#runner, visit, this.nowMs, dueMs);
  }

  #compute(move: Move, trigger: Trigger): Visit {
    const outcome = this.#runner.run(trigger)[0]!;
    if ('cause' in outcome) throw new ImpossibleStep(messageOf(outcome.cause), { cause: outcome.cause });
    const marks = { missing: [], assumes: [], abandoned: [], timing: 'settled' } as const;
    const { taken, refused } = outcome.trace;
    return { ...move, ...marks, state: outcome.state, taken, refused };
  }
}

/**
 * Takes the steps of a path again, each at its earliest time, and lets all other timers fire on the way.
 * @returns null if those change the course of the path
 */
export function retime(model: AnyModel, runner: Runner, last: Visit): Visit | null {
  const visits = listMoves(last).slice(1);
  if (visits.some(({ via }) => via!.isLate)) return null;
  const result = attempt(() => {
    let moment: Moment | undefined = Moment.start(model, runner, last.input);
    for (const visit of visits) {
      if (visit !== last && isUnnoticed(visit)) continue;
      const { event, possible } = visit.via!;
      const timer = timerOf(event);
      moment = timer === undefined ? fireDue(moment).send(event, possible) : awaitTimer(moment, timer);
      if (moment === undefined || namesOf(moment.visit) !== namesOf(visit)) return null;
    }
    return { ...fireDue(moment).visit, missing: last.missing };
  });
  return result instanceof ImpossibleStep ? null : result;
}

function fireDue(moment: Moment): Moment {
  return [...moment.fireUntil(moment.nowMs)].at(-1) ?? moment;
}

function awaitTimer(from: Moment, id: string): Moment | undefined {
  let moment = from;
  for (let count = 0; count < MAX_TIMERS_PER_WAIT && moment.dueMs.has(id); count += 1) {
    moment = moment.fireUntil(Number.MAX_VALUE).next().value as Moment;
    if (timerOf(moment.visit.via!.event) === id) return moment;
    if (isUnnoticed(moment.visit)) moment = moment.toIncidental();
  }
  return undefined;
}

/** Whether a step is a child's timer, and the machine takes no transition. */
export function isUnnoticed({ via, taken }: Visit): boolean {
  const timer = pendingOf(via?.from.state).scheduled.get(timerOf(via?.event) ?? '');
  return timer?.owner !== undefined && taken.length === 0;
}

/** The transitions of a step, as one text. */
export function namesOf({ taken }: Pick<Visit, 'taken'>): string {
  return taken.map(({ name }) => name).join();
}
