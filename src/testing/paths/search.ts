import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine, AnyStateNode } from 'xstate';
import { formatNumber, messageOf } from '../../util/format.ts';
import { dataText, eventName, eventsIn, listChildren } from './events.ts';
import type { PartialModel } from './model.ts';
import { type NamedTransition, stateName } from './names.ts';
import { endedChildOf, pendingOf, withPending } from './pending.ts';
import { createRecorder, type Recorder } from './recorder.ts';
import { FieldValues, serializeControlState } from './serialize.ts';
import { isOwnChart, type PureStepper, stepperOf } from './stepper.ts';
import type { Timers } from './timers.ts';

type AnyModel = PartialModel<AnyStateMachine>;

/** The last step of a path. Paths share their beginnings, or a long chain of states would take quadratic memory. */
export type Step = {
  /** The index of the input. */
  readonly input: number;
  readonly depth: number;
  /** Null for the start. */
  readonly via: {
    readonly from: Visit;
    readonly event: AnyEventObject;
    readonly possible: readonly AnyEventObject[];
  } | null;
};

export type Visit = Step & { readonly state: AnyMachineSnapshot };

/** A fault of the machine, and the shortest path to it. */
export type Failure = { readonly text: string; readonly step: Step | Visit; readonly cause?: unknown };

export const DEFAULT_MAX_STATES = 20_000;
/**
 * The work for each of `maxStates`, in characters of serialized states. It ends the search of a machine with many events
 * or a growing list. A limit on time would give other tests on another computer.
 */
const WORK_PER_STATE = 1200;
const WORK_PER_MICROSTEP = 400;
const WORK_PER_CHILD = 100;
const WORK_PER_ZONE = 5;
/** After so many returns to a known state with other times, the search merges the zones of each state. */
const MAX_EXACT_ZONES = 500;
const MAX_NAMED_EVENTS = 40;

/** A breadth-first search of a model. The constructor runs it. */
export class Search {
  readonly model: AnyModel;
  readonly recorder: Recorder<AnyStateMachine>;
  /** The first path to each state. A state occurs again if its timers or children differ. */
  readonly visits: Visit[] = [];
  /** The paths that end with something new: a transition, a guard's result, a state or an example. With `all`, every path. */
  readonly paths: Visit[] = [];
  /** The last new state for each input. */
  readonly farthest: Visit[] = [];
  readonly taken = new Set<NamedTransition>();
  /** The names of the states in which the machine has waited. */
  readonly rested = new Set<string>();
  readonly entered = new Set<AnyStateNode>();
  /** The ids and logic names of all children. */
  readonly actorNames = new Set<string>();
  /** The steps that throw, and the broken invariants. */
  readonly failures = new Map<string, Failure>();
  /** The first path on which the failure of a child ends the machine, by the child's name in `errors`. */
  readonly unhandled = new Map<string, Visit>();
  readonly values = new FieldValues();
  isCutOff = false;
  readonly #stepper: PureStepper<AnyStateMachine>;
  readonly #inputs: readonly unknown[];
  readonly #maxStates: number;
  /** The zones of each state, by its running timers and ended children. */
  readonly #known = new Map<string, Map<string, readonly Timers[]>>();
  /** The visits whose last step did something new. */
  readonly #novel = new Set<Visit>();
  /** The context of each visit, as it was when the search found it. Empty with `serialize`. */
  readonly #contexts = new Map<object, ReturnType<FieldValues['numbersOf']>>();
  readonly #covered = new Set<unknown>();
  /** What the current step has done: its transitions, and the names of those whose guard was false. */
  #goals: (NamedTransition | string)[] = [];
  #work = 0;

  constructor(model: AnyModel) {
    const { machine, inputs = [undefined], maxStates = DEFAULT_MAX_STATES } = model;
    this.model = model;
    this.#inputs = inputs;
    this.#maxStates = maxStates * inputs.length;
    this.recorder = createRecorder(machine, {
      onMicrostep: (taken, activeStates) => {
        this.#work += WORK_PER_MICROSTEP;
        this.#goals.push(...taken);
        for (const node of activeStates) this.entered.add(node);
      },
      onGuard: (transition, result) => {
        if (!result) this.#goals.push(transition.name);
        return result;
      },
    });
    // The stepper of this project is much faster, but does not report transitions.
    this.#stepper = model.all && isOwnChart(machine) ? stepperOf(machine) : this.recorder;
    this.#run();
  }

  /** The number of different states. */
  get states(): number {
    return this.#known.size;
  }

  /** Whether `taken` and `entered` are known. */
  get isRecording(): boolean {
    return this.#stepper === this.recorder;
  }

  inputOf({ input }: Step): unknown {
    return this.#inputs[input];
  }

  /** A path in words, such as `pay, after 10 s`. */
  nameOf(last: Step): string {
    const steps = listSteps(last);
    const omitted = steps.splice(MAX_NAMED_EVENTS / 2, steps.length - MAX_NAMED_EVENTS).length;
    const names = steps.map(({ from, event, possible }) =>
      eventName(this.model, from.state, event, possible),
    );
    if (omitted > 0) names.splice(MAX_NAMED_EVENTS / 2, 0, `… ${formatNumber(omitted)} more …`);
    if (this.#inputs.length > 1) names.unshift(`input ${dataText(this.inputOf(last))}`);
    return names.join(', ') || 'the start';
  }

  /** The context fields that a step has changed in place. Paths share their states, so that falsifies the search. */
  findMutatedFields(): string[] {
    this.values.forgetIdentities();
    const mutated = [...this.#contexts].flatMap(([context, before]) => {
      const now = this.values.numbersOf(context, this.model.maxValues);
      return Object.keys({ ...before, ...now }).filter((field) => before[field] !== now[field]);
    });
    return [...new Set(mutated)];
  }

  #run(): void {
    for (const input of this.#inputs.keys()) this.#take({ input, depth: 0, via: null });
    for (const from of this.visits) {
      // Beyond its limit, the search goes on only where it has found something new, to cover the rest of the chart.
      this.isCutOff ||=
        this.#work + 2 * this.values.characters >
        Math.max(this.#maxStates, DEFAULT_MAX_STATES) * WORK_PER_STATE;
      if (this.isCutOff && !this.#novel.has(from)) continue;
      for (const { id, name } of listChildren(from.state)) this.actorNames.add(id).add(name);
      const possible = eventsIn(this.model, from.state);
      for (const event of possible)
        this.#take({ input: from.input, depth: from.depth + 1, via: { from, event, possible } });
    }
  }

  #take(step: Step): void {
    const state = this.#compute(step);
    if (state === null) return;
    const visit = { ...step, state };
    const isNovel = this.#cover(visit);
    this.#checkInvariants(visit);
    if (step.via !== null && (isNovel || this.model.all)) this.paths.push(visit);
    const added = this.#add(visit, isNovel);
    if (added !== null && isNovel) this.#novel.add(added);
  }

  /** The state after a step; null if it throws. */
  #compute(step: Step): AnyMachineSnapshot | null {
    const { via } = step;
    this.#goals = [];
    this.#work += WORK_PER_CHILD * Object.keys(via?.from.state.children ?? {}).length;
    try {
      if (via === null) return this.#stepper.start(this.inputOf(step)).snapshot;
      return this.#stepper.step(via.from.state, via.event).snapshot;
    } catch (cause) {
      this.#work += 2 * WORK_PER_MICROSTEP;
      const key = `${via?.event.type} ${messageOf(cause).replace(/\d+/g, '')}`;
      if (!this.failures.has(key))
        this.failures.set(key, { text: `A step throws: ${messageOf(cause)}`, step, cause });
      return null;
    }
  }

  #checkInvariants(step: Visit): void {
    for (const [name, holds] of Object.entries(this.model.invariants ?? {})) {
      const subject = `The invariant "${name}"`;
      if (this.failures.has(subject)) continue;
      try {
        const result: unknown = holds(step.state);
        if (result && !(result instanceof Promise)) continue;
        const text = result === false ? 'does not hold' : `returns ${String(result)}, and must return true`;
        this.failures.set(subject, { text: `${subject} ${text}`, step });
      } catch (cause) {
        this.failures.set(subject, { text: `${subject} throws: ${messageOf(cause)}`, step, cause });
      }
    }
  }

  /** Notes what a step has done. Returns whether no earlier step did all of that. */
  #cover(visit: Visit): boolean {
    const { via, state } = visit;
    const countGoals = () => this.#covered.size + this.taken.size + this.unhandled.size;
    const before = countGoals();
    for (const goal of this.#goals) {
      if (typeof goal === 'string') this.#covered.add(goal);
      else this.taken.add(goal);
    }
    for (const node of state._nodes) {
      if (!this.#covered.has(node)) this.rested.add(stateName(node));
      this.#covered.add(node);
    }
    if (via === null) return true;
    const { event, possible, from } = via;
    // A function may yield thousands of events.
    if (typeof this.model.events !== 'function' && state.status !== 'error') {
      const example = possible.indexOf(event) - possible.findIndex(({ type }) => type === event.type);
      if (example > 0) this.#covered.add(`example ${example} of ${event.type}`);
    }
    const failed = state.status === 'error' ? endedChildOf(event.type) : undefined;
    if (failed !== undefined) {
      const name = listChildren(from.state).find(({ id }) => id === failed)?.name ?? failed;
      if (!this.unhandled.has(name)) this.unhandled.set(name, visit);
    }
    return countGoals() > before;
  }

  /** Queues the end of a path, unless the search knows that state or has reached its limit. */
  #add(visit: Visit, isNovel: boolean): Visit | null {
    const { input, state } = visit;
    const { serialize, maxValues } = this.model;
    const numbers = serialize ? null : this.values.numbersOf(state.context, maxValues);
    const key = `${input} ${serialize ? serialize(state) : serializeControlState(state, maxValues !== undefined) + JSON.stringify(numbers)}`;
    const known = this.#known.get(key) ?? new Map<string, readonly Timers[]>();
    const pending = pendingOf(state);
    const variant = `${pending.timers.running.map(({ id }) => id)} ${pending.ended}`;
    const zones = known.get(variant) ?? [];
    if (this.isRecording || known.size === 0) this.#work += key.length + WORK_PER_ZONE * zones.length;
    if (zones.some((zone) => zone.includes(pending.timers))) return null;
    this.isCutOff ||= known.size === 0 && this.states >= this.#maxStates;
    if (this.isCutOff && !isNovel) return null;
    const all = [...zones, pending.timers];
    const isExact = zones.length === 0 || this.visits.length - this.states < MAX_EXACT_ZONES;
    const merged = isExact ? null : all.reduce((wide, zone) => wide.widen(zone));
    const added = merged
      ? { ...visit, state: withPending(state, { ...pending, timers: merged.wait() }) }
      : visit;
    this.#known.set(key, known.set(variant, merged ? [merged] : all));
    if (known.size === 1 && zones.length === 0) this.farthest[input] = added;
    if (numbers !== null && !this.#contexts.has(state.context)) this.#contexts.set(state.context, numbers);
    this.visits.push(added);
    return added;
  }
}

/** The steps of a path after its start, in order. */
export function listSteps(last: Step): NonNullable<Step['via']>[] {
  const steps: NonNullable<Step['via']>[] = [];
  for (let { via } = last; via !== null; via = via.from.via) steps.push(via);
  return steps.reverse();
}
