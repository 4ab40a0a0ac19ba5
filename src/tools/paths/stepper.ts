import type { AnyMachineSnapshot, AnyStateMachine, EmittedFrom, SnapshotFrom } from 'xstate';
import { createSeededReadings, withReadings } from '../../core/host/virtual-globals.ts';
import { checkXStateVersion, listStates } from '../../core/runtime/introspection/machines.ts';
import { type ChartStep, createStepper, type Stepper } from '../../core/runtime/step.ts';
import { ActorStep } from './actor-step.ts';
import { typeName } from './names.ts';
import { afterIdleStep, pendingOf } from './pending.ts';
import { findFreeSeed, recordSeed } from './seeds.ts';
import { type OnMicrostep, StepSystem } from './step-system.ts';

export type PureStepper<M extends AnyStateMachine> = Pick<Stepper<M>, 'start' | 'step'>;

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

/**
 * Steps a machine as a started actor does, with its mailbox, but no time passes and no action with side effects is
 * executed. It reports the machine's own microsteps, and leaves a finished machine unchanged. Time and random numbers are
 * fixed, and `pendingOf` gives the timers of each snapshot.
 */
export function createXStateStepper<M extends AnyStateMachine>(
  machine: M,
  onMicrostep?: OnMicrostep,
): PureStepper<M> {
  const system = new StepSystem(machine.id, onMicrostep);

  function run(before: AnyMachineSnapshot | undefined, take: (step: ActorStep) => void): ChartStep<M> {
    const step = new ActorStep(machine, system, before);
    let { seeded } = pendingOf(before);
    let seed: number | undefined;
    withFixedReadings(
      () => take(step),
      () => (seed ??= findFreeSeed(seeded, before)),
    );
    if (seed !== undefined) seeded = recordSeed(seeded, seed, before, step.snapshot);
    return {
      snapshot: step.finish(seeded, seed ?? 0) as SnapshotFrom<M>,
      effects: step.emitted as EmittedFrom<M>[],
    };
  }

  return throwingAtStart({
    start: (input) => run(undefined, (step) => step.start(input)),
    step: (snapshot, event) =>
      (snapshot as AnyMachineSnapshot).status === 'active'
        ? run(snapshot, (step) => step.send(event))
        : { snapshot: afterIdleStep(snapshot) as SnapshotFrom<M>, effects: [] },
  });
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
