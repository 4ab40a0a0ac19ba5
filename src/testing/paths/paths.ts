import { greatest } from 'd3-array';
import type {
  AnyMachineSnapshot,
  AnyStateMachine,
  AnyStateNode,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import { counted, formatNumber, messageOf } from '../../util/format.ts';
import { eventNames, eventsIn } from './events.ts';
import type { Driver, PartialModel, Reference } from './model.ts';
import { type ChartTransition, initialStatesOf, stateName, statesOf } from './names.ts';
import { serializeExactly, serializeSnapshot } from './serialize.ts';
import { type PureStepper, stepperOf } from './stepper.ts';

/** The input and the events of one run. */
export type Path<M extends AnyStateMachine> = {
  readonly input: InputFrom<M>;
  readonly events: readonly EventFromLogic<M>[];
};

/** A path that `pathsOf` has found. */
export type FoundPath<M extends AnyStateMachine> = Path<M> & {
  /**
   * A description for test names, such as `pay, after 10 s`. Samples of the same event include their payload: `rate
   * {"stars":5}`. Of more than 40 events, the middle ones are only counted.
   */
  readonly name: string;
  /** The state at its end. */
  readonly state: SnapshotFrom<M>;
};

/** All paths of a model. */
export type Paths<M extends AnyStateMachine> = {
  /** The number of different states, over all inputs. */
  readonly states: number;
  readonly paths: readonly FoundPath<M>[];
  /** Why the search has stopped before its end, with the context field that grows; null if it has found every state. */
  readonly cutOff: string | null;
  /**
   * The states of the chart in which no path ends, such as `cart.paying`. Often a guard needs an event with data. States
   * in which the machine cannot wait are not listed. If the search was cut off, the last item is `cutOff`, so an empty
   * list always means that the search was complete.
   */
  readonly unreached: readonly string[];
};

const DEFAULT_MAX_STATES = 20_000;
/** The memory for each of `maxStates`, in characters. It ends the search of a list that grows with each step. */
const CHARACTERS_PER_STATE = 2000;
const MAX_NAMED_EVENTS = 40;

/** A state of the search, and the last step of the shortest path to it. */
type Visit<M extends AnyStateMachine> = {
  readonly state: SnapshotFrom<M>;
  readonly via: { readonly from: Visit<M>; readonly event: EventFromLogic<M>; readonly name: string } | null;
};

/**
 * All paths of a machine or model. For each reachable state, and each event that is possible there, this is the shortest
 * path to the state, followed by the event. Delays and the ends of invoked actors are events, too. Nothing is executed:
 * no actor is started, and no time passes.
 *
 * @param misplaced XState's graph functions take their options here. It is refused, because JavaScript would ignore it
 * @throws TypeError without a machine, or with a second argument
 * @throws Error with the path to a step that throws
 * @example
 * const { paths, unreached } = pathsOf(checkout);
 * expect(unreached).toEqual([]);
 */
export function pathsOf<M extends AnyStateMachine>(
  subject: M | PartialModel<M>,
  misplaced?: never,
): Paths<M> {
  const model = ('root' in Object(subject) ? { machine: subject } : subject) as PartialModel<M>;
  if (model?.machine?.root === undefined)
    throw new TypeError(
      'pathsOf got no machine; it takes the result of createMachine, or { machine, events, … }',
    );
  if (typeof misplaced === 'object')
    throw new TypeError(
      'pathsOf takes one argument; pass the options with the machine: { machine, events, … }',
    );
  const { machine, inputs = [undefined as InputFrom<M>], maxStates = DEFAULT_MAX_STATES } = model;
  if (!(maxStates >= 1)) throw new TypeError(`maxStates is ${maxStates}; it takes a number from 1`);
  const rested = new Set<AnyStateNode>();
  const entered = new Set<AnyStateNode>();
  const stepper = stepperOf(machine, ({ snapshot }) => {
    for (const node of (snapshot as AnyMachineSnapshot)._nodes) entered.add(node);
  });
  for (const node of initialStatesOf(machine.root)) entered.add(node);
  const searches = inputs.map((input) => search(model, stepper, input, maxStates));
  const visits = searches.flatMap((one) => one.visits);
  for (const { state } of visits) for (const node of (state as AnyMachineSnapshot)._nodes) rested.add(node);
  const cutOff = searches.find((one) => one.cutOff !== null)?.cutOff ?? null;
  const unreached = statesOf(machine.root)
    .filter((node) => !rested.has(node) && canRest(node) && !(entered.has(node) && isChoice(node)))
    .map(stateName);
  return {
    states: visits.length,
    paths: searches.flatMap(({ paths }) => paths),
    cutOff,
    unreached: cutOff === null ? unreached : [...unreached, cutOff],
  };
}

/** A breadth-first search from one input. */
function search<M extends AnyStateMachine>(
  model: PartialModel<M>,
  stepper: PureStepper<M>,
  input: InputFrom<M>,
  maxStates: number,
) {
  const { serialize = serializeSnapshot as (snapshot: SnapshotFrom<M>) => string } = model;
  const start = startOrExplain(stepper, input);
  const visits: Visit<M>[] = [{ state: start, via: null }];
  const known = new Set([serialize(start)]);
  const paths: FoundPath<M>[] = [];
  let characters = 0;
  let isCutOff = false;
  for (const from of visits) {
    const possible = eventsIn(model, from.state);
    const names = eventNames(model, from.state, possible);
    for (const [index, event] of possible.entries()) {
      const via = { from, event, name: names[index]! };
      const state = stepOrExplain(stepper, from.state, event, () => nameOf(via));
      paths.push(toPath(input, via, state));
      if (isCutOff) continue;
      const text = serialize(state);
      if (known.has(text)) continue;
      characters += text.length;
      isCutOff = known.size >= maxStates || characters > maxStates * CHARACTERS_PER_STATE;
      if (isCutOff) continue;
      known.add(text);
      visits.push({ state, via });
    }
  }
  return { visits, paths, cutOff: isCutOff ? describeCutOff(visits, maxStates) : null };
}

type Via<M extends AnyStateMachine> = NonNullable<Visit<M>['via']>;

/** Paths share their beginnings. With a list of events for each, a long chain of states would take quadratic memory. */
function toPath<M extends AnyStateMachine>(
  input: InputFrom<M>,
  via: Via<M>,
  state: SnapshotFrom<M>,
): FoundPath<M> {
  return {
    input,
    get events() {
      return listSteps(via).map(({ event }) => event);
    },
    get name() {
      return nameOf(via);
    },
    state,
  };
}

function listSteps<M extends AnyStateMachine>(last: Via<M>): Via<M>[] {
  const steps: Via<M>[] = [];
  for (let via: Via<M> | null = last; via !== null; via = via.from.via) steps.push(via);
  return steps.reverse();
}

function nameOf<M extends AnyStateMachine>(last: Via<M>): string {
  const names = listSteps(last).map(({ name }) => name);
  const omitted = names.length - MAX_NAMED_EVENTS;
  if (omitted > 0) names.splice(MAX_NAMED_EVENTS / 2, omitted, `… ${formatNumber(omitted)} more …`);
  return names.join(', ');
}

function describeCutOff<M extends AnyStateMachine>(visits: readonly Visit<M>[], maxStates: number): string {
  const values = new Map<string, Set<string>>();
  for (const { state } of visits)
    for (const [field, value] of Object.entries((state as AnyMachineSnapshot).context ?? {}))
      values.set(field, (values.get(field) ?? new Set<string>()).add(serializeExactly(value)));
  const [field, { size } = new Set()] = greatest(values, ([, own]) => own.size) ?? [];
  const growth = size > 1 ? `: the context field "${field}" has the most values, ${formatNumber(size)}` : '';
  return `the search was cut off after ${counted(visits.length, 'state')}${growth}. Bound the machine with a guard or with \`events\`, merge states with \`serialize\`, or raise \`maxStates\` from ${formatNumber(maxStates)}`;
}

/** Whether a machine may wait in this state for the next event. A guard can hold it back in any state. */
function canRest(node: AnyStateNode): boolean {
  const { type, always = [], parent } = node;
  const whenDone = type === 'final' ? (parent?.transitions.get(`xstate.done.state.${parent.id}`) ?? []) : [];
  const leaves = ({ guard, target }: ChartTransition) => guard === undefined && target !== undefined;
  return (
    type !== 'history' && ![...always, ...whenDone].some(leaves) && (parent === undefined || canRest(parent))
  );
}

/** Whether a state has only eventless transitions. Their guards may cover all cases, so it is enough to pass through it. */
function isChoice({ always = [], transitions, parent, type }: AnyStateNode): boolean {
  const isLeftWhenDone =
    type === 'final' && parent?.transitions.has(`xstate.done.state.${parent.id}`) === true;
  return isLeftWhenDone || (always.length > 0 && transitions.size === 0);
}

/** @throws Error with a hint if the machine cannot start without input */
function startOrExplain<M extends AnyStateMachine>(
  stepper: PureStepper<M>,
  input: InputFrom<M>,
): SnapshotFrom<M> {
  try {
    return stepper.start(input).snapshot;
  } catch (cause) {
    if (input !== undefined) throw cause;
    const said = messageOf(cause);
    throw new Error(`${said}\nat the start\nIf this machine has input, give it in \`inputs\`.`, { cause });
  }
}

/** @throws Error with the path to a step that fails */
function stepOrExplain<M extends AnyStateMachine>(
  stepper: PureStepper<M>,
  state: SnapshotFrom<M>,
  event: EventFromLogic<M>,
  describePath: () => string,
): SnapshotFrom<M> {
  try {
    return stepper.step(state, event).snapshot;
  } catch (cause) {
    const said = messageOf(cause);
    const isEnd = event.type.startsWith('xstate.done.actor.');
    const isBare = isEnd ? event.output === undefined : Object.keys(event).length === 1;
    const remedy = isEnd
      ? 'this actor returns something, give it in `outputs`'
      : 'this event has data, give it in `events`';
    const hint = isBare ? `\nIf ${remedy}.` : '';
    throw new Error(`${said}\nafter: ${describePath()}${hint}`, { cause });
  }
}

/**
 * Runs a path, and checks every step with the reference.
 *
 * @throws Error with the message of the reference or the chart, and all events so far
 */
export function takePath<M extends AnyStateMachine>(
  { input, events }: Path<M>,
  driver: Driver<M>,
  reference: Reference<M>,
): void {
  const happened: EventFromLogic<M>[] = [];
  withPathInErrors(input, happened, () => {
    const { first, step } = driver.start(input);
    const check = reference(input, first);
    for (const event of events) {
      happened.push(event);
      check(step(event));
    }
  });
}

/**
 * Runs a random walk. The caller provides the random numbers, so that a library such as fast-check can shrink them,
 * with `fc.array(fc.nat())`.
 *
 * @param choices natural numbers. The first selects the input, each other one the next event
 * @returns the path that was taken
 * @throws Error with the message of the reference or the chart, and all events so far
 */
export function takeWalk<M extends AnyStateMachine>(
  model: PartialModel<M>,
  choices: readonly number[],
  driver: Driver<M>,
  reference: Reference<M>,
): Path<M> {
  const { inputs = [undefined as InputFrom<M>] } = model;
  const [begin = 0, ...rest] = choices;
  const input = inputs[begin % inputs.length]!;
  const happened: EventFromLogic<M>[] = [];
  withPathInErrors(input, happened, () => {
    const { first, step } = driver.start(input);
    const check = reference(input, first);
    let { snapshot } = first;
    for (const choice of rest) {
      const possible = eventsIn(model, snapshot);
      const event = possible[choice % possible.length];
      if (event === undefined) return;
      happened.push(event);
      const observed = step(event);
      check(observed);
      snapshot = observed.after;
    }
  });
  return { input, events: happened };
}

/** Runs the function, and adds the input and all events to the message of an error. */
function withPathInErrors(input: unknown, happened: readonly unknown[], run: () => void): void {
  try {
    run();
  } catch (cause) {
    const said = messageOf(cause);
    const story = [`input ${JSON.stringify(input)}`, ...happened.map((event) => JSON.stringify(event))];
    throw new Error(`${said}\nafter:\n  ${story.join('\n  ')}`, { cause });
  }
}
