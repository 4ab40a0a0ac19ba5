import type { AnyStateMachine, EventFromLogic, InputFrom, SnapshotFrom } from 'xstate';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { withInstalledGlobals, withoutConsole } from '../../core/platform/virtual-globals.ts';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import { machineOf } from '../../core/xstate/outline.ts';
import { formatReport, hasFailed } from './advice.ts';
import { withFixedReadings } from './clock.ts';
import { eventsIn } from './events.ts';
import { explore, planPaths } from './exploration.ts';
import { type FoundPath, type Path, toPaths } from './found-path.ts';
import { findGaps } from './gaps.ts';
import type { Driver, PartialModel, Reference, SearchModel } from './model.ts';
import { checkNames, validatePathOptions } from './options.ts';
import { type ProtocolModel, toNodeModel } from './protocol-model.ts';

/** The tests of a model, and what they do not cover. */
export type Paths<M extends AnyStateMachine> = {
  /** The number of different states of the real machine, over all inputs. */
  readonly states: number;
  /**
   * Paths that take the shortest way to each transition, each result of a guard, each state of the chart and each example.
   * A complete search adds the way to its most distant state, where counters are at their limits. Real paths come first,
   * and abstract ones cover the rest of the chart. No path is the beginning of another of its kind, so check every step.
   */
  readonly paths: readonly FoundPath<M>[];
  /** Why the search has stopped before its end, with the context field that grows; null if it has found every state. */
  readonly cutOff: string | null;
  /**
   * The states of the chart in which no step ends, such as `cart.paying`. States in which the machine cannot wait are not
   * listed. Abstract paths do not count if the search of the real machine was complete. The states are followed by a
   * sentence for each fault of a request, such as a failure that stops the machine.
   */
  readonly unreached: readonly string[];
  /**
   * Explains `unreached`, and lists the transitions that no path takes, and the data that no example gives.
   * Empty if nothing is missing.
   */
  readonly report: string;
};

/**
 * Returns paths that together take every transition of a machine, and checks its invariants in every state. Where the
 * machine needs data that no example gives, the paths are abstract: they follow the chart, and assume the results of
 * guards. No side effect runs, and clocks and random numbers are simulated. For a protocol, it tests one node, and takes the
 * examples from `requests` and from the messages that the nodes send. See docs/reference/paths.md.
 *
 * @param misplaced XState's graph functions take their options here. It is refused, because JavaScript would ignore it
 * @throws TypeError without a machine, with a second argument, or for an unknown option or actor
 * @throws Error with one report of all broken invariants and all steps that throw, each with its shortest path. Also if
 *   `invariants` cannot be checked in every state, or if a search with `all` is cut off
 * @example
 * const { paths, unreached, report } = pathsOf({ machine: checkout });
 * expect(unreached, report).toEqual([]);
 * for (const { name, steps } of paths) test(name, () => drive(steps));
 */
export function pathsOf(
  subject: ProtocolDefinition | ProtocolModel,
  misplaced?: never,
): Paths<AnyStateMachine>;
export function pathsOf<M extends AnyStateMachine>(subject: M | PartialModel<M>, misplaced?: never): Paths<M>;
export function pathsOf(subject: unknown, misplaced?: never): Paths<AnyStateMachine> {
  if (typeof misplaced === 'object')
    throw new TypeError(
      'pathsOf takes one argument; pass the options with the machine: { machine, events, … }',
    );
  const model = withFixedReadings(() => withoutConsole(() => toModel(asObject(subject))));
  const exploration = withFixedReadings(() => withoutConsole(() => explore(model)));
  const { real } = exploration;
  checkNames(real);
  const gaps = withFixedReadings(() => findGaps(exploration));
  const isFailure = hasFailed(exploration, gaps);
  // A search that was cut off may have thousands of long paths, and a failed call returns none of them.
  const plans = isFailure ? [] : withFixedReadings(() => withoutConsole(() => planPaths(exploration)));
  const report = withFixedReadings(() => formatReport(exploration, gaps, plans));
  if (isFailure) {
    const [failure] = real.failures.values();
    throw new Error(report, failure && 'cause' in failure ? { cause: failure.cause } : {});
  }
  return {
    states: real.states,
    paths: toPaths(plans),
    cutOff: gaps.cutOff?.text ?? gaps.lastCutOff,
    unreached: [...gaps.states, ...gaps.requests, ...(gaps.lastCutOff === null ? [] : [gaps.lastCutOff])],
    report,
  };
}

/** @throws TypeError without a machine, or for a wrong option */
export function toModel(subject: Partial<ProtocolDefinition & ProtocolModel & SearchModel>): SearchModel {
  if ('root' in subject) return { machine: subject as AnyStateMachine };
  if (subject.kind === 'protocol') return toModel({ protocol: subject as ProtocolDefinition });
  const isNode = subject.protocol?.kind === 'protocol';
  if (!isNode && machineOf(subject.machine) === null)
    throw new TypeError(
      'pathsOf got no machine; it takes the result of createMachine or protocol, { machine, events, … }, or { protocol, node, … }',
    );
  if (isNode) return toNodeModel(subject as ProtocolModel);
  validatePathOptions(subject as SearchModel);
  return subject as SearchModel;
}

/**
 * Runs a path, and checks every step with the reference.
 *
 * @throws TypeError for an abstract path, which the machine cannot take without data
 * @throws Error with the message of the reference or the chart, and all events so far
 */
export function takePath<M extends AnyStateMachine>(
  path: Path<M>,
  driver: Driver<M>,
  reference: Reference<M>,
): void {
  refuseAbstract(path);
  runChecked(path, driver, reference, (_, index) => path.events[index]);
}

/** @throws TypeError for an abstract path */
export function refuseAbstract(path: object): void {
  const found = path as Partial<FoundPath<AnyStateMachine>>;
  if (found.kind === 'abstract')
    throw new TypeError(
      `the machine cannot run the path "${found.name}"; give examples to pathsOf, or keep only the paths whose kind is 'real'`,
    );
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
  const start = { input, ...(model.fromState ? { fromState: model.fromState } : {}) };
  const events = runChecked(start, driver, reference, (snapshot, index) => {
    const possible = index < rest.length ? eventsIn(model, snapshot) : [];
    return possible[rest[index]! % possible.length];
  });
  return { ...start, events };
}

/** Sends the events that `choose` returns, and adds the input and those events to the message of an error. */
function runChecked<M extends AnyStateMachine>(
  { input, fromState }: Omit<Path<M>, 'events'>,
  driver: Driver<M>,
  reference: Reference<M>,
  choose: (snapshot: SnapshotFrom<M>, index: number) => EventFromLogic<M> | undefined,
): EventFromLogic<M>[] {
  const happened: EventFromLogic<M>[] = [];
  try {
    withInstalledGlobals(() => {
      const { first, step } = driver.start(input, fromState);
      const check = reference(input, first);
      for (let event = choose(first.snapshot, 0); event !== undefined;) {
        happened.push(event);
        const observed = step(event);
        check(observed);
        event = choose(observed.after, happened.length);
      }
    });
    return happened;
  } catch (cause) {
    const said = messageOf(cause);
    const story = [`input ${JSON.stringify(input)}`, ...happened.map((event) => JSON.stringify(event))];
    throw new Error(`${said}\nafter:\n  ${story.join('\n  ')}`, { cause });
  }
}
