import type { AnyStateMachine, EventFromLogic, InputFrom, SnapshotFrom } from 'xstate';
import { withInstalledGlobals, withoutConsole } from '../../host/virtual-globals.ts';
import { messageOf } from '../../util/format.ts';
import { findGaps, formatReport } from './advice.ts';
import { eventsIn } from './events.ts';
import type { Driver, PartialModel, Reference } from './model.ts';
import { checkModel, checkNames } from './options.ts';
import { listSteps, Search, type Visit } from './search.ts';
import { withFixedReadings } from './stepper.ts';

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

/** The tests of a model, and what they do not cover. */
export type Paths<M extends AnyStateMachine> = {
  /** The number of different states, over all inputs. */
  readonly states: number;
  /**
   * The shortest path to each transition, each result of a guard, each state of the chart and each example. A complete
   * search adds the path to its most distant state, where counters are at their limits.
   */
  readonly paths: readonly FoundPath<M>[];
  /** Why the search has stopped before its end, with the context field that grows; null if it has found every state. */
  readonly cutOff: string | null;
  /**
   * The states of the chart in which no path ends, such as `cart.paying`. Often a guard needs an event with data. States
   * in which the machine cannot wait are not listed. If all are reached, but examples are missing, it lists the
   * transitions that no path takes. They are followed by a sentence for each request whose failure stops the machine,
   * and by `cutOff`. So an empty list always means that the search was complete.
   */
  readonly unreached: readonly string[];
  /**
   * Explains `unreached`, and lists the transitions that no path takes and the missing examples, as options to paste.
   * Empty if nothing is missing.
   */
  readonly report: string;
};

/**
 * Searches all states of a machine, checks the invariants in each, and returns paths that together take every
 * transition. Delays and the ends of invoked actors are events, too. Nothing is executed: no actor is started, and time
 * and random numbers are fixed. See docs/test-your-machines.md.
 *
 * @param misplaced XState's graph functions take their options here. It is refused, because JavaScript would ignore it
 * @throws TypeError without a machine, with a second argument, or for an unknown option or actor
 * @throws Error with one report of all broken invariants and all steps that throw, each with its shortest path, and of
 *   all missing examples. Also if a step mutates the context, or if a search with `invariants` or `all` is cut off
 * @example
 * const { paths, unreached, report } = pathsOf({
 *   machine: checkout,
 *   invariants: { 'charges at most three times': ({ context }) => context.attempts <= 3 },
 * });
 * expect(unreached, report).toEqual([]);
 */
export function pathsOf<M extends AnyStateMachine>(
  subject: M | PartialModel<M>,
  misplaced?: never,
): Paths<M> {
  const model = ('root' in Object(subject) ? { machine: subject } : subject) as PartialModel<AnyStateMachine>;
  if (model?.machine?.root === undefined)
    throw new TypeError(
      'pathsOf got no machine; it takes the result of createMachine, or { machine, events, … }',
    );
  if (typeof misplaced === 'object')
    throw new TypeError(
      'pathsOf takes one argument; pass the options with the machine: { machine, events, … }',
    );
  checkModel(model);
  const search = withFixedReadings(() => withoutConsole(() => searchModel(model)));
  checkNames(search);
  const gaps = withFixedReadings(() => findGaps(search));
  let report: string | undefined;
  const getReport = () => (report ??= withFixedReadings(() => formatReport(search, gaps)));
  const [failure] = search.failures.values();
  if (
    failure !== undefined ||
    gaps.mutated.length > 0 ||
    (search.isCutOff && (model.all || model.invariants))
  )
    throw new Error(getReport(), failure && 'cause' in failure ? { cause: failure.cause } : {});
  return {
    states: search.states,
    paths: selectPaths(search).map((visit) => toPath<M>(search, visit)),
    cutOff: gaps.cutOff?.text ?? null,
    unreached: [
      ...gaps.states,
      ...gaps.lackingExamples,
      ...gaps.unhandled,
      ...(gaps.cutOff ? [gaps.cutOff.text] : []),
    ],
    get report() {
      return getReport();
    },
  };
}

/** Merged states must not hide a broken invariant that an exact search would find before it is cut off. */
function searchModel(model: PartialModel<AnyStateMachine>): Search {
  const merged = new Search(model);
  const { maxValues, ...unbounded } = model;
  if (!model.invariants || !maxValues || merged.failures.size > 0) return merged;
  const exact = new Search(unbounded);
  for (const [key, failure] of exact.failures) merged.failures.set(key, failure);
  return merged;
}

/** The paths of a search, ordered by input. Each input has at least one. */
function selectPaths({ paths, visits, isCutOff, farthest: ends }: Search): Visit[] {
  return visits
    .filter(({ via }) => via === null)
    .flatMap((start) => {
      const own = paths.filter(({ input }) => input === start.input);
      const farthest = isCutOff ? start : ends[start.input]!;
      const isIncluded = own.some(({ via }) => via === farthest.via || farthest === start);
      return isIncluded ? own : [...own, farthest];
    });
}

function toPath<M extends AnyStateMachine>(search: Search, visit: Visit): FoundPath<M> {
  return {
    input: search.inputOf(visit) as InputFrom<M>,
    get events() {
      return listSteps(visit).map(({ event }) => event as EventFromLogic<M>);
    },
    get name() {
      return search.nameOf(visit);
    },
    state: visit.state as SnapshotFrom<M>,
  };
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
    withInstalledGlobals(run);
  } catch (cause) {
    const said = messageOf(cause);
    const story = [`input ${JSON.stringify(input)}`, ...happened.map((event) => JSON.stringify(event))];
    throw new Error(`${said}\nafter:\n  ${story.join('\n  ')}`, { cause });
  }
}
