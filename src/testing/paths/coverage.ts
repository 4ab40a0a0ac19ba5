import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type EmittedFrom,
  type InputFrom,
} from 'xstate';
import type { Step } from '../../runtime/step.ts';
import { build, configOf, setTransitions, stateConfig, transitionList } from './config.ts';
import { type ChartRun, type Driver, driverOf } from './model.ts';
import { isIdle, stateName, statesOf, transitionsOf, typeName } from './names.ts';
import { withoutEffects } from './without-effects.ts';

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

/** A clock on which no delay ends. The events of delays are part of the paths. */
const STOPPED = { setTimeout: () => 0, clearTimeout: () => {} };

/** An implementation of a named guard, as XState calls it. */
type GuardFunction = (args: unknown, params: unknown) => boolean;

/**
 * Runs a chart twice with the same events: through the stepper, as in a node, and as a plain XState actor, whose
 * inspector reports the transitions. Both must agree after every event. So the coverage of the actor is also that of
 * the stepper.
 */
export class Coverage<M extends AnyStateMachine> implements Driver<M> {
  readonly #behindStepper: Driver<M>;
  /** The chart with guards that record their results, separately for each transition. */
  readonly #observed: AnyStateMachine;
  readonly #entered = new Set<unknown>();
  readonly #taken = new Set<unknown>();
  readonly #guardResults = new Map<string, Set<boolean>>();
  #runs = 0;
  #steps = 0;

  constructor(machine: M) {
    this.#behindStepper = driverOf(machine);
    this.#observed = this.#observe(withoutEffects(machine));
  }

  /** @throws Error when the stepper and plain XState disagree on the initial state */
  start(input: InputFrom<M>): ChartRun<M> {
    this.#runs += 1;
    const { first, step } = this.#behindStepper.start(input);
    const stock = this.#stock(input);
    stock.agree('the start', first);
    return {
      first,
      step: (event) => {
        this.#steps += 1;
        const observed = step(event);
        stock.send(event);
        stock.agree(event.type, { snapshot: observed.after, effects: observed.effects });
        return observed;
      },
    };
  }

  report(): Report {
    const states = statesOf(this.#observed.root).filter(({ type }) => type !== 'history');
    const transitions = transitionsOf(this.#observed.root).filter(({ transition }) => !isIdle(transition));
    return {
      chart: this.#observed.id,
      runs: this.#runs,
      steps: this.#steps,
      states: states.length,
      unentered: states.filter((node) => !this.#entered.has(node)).map(stateName),
      transitions: transitions.length,
      untaken: transitions
        .filter(({ transition }) => !this.#taken.has(transition))
        .map(({ name }) => plain(name)),
      guards: this.#guardResults.size,
      oneSided: [...this.#guardResults].flatMap(([name, results]) =>
        [true, false].filter((result) => !results.has(result)).map((result) => `${name} is never ${result}`),
      ),
    };
  }

  /** A copy of the chart in which each use of a guard has its own name. */
  #observe(machine: M): AnyStateMachine {
    const config = configOf(machine);
    const known = machine.implementations.guards as { readonly [name: string]: GuardFunction };
    const guards: { [name: string]: GuardFunction } = { ...known };
    for (const { name, node, event, index } of transitionsOf(machine.root)) {
      const state = stateConfig(config, node);
      const list = transitionList(state, event);
      const transition = list[index];
      if (transition === undefined) continue;
      const written = transition.guard;
      // A function in the config itself, but none of XState's own, such as `and`.
      const isInline = typeof written === 'function' && !('check' in written);
      const guard = isInline ? 'inline guard' : typeName(written);
      if (guard === null) continue;
      const params = typeof written === 'object' ? written : {};
      list[index] = { ...transition, guard: { ...params, type: `${guard}${AT}${name}` } };
      guards[`${guard}${AT}${name}`] = this.#listen(
        name,
        isInline ? (written as GuardFunction) : known[guard],
      );
      setTransitions(state, event, list);
    }
    return build(config, machine, guards);
  }

  #listen(location: string, guard: GuardFunction | undefined): GuardFunction {
    const results = new Set<boolean>();
    this.#guardResults.set(location, results);
    return (args, params) => {
      if (guard === undefined) throw new Error(`the guard of ${location} has no implementation`);
      const result = guard(args, params);
      results.add(result);
      return result;
    };
  }

  #see(snapshot: unknown): void {
    for (const node of (snapshot as AnyMachineSnapshot)._nodes) this.#entered.add(node);
  }

  /** Starts the plain XState actor, which checks each step of the stepper. */
  #stock(input: InputFrom<M>): StockActor<M> {
    let effects: unknown[] = [];
    let failure: unknown = null;
    const actor = createActor(this.#observed, {
      input,
      clock: STOPPED,
      inspect: (inspected) => {
        if (inspected.type !== '@xstate.microstep') return;
        for (const transition of inspected._transitions) this.#taken.add(transition);
        this.#see(inspected.snapshot);
      },
    });
    actor.on('*', (effect) => effects.push(effect));
    actor.subscribe({
      error: (error) => {
        failure = error;
      },
    });
    actor.start();
    return {
      send: (event) => actor.send(event),
      agree: (after, ours) => {
        if (failure !== null) throw failure;
        const theirs = actor.getSnapshot();
        this.#see(theirs);
        if (!isSame(observed(ours.snapshot, ours.effects), observed(theirs, effects))) {
          throw new Error(
            `the same steps gave two results after ${after}: does the chart use random numbers or the time?`,
          );
        }
        effects = [];
      },
    };
  }
}

type StockActor<M extends AnyStateMachine> = {
  send(event: { readonly type: string }): void;
  /** @throws Error when the actor and the stepper disagree about this step, or the actor has failed */
  agree(after: string, ours: Step<M>): void;
};

/** Separates a guard's name from its transition. */
const AT = ' at ';

/** Removes the name of the transition from the guard in a transition's name. */
function plain(name: string): string {
  return name.replace(/ \[(.*?) at .*\]$/, ' [$1]');
}

function observed(snapshot: unknown, effects: readonly EmittedFrom<AnyStateMachine>[]) {
  const { value, context, status } = snapshot as AnyMachineSnapshot;
  return { value, context, status, effects };
}

/** Deep equality for numbers, strings, lists and plain objects. Identical objects are not compared further. */
export function isSame(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const names = Object.keys(a);
  if (names.length !== Object.keys(b).length) return false;
  const [left, right] = [a as Fields, b as Fields];
  return names.every((name) => Object.hasOwn(right, name) && isSame(left[name], right[name]));
}

type Fields = { readonly [name: string]: unknown };
