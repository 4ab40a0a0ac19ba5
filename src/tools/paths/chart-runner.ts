import {
  type AnyActorLogic,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  assign,
  createMachine,
  fromCallback,
  fromPromise,
} from 'xstate';
import { guardText } from '../../core/runtime/introspection/labels.ts';
import { listOf } from '../../core/runtime/introspection/machines.ts';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import { ACTIONS, ROUTE, reportingChildOf } from '../../core/xstate/events.ts';
import { detectInvocationKind } from '../../core/xstate/invocation-kind.ts';
import { activeStates, outlineOf, setupOf, statesOf } from '../../core/xstate/outline.ts';
import { configOf, createMachineWithStepLimit, editTransition, stateConfig } from './config.ts';
import { eventsIn, hasResult } from './events.ts';
import { trackMissing, watchFields } from './missing.ts';
import type { AnyModel } from './model.ts';
import { isChoice, type NamedTransition, transitionsOf, typeName } from './names.ts';
import { createRecorder } from './recorder.ts';
import {
  createTrace,
  type Outcome,
  occasionOf,
  type Runner,
  type Trigger,
  traceInto,
  tryStep,
} from './runner.ts';

/** Steps a chart without its data. No function of the machine runs, and each guard may go either way. */

/** A step tries every chain of up to so many true guards. A longer chain must end with a guard that has never held. */
const MAX_CHAIN = 3;
/** Ends a loop of eventless transitions that the assumed guards never leave. */
const MAX_MICROSTEPS = 100;

/** By the `toState` of a chart's model, the first error that a missing context does not explain. */
export const targetErrors = new WeakMap<object, string>();

/** The model of the chart. Examples are left out, because they might contradict the assumed guards. */
export function chartModelOf({
  machine,
  outputs = {},
  errors = {},
  maxStates,
  fromState,
  toState,
}: AnyModel): AnyModel {
  const omitData = (option: NonNullable<AnyModel['outputs']>) =>
    Object.fromEntries(
      Object.entries(option).map(([actor, examples]) => [actor, examples.length === 0 ? [] : [undefined]]),
    );
  // A state of the chart has no context, so a condition that reads it is false.
  const isTarget = (state: AnyMachineSnapshot) => {
    const missing = new Set<string>();
    try {
      return (
        trackMissing(missing, () => toState!({ ...state, context: watchFields({}, () => '') })) &&
        missing.size === 0
      );
    } catch (error) {
      if (missing.size === 0) targetErrors.getOrInsert(isTarget, messageOf(error));
      return false;
    }
  };
  const ends = { ...(fromState && { fromState }), ...(toState && { toState: isTarget }) };
  return {
    machine,
    outputs: omitData(outputs),
    errors: omitData(errors),
    ...(maxStates && { maxStates }),
    ...ends,
  };
}

export function createChartRunner(model: AnyModel): Runner {
  const { machine } = model;
  const from = model.fromState && { ...model.fromState, context: {} };
  let trace = createTrace();
  /** An evaluation is named after its transition and its number in the step. */
  let holding: readonly string[] = [];
  let evaluations = new Map<string, number>();
  const everHeld = new Set<string>();

  function assume(transition: NamedTransition): boolean {
    const { name } = transition;
    let number = 1;
    while (evaluations.has(`${name} ${number}`)) number += 1;
    evaluations.set(`${name} ${number}`, number);
    const holds = holding.includes(`${name} ${number}`);
    if (!trace.assumes.some((one) => one.transition === name && one.holds === holds))
      trace.assumes.push({ guard: guardText(transition.guard), transition: name, holds });
    return holds;
  }

  const listener = traceInto(
    () => trace,
    (transition, actual) => actual && (!needsData(machine, transition) || assume(transition)),
  );
  const recorder = createRecorder(machine, listener, withoutData(machine));

  /** Takes a step in which only the chain of guards holds, and then with each guard that this chain leads to. */
  function explore(trigger: Trigger, chain: readonly string[], earlier: ReadonlyMap<string, number>) {
    [trace, holding, evaluations] = [createTrace(), chain, new Map()];
    const outcome = tryStep(recorder, trigger, trace);
    const own = evaluations;
    const longer = [...own].flatMap(([evaluation, number]): Outcome[] => {
      const isRoutine = number === 1 && chain.length < MAX_CHAIN;
      if (earlier.has(evaluation) || number > 2 || (!isRoutine && everHeld.has(evaluation))) return [];
      everHeld.add(evaluation);
      return explore(trigger, [...chain, evaluation], own);
    });
    if (!('state' in outcome)) return longer;
    // The guards of a choice or of the handlers of an error usually cover all cases.
    if (outcome.state.status === 'error' && own.size > 0) return longer;
    return activeStates(outcome.state).some(isChoice) ? [...longer, outcome] : [outcome, ...longer];
  }

  return {
    eventsIn: (state) => [...eventsIn(model, state, occasionOf(model)), ...listUntracked(machine, state)],
    run: (trigger) => explore('input' in trigger ? { ...trigger, from } : trigger, [], new Map()),
  };
}

/** `stateIn` needs no data. Neither does the guard that XState gives a route, unless the user adds one. */
function needsData(machine: AnyStateMachine, { event, guard, target }: NamedTransition): boolean {
  if (event === ROUTE) return asObject(target?.[0]?.config.route).guard !== undefined;
  const resolved = setupOf(machine).guards[typeName(guard) ?? ''] ?? guard;
  return asObject(resolved).stateValue === undefined;
}

/** Whether only a function of the machine, or of the application, knows the length of a delay. */
export function isComputedDelay(machine: AnyStateMachine, delay: unknown): delay is string {
  return typeof delay === 'string' && typeof setupOf(machine).delays[delay] !== 'number';
}

/** The ends of computed delays, and the events of spawned actors. Without data, they can happen at any time. */
function listUntracked(machine: AnyStateMachine, state: AnyMachineSnapshot): AnyEventObject[] {
  if (state.status !== 'active') return [];
  const delays = activeStates(state)
    .flatMap(({ after }) => after.filter(({ delay }) => isComputedDelay(machine, delay)))
    .map(({ event }) => event);
  const spawned = activeStates(state)
    .flatMap(({ on }) => [...on.keys()])
    .filter((type) => {
      const id = reportingChildOf(type);
      return id !== undefined && !outlineOf(machine).invocations.some((one) => one.id === id);
    });
  return [...new Set([...delays, ...spawned])].map((type) => ({ type }));
}

function doNothing(): void {}

const EMPTY_ASSIGN = assign({});
const PROMISE = fromPromise(async () => {});
const CALLBACK = fromCallback(doNothing);
const FINITE_MACHINE = createMachine({
  initial: 'running',
  states: { running: {}, done: { type: 'final' } },
});

/** A logic of the same kind that needs no input. It is never started. */
function standInFor(logic: AnyActorLogic): AnyActorLogic {
  if (detectInvocationKind(logic) === 'promise') return PROMISE;
  return hasResult(logic) ? FINITE_MACHINE : CALLBACK;
}

/** A copy of a machine with its states, transitions, invocations, names of actions, and constant delays and events. */
function withoutData(machine: AnyStateMachine): AnyStateMachine {
  const config = configOf(machine);
  const keepStructure = createActionFilter(machine);

  for (const named of transitionsOf(machine)) {
    const isAssumed = named.guard !== undefined && needsData(machine, named);
    const guard = isAssumed ? createOpenGuard(named) : named.guard;
    // A transition with neither target nor actions would declare its event as ignored.
    const keep = (actions: unknown) =>
      named.actions.length === 0 ? [] : [doNothing, ...keepStructure(actions)];
    editTransition(config, named, (written) => ({ ...written, guard, actions: keep(written.actions) }));
  }
  for (const node of statesOf(machine)) {
    const state = stateConfig(config, node);
    Object.assign(state, {
      entry: keepStructure(state.entry),
      exit: keepStructure(state.exit),
      output: undefined,
    });
    if (typeof state.initial === 'object')
      state.initial = { ...state.initial, actions: keepStructure(asObject(state.initial).actions) };
    state.invoke = listOf(state.invoke).map((one) => {
      const { src, input, systemId: _systemId, ...rest } = asObject(one);
      const logic = typeof src === 'string' ? src : standInFor(src as AnyActorLogic);
      return { ...rest, input: keepConstant(input), src: logic };
    });
  }
  const computed = outlineOf(machine).delays.filter((delay) => isComputedDelay(machine, delay));
  const logics = Object.entries<AnyActorLogic>(setupOf(machine).actors as never);
  const options = { maxIterations: MAX_MICROSTEPS };
  return createMachineWithStepLimit({ ...config, context: {}, options }, machine).provide({
    actions: Object.fromEntries(Object.keys(setupOf(machine).actions).map((name) => [name, undefined])),
    actors: Object.fromEntries(logics.map(([name, logic]) => [name, logic && standInFor(logic)])),
    delays: Object.fromEntries(computed.map((name) => [name, () => Number.POSITIVE_INFINITY])),
  });
}

function keepConstant(value: unknown): unknown {
  return typeof value === 'function' ? undefined : value;
}

/** Returns a function that keeps the names of actions, and those of their effects that need no data. */
function createActionFilter(machine: AnyStateMachine): (actions: unknown) => unknown[] {
  const resolve = (action: unknown) => asObject(setupOf(machine).actions[typeName(action) ?? ''] ?? action);
  const mayCancelAny = statesOf(machine)
    .flatMap(({ actions, initial }) => [...actions, ...initial().actions])
    .map(resolve)
    .some(({ type, sendId }) => type === ACTIONS.enqueueActions || typeof sendId === 'function');
  const isConstantTimer = (delay: unknown, id: unknown) =>
    typeof delay !== 'function' && !isComputedDelay(machine, delay) && (id === undefined || !mayCancelAny);

  // Any other raised event can also come from outside. XState repeats an eventless transition only after an `assign`.
  function keepEffect(action: unknown): unknown[] {
    const { type, event, delay, id, sendId } = asObject(action);
    if (type === ACTIONS.assign) return [EMPTY_ASSIGN];
    if (type === ACTIONS.cancel) return typeof sendId === 'string' ? [action] : [];
    const isConstant = typeof event === 'object' && (delay === undefined || isConstantTimer(delay, id));
    return (type === ACTIONS.raise || type === ACTIONS.emit) && isConstant ? [action] : [];
  }

  return (actions) =>
    listOf(actions).flatMap((action) => {
      const type = typeName(action);
      const name = type === null ? [] : [{ type, params: keepConstant(asObject(action).params) }];
      return [...name, ...keepEffect(resolve(action))];
    });
}

/** Stands in for a guard that needs data. It refuses only a route event that leads to another state. */
function createOpenGuard({ event: type, target }: NamedTransition) {
  return ({ event }: { event: AnyEventObject }) => type !== ROUTE || event.to === `#${target?.[0]?.id}`;
}
