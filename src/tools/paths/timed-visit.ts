import type { AnyEventObject } from 'xstate';
import { formatNumber, messageOf } from '../../core/util/format.ts';
import { endedChildOf } from '../../core/xstate/events.ts';
import { listChildren } from './children.ts';
import type { AnyModel } from './model.ts';
import { createTimerEvent, pendingOf, timerOf, withTime } from './pending.ts';
import type { Runner, Trigger } from './runner.ts';
import { advanceTimers } from './schedule.ts';
import { follow, listStepsTo, type Step, type Visit } from './visit.ts';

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
export type Stepper = Runner & { readonly recall?: (step: Step) => Visit | undefined };

/** A visit on a clock with exact times, where a search has only bounds. Immutable. */
export class TimedVisit {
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
  static start({ inputs }: AnyModel, runner: Stepper, input: number): TimedVisit {
    const before = new TimedVisit(runner, undefined as never, 0, new Map());
    return before.#take({ input, depth: 0, via: null }, { input: inputs?.[input] });
  }

  /** @param seed of the step's random numbers; by default, they are those of a search @throws ImpossibleStep */
  send(event: AnyEventObject, possible: readonly AnyEventObject[] = [], seed?: number): TimedVisit {
    const step = follow(this.visit, event, possible);
    return this.#take(step, { state: this.visit.state, event: withTime(event, this.nowMs, seed) });
  }

  /** A new start at this time, without the timers of the old one. @throws ImpossibleStep */
  restart(input: object): TimedVisit {
    const before = new TimedVisit(this.#runner, this.visit, this.nowMs, new Map());
    const step = { input: this.visit.input, depth: 0, via: null };
    return before.#after(before.#compute(step, { input: withTime(input, this.nowMs) }));
  }

  /** Fires the timers that are due by a time, and yields the visit after each. @throws ImpossibleStep */
  *fireUntil(endMs: number, seed?: number): Generator<TimedVisit> {
    let timed: TimedVisit = this;
    for (let count = 0; ; count += 1) {
      const firstMs = Math.min(...timed.dueMs.values());
      if (firstMs > endMs) return;
      if (count === MAX_TIMERS_PER_WAIT)
        throw new ImpossibleStep(`more than ${formatNumber(count)} timers fire in one step`);
      const [id] = timed.dueMs.entries().find(([, ms]) => ms === firstMs)!;
      timed = timed.at(firstMs).send(createTimerEvent(timed.visit.state, id), [], seed && seed + count);
      yield timed;
    }
  }

  /** The same state at a later time. No timer may be due before. */
  at(nowMs: number): TimedVisit {
    return new TimedVisit(this.#runner, this.visit, nowMs, this.dueMs);
  }

  /** The same visit, if the timer that has led to it does not matter. */
  toIncidental(): TimedVisit {
    return new TimedVisit(this.#runner, { ...this.visit, isIncidental: true }, this.nowMs, this.dueMs);
  }

  #take(step: Step, trigger: Trigger): TimedVisit {
    return this.#after(this.#runner.recall?.(step) ?? this.#compute(step, trigger));
  }

  #after(visit: Visit): TimedVisit {
    const dueMs = advanceTimers(this.dueMs, visit.state, (delayMs) => this.nowMs + delayMs);
    return new TimedVisit(this.#runner, visit, this.nowMs, dueMs);
  }

  #compute(step: Step, trigger: Trigger): Visit {
    const outcome = this.#runner.run(trigger)[0]!;
    if ('cause' in outcome) throw new ImpossibleStep(messageOf(outcome.cause), { cause: outcome.cause });
    const marks = { missing: [], assumes: [], abandoned: [], timing: 'settled' } as const;
    const { taken, refused } = outcome.trace;
    return { ...step, ...marks, state: outcome.state, taken, refused };
  }
}

/**
 * Takes the steps of a path again, each at its earliest time, and lets all other timers fire on the way.
 * @returns null if those change the course of the path
 */
export function retime(model: AnyModel, runner: Runner, last: Visit): Visit | null {
  const visits = listStepsTo(last).slice(1);
  if (visits.some(({ via }) => via!.isLate)) return null;
  const result = attempt(() => {
    let timed: TimedVisit | undefined = TimedVisit.start(model, runner, last.input);
    for (const visit of visits) {
      if (visit !== last && isUnnoticed(visit)) continue;
      const { event, possible } = visit.via!;
      const timer = timerOf(event);
      timed = timer === undefined ? sendAfterDue(timed, event, possible) : awaitTimer(timed, timer);
      if (timed === undefined || namesOf(timed.visit) !== namesOf(visit)) return null;
    }
    return { ...fireDue(timed).visit, missing: last.missing };
  });
  return result instanceof ImpossibleStep ? null : result;
}

function fireDue(timed: TimedVisit): TimedVisit {
  return [...timed.fireUntil(timed.nowMs)].at(-1) ?? timed;
}

/** @returns undefined if the event ends a child that a timer has stopped meanwhile */
function sendAfterDue(
  from: TimedVisit,
  event: AnyEventObject,
  possible: readonly AnyEventObject[],
): TimedVisit | undefined {
  const timed = fireDue(from);
  const child = endedChildOf(event.type);
  const isOpen = listChildren(timed.visit.state).some(({ id, isEnded }) => id === child && !isEnded);
  return child === undefined || isOpen ? timed.send(event, possible) : undefined;
}

function awaitTimer(from: TimedVisit, id: string): TimedVisit | undefined {
  let timed = from;
  for (let count = 0; count < MAX_TIMERS_PER_WAIT && timed.dueMs.has(id); count += 1) {
    timed = timed.fireUntil(Number.MAX_VALUE).next().value as TimedVisit;
    if (timerOf(timed.visit.via!.event) === id) return timed;
    if (isUnnoticed(timed.visit)) timed = timed.toIncidental();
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
