import { chartModelOf, createChartRunner } from './chart-runner.ts';
import { collectUnvaried, type Unvaried } from './clock.ts';
import { GoalMap, listPathGoals } from './edge-goals.ts';
import { hasExactTimes, type PathPlan, planPath } from './found-path.ts';
import { listGoals, type SearchGoal } from './goals.ts';
import { Graph } from './graph.ts';
import type { AnyModel, SearchModel } from './model.ts';
import { pendingOf } from './pending.ts';
import { createMachineRunner, isOpen } from './runner.ts';
import { isTarget, type PathEnd, Search } from './search.ts';
import { omitPrefixes } from './suite.ts';
import type { Visit } from './visit.ts';

/** The search of the real machine, and a search of its chart for the transitions that no real path takes. */
export type Exploration = {
  readonly real: Search;
  /** Null if the real machine has left nothing, or the model chooses its own events. */
  readonly chart: Search | null;
  /** The context fields that a step changes in place. If there are any, the real search is void. */
  readonly mutated: readonly string[];
  /** Whether the real search has found every state that the examples allow, and has lacked none. */
  readonly isComplete: boolean;
  /** Only `explore` collects this. */
  readonly unvaried?: Unvaried;
};

export function explore(model: AnyModel): Exploration {
  const keepsSteps = !model.all && !model.toState;
  const { result: real, unvaried } = collectUnvaried(() => searchMachine({ ...model, keepsSteps }));
  const mutated = [...real.inPlace.fields];
  const isComplete = !real.isCutOff && real.missing.size === 0 && mutated.length === 0;
  const searched = { real, chart: null, mutated, isComplete, unvaried };
  const open = listGoals(model.machine).filter((goal) => isLeftOver(searched, goal));
  if (model.toState && listTargets(real).length > 0 && mutated.length === 0) return searched;
  const needsEveryStep = model.all === true && !isComplete;
  if (!isOpen(model) || (open.length === 0 && !needsEveryStep)) return searched;
  const chartModel = { ...chartModelOf(model), all: needsEveryStep };
  const chart = new Search(
    chartModel,
    createChartRunner(chartModel),
    needsEveryStep || model.toState ? null : open,
  );
  return { ...searched, chart };
}

/**
 * Whether a goal is worth an abstract path. After a complete search, other results of guards and other combinations of
 * states are known to be impossible, so only transitions count.
 */
function isLeftOver({ real, mutated, isComplete }: Exploration, [kind, name]: SearchGoal): boolean {
  return mutated.length > 0 || (!real.goals.has(kind, name) && (!isComplete || kind === 'take'));
}

/** Merged states must not hide a broken invariant that an exact search would find before it is cut off. */
export function searchMachine(model: SearchModel): Search {
  const merged = searchTwice(model);
  const { maxValues, ...unbounded } = model;
  if (!model.invariants || !maxValues || merged.failures.size > 0) return merged;
  const exact = searchTwice(unbounded);
  for (const [key, failure] of exact.failures) merged.failures.set(key, failure);
  for (const [data, step] of exact.missing) merged.missing.set(data, step);
  return merged;
}

/** A search learns how the children behave, and the runner remembers that. A second one can use it from its start. */
function searchTwice(model: SearchModel): Search {
  const runner = createMachineRunner(model);
  const first = new Search(model, runner);
  return first.visits.some(({ via, state }) => via === null && pendingOf(state).sandbox?.hasLearned)
    ? new Search(model, runner)
    : first;
}

/** The first visit of each state that `toState` asks for. */
export function listTargets({ model, firstVisits }: Search): Visit[] {
  return [...firstVisits.values()].filter((visit) => isTarget(model, visit));
}

/** The paths of the machine, and then an abstract one for each goal that they miss. */
export function planPaths(exploration: Exploration): PathPlan[] {
  const { real, chart, mutated } = exploration;
  if (real.model.toState && chart !== null)
    return listTargets(chart).map((visit) => planPath(chart, visit, 'chart'));
  const visits = mutated.length > 0 ? [] : real.model.toState ? listTargets(real) : selectRealPaths(real);
  const plans = visits.map((visit) => planPath(real, visit, 'machine'));
  const ends = (chart?.paths ?? [])
    .filter((end) => end.goals.some((goal) => isLeftOver(exploration, goal)) && isPossible(end))
    .map(({ visit }) => visit);
  if (plans.length + ends.length === 0) ends.push(...(chart?.visits.slice(0, 1) ?? []));
  // A real path stays although an abstract one begins with it, because only the real one has contexts.
  return [
    plans.filter(({ isReal }) => isReal),
    plans.filter(({ isReal }) => !isReal),
    ends.map((visit) => planPath(chart!, visit, 'chart')),
  ].flatMap((group) => omitPrefixes(group, ({ last }) => last));
}

/** The paths of a search, ordered by input. Each input that starts the machine has at least one. */
function selectRealPaths(search: Search): Visit[] {
  const { paths, visits, isCutOff, farthest: ends } = search;
  const variants = listVariants(search);
  return visits
    .filter(({ via }) => via === null)
    .flatMap((start) => {
      const own = paths
        .filter((end) => end.visit.input === start.input && isPossible(end))
        .map(({ visit }) => visit)
        .concat(variants.filter(({ input }) => input === start.input));
      const last = ends[start.input] ?? start;
      const farthest = isCutOff || !hasExactTimes(last) ? start : last;
      return farthest === start && own.length > 0 ? own : [...own, farthest];
    });
}

/** The shortest real path to each goal that needs no ignored step. */
function listVariants(search: Search): Visit[] {
  const reached = new GoalMap<true>();
  return new Graph(search).edges.flatMap((edge) => {
    if (edge.topics.length === 0) return [];
    const goals = listPathGoals(edge).filter((goal) => !reached.get(goal));
    if (goals.length === 0 || !hasExactTimes(edge.visit)) return [];
    for (const goal of goals) reached.getOrInsertComputed(goal, () => true);
    const isNewTopic = goals.some(([, [condition]]) => condition === 'any');
    const ends = (isNewTopic ? [true, false] : [false])
      .values()
      .map((waits) => search.endPath(edge.visit, waits));
    return ends.find(hasExactTimes) ?? [];
  });
}

/** A running timer may always fire before a cancelled one would be due. */
function isPossible({ visit }: PathEnd): boolean {
  return !visit.via?.isLate || hasExactTimes(visit);
}
