import type { AnyMachineSnapshot, AnyStateMachine, EventFromLogic, InputFrom, SnapshotFrom } from 'xstate';
import { formatNumber } from '../../core/util/format.ts';
import { decodeEvent, endedChildOf, isInternal } from '../../core/xstate/events.ts';
import { formatTime } from './clock.ts';
import { dataText, eventName, isHandledIn } from './events.ts';
import type { AnyModel } from './model.ts';
import { pendingOf, timerOf, withTime } from './pending.ts';
import { type Assumption, createMachineRunner, isRecorded, occasionOf, type Runner } from './runner.ts';
import { schedule } from './schedule.ts';
import type { Search } from './search.ts';
import {
  type AbstractOutcome,
  type AbstractState,
  type AbstractStep,
  type AnyOutcome,
  listSteps,
  type RealOutcome,
  type RealStep,
} from './steps.ts';
import { makeUnique } from './suite.ts';
import { retime } from './timed-visit.ts';
import { listStepsTo, type Step, type Visit } from './visit.ts';

/** The input and the events of one run, as XState gets them. */
export type Path<M extends AnyStateMachine> = {
  readonly input: InputFrom<M>;
  readonly events: readonly EventFromLogic<M>[];
  /** The snapshot with which the run begins, if it is not the initial one. */
  readonly fromState?: SnapshotFrom<M>;
};

/**
 * A path that the machine has taken, with its own guards and assignments. `createActor(machine)` reaches the same
 * snapshots on these events.
 */
export type RealPath<M extends AnyStateMachine> = Path<M> & {
  readonly kind: 'real';
  /**
   * A description for test names, such as `pay, after 10 s`. Samples of the same event include their payload: `rate
   * {"stars":5}`. Of more than 40 events, the middle ones are only counted. No two paths have the same name.
   */
  readonly name: string;
  /** The first state, and what the machine does to get there. */
  readonly start: RealOutcome<M>;
  /** What a test does to take the path in an application, and the state after each step. */
  readonly steps: readonly RealStep<M>[];
  /** The state at its end. */
  readonly state: SnapshotFrom<M>;
  /**
   * The data that the machine has read on this path as `undefined`, because no example gives it. It also says if the
   * machine has drawn random numbers, which the test must supply.
   */
  readonly missing: readonly string[];
};

/** A path through the chart that has not run. The real guards may not allow it. */
export type AbstractPath<M extends AnyStateMachine> = Path<M> & {
  readonly kind: 'abstract';
  /** Such as `abstract: submit [mayPublish], done [not isStale]`. */
  readonly name: string;
  readonly start: AbstractOutcome<M>;
  readonly steps: readonly AbstractStep<M>[];
  readonly state: AbstractState<M>;
  /** The results of guards that it takes for granted, in order, including those of the start. */
  readonly assumes: readonly Assumption[];
};

/** A path that `pathsOf` has found. */
export type FoundPath<M extends AnyStateMachine> = RealPath<M> | AbstractPath<M>;

const MAX_NAMED_EVENTS = 40;
const retracers = new WeakMap<AnyModel, Runner>();

/** The assumption of a path whose timers the search has only approximated. */
const TIMER_ORDER: Assumption = { guard: 'the timers fire in this order', transition: '', holds: true };

/** Whether a clock can fire the timers of a path in its order. */
export function hasExactTimes(last: Visit): boolean {
  const visits = listStepsTo(last);
  return (
    visits.every(({ state }) => pendingOf(state).timers.running.length === 0) || schedule(visits).isExact
  );
}

/** The end of a path, and how exact the path is. */
export type PathPlan = {
  readonly model: AnyModel;
  readonly last: Visit;
  readonly isReal: boolean;
  /** Why a path of the machine is abstract, or what a path of the chart assumes besides guards. */
  readonly doubts: readonly Assumption[];
};

/** Decides whether a path is real. If the search has only approximated its times, it is taken again on a clock. */
export function planPath({ model, runner }: Search, found: Visit, origin: 'machine' | 'chart'): PathPlan {
  const exact = hasExactTimes(found) ? found : origin === 'machine' ? retime(model, runner, found) : null;
  const doubts = exact === null ? [TIMER_ORDER] : [];
  return { model, last: exact ?? found, isReal: origin === 'machine' && exact !== null, doubts };
}

/** The fields that walk a whole path are computed on demand, because `all` can give many long paths. */
export function toPaths(plans: readonly PathPlan[]): FoundPath<AnyStateMachine>[] {
  let names: readonly string[] | undefined;
  const describe = ({ model, last, isReal, doubts }: PathPlan) =>
    `${isReal ? '' : 'abstract: '}${nameOf(model, last)}${formatAssumptions(doubts)}`;
  const nameAt = (index: number) => {
    names ??= makeUnique(plans.map(describe));
    return names[index]!;
  };
  return plans.map((plan, index) => toPath(plan, () => nameAt(index)));
}

function toPath(
  { model, last, isReal, doubts }: PathPlan,
  getName: () => string,
): FoundPath<AnyStateMachine> {
  const convert = isReal ? omitAssumptions : omitContext;
  const list = (visits: readonly Visit[]) =>
    listSteps(model, isRecorded(model) ? visits : retrace(model, visits));
  const assumes = () => [...listStepsTo(last).flatMap((visit) => visit.assumes), ...doubts];
  return {
    kind: isReal ? 'real' : 'abstract',
    input: model.inputs?.[last.input],
    ...(model.fromState && { fromState: model.fromState }),
    get events() {
      return listStepsTo(last).flatMap(({ via, state }) => {
        const { readingMs } = pendingOf(state).last;
        if (via === null || via.isLate) return [];
        return [readingMs ? withTime(via.event, readingMs) : via.event];
      });
    },
    get name() {
      return getName();
    },
    get start() {
      return convert(list(listStepsTo(last).slice(0, 1)).start);
    },
    get steps() {
      return list(listStepsTo(last)).steps.map(convert);
    },
    state: isReal ? last.state : toAbstractState(last.state),
    ...(isReal ? { missing: listMissing(last) } : { assumes: assumes() }),
  } as FoundPath<AnyStateMachine>;
}

function listMissing(last: Visit): readonly string[] {
  const isRandom = listStepsTo(last).some(({ state }) => pendingOf(state).last.draws.length > 0);
  return isRandom ? [...last.missing, 'the random numbers (`step.random`)'] : last.missing;
}

/** The stepper of this project reports no actions and no transitions, so XState takes the path again. */
function retrace(model: AnyModel, visits: readonly Visit[]): Visit[] {
  if (!retracers.has(model)) retracers.set(model, createMachineRunner({ ...model, all: false }));
  let state: AnyMachineSnapshot;
  return visits.map((visit) => {
    const { via, input } = visit;
    const trigger = via === null ? { input: model.inputs?.[input] } : { state, event: via.event };
    const [outcome] = retracers.get(model)!.run(trigger);
    if ('cause' in outcome!) throw outcome.cause;
    state = outcome!.state;
    return { ...visit, state, taken: outcome!.trace.taken };
  });
}

function omitAssumptions({ assumes: _none, ...rest }: AnyOutcome): object {
  return rest;
}

function omitContext(outcome: AnyOutcome): object {
  return { ...outcome, state: toAbstractState(outcome.state) };
}

function toAbstractState(state: AnyMachineSnapshot): AbstractState<AnyStateMachine> {
  const { value, status } = state;
  return {
    value,
    status,
    matches: state.matches.bind(state),
    hasTag: state.hasTag.bind(state),
    getMeta: state.getMeta.bind(state),
  };
}

/**
 * The times of the events and results that must wait, so that a failure can read the clocks as it did.
 *
 * @param atMs when the failure itself has read a clock
 */
export function listWaits(last: Step | Visit, atMs: number | undefined): Map<Step, number> {
  const steps = listStepsTo(last);
  const visits = steps.filter((step) => 'state' in step);
  if (atMs === undefined && visits.every(({ state }) => pendingOf(state).last.readingMs === undefined))
    return new Map();
  const end = atMs === undefined ? [] : [{ via: 'state' in last ? null : last.via, atMs }];
  const { timesMs, isExact } = schedule([...visits, ...end]);
  const hasWaited = ({ via }: Step, index: number) =>
    isExact && via !== null && timerOf(via.event) === undefined && timesMs[index]! > timesMs[index - 1]!;
  return new Map(steps.flatMap((step, index) => (hasWaited(step, index) ? [[step, timesMs[index]!]] : [])));
}

/** A path in words, such as `pay, after 10 s`. */
export function nameOf(model: AnyModel, last: Step | Visit, waits?: ReadonlyMap<Step, number>): string {
  const [start, ...steps] = listStepsTo(last).filter(
    (step) => !('isIncidental' in step && step.isIncidental),
  );
  const omitted = steps.splice(MAX_NAMED_EVENTS / 2, steps.length - MAX_NAMED_EVENTS).length;
  const assumptionsOf = (step: Step | Visit) => formatAssumptions('assumes' in step ? step.assumes : []);
  const names = steps.map(
    (step) =>
      nameEvent(model, step.via!) + (formatTime(waits?.get(step)) || formatWait(step)) + assumptionsOf(step),
  );
  if (omitted > 0) names.splice(MAX_NAMED_EVENTS / 2, 0, `… ${formatNumber(omitted)} more …`);
  if (assumptionsOf(start!) !== '') names.unshift(`the start${assumptionsOf(start!)}`);
  const { inputs = [] } = model;
  if (inputs.length > 1) names.unshift(`input ${dataText(inputs[last.input])}`);
  return names.join(', ') || 'the start';
}

function nameEvent(model: AnyModel, { from, event, possible, isLate }: NonNullable<Step['via']>): string {
  const { type } = event;
  if (isLate && timerOf(event) !== undefined)
    return `${eventName(model, from.via!.from.state, event, possible)} (cancelled)`;
  if (isLate) {
    const { name } = from.abandoned.find(({ id }) => id === endedChildOf(type))!;
    const hasSiblings = possible.some((one) => one !== event && one.type === type);
    const data = hasSiblings ? ` ${dataText('output' in event ? event.output : event.error)}` : '';
    return `${name} ${decodeEvent(type).kind}${data} (late)`;
  }
  const isIgnored = occasionOf(model) === 'any' && !isInternal(type) && !isHandledIn(from.state, type);
  return eventName(model, from.state, event, possible) + (isIgnored ? ' (ignored)' : '');
}

/** The time since the start, if a step has waited for it. */
function formatWait(step: Step | Visit): string {
  const { from, event, isLate } = step.via!;
  const { readingMs = 0 } = pendingOf((step as Visit).state).last;
  const { timers } = pendingOf(from.state);
  return isLate || readingMs <= timers.fire(timerOf(event) ?? '').span[0] ? '' : formatTime(readingMs);
}

function formatAssumptions(assumes: readonly Assumption[]): string {
  const texts = assumes.map(({ guard, transition, holds }) => {
    const text = guard === 'inline guard' ? `guard of ${transition}` : guard;
    if (holds) return text;
    return text.includes(' ') ? `not (${text})` : `not ${text}`;
  });
  return texts.length === 0 ? '' : ` [${texts.join(', ')}]`;
}
