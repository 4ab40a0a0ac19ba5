import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  and,
  type InputFrom,
  or,
} from 'xstate';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import type { ChartStep } from '../../runtime/step.ts';
import { configOf, createMachineFromConfig, setTransitions, transitionList } from './config.ts';
import type { ChartRun, Driver } from './model.ts';
import {
  initialStatesOf,
  isIdle,
  type NamedTransition,
  stateName,
  statesOf,
  transitionsOf,
} from './names.ts';
import { createXStateStepper, isOwnChart, type PureStepper, stepperOf } from './stepper.ts';

/** The coverage of a chart. A run is one sequence of events from the chart's start. */
export type Report = {
  readonly chart: string;
  readonly runs: number;
  readonly steps: number;
  readonly states: number;
  /** States that no run has entered, in the order of the chart. */
  readonly unentered: readonly string[];
  readonly transitions: number;
  /** Transitions that no run has taken. */
  readonly untaken: readonly string[];
  /** The number of guards. One that is used in two transitions counts twice. */
  readonly guards: number;
  /** Guards that never returned true, or never returned false, each with the missing result. */
  readonly oneSided: readonly string[];
};

/**
 * Runs a copy of a chart that records its states, transitions and guards. A chart of this project also takes each step
 * through its stepper, as in a node. Both must agree, so the coverage of the copy is also that of the stepper.
 */
export class Coverage<M extends AnyStateMachine> implements Driver<M> {
  readonly #transitions: readonly NamedTransition[];
  readonly #copy: M;
  readonly #copyStepper: PureStepper<M>;
  readonly #ownStepper: PureStepper<M> | null;
  readonly #entered = new Set<AnyStateNode>();
  readonly #taken = new Set<unknown>();
  readonly #guardResults: (readonly [name: string, results: ReadonlySet<boolean>])[] = [];
  /** A reference may call `snapshot.can()`, which evaluates guards, too. */
  #isStepping = false;
  #runs = 0;
  #steps = 0;

  constructor(machine: M) {
    checkXStateVersion(machine, machine.id);
    this.#ownStepper = isOwnChart(machine) ? stepperOf(machine) : null;
    this.#transitions = transitionsOf(machine.root);
    this.#copy = this.#withRecordingGuards(machine);
    this.#copyStepper = createXStateStepper(this.#copy, ({ _transitions: transitions, snapshot }) => {
      for (const transition of transitions) this.#taken.add(transition);
      this.#enter((snapshot as AnyMachineSnapshot)._nodes);
    });
  }

  start(input: InputFrom<M>): ChartRun<M> {
    this.#runs += 1;
    let own = this.#ownStepper?.start(input);
    let recorded = this.#record('the start', own, () => this.#copyStepper.start(input));
    this.#enter([...initialStatesOf(this.#copy.root), ...(recorded.snapshot as AnyMachineSnapshot)._nodes]);
    return {
      first: own ?? recorded,
      step: (event) => {
        this.#steps += 1;
        const before = (own ?? recorded).snapshot;
        own = this.#ownStepper?.step(before, event);
        recorded = this.#record(event.type, own, () => this.#copyStepper.step(recorded.snapshot, event));
        const { snapshot: after, effects } = own ?? recorded;
        return { before, event, after, effects };
      },
    };
  }

  report(): Report {
    const states = statesOf(this.#copy.root).filter(({ type }) => type !== 'history');
    const keyOf = ({ node, event, index }: NamedTransition) => JSON.stringify([node.path, event, index]);
    const copies = new Map(transitionsOf(this.#copy.root).map((one) => [keyOf(one), one.transition]));
    const transitions = this.#transitions
      .map((one) => ({ name: one.name, transition: copies.get(keyOf(one))! }))
      .filter(({ transition }) => !isIdle(transition));
    return {
      chart: this.#copy.id,
      runs: this.#runs,
      steps: this.#steps,
      states: states.length,
      unentered: states.filter((node) => !this.#entered.has(node)).map(stateName),
      transitions: transitions.length,
      untaken: transitions.filter(({ transition }) => !this.#taken.has(transition)).map(({ name }) => name),
      guards: this.#guardResults.length,
      oneSided: this.#guardResults.flatMap(([name, results]) =>
        [true, false].filter((result) => !results.has(result)).map((result) => `${name} is never ${result}`),
      ),
    };
  }

  /** XState itself evaluates each guard, inside `and` and `or`, so it may be of any kind. */
  #withRecordingGuards(machine: M): M {
    const config = configOf(machine);
    const guards: { [name: string]: unknown } = {};
    for (const [position, { name, node, event, index, transition }] of this.#transitions.entries()) {
      if (transition.guard === undefined) continue;
      const results = new Set<boolean>();
      this.#guardResults.push([name, results]);
      const record = (result: boolean) => () => {
        if (this.#isStepping) results.add(result);
        return result;
      };
      // XState shows this name if the guard throws. The position keeps it from replacing any other guard.
      const guard = `${name} (transition ${position + 1})`;
      guards[guard] = or([and([transition.guard as () => boolean, record(true)]), record(false)]);
      const list = transitionList(config, node, event);
      setTransitions(config, node, event, list.with(index, { ...list[index], guard }));
    }
    return createMachineFromConfig(config, machine).provide({ guards } as never) as M;
  }

  /** @param own the result of the same step in the stepper of this project */
  #record(after: string, own: ChartStep<M> | undefined, step: () => ChartStep<M>): ChartStep<M> {
    this.#isStepping = true;
    try {
      const recorded = step();
      if (own === undefined || isDeepEqual(observed(own), observed(recorded))) return recorded;
      throw new Error(`Actorum's stepper and XState disagree after ${after}`);
    } finally {
      this.#isStepping = false;
    }
  }

  #enter(states: readonly AnyStateNode[]): void {
    for (const state of states) this.#entered.add(state);
  }
}

function observed<M extends AnyStateMachine>({ snapshot, effects }: ChartStep<M>) {
  const { value, context, status } = snapshot as AnyMachineSnapshot;
  return { value, context, status, effects };
}

/** Deep equality for numbers, strings, lists and plain objects. Identical objects are not compared further. */
export function isDeepEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const names = Object.keys(a);
  if (names.length !== Object.keys(b).length) return false;
  const [left, right] = [a as Fields, b as Fields];
  return names.every((name) => Object.hasOwn(right, name) && isDeepEqual(left[name], right[name]));
}

type Fields = { readonly [name: string]: unknown };
