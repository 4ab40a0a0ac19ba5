import type {
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  EventFromLogic,
  SnapshotFrom,
} from 'xstate';
import { isComputedDelay } from './chart-runner.ts';
import { compareChildren } from './events.ts';
import { endedChildOf, isDelay } from './pending.ts';
import type { Assumption } from './runner.ts';
import { listRunningTimers } from './schedule.ts';
import type { Visit } from './visit.ts';

/** The call of an invoked or spawned actor that a step belongs to. */
type Call = {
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

/** How often the path has started each actor, up to the end of this step. */
type Calls = { readonly calls: { readonly [actor: string]: number } };

/** A step that the machine has taken, and the snapshot after it. */
export type RealStep<M extends AnyStateMachine> = Action<EventFromLogic<M>> &
  Calls & { readonly state: SnapshotFrom<M> };

/** The active states of a chart. There is no context, because no function of the machine has run. */
export type AbstractState<M extends AnyStateMachine> = Pick<
  SnapshotFrom<M> & AnyMachineSnapshot,
  'value' | 'status' | 'matches' | 'hasTag' | 'getMeta'
> & { readonly context?: undefined };

/** A step through the chart. Its event, result or error has no data. */
export type AbstractStep<M extends AnyStateMachine> = (
  | Action<{ readonly type: EventFromLogic<M>['type'] }>
  /** Waits for a named delay whose length the machine computes. */
  | { readonly kind: 'delay'; readonly delay: string }
) &
  Calls & {
    readonly state: AbstractState<M>;
    /** The test must choose data with which these guards have these results. */
    readonly assumes: readonly Assumption[];
  };

type AnyStep = (Action<AnyEventObject> | { readonly kind: 'delay'; readonly delay: string }) &
  Calls & { readonly state: AnyMachineSnapshot; readonly assumes: readonly Assumption[] };

/**
 * The steps of a path. Timers of the same millisecond share one wait. An event that must not come at once gets a wait
 * before it.
 *
 * @param timesMs the time of each visit
 */
export function listSteps(
  machine: AnyStateMachine,
  visits: readonly Visit[],
  timesMs: readonly number[],
): AnyStep[] {
  const steps: AnyStep[] = [];
  const log = new CallLog();
  for (const [index, { via, state, assumes }] of visits.entries()) {
    if (via === null) {
      log.record(undefined, undefined, state);
      continue;
    }
    const { from, event, isLate = false } = via;
    const waitMs = timesMs[index]! - timesMs[index - 1]!;
    const action = toAction(machine, via, waitMs, (id) => ({ ...log.find(id, isLate), isLate }));
    if (action.kind !== 'wait' && waitMs > 0)
      steps.push({ kind: 'wait', waitMs, state: from.state, calls: log.counts, assumes: [] });
    if (!isLate) log.record(from.state, event, state);
    const step = { ...action, state, calls: log.counts, assumes };
    const last = steps.at(-1);
    if (action.kind === 'wait' && waitMs === 0 && last?.kind === 'wait')
      steps.splice(-1, 1, { ...last, state, calls: log.counts, assumes: [...last.assumes, ...assumes] });
    else steps.push(step);
  }
  return steps;
}

function toAction(
  machine: AnyStateMachine,
  { from, event }: NonNullable<Visit['via']>,
  waitMs: number,
  callOf: (id: string) => Call,
): Action<AnyEventObject> | { readonly kind: 'delay'; readonly delay: string } {
  const { type } = event;
  if (isDelay(type)) {
    const { delay } =
      from.state._nodes.flatMap(({ after }) => after).find((one) => one.eventType === type) ?? {};
    const isTimed = waitMs > 0 || listRunningTimers(from.state).includes(type);
    return !isTimed && isComputedDelay(machine, delay) ? { kind: 'delay', delay } : { kind: 'wait', waitMs };
  }
  const reporting = /^xstate\.snapshot\.(.*)$/s.exec(type)?.[1];
  if (reporting !== undefined) return { kind: 'snapshot', ...callOf(reporting), snapshot: event.snapshot };
  const ended = endedChildOf(type);
  if (ended === undefined) return { kind: 'event', event };
  return type.startsWith('xstate.done.')
    ? { kind: 'result', ...callOf(ended), output: event.output }
    : { kind: 'failure', ...callOf(ended), error: event.error };
}

/** Numbers the calls of each actor along a path. */
class CallLog {
  counts: Calls['calls'] = {};
  readonly #running = new Map<string, Omit<Call, 'isLate'>>();
  readonly #abandoned = new Map<string, Omit<Call, 'isLate'>>();

  record(
    before: AnyMachineSnapshot | undefined,
    event: AnyEventObject | undefined,
    after: AnyMachineSnapshot,
  ) {
    const { started, abandoned } = compareChildren(before, event, after);
    for (const { id } of abandoned) this.#abandoned.set(id, this.find(id, false));
    for (const { id, name } of started) {
      const call = Object.hasOwn(this.counts, name) ? this.counts[name]! : 0;
      this.#running.set(id, { actor: name, call });
      this.counts = { ...this.counts, [name]: call + 1 };
    }
  }

  /** A chart without data knows a spawned actor only by its id. */
  find(id: string, isLate: boolean): Omit<Call, 'isLate'> {
    return (isLate ? this.#abandoned : this.#running).get(id) ?? { actor: id, call: 0 };
  }
}
