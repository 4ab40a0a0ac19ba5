import { type Edge, Graph } from '../paths/graph.ts';
import { timerOf } from '../paths/pending.ts';
import type { Trigger } from '../paths/runner.ts';
import type { Search } from '../paths/search.ts';
import { attempt, ImpossibleStep } from '../paths/timed-visit.ts';
import { type Aim, type Goal, GoalTable, type Kind } from './goals.ts';
import { findRoute, findShowingRoute } from './routes.ts';
import type { Subject, TestPath } from './test-path.ts';
import { OTHER_WAY, Tour } from './tour.ts';
import { awaitTimers, letTimePass, type Progress } from './waits.ts';

/**
 * Plans the paths of a test. A tour always goes on to the nearest goal that is left, so it needs far fewer steps than a
 * shortest path for each goal, and gives an implementation more time to show what an earlier step has spoilt.
 */

const DEFAULT_MAX_STEPS = 1000;
/** A tour ends so many steps after its first goal, because the cost of shrinking grows with its length. */
const TOUR_STEPS = 50;
/** It goes on if a new tour would need so many more steps to reach a goal. Otherwise a long chart would cost quadratic steps. */
const MAX_REPEATED_STEPS = 10;
/** So many of the steps that change a field are searched for a way to show it. */
const MAX_SHOWN_AIMS = 20;
/** After so many failed plans, only the search's own path leads to a goal, or over an edge. It has the times that fit. */
const MAX_FAILURES = 2;
/** The steps of the machine that planning may compute for each step of the budget. A wait may fire thousands of timers. */
const WORK_PER_STEP = 10;

export type Suite = {
  readonly graph: Graph;
  /** The end of each path. */
  readonly paths: readonly TestPath[];
  /** Whether the limit of steps has left out a basic goal. */
  readonly isShort: boolean;
  /** The basic goals for which every plan has failed. */
  readonly missed: readonly Goal[];
};

/**
 * @param maxSteps without it, the basic goals get all steps that they need
 * @param usualSteps the other goals then get the rest of these
 */
export function planTours(
  search: Search,
  maxSteps: number | undefined,
  usualSteps = DEFAULT_MAX_STEPS,
): Suite {
  const graph = new Graph(search);
  graph.addIgnored();
  return { graph, ...new Planner(search, graph).plan(maxSteps, usualSteps) };
}

class Planner {
  readonly #subject: Subject;
  readonly #graph: Graph;
  readonly #table: GoalTable;
  readonly #starts: Tour[];
  readonly #tours: Tour[] = [];
  readonly #edgeFailures = new Map<Edge, number>();
  /** The length from which the last tour may end. */
  #fullLength = 0;
  #steps = 0;
  #work = 0;

  constructor(search: Search, graph: Graph) {
    const recall = graph.createRecall();
    const run = (trigger: Trigger) => {
      this.#work += 1;
      return search.runner.run(trigger);
    };
    const runner = { ...search.runner, run, ...(recall && { recall }) };
    this.#subject = { model: search.model, runner };
    this.#graph = graph;
    this.#table = new GoalTable(graph, search.model);
    this.#starts = [...graph.starts.keys()]
      .map((input) => attempt(() => Tour.start(this.#subject, graph, input)))
      .filter((start) => start instanceof Tour);
  }

  plan(maxSteps: number | undefined, usualSteps: number): Omit<Suite, 'graph'> {
    const { kinds } = this.#table;
    const limitOf = ({ isBasic }: Kind) => maxSteps ?? (isBasic ? Number.POSITIVE_INFINITY : usualSteps);
    const isShort = kinds.find((kind) => !this.#reach(kind, limitOf(kind)))?.isBasic ?? false;
    const unused = this.#starts.filter(({ path }) =>
      this.#tours.every((one) => one.path.input !== path.input),
    );
    const basic = isShort ? [] : (kinds.find(({ isBasic }) => isBasic)?.goals.values ?? []);
    const missed = basic.filter(({ isDone }) => !isDone);
    return { paths: [...this.#tours, ...unused].map(({ path }) => path), isShort, missed };
  }

  /** @returns false if the limit has ended it */
  #reach(kind: Kind, limit: number): boolean {
    const wanted = new WantedAims(kind);
    const maxWork = kind.isBasic ? Number.POSITIVE_INFINITY : this.#work + WORK_PER_STEP * limit;
    const left = kind.goals.values
      .values()
      .filter((goal) => !goal.isDone)
      .flatMap(chooseAim);
    while (this.#work < maxWork) {
      const found = this.#findNext(wanted);
      const aim = found?.aim ?? left.next().value;
      if (aim === undefined) return true;
      const progress = attempt(() =>
        found ? this.#approach(found.from, found.route, aim) : this.#jumpTo(aim),
      );
      const tour = found?.from === this.#tours.at(-1) ? found?.from : undefined;
      if (progress instanceof ImpossibleStep) noteFailure(aim.goals, progress);
      else if (!this.#commit(progress, tour, aim, limit)) return false;
    }
    return true;
  }

  /** The nearest goal from the end of the last tour, or from a start. */
  #findNext(wanted: WantedAims) {
    if (wanted.isEmpty) return null;
    const tour = this.#tours.at(-1);
    const onward = tour && this.#findNearest([tour], wanted);
    if (onward && tour.path.length < this.#fullLength) return onward;
    const fresh = this.#findNearest(this.#starts, wanted);
    if (!onward || (fresh && fresh.route.length <= onward.route.length + MAX_REPEATED_STEPS)) return fresh;
    this.#fullLength = tour.path.length + TOUR_STEPS;
    return onward;
  }

  #findNearest(origins: readonly Tour[], wanted: WantedAims) {
    const vertices = origins.flatMap(({ vertex }) => vertex ?? []);
    const route = findRoute(vertices, (edge) => wanted.findAt(edge) !== undefined, this.#rank);
    if (route === null) return null;
    const from = origins.find(({ vertex }) => vertex === route[0]!.from)!;
    return { from, route, aim: wanted.findAt(route.at(-1)!)! };
  }

  /** Of the nearest steps, a route takes the one with the most goals of any kind. */
  readonly #rank = (edge: Edge) =>
    (this.#edgeFailures.get(edge) ?? 0) >= MAX_FAILURES ? null : this.#table.aims.get(edge)![0]!.open;

  #approach(from: Tour, route: readonly Edge[], aim: Aim): Progress {
    const { edge, sequel } = aim;
    let before = this.#walk(from, route.slice(0, -1));
    if (before.vertex !== edge.from && before.edges.includes(edge))
      return this.#finish(before.previous ?? before, before, aim);
    // A timer that is wrongly restarted, or wrongly not, is due at another time only if some time has passed.
    if (sequel?.probe?.kind === 'wait' && timerOf(edge.visit.via!.event) === undefined)
      before = letTimePass(before);
    return this.#finish(before, this.#walk(before, [edge]), aim);
  }

  #jumpTo(aim: Aim): Progress {
    const after = Tour.cross(this.#subject, this.#graph, aim.edge);
    return this.#finish(after.previous ?? after, after, aim);
  }

  #walk(from: Tour, route: readonly Edge[]): Tour {
    let end = from;
    for (const edge of route) {
      // One step fires all timers of a millisecond.
      if (end.vertex !== edge.from && end.edges.includes(edge)) continue;
      const next = end.vertex === edge.from ? attempt(() => end.cause(edge)) : end;
      const isTaken = next instanceof Tour && next !== end && next.edges.includes(edge);
      this.#edgeFailures.set(edge, isTaken ? 0 : (this.#edgeFailures.get(edge) ?? 0) + 1);
      if (!isTaken) throw next instanceof ImpossibleStep ? next : new ImpossibleStep(OTHER_WAY);
      end = next;
    }
    return end;
  }

  /** Adds the sequel to the step that extends `before` to `after`. */
  #finish(before: Tour, after: Tour, { edge, sequel }: Aim): Progress {
    const { next, shows, until, probe } = sequel ?? {};
    let route: Edge[] | null = next ? [next] : [];
    if (shows) route = findShowingRoute(edge);
    if (until) route = findRoute(after.vertex ? [after.vertex] : [], until, this.#rank);
    if (route === null) throw new ImpossibleStep(OTHER_WAY);
    const end = this.#walk(after, route);
    if (probe === undefined) return { end };
    if (probe.kind === 'wait') return awaitTimers(before.path, after.path, end, this.#table.longestDelayMs);
    const late = after.path.calls.findLast(({ actor, isLate }) => isLate && actor === probe.actor);
    if (late === undefined) throw new ImpossibleStep(OTHER_WAY);
    return { end: end.take({ ...probe, call: late.call }) };
  }

  /** @param tour the tour that this one continues @returns false if its steps exceed the limit */
  #commit(
    { end, obstacle, missedTimers }: Progress,
    tour: Tour | undefined,
    aim: Aim,
    limit: number,
  ): boolean {
    const missed = aim.goals.filter((goal) => missedTimers?.some((id) => isAboutTimer(goal, id)));
    if (obstacle !== undefined) noteFailure(missed, obstacle);
    const reached = aim.goals.filter((goal) => !goal.isDone && !missed.includes(goal));
    if (reached.length === 0) return true;
    const added = end.path.length - (tour?.path.length ?? 0);
    if (this.#steps + added > limit) return false;
    this.#steps += added;
    if (tour === undefined) this.#fullLength = end.path.length + TOUR_STEPS;
    this.#tours.splice(this.#tours.length - Number(tour !== undefined), 1, end);
    for (let step: Tour | null = end; step !== null && step !== tour; step = step.previous)
      reached.push(...this.#listAimsOf(step).flatMap(({ goals }) => goals));
    reached.forEach(markDone);
    return true;
  }

  /** The aims that a step reaches on the way to another one. */
  #listAimsOf({ edges, previous }: Tour): Aim[] {
    const earlier = this.#table.aims.get(previous?.edges.at(-1) as Edge) ?? [];
    return [
      ...edges.map((edge) => this.#table.aims.get(edge)![0]!),
      ...earlier.filter(({ sequel }) => sequel?.next !== undefined && sequel.next === edges[0]),
    ];
  }
}

/** The first aim of a goal whose sequel exists in the graph. Without any, the goal cannot happen, and so is done. */
function chooseAim(goal: Goal): Aim[] {
  const { aims } = goal;
  const { shows, until } = aims[0]!.sequel ?? {};
  let aim = aims[0];
  if (shows) aim = aims.slice(0, MAX_SHOWN_AIMS).find(({ edge }) => findShowingRoute(edge) !== null);
  if (until) {
    const [first] = findRoute([...new Set(aims.map(({ edge }) => edge.to))], until) ?? [];
    aim = aims.find(({ edge }) => edge.to === first?.from);
  }
  if (aim === undefined) markDone(goal);
  return aim ? [aim] : [];
}

function markDone(goal: Goal): void {
  if (!goal.isDone) for (const aim of goal.aims) aim.open -= 1;
  goal.isDone = true;
}

function noteFailure(goals: readonly Goal[], { message }: ImpossibleStep): void {
  for (const goal of goals) Object.assign(goal, { failures: goal.failures + 1, obstacle: message });
}

function isAboutTimer({ id: [, [kind, detail]] }: Goal, timer: string): boolean {
  return detail === timer && (kind === 'starts' || kind === 'cancels' || kind === 'restarts');
}

/** Finds the aims that still have a goal of one kind. It forgets the others, because each plan looks at many edges. */
class WantedAims {
  readonly #goals: Goal[];
  readonly #byEdge = new Map<Edge, [Aim, Goal][]>();

  constructor({ goals }: Kind) {
    this.#goals = goals.values.filter(isWanted);
    for (const goal of this.#goals)
      for (const aim of goal.aims) this.#byEdge.getOrInsert(aim.edge, []).push([aim, goal]);
  }

  get isEmpty(): boolean {
    return !this.#goals.some(isWanted);
  }

  findAt(edge: Edge): Aim | undefined {
    const left = this.#byEdge.get(edge) ?? [];
    while (left.length > 0 && !isWanted(left.at(-1)![1])) left.pop();
    return left.at(-1)?.[0];
  }
}

function isWanted({ isDone, failures }: Goal): boolean {
  return !isDone && failures < MAX_FAILURES;
}
