import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import { decodeEvent, endedChildOf } from '../../core/xstate/events.ts';
import { activeStates, type ChartState, outlineOf, statesOf } from '../../core/xstate/outline.ts';
import { listChildren } from './children.ts';
import type { AnyModel } from './model.ts';
import { canRest, isChoice, isIdle, isWithin, stateName, transitionsOf } from './names.ts';
import { pendingOf, timerOf } from './pending.ts';
import { isOpen, occasionOf, type Trace } from './runner.ts';
import type { Visit } from './visit.ts';

export type GoalKind = 'take' | 'refuse' | 'rest' | 'enter' | 'send' | 'example' | 'stop' | 'report';
/** What keeps a search going, such as `['take', 'cart pay']`. A suite has finer goals, in `edge-goals.ts`. */
export type SearchGoal = readonly [kind: GoalKind, name: string];

/** The goals that a suite should reach: each transition, each guard of an event as false, and each state. */
export function listGoals(machine: AnyStateMachine): SearchGoal[] {
  const goals: SearchGoal[] = [];
  for (const { name, event, ...transition } of transitionsOf(machine)) {
    if (!isIdle(transition)) goals.push(['take', name]);
    if (isReport(event)) goals.push(['report', event!]);
    if (transition.guard !== undefined && event !== null) goals.push(['refuse', name]);
  }
  for (const node of statesOf(machine))
    if (canRest(node) && !isChoice(node)) goals.push(['rest', stateName(node)]);
  return goals;
}

/** What the paths of a search have done so far. The real machine and its chart give their goals the same names. */
export class Goals {
  /** The first path on which the failure of a child ends the machine, by the child's name in `errors`. */
  readonly unhandled = new Map<string, Visit>();
  /** The largest number of final states that were active together. */
  mostDone = 0;
  readonly #model: AnyModel;
  readonly #taken = new Set<string>();
  readonly #reached = new Map<GoalKind, Set<string>>();
  readonly #progress = new Set<string>();
  /** With these sets, most steps need not compute the names of their states. */
  readonly #rested = new Set<ChartState>();
  readonly #entered = new Set<ChartState>();

  constructor(model: AnyModel) {
    this.#model = model;
  }

  has(kind: GoalKind, name: string): boolean {
    return this.#reached.get(kind)?.has(name) ?? false;
  }

  #addNew([kind, name]: SearchGoal): boolean {
    return addNew(this.#reached.get(kind) ?? this.#reached.getOrInsert(kind, new Set()), name);
  }

  /** Notes what a step has done, and returns the goals that no earlier step has reached. */
  cover(visit: Visit, { taken, refused, microsteps, assumes }: Trace): SearchGoal[] {
    const { via, state, timing } = visit;
    if (timing === 'undrivable') return [];
    const goals: SearchGoal[] = [];
    for (const one of taken) if (!isIdle(one)) goals.push(['take', one.name]);
    for (const { source, event } of taken) this.#taken.add(`${source.id} ${event}`);
    // Eventless transitions are tried in every step, so it says little that one of their guards is assumed false.
    for (const { name, event } of refused)
      if (event !== null || assumes.length === 0) goals.push(['refuse', name]);
    for (const nodes of microsteps)
      for (const node of nodes) if (addNew(this.#entered, node)) this.#addNew(['enter', stateName(node)]);
    for (const node of [...pendingOf(state).last.passed, state].flatMap((one) => activeStates(one))) {
      const isAssumedStop = assumes.length > 0 && isChoice(node);
      if (!isAssumedStop && addNew(this.#rested, node)) goals.push(['rest', stateName(node)]);
    }
    // A function may yield thousands of events.
    if (via !== null && isOpen(this.#model) && state.status !== 'error') {
      const { event, possible } = via;
      const example =
        possible.indexOf(event) -
        possible.findIndex((one) => one.type === event.type && timerOf(one) === undefined);
      if (example > 0 && timerOf(event) === undefined) goals.push(['example', `${example} ${event.type}`]);
    }
    if (isReport(via?.event.type)) goals.push(['report', via!.event.type]);
    const failed = via !== null && state.status === 'error' ? endedChildOf(via.event.type) : undefined;
    if (via !== null && failed !== undefined) {
      const name = listChildren(via.from.state).find(({ id }) => id === failed)?.name ?? failed;
      if (!this.unhandled.has(name)) this.unhandled.set(name, visit);
      goals.push(['stop', name]);
    }
    return [...goals.filter((goal) => this.#addNew(goal)), ...this.coverEvent(visit)];
  }

  /**
   * Whether a state of the chart is active for the first time while so many regions are done. Following such steps leads
   * to the `onDone` of a parallel state, whose combinations of states may be too many to try.
   */
  approachesDone({ state, timing }: Visit): boolean {
    const done = countDone(state);
    if (done === 0 || timing === 'undrivable') return false;
    this.mostDone = Math.max(this.mostDone, done);
    // Only the number of final states counts. Their ids would make a step new for each region at each number.
    const ids = activeStates(state).map(({ id, type }) => (type === 'final' ? '' : id));
    return ids.filter((id) => addNew(this.#progress, `${done} ${id}`)).length > 0;
  }

  /**
   * Returns a test for the events that promise nothing new after a step: they have only unguarded transitions, which
   * the search has taken, in regions that the step has not touched.
   */
  findRoutine({ state, taken }: Visit): (event: AnyEventObject) => boolean {
    const isTouched = (node: ChartState) =>
      taken.some(({ source }) => {
        const region = regionOf(source);
        return isWithin(node, region) || isWithin(region, node);
      });
    const routine = new Map<string, boolean>();
    for (const node of taken.length === 0 ? [] : activeStates(state)) {
      const isApart = node.on.size > 0 && !isTouched(node);
      for (const [type, list] of node.on) {
        const isKnown = list.every((one) => one.guard === undefined && this.#taken.has(`${node.id} ${type}`));
        routine.set(type, isApart && isKnown && (routine.get(type) ?? true));
      }
    }
    return ({ type }) => routine.get(type) === true;
  }

  /** With `all`, each type of event is a goal in each state of the chart. */
  coverEvent({ via }: Visit): SearchGoal[] {
    if (via === null || occasionOf(this.#model) !== 'any') return [];
    const parts = [via.from.state.value, via.event.type, timerOf(via.event) === undefined, via.isLate];
    const goal: SearchGoal = ['send', JSON.stringify(parts)];
    return this.#addNew(goal) ? [goal] : [];
  }
}

export function countDone(state: AnyMachineSnapshot): number {
  return activeStates(state).filter(({ type }) => type === 'final').length;
}

/** The outermost region that contains a state; the root if there is none. */
function regionOf(node: ChartState): ChartState {
  let region = outlineOf(node.machine).root;
  for (let inner = node; inner.parent; inner = inner.parent)
    if (inner.parent.type === 'parallel') region = inner;
  return region;
}

/** Each child sends its first snapshot by itself, so a later one is a goal of its own. */
function isReport(type: string | null | undefined): boolean {
  return decodeEvent(type ?? '').kind === 'snapshot';
}

/** Adds an item to a set, and returns whether it was new. */
export function addNew<T>(set: Set<T>, item: T): boolean {
  return set.size < set.add(item).size;
}
