import type {
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  EventFromLogic,
  SnapshotFrom,
} from 'xstate';
import { decodeEvent, endedChildOf } from '../../core/xstate/events.ts';
import { activeStates } from '../../core/xstate/outline.ts';
import { isComputedDelay } from './chart-runner.ts';
import { listAbandoned } from './events.ts';
import type { SearchModel } from './model.ts';
import { stateName } from './names.ts';
import { listOwn, type NamedAction, pendingOf, timerOf } from './pending.ts';
import type { Assumption } from './runner.ts';
import { listRunningTimers, schedule } from './schedule.ts';
import type { Visit } from './visit.ts';

/** The call of an invoked or spawned actor that a step belongs to. */
export type Call = {
  /** The name of the actor in `setup`, or else its id. */
  readonly actor: string;
  /** The index among the calls of this actor on the path, from 0. */
  readonly call: number;
  /** Whether the machine has already stopped this call, and so ignores it. Only with `all`. */
  readonly isLate: boolean;
};

/** What a test does in a step. */
type Action<Event> =
  | { readonly kind: 'event'; readonly event: Event }
  /** Advances the clock. The timers that are due by then fire. */
  | { readonly kind: 'wait'; readonly waitMs: number }
  | ({ readonly kind: 'result'; readonly output: unknown } & Call)
  | ({ readonly kind: 'failure'; readonly error: unknown } & Call)
  /** The actor reports its progress to `onSnapshot`. */
  | ({ readonly kind: 'snapshot'; readonly snapshot: unknown } & Call);

/** An actor that a step has invoked or spawned. */
type StartedActor = Omit<Call, 'isLate'> & {
  /** Undefined if the actor has no implementation, and on an abstract path if a function computes it. */
  readonly input: unknown;
};

/** An eventless transition, by the paths of its states, such as `cart.paying`. */
type EventlessTransition = { readonly source: string; readonly targets: readonly string[] };

/** What the machine does in a step, or at its start. Each list is in the order of execution. */
type Effects = {
  /** The actions that have a name. On an abstract path, parameters that a function computes are undefined. */
  readonly actions: readonly NamedAction[];
  /** The events of `emit`. In a protocol, these are the messages of the node. An abstract path has only constant ones. */
  readonly emitted: readonly AnyEventObject[];
  readonly started: readonly StartedActor[];
  readonly eventless: readonly EventlessTransition[];
  /** What `Math.random()` has returned to the machine. An implementation needs the same numbers to agree with the path. */
  readonly random: readonly number[];
  /** How often the path has started each actor, up to the end of this step. */
  readonly calls: { readonly [actor: string]: number };
};

/** What the machine has done at its start or in a step, and the snapshot after that. */
export type RealOutcome<M extends AnyStateMachine> = Effects & { readonly state: SnapshotFrom<M> };

/** A step that the machine has taken. */
export type RealStep<M extends AnyStateMachine> = Action<EventFromLogic<M>> & RealOutcome<M>;

/** The active states of a chart. There is no context, because no function of the machine has run. */
export type AbstractState<M extends AnyStateMachine> = Pick<
  SnapshotFrom<M> & AnyMachineSnapshot,
  'value' | 'status' | 'matches' | 'hasTag' | 'getMeta'
> & { readonly context?: undefined };

/** What the chart does at its start or in a step, and the state after that. */
export type AbstractOutcome<M extends AnyStateMachine> = Effects & {
  readonly state: AbstractState<M>;
  /** The test must choose data with which these guards have these results. */
  readonly assumes: readonly Assumption[];
};

/** A step through the chart. Its event, result or error has no data. */
export type AbstractStep<M extends AnyStateMachine> = (
  | Action<{ readonly type: EventFromLogic<M>['type'] }>
  /** Waits for a named delay whose length the machine computes. */
  | { readonly kind: 'delay'; readonly delay: string }
) &
  AbstractOutcome<M>;

export type AnyOutcome = Effects & {
  readonly state: AnyMachineSnapshot;
  readonly assumes: readonly Assumption[];
};
type AnyStep = (Action<AnyEventObject> | { readonly kind: 'delay'; readonly delay: string }) & AnyOutcome;

/**
 * The start and the steps of a path. A timer belongs to the step before it if no time passes between them. An event that
 * must not come at once gets a wait before it.
 */
export function listSteps(
  { machine, listEmitted = listOwn }: SearchModel,
  visits: readonly Visit[],
): { readonly start: AnyOutcome; readonly steps: AnyStep[] } {
  const { timesMs } = schedule(visits);
  const log = new CallLog();
  const start = toOutcome(visits[0]!, log, listEmitted);
  const steps: AnyStep[] = [];
  /** Whether the last step has fired only incidental timers. */
  let isQuiet = false;
  for (const [index, visit] of visits.entries()) {
    if (visit.via === null) continue;
    const { from, isLate = false } = visit.via;
    const waitMs = timesMs[index]! - timesMs[index - 1]!;
    const action = toAction(machine, visit.via, waitMs, (id) => ({ ...log.find(id, isLate), isLate }));
    if (action.kind !== 'wait' && waitMs > 0)
      steps.push({ kind: 'wait', waitMs, ...stayIn(from.state, log) });
    const outcome = isLate ? stayIn(visit.state, log) : toOutcome(visit, log, listEmitted);
    const last = steps.at(-1);
    if (action.kind === 'wait' && waitMs === 0 && last !== undefined)
      steps.splice(-1, 1, { ...last, ...concatOutcomes(last, outcome) });
    else if (action.kind === 'wait' && last?.kind === 'wait' && isQuiet)
      steps.splice(-1, 1, { ...last, ...concatOutcomes(last, outcome), waitMs: last.waitMs + waitMs });
    else steps.push(Object.assign(action, outcome));
    isQuiet = visit.isIncidental === true && (isQuiet || waitMs > 0);
  }
  return { start, steps };
}

/** The outcome of a step that does not reach the machine. */
export function stayIn(state: AnyMachineSnapshot, { counts }: CallLog): AnyOutcome {
  return {
    state,
    calls: counts,
    actions: [],
    emitted: [],
    started: [],
    eventless: [],
    random: [],
    assumes: [],
  };
}

export function toOutcome(visit: Visit, log: CallLog, listEmitted: typeof listOwn): AnyOutcome {
  const { state, assumes } = visit;
  const started = log.record(visit);
  const eventless = visit.taken
    .filter(({ event }) => event === null)
    .map(({ source, target = [] }) => ({ source: stateName(source), targets: target.map(stateName) }));
  const { last } = pendingOf(state);
  return {
    state,
    calls: log.counts,
    actions: last.actions,
    emitted: listEmitted(last),
    started,
    eventless,
    random: last.draws.flatMap(({ source, value }) => (source === 'Math.random()' ? [value] : [])),
    assumes,
  };
}

export function concatOutcomes(first: AnyOutcome, second: AnyOutcome): AnyOutcome {
  return {
    ...second,
    actions: [...first.actions, ...second.actions],
    emitted: [...first.emitted, ...second.emitted],
    started: [...first.started, ...second.started],
    eventless: [...first.eventless, ...second.eventless],
    random: [...first.random, ...second.random],
    assumes: [...first.assumes, ...second.assumes],
  };
}

function toAction(
  machine: AnyStateMachine,
  { from, event }: NonNullable<Visit['via']>,
  waitMs: number,
  callOf: (id: string) => Call,
): Action<AnyEventObject> | { readonly kind: 'delay'; readonly delay: string } {
  const { type } = event;
  const timer = timerOf(event);
  if (timer !== undefined) {
    const { delay } =
      activeStates(from.state)
        .flatMap(({ after }) => after)
        .find((one) => one.event === type) ?? {};
    const isTimed = waitMs > 0 || listRunningTimers(from.state).includes(timer);
    return !isTimed && isComputedDelay(machine, delay) ? { kind: 'delay', delay } : { kind: 'wait', waitMs };
  }
  const decoded = decodeEvent(type);
  if (decoded.kind === 'snapshot')
    return { kind: 'snapshot', ...callOf(decoded.id), snapshot: event.snapshot };
  const ended = endedChildOf(type);
  if (ended === undefined) return { kind: 'event', event };
  return decoded.kind === 'done'
    ? { kind: 'result', ...callOf(ended), output: event.output }
    : { kind: 'failure', ...callOf(ended), error: event.error };
}

/** Numbers the calls of each actor along a path. */
export class CallLog {
  counts: Effects['calls'] = {};
  readonly #running = new Map<string, Omit<Call, 'isLate'>>();
  readonly #abandoned = new Map<string, Omit<Call, 'isLate'>>();

  /** A log that can go on along another path. */
  copy(): CallLog {
    const copy = Object.assign(new CallLog(), { counts: this.counts });
    for (const [id, call] of this.#running) copy.#running.set(id, call);
    for (const [id, call] of this.#abandoned) copy.#abandoned.set(id, call);
    return copy;
  }

  /** @returns the actors that the step has started */
  record({ via, state }: Visit): StartedActor[] {
    for (const { id } of via === null ? [] : listAbandoned(via.from.state, via.event, state))
      this.#abandoned.set(id, this.find(id, false));
    return pendingOf(state).last.children.map(({ id, name, input, isReplaced }) => {
      const call = Object.hasOwn(this.counts, name) ? this.counts[name]! : 0;
      if (!isReplaced) this.#running.set(id, { actor: name, call });
      this.counts = { ...this.counts, [name]: call + 1 };
      return { actor: name, call, input };
    });
  }

  /** A chart without data knows a spawned actor only by its id. */
  find(id: string, isLate: boolean): Omit<Call, 'isLate'> {
    return (isLate ? this.#abandoned : this.#running).get(id) ?? { actor: id, call: 0 };
  }
}
