import { sum } from 'd3-array';
import type { AnyStateMachine } from 'xstate';
import { counted } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { activeStates, statesOf } from '../../core/xstate/outline.ts';
import { shorten } from '../paths/advice.ts';
import { canRest, isChoice, isIdle, stateName, transitionsOf } from '../paths/names.ts';
import { pendingOf } from '../paths/pending.ts';
import type { Visit } from '../paths/visit.ts';
import { describeGoal } from './goal-text.ts';
import type { Suite } from './planner.ts';
import type { TestPath } from './test-path.ts';

/** What a test that has passed has covered. */
export type ModelTestResult = {
  /** How often the implementation was started. */
  readonly paths: number;
  /** The steps of all paths. */
  readonly steps: number;
  /** The states and transitions that were compared, such as `state paying` and `transition cart pay`. */
  readonly covered: readonly string[];
  /**
   * All others, except the states in which the machine cannot wait. The basic goals that no path reaches follow, such as
   * `goal cart pay, then a late result of charge`, and a sentence for each fault of a request.
   */
  readonly uncovered: readonly string[];
  /** Why the search has stopped before its end; null if it has found every state. */
  readonly cutOff: string | null;
  /** A line with these numbers. It also explains `uncovered`, and lists the guards that had only one result, and the data that no example gives. */
  readonly report: string;
};

/** The states and transitions of a chart that some paths have reached, and the others. */
export function measureCoverage({ machine }: TestPath['subject']['model'], ends: readonly TestPath[]) {
  const visits = ends.flatMap((end) => end.list()).flatMap((path) => path.visits);
  const snapshots = visits.flatMap(({ state }) => [state, ...pendingOf(state).last.passed]);
  const active = new Set([...new Set(snapshots.flatMap((one) => activeStates(one)))].map(stateName));
  const taken = new Set(visits.flatMap((visit) => visit.taken.map(({ name }) => name)));
  const states = statesOf(machine)
    .filter((node) => node.parent !== undefined && canRest(node) && !isChoice(node))
    .map(stateName);
  const transitions = transitionsOf(machine).flatMap((one) => (isIdle(one) ? [] : [one.name]));
  const unreached = states.filter((name) => !active.has(name));
  const untaken = transitions.filter((name) => !taken.has(name));
  const list = (isCovered: boolean) => [
    ...states.filter((name) => active.has(name) === isCovered).map((name) => `state ${name}`),
    ...transitions.filter((name) => taken.has(name) === isCovered).map((name) => `transition ${name}`),
  ];
  const steps = sum(ends, ({ length }) => length);
  const share = (all: string[], left: string[], noun: string) =>
    `${all.length - left.length} of ${counted(all.length, noun)}`;
  const summary = `Tested ${share(states, unreached, 'state')} and ${share(transitions, untaken, 'transition')}, in ${counted(ends.length, 'path')} with ${counted(steps, 'step')}.`;
  const result = { paths: ends.length, steps, covered: list(true), uncovered: list(false) };
  return { result, unreached, untaken, summary, guards: describeGuards(machine, visits) };
}

/** @throws Error if the paths have no step, unless the start alone has taken every transition */
export function requireSteps({ steps, covered, uncovered }: ModelTestResult): void {
  const isTransition = (name: string) => name.startsWith('transition ');
  if (steps === 0 && (!covered.some(isTransition) || uncovered.some(isTransition)))
    throw new Error(
      'No path has a step, so testModel has compared only the start. A step needs a timer, an actor, or an event that `events` and `canSend` allow; `steps` must not be empty, and `maxSteps` must leave room for a path.',
    );
}

/**
 * Joins the results for the charts of a protocol, and puts the name of each chart before its entries.
 * @param leftOut further entries of `uncovered`
 */
export function joinResults(
  charts: ReadonlyMap<string | null, ModelTestResult>,
  leftOut: readonly string[],
): ModelTestResult {
  const results = [...charts.values()];
  const list = (entriesOf: (result: ModelTestResult) => readonly string[]) =>
    [...charts].flatMap(([name, result]) =>
      entriesOf(result).map((text) => (name === null ? text : `${name}: ${text}`)),
    );
  return {
    paths: sum(results, ({ paths }) => paths),
    steps: sum(results, ({ steps }) => steps),
    covered: list(({ covered }) => covered),
    uncovered: [...list(({ uncovered }) => uncovered), ...leftOut],
    cutOff: list(({ cutOff }) => (cutOff === null ? [] : [cutOff]))[0] ?? null,
    report: [...list(({ report }) => [report]), ...leftOut.map((text) => `Not tested: ${text}.`)].join(
      '\n\n',
    ),
  };
}

/** An implementation that lacks a check passes if its guard is never false. Empty if each guard had both results. */
function describeGuards(machine: AnyStateMachine, visits: readonly Visit[]): string {
  const guarded = transitionsOf(machine).flatMap(({ name, guard }) => (guard === undefined ? [] : [name]));
  const listNever = (result: 'taken' | 'refused') => {
    const seen = new Set(visits.flatMap((visit) => visit[result].map(({ name }) => name)));
    return inWords(shorten(guarded.filter((name) => !seen.has(name)).map((name) => `"${name}"`)), 'and');
  };
  const [neverTrue, neverFalse] = [listNever('taken'), listNever('refused')];
  const sentences = [
    neverTrue && `The guards of these transitions were never true: ${neverTrue}.`,
    neverFalse &&
      `The guards of these transitions were never false, so an implementation without their checks would pass: ${neverFalse}. Give examples that they refuse, and let \`canSend\` allow those.`,
  ];
  return sentences.filter((text) => text !== '').join('\n\n');
}

/** The basic goals that a suite has not reached: as entries of `uncovered`, and as paragraphs with their reasons. */
export function listMissedGoals(
  { isShort, missed }: Suite,
  maxSteps = 0,
): { uncovered: string[]; notes: string[] } {
  if (isShort)
    return {
      uncovered: ['the basic goals beyond maxSteps'],
      notes: [`${counted(maxSteps, 'step')} are too few for the basic goals. Raise \`maxSteps\`.`],
    };
  const notes = [...Map.groupBy(missed, ({ obstacle }) => obstacle)].map(([obstacle, goals]) =>
    [
      `No path reaches these goals, because ${obstacle}:`,
      ...shorten(goals.map(({ id }) => describeGoal(id))),
    ].join('\n  '),
  );
  return { uncovered: missed.map(({ id }) => `goal ${describeGoal(id)}`), notes };
}
