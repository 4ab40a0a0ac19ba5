import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import { checkXStateVersion } from '../../core/runtime/introspection/machines.ts';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import { snapshotOf } from '../../core/xstate/actors.ts';
import { endedChildOf } from '../../core/xstate/events.ts';
import { type ChartState, outlineOf, setupOf } from '../../core/xstate/outline.ts';
import { collectValues } from '../search/parts.ts';
import { listDescendants } from './children.ts';
import { tryTimes } from './clock.ts';
import { eventsIn, type Occasion, watchedVersionOf } from './events.ts';
import { serializeControlState, withStamps } from './identity.ts';
import { describeUnprovided, MISSING_INPUT, noteMissing, trackMissing, watchFields } from './missing.ts';
import type { AnyModel, SearchModel } from './model.ts';
import { listUnimplemented, type NamedTransition } from './names.ts';
import { pendingOf, timerOf } from './pending.ts';
import { createRecorder, type StepListener } from './recorder.ts';
import { isOwnChart, type PureStepper, stepperOf } from './stepper.ts';

/** A result of a guard that an abstract path takes for granted. */
export type Assumption = {
  /** The name of the guard, or its condition if that is short. */
  readonly guard: string;
  /** The state and the event of the transition, such as `editing submit #1`. */
  readonly transition: string;
  readonly holds: boolean;
};

/** What has happened inside a step. */
export type Trace = {
  readonly taken: NamedTransition[];
  /** The transitions whose guard was false. */
  readonly refused: NamedTransition[];
  /** The active states after each microstep. */
  readonly microsteps: (readonly ChartState[])[];
  /** The missing data that the step has read. */
  readonly missing: Set<string>;
  readonly assumes: Assumption[];
  /** Whether the step would go another way at a later time. */
  dependsOnTime?: boolean | undefined;
  /** The time since the start, if the step has read the clock. */
  atMs?: number | undefined;
};

export type Outcome = { readonly trace: Trace } & (
  | { readonly state: AnyMachineSnapshot }
  | { readonly cause: unknown }
);

/** What begins a step: the input of the machine, or an event in a state. */
export type Trigger =
  | { readonly input: unknown; readonly from?: AnyMachineSnapshot | undefined }
  | { readonly state: AnyMachineSnapshot; readonly event: AnyEventObject };

/** Takes the steps of a search, either in the real machine or in its chart without data. */
export type Runner = {
  eventsIn(state: AnyMachineSnapshot): readonly AnyEventObject[];
  /** The ways in which a step can end. The real machine has one, unless the step reads the clock. */
  run(trigger: Trigger): readonly Outcome[];
};

export function createTrace(): Trace {
  return { taken: [], refused: [], microsteps: [], missing: new Set(), assumes: [] };
}

/** @param decide gives the result with which the step goes on after a guard */
export function traceInto(
  getTrace: () => Trace,
  decide: StepListener['onGuard'] = (_, actual) => actual,
): StepListener {
  return {
    onMicrostep(taken, states) {
      getTrace().taken.push(...taken);
      getTrace().microsteps.push(states);
    },
    onGuard(transition, actual) {
      const result = decide(transition, actual);
      if (!result) getTrace().refused.push(transition);
      return result;
    },
  };
}

export function tryStep(stepper: PureStepper<AnyStateMachine>, trigger: Trigger, trace: Trace): Outcome {
  try {
    const { snapshot } =
      'input' in trigger
        ? stepper.start(trigger.input, trigger.from)
        : stepper.step(trigger.state, trigger.event);
    return { trace, state: snapshot };
  } catch (cause) {
    return { trace, cause };
  }
}

/** Whether the model leaves the choice of events to the search. A function in `events` makes that choice itself. */
export function isOpen({ events }: AnyModel): boolean {
  return typeof events !== 'function';
}

/** The events to try: with `all`, also those that a state ignores. */
export function occasionOf(model: AnyModel): Occasion {
  return model.all && isOpen(model) ? 'any' : 'handled';
}

/** The events that can happen in a state, without those that the test cannot send there. */
export function listSendable(model: SearchModel, state: AnyMachineSnapshot, occasion: Occasion) {
  const { canSend } = model;
  const events: readonly AnyEventObject[] = eventsIn(model, state, occasion);
  if (canSend === undefined) return events;
  return events.filter(
    (event) =>
      timerOf(event) !== undefined || endedChildOf(event.type) !== undefined || canSend(state, event),
  );
}

/** Runs the machine's own guards and assignments, on the examples of the model. */
export function createMachineRunner(model: SearchModel): Runner {
  checkXStateVersion(model.machine, model.machine.id);
  let trace = createTrace();
  const machine = withDelayStandIns(model.machine);
  // The stepper of this project is much faster, but does not report transitions.
  const stepper = isRecorded(model)
    ? createRecorder(
        machine,
        traceInto(() => trace),
      )
    : stepperOf(model.machine);

  function attempt(trigger: Trigger): Outcome {
    trace = createTrace();
    const outcome = trackMissing(trace.missing, () => tryStep(stepper, trigger, trace));
    const lacking = 'cause' in outcome ? findLacking(machine, trigger, messageOf(outcome.cause)) : null;
    if (lacking !== null) trace.missing.add(describeUnprovided(...lacking));
    return outcome;
  }

  function start(input: unknown): Outcome {
    const isMissing = !model.inputs && !model.fromState && readsInput(machine, attempt);
    const outcome = attempt({ input, from: model.fromState });
    if (isMissing) outcome.trace.missing.add(MISSING_INPUT);
    return outcome;
  }

  function step(state: AnyMachineSnapshot, event: AnyEventObject): Outcome {
    const watched = watchedVersionOf(event);
    const outcome = attempt({ state, event: watched });
    if ('state' in outcome || watched === event || outcome.trace.missing.size > 0) return outcome;
    // `structuredClone` refuses the proxy that watches an event.
    const plain = attempt({ state, event });
    if ('state' in plain) trackMissing(plain.trace.missing, () => Object.keys(watched));
    return plain;
  }

  return {
    eventsIn: (state) => listSendable(model, state, occasionOf(model)),
    run(trigger) {
      const take = () => ('input' in trigger ? start(trigger.input) : step(trigger.state, trigger.event));
      return tryTimes(take, describeCourse).map(({ result, atMs, twin, isDecisive }) => {
        Object.assign(result.trace, { atMs, dependsOnTime: isDecisive });
        const hasTwin = 'state' in result && twin !== undefined && 'state' in twin;
        return hasTwin ? { ...result, state: withStamps(result.state, twin.state) } : result;
      });
    },
  };
}

/** The decisions of a step, without its data. */
function describeCourse(outcome: Outcome): string {
  if ('cause' in outcome) return '';
  const { actions, emitted, timers } = pendingOf(outcome.state).last;
  return JSON.stringify([
    outcome.trace.taken.map(({ name }) => name),
    [...actions, ...emitted.map(({ event }) => event)].map(({ type }) => type),
    timers.map(({ id }) => id),
    listDescendants(outcome.state).map((child) => serializeControlState(snapshotOf(child) as never, true)),
    Object.values(outcome.state.context).filter((value) => typeof value === 'boolean'),
  ]);
}

/** Whether the traces of the real machine list transitions and states. */
export function isRecorded(model: AnyModel): boolean {
  return !model.all || isOpen(model) || !isOwnChart(model.machine);
}

/** Applications often `provide` implementations later. Until then, a step that needs one cannot be taken. */
function findLacking(
  machine: AnyStateMachine,
  trigger: Trigger,
  message: string,
): [kind: string, name: string] | null {
  // Only XState's errors show the names that a function uses, as in `spawn('upload')`.
  const [, guard, logic] = /(?:Guard '(.*)' is|Actor logic '(.*)') not implemented/.exec(message) ?? [];
  if (guard !== undefined) return ['guard', guard];
  if (logic !== undefined) return ['actor', logic];
  const id = /^Unable to send event to actor '(.*)' from/.exec(message)?.[1];
  if (id === undefined) return null;
  const src = outlineOf(machine).invocations.find(({ config }) => config.id === id)?.config.src;
  if (typeof src === 'string' && setupOf(machine).actors[src] === undefined) return ['actor', src];
  // `spawnChild` without an implementation leaves only the id.
  return 'state' in trigger && id in trigger.state.children && !trigger.state.children[id]
    ? ['actor', id]
    : null;
}

/** XState would fire a timer with an unknown delay at once. */
function withDelayStandIns(machine: AnyStateMachine): AnyStateMachine {
  const createStandIn = (name: string) => () => {
    noteMissing(describeUnprovided('delay', name));
    throw new Error(`the delay "${name}" has no implementation`);
  };
  const { delays } = listUnimplemented(machine);
  return machine.provide({ delays: Object.fromEntries(delays.map((name) => [name, createStandIn(name)])) });
}

/** Whether the context factory asks for the input, or the first step uses or stores it. */
function readsInput({ config }: AnyStateMachine, attempt: (trigger: Trigger) => Outcome): boolean {
  const outcome = attempt({ input: watchFields({}, () => MISSING_INPUT) });
  const { missing } = outcome.trace;
  trackMissing(missing, () => {
    if ('state' in outcome) collectValues([outcome.state.context]);
    if (typeof config.context !== 'function') return;
    const describe = (field: string | null) => (field === 'input' || field === null ? MISSING_INPUT : field);
    try {
      config.context(watchFields({ spawn() {} } as never, describe));
    } catch (error) {
      // The factory may fail on the missing arguments, or on the result of this `spawn`. A real start reports its own error.
      const isExplained = missing.size > 0 || asObject(error).name === 'TypeError' || 'cause' in outcome;
      if (!isExplained) throw error;
    }
  });
  return missing.has(MISSING_INPUT);
}
