import type { AnyMachineSnapshot, AnyStateMachine, EventFromLogic, InputFrom, SnapshotFrom } from 'xstate';
import { formatNumber } from '../../util/format.ts';
import { dataText, eventName, isHandledIn } from './events.ts';
import type { PartialModel } from './model.ts';
import { endedChildOf, isDelay, pendingOf } from './pending.ts';
import { type Assumption, occasionOf } from './runner.ts';
import { schedule } from './schedule.ts';
import { type AbstractState, type AbstractStep, listSteps, type RealStep } from './steps.ts';
import { listMoves, type Move, type Visit } from './visit.ts';

type AnyModel = PartialModel<AnyStateMachine>;

/** The input and the events of one run, as XState gets them. */
export type Path<M extends AnyStateMachine> = {
  readonly input: InputFrom<M>;
  readonly events: readonly EventFromLogic<M>[];
};

/** A path that the machine has taken, with its own guards and assignments. */
export type RealPath<M extends AnyStateMachine> = Path<M> & {
  readonly kind: 'real';
  /**
   * A description for test names, such as `pay, after 10 s`. Samples of the same event include their payload: `rate
   * {"stars":5}`. Of more than 40 events, the middle ones are only counted.
   */
  readonly name: string;
  /** What a test does to take the path in an application, and the state after each step. */
  readonly steps: readonly RealStep<M>[];
  /** The state at its end. */
  readonly state: SnapshotFrom<M>;
  /** The data that the machine has read on this path as `undefined`, because no example gives it. */
  readonly missing: readonly string[];
};

/** A path through the chart that has not run. The real guards may not allow it. */
export type AbstractPath<M extends AnyStateMachine> = Path<M> & {
  readonly kind: 'abstract';
  /** Such as `abstract: submit [mayPublish], done [not isStale]`. */
  readonly name: string;
  readonly steps: readonly AbstractStep<M>[];
  readonly state: AbstractState<M>;
  /** The results of guards that it takes for granted, in order, including those of the start. */
  readonly assumes: readonly Assumption[];
};

/** A path that `pathsOf` has found. */
export type FoundPath<M extends AnyStateMachine> = RealPath<M> | AbstractPath<M>;

const MAX_NAMED_EVENTS = 40;

/** The assumption of a path whose timers the search has only approximated. */
const TIMER_ORDER: Assumption = { guard: 'the timers fire in this order', transition: '', holds: true };

/** Whether a clock can fire the timers of a path in its order. */
export function hasExactTimes(last: Visit): boolean {
  const visits = listMoves(last);
  return (
    visits.every(({ state }) => pendingOf(state).timers.running.length === 0) || schedule(visits).isExact
  );
}

/** The fields that walk the whole path are computed on demand, because `all` can give many long paths. */
export function toPath(
  model: AnyModel,
  last: Visit,
  origin: 'machine' | 'chart',
): FoundPath<AnyStateMachine> {
  const isExact = hasExactTimes(last);
  const input = model.inputs?.[last.input];
  const getEvents = () =>
    listMoves(last).flatMap(({ via }) => (via === null || via.isLate ? [] : [via.event]));
  const getSteps = () => {
    const visits = listMoves(last);
    return listSteps(model.machine, visits, schedule(visits).timesMs);
  };
  if (origin === 'machine' && isExact) {
    return {
      kind: 'real',
      input,
      get events() {
        return getEvents();
      },
      get name() {
        return nameOf(model, last);
      },
      get steps() {
        return getSteps().map(({ assumes: _none, ...step }) => step as RealStep<AnyStateMachine>);
      },
      state: last.state,
      missing: last.missing,
    };
  }
  return {
    kind: 'abstract',
    input,
    get events() {
      return getEvents();
    },
    get name() {
      return `abstract: ${nameOf(model, last)}${isExact ? '' : formatAssumptions([TIMER_ORDER])}`;
    },
    get steps() {
      return getSteps().map((step) => ({ ...step, state: toAbstractState(step.state) }));
    },
    state: toAbstractState(last.state),
    assumes: [...listMoves(last).flatMap(({ assumes }) => assumes), ...(isExact ? [] : [TIMER_ORDER])],
  };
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

/** A path in words, such as `pay, after 10 s`. */
export function nameOf(model: AnyModel, last: Move | Visit): string {
  const [start, ...moves] = listMoves(last);
  const omitted = moves.splice(MAX_NAMED_EVENTS / 2, moves.length - MAX_NAMED_EVENTS).length;
  const assumptionsOf = (move: Move | Visit) => formatAssumptions('assumes' in move ? move.assumes : []);
  const names = moves.map((move) => nameEvent(model, move.via!) + assumptionsOf(move));
  if (omitted > 0) names.splice(MAX_NAMED_EVENTS / 2, 0, `… ${formatNumber(omitted)} more …`);
  if (assumptionsOf(start!) !== '') names.unshift(`the start${assumptionsOf(start!)}`);
  const { inputs = [] } = model;
  if (inputs.length > 1) names.unshift(`input ${dataText(inputs[last.input])}`);
  return names.join(', ') || 'the start';
}

function nameEvent(model: AnyModel, { from, event, possible, isLate }: NonNullable<Move['via']>): string {
  const { type } = event;
  if (isLate && isDelay(type))
    return `${eventName(model, from.via!.from.state, event, possible)} (cancelled)`;
  if (isLate) {
    const { name } = from.abandoned.find(({ id }) => id === endedChildOf(type))!;
    const hasSiblings = possible.some((one) => one !== event && one.type === type);
    const data = hasSiblings ? ` ${dataText('output' in event ? event.output : event.error)}` : '';
    return `${name} ${type.split('.')[1]}${data} (late)`;
  }
  const isIgnored =
    occasionOf(model) === 'any' && !type.startsWith('xstate.') && !isHandledIn(from.state, type);
  return eventName(model, from.state, event, possible) + (isIgnored ? ' (ignored)' : '');
}

function formatAssumptions(assumes: readonly Assumption[]): string {
  const texts = assumes.map(({ guard, transition, holds }) => {
    const text = guard === 'inline guard' ? `guard of ${transition}` : guard;
    if (holds) return text;
    return text.includes(' ') ? `not (${text})` : `not ${text}`;
  });
  return texts.length === 0 ? '' : ` [${texts.join(', ')}]`;
}
