import {
  type AnyActor,
  type AnyActorScope,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type EmittedFrom,
  fromTransition,
  type InspectedMicrostepEvent,
  type InspectionEvent,
  type SnapshotFrom,
} from 'xstate';
import { createSeededReadings, withReadings } from '../../host/virtual-globals.ts';
import { checkXStateVersion, listStates } from '../../runtime/introspection/machines.ts';
import { type ChartStep, createStepper, type Stepper } from '../../runtime/step.ts';
import { noteMissing } from './missing.ts';
import { typeName } from './names.ts';
import { pendingOf, type ResolvedAction, trackPending } from './pending.ts';
import { findFreeSeed, recordSeed } from './seeds.ts';

export type PureStepper<M extends AnyStateMachine> = Pick<Stepper<M>, 'start' | 'step'>;
type OnMicrostep = (microstep: InspectedMicrostepEvent) => void;

/** 2030-01-01T00:00Z. Machines often test whether a timestamp is set, so it is not 0. */
const FIXED_TIME_MS = 1_893_456_000_000;

/** Calls a function while time stands still. Its random numbers come from the seed. */
export function withFixedReadings<T>(run: () => T, seed = () => 0): T {
  return withReadings(createSeededReadings(FIXED_TIME_MS, seed), run);
}

/** Steps a chart of this project through its stepper, as in a node, and any other with `createXStateStepper`. */
export function stepperOf<M extends AnyStateMachine>(machine: M): PureStepper<M> {
  checkXStateVersion(machine, machine.id);
  return isOwnChart(machine) ? throwingAtStart(createStepper(machine)) : createXStateStepper(machine);
}

/** Whether a machine waits for nothing, and all its actions are pure functions made by `machines/chart.ts`. */
export function isOwnChart({ root, implementations }: AnyStateMachine): boolean {
  const made = Object.entries(implementations.actions as { readonly [name: string]: object });
  const pure = new Set(
    made
      .filter(([, action]) => 'pureUpdate' in Object(action) || 'pureEffects' in Object(action))
      .map(([name]) => name),
  );
  // A user's machine may have no actions at all, and use history states, which our stepper lacks.
  if (pure.size === 0) return false;
  return listStates(root).every(({ config, invoke, entry, exit, transitions, always = [] }) => {
    const actions = [...transitions.values(), always].flat().flatMap((transition) => transition.actions);
    const names = [...entry, ...exit, ...actions].map(typeName);
    const waits = invoke.length > 0 || config.after !== undefined;
    return !waits && names.every((name) => name !== null && pure.has(name));
  });
}

/** The logic of `self` and its parent, which are never started. */
const IDLE = fromTransition(() => null, null);

/**
 * Steps a machine as XState's `transition()` does: no actor is started, no time passes, and no action with side effects
 * is executed. Unlike that function, it reports microsteps, does not run the context factory again for each step, and
 * leaves a finished machine unchanged, as an actor does. Time and random numbers are fixed, and `pendingOf` gives the
 * timers of each snapshot.
 */
export function createXStateStepper<M extends AnyStateMachine>(
  machine: M,
  onMicrostep?: OnMicrostep,
): PureStepper<M> {
  const inspect = (inspection: InspectionEvent) => {
    if (inspection.type === '@xstate.microstep') onMicrostep?.(inspection);
  };

  // The parent lets a child machine use `sendParent`.
  const createSelf = () => createActor(IDLE, { id: machine.id, parent: createActor(IDLE, { inspect }) });
  let self = createSelf();

  function run(
    before: AnyMachineSnapshot | undefined,
    event: AnyEventObject,
    compute: (scope: AnyActorScope) => AnyMachineSnapshot,
  ): ChartStep<M> {
    // A system refuses a `systemId` that another path has registered.
    if (Object.keys(self.system.getAll()).length > 0) self = createSelf();
    const { system } = self;
    const getAll = () => ({ ...listRegistered(before), ...system.getAll() });
    let absentId: string | undefined;
    const get = (id: string) => {
      const actor = getAll()[id];
      if (actor === undefined) absentId = id;
      return actor;
    };
    self.getSnapshot = () => before as never;
    const actions: ResolvedAction[] = [];
    const scope: AnyActorScope = {
      self,
      id: self.id,
      sessionId: self.sessionId,
      system: Object.assign(Object.create(system), { getAll, get }),
      logger() {},
      defer() {},
      emit() {},
      stopChild() {},
      actionExecutor: (action) => void actions.push(action),
    };
    let { seeded } = pendingOf(before);
    let seed: number | undefined;
    let after: AnyMachineSnapshot | undefined;
    try {
      after = withFixedReadings(
        () => compute(scope),
        () => (seed ??= findFreeSeed(seeded, before)),
      );
    } finally {
      // In an application, the machine may be part of a larger system.
      if (absentId !== undefined && (after === undefined || after.status === 'error'))
        noteMissing(`the actor with the systemId "${absentId}" (invoke it in the machine)`);
    }
    if (seed !== undefined) seeded = recordSeed(seeded, seed, before, after);
    const emits = actions.filter(({ type }) => type === 'xstate.emit');
    return {
      snapshot: trackPending(before, event, actions, after, seeded) as SnapshotFrom<M>,
      effects: emits.map(({ params }): EmittedFrom<M> => Object(params).event),
    };
  }

  return throwingAtStart({
    start: (input) =>
      run(undefined, { type: 'xstate.init' }, (scope) => machine.getInitialSnapshot(scope, input)),
    step: (snapshot, event) =>
      (snapshot as AnyMachineSnapshot).status === 'active'
        ? run(snapshot, event, (scope) => machine.transition(snapshot, event, scope))
        : { snapshot, effects: [] },
  });
}

/** The descendants of a snapshot that have a `systemId`. */
function listRegistered(snapshot: unknown): Record<string, AnyActor> {
  const children: (AnyActor | undefined)[] = Object.values(Object(snapshot).children ?? {});
  const registered: Record<string, AnyActor> = {};
  for (const child of children) {
    if (child?.systemId !== undefined) registered[child.systemId] = child;
    Object.assign(registered, listRegistered(child?.getSnapshot()));
  }
  return registered;
}

/** XState does not throw an error of the first step, but stores it in the snapshot. */
function throwingAtStart<M extends AnyStateMachine>(stepper: PureStepper<M>): PureStepper<M> {
  return {
    start(input) {
      const first = stepper.start(input);
      const { status, error } = first.snapshot as AnyMachineSnapshot;
      if (status === 'error') throw error;
      return first;
    },
    step: (snapshot, event) => stepper.step(snapshot, event),
  };
}
