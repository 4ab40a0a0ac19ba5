import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import { listChildren } from './children.ts';
import { chooseTime, formatTime, runAtStart, tryTimes, withFixedReadings } from './clock.ts';
import { isExample, isPromise, listAbandoned } from './events.ts';
import { FieldValues } from './field-values.ts';
import { addNew, countDone, Goals, type SearchGoal } from './goals.ts';
import {
  listContexts,
  omitStamps,
  serializeControlState,
  serializeDetails,
  serializeSystem,
} from './identity.ts';
import { InPlaceChanges } from './in-place.ts';
import { listLateVisits } from './late.ts';
import { trackMissing, watchFields } from './missing.ts';
import type { AnyModel, SearchModel } from './model.ts';
import { type Pending, pendingOf, timerOf, withPending } from './pending.ts';
import { isRecorded, occasionOf, type Runner, type Trace } from './runner.ts';
import { isOwnChart } from './stepper.ts';
import type { Timers } from './timers.ts';
import { follow, listStepsTo, type Step, type Visit } from './visit.ts';

/** A fault of the machine, and the shortest path to it. */
export type Failure = {
  readonly text: string;
  readonly step: Step | Visit;
  readonly cause?: unknown;
  /** The time since the start at which the step or the invariant has read a clock. */
  readonly atMs?: number | undefined;
};

/** The end of a path, and the goals that no earlier path has reached. */
export type PathEnd = { readonly visit: Visit; readonly goals: readonly SearchGoal[] };

/** A search that must be complete gets more states than one that only collects a suite. */
export function getDefaultMaxStates({ invariants, all }: AnyModel): number {
  return invariants || all ? 20_000 : 1500;
}

/**
 * The work for each of `maxStates`, in characters of serialized states. It ends the search of a machine with many events
 * or a growing list. A limit on time would give other tests on another computer.
 */
const WORK_PER_STATE = 1200;
const WORK_PER_MICROSTEP = 400;
const WORK_PER_CHILD = 100;
const WORK_PER_ZONE = 5;
const WORK_PER_TIMER_TRIPLE = 0.05;
/** After so many returns to a known state with other times, the search merges the zones of each state. */
const MAX_EXACT_ZONES = 500;
/** The further work, for each of `maxStates`, on the states that differ from known ones only in their details. */
const WORK_FOR_DETAILS = 300;
const DEFAULT_DETAIL_STATES = 2000;
/** For each of `maxStates`. The states of children multiply the visits of each state. */
const MAX_VISITS_WITH_CHILDREN = 10;
/** A machine may start another timer at each click. The search returns to a known state with at most so many per event. */
export const MAX_TIMERS_PER_EVENT = 2;
/** Ends a loop of timers without a delay. */
const MAX_TIMERS_PER_TICK = 100;
const TIME_IN_EVENTS =
  'the time in the function `events` (return an event at all times, and let a guard decide)';

/** A breadth-first search of a model. The constructor runs it. */
export class Search {
  readonly model: SearchModel;
  readonly runner: Runner;
  readonly goals: Goals;
  /** The first path to each state. A state occurs again if its timers or children differ. */
  readonly visits: Visit[] = [];
  /** The paths that end with something new: a transition, a guard's result, a state or an example. With `all`, every path. */
  readonly paths: PathEnd[] = [];
  /** With `keepsSteps`, each step that a test can take. */
  readonly steps: Visit[] = [];
  /** With `all` or `keepsSteps`, the state of each visit, with its running timers and its children. */
  readonly vertexKeys = new Map<Visit, string>();
  /** With `toState`, the first visit of each state in which the machine can wait. */
  readonly firstVisits = new Map<string, Visit>();
  /** The last new state for each input. */
  readonly farthest: Visit[] = [];
  /** The ids and logic names of all children. */
  readonly actorNames = new Set<string>();
  /** The steps that throw, and the broken invariants. */
  readonly failures = new Map<string, Failure>();
  /** The first step that reads each piece of missing data. */
  readonly missing = new Map<string, Step>();
  /** The steps that throw after their path has read missing data, or a message that no cluster may send then. */
  readonly excused = new Map<string, Failure>();
  readonly values = new FieldValues();
  readonly inPlace: InPlaceChanges;
  /** The types of the delayed events whose further copies the search has not followed. */
  readonly crowdedEvents = new Set<string>();
  /** The known states with other times or other contexts of children. They wait until no new state is left, and some may remain. */
  readonly postponed: Visit[] = [];
  isCutOff = false;
  readsClock = false;
  /** Whether the time has decided a step or an invariant. */
  dependsOnTime = false;
  /** Whether any step has thrown, with or without missing data. */
  hasBlockedSteps = false;
  readonly #isRecorded: boolean;
  readonly #inputs: readonly unknown[];
  readonly #maxStates: number;
  /** The zones of each state, by its running timers, its ended children and the marks of its path. */
  readonly #known = new Map<string, Map<string, readonly Timers[]>>();
  /** The visits whose last step did something new. */
  readonly #novel = new Set<Visit>();
  readonly #expandedVertices = new Set<string>();
  readonly #details = new Set<string>();
  #work = 0;
  #zoneReturns = 0;

  /** @param sought goals after which the search may end; null to find every state */
  constructor(model: SearchModel, runner: Runner, sought: readonly SearchGoal[] | null = null) {
    const { inputs = [undefined], maxStates = getDefaultMaxStates(model) } = model;
    this.model = model;
    this.goals = new Goals(model);
    this.runner = runner;
    this.#isRecorded = isRecorded(model);
    this.#inputs = inputs;
    this.#maxStates = maxStates * inputs.length;
    // The charts of this project are pure, and their searches are large.
    const isPure = isOwnChart(model.machine);
    this.inPlace = new InPlaceChanges((field) => isPure || model.maxValues?.[field] === 0);
    this.#run(sought);
    this.inPlace.checkAll();
  }

  /** The number of different states. */
  get states(): number {
    return this.#known.size;
  }

  #run(sought: readonly SearchGoal[] | null): void {
    let maxWork = Math.max(this.#maxStates, getDefaultMaxStates(this.model)) * WORK_PER_STATE;
    for (const input of this.#inputs.keys()) this.#take({ input, depth: 0, via: null }, false);
    this.#expand(0, maxWork, sought);
    const extraWork = (this.model.maxStates ?? DEFAULT_DETAIL_STATES) * WORK_FOR_DETAILS;
    const endOfWork = this.#work + extraWork;
    maxWork += 2 * extraWork;
    while (this.postponed.length > 0 && !this.isCutOff && this.#work < endOfWork)
      this.#expand(this.visits.push(this.postponed.shift()!) - 1, maxWork, sought);
  }

  /** Takes the steps of the visits from an index on, including those that it adds. */
  #expand(first: number, maxWork: number, sought: readonly SearchGoal[] | null): void {
    for (let index = first; index < this.visits.length; index += 1) {
      const from = this.visits[index]!;
      // Beyond its limit, the search goes on only where it has found something new, to cover the rest of the chart.
      const isSatisfied = sought?.every((goal) => this.goals.has(goal[0], goal[1])) ?? false;
      this.isCutOff ||= !isSatisfied && this.#work + 2 * this.values.characters > maxWork;
      if ((isSatisfied || this.isCutOff) && !this.#novel.has(from)) continue;
      for (const { id, name } of listChildren(from.state)) this.actorNames.add(id).add(name);
      if (isTarget(this.model, from)) continue;
      const isFirstVisit = from.timing === 'settled' && this.#isFirstAtVertex(from, '');
      const possible = this.#listEvents(from);
      if (isSatisfied || this.isCutOff) this.#takeNovel(from, possible);
      else for (const event of possible) this.#take(follow(from, event, possible), isFirstVisit);
    }
  }

  /** Of the events that would only repeat a step of another region, it takes enough to finish one more region. */
  #takeNovel(from: Visit, possible: readonly AnyEventObject[]): void {
    const isRoutine = this.goals.findRoutine(from);
    const done = countDone(from.state);
    let mayFinish = done > 0 && done === this.goals.mostDone;
    for (const event of possible) {
      if (!mayFinish && isRoutine(event)) continue;
      this.#take(follow(from, event, possible), false);
      mayFinish &&= done === this.goals.mostDone;
    }
  }

  #listEvents(visit: Visit): readonly AnyEventObject[] {
    const { result, dependsOnTime } = runAtStart(
      () => this.runner.eventsIn(visit.state),
      () => pendingOf(visit.state).timers.beforeDue().span,
      (events) => events.map(({ type }) => type).join(),
    );
    if (dependsOnTime && !this.missing.has(TIME_IN_EVENTS)) this.missing.set(TIME_IN_EVENTS, visit);
    return result;
  }

  #isFirstAtVertex(visit: Visit, purpose: string): boolean {
    return (
      this.model.all === true && addNew(this.#expandedVertices, `${purpose} ${this.vertexKeys.get(visit)}`)
    );
  }

  /** @param isWanted whether the step gets a path even if it does nothing new */
  #take(step: Step, isWanted: boolean): void {
    for (const [index, { visit, trace }] of this.#compute(step).entries()) {
      const goals = this.goals.cover(visit, trace);
      const isNovel = this.goals.approachesDone(visit) || goals.length > 0 || step.via === null;
      for (const state of pendingOf(visit.state).last.passed)
        this.#checkInvariants({ ...visit, state }, true);
      this.#checkInvariants(visit, false);
      const isAtOtherTime = index > 0 && trace.assumes.length === 0;
      const isKept =
        (isWanted && !isAtOtherTime) || (step.via === null ? trace.assumes.length > 0 : goals.length > 0);
      const end = isKept ? this.#settle({ visit, goals }) : null;
      if (end !== null) this.paths.push(end);
      const added = this.#add(visit, isNovel);
      if (added !== null && isNovel) this.#novel.add(added);
      if (this.model.keepsSteps && visit.timing !== 'undrivable') this.steps.push(visit);
      if (occasionOf(this.model) === 'any') this.#addLatePaths(end?.visit, added);
    }
  }

  /** Extends a path until the clock has fired all timers that are due, as far as that is possible. */
  #settle(end: PathEnd): PathEnd {
    let { visit, goals } = end;
    for (let count = 0; visit.timing === 'mid-tick' && count < MAX_TIMERS_PER_TICK; count += 1) {
      const next = this.#fireNext(visit);
      if (next === undefined) break;
      visit = next.visit;
      goals = [...goals, ...this.goals.cover(visit, next.trace)];
    }
    return { visit, goals };
  }

  #fireNext(visit: Visit) {
    const possible = this.runner.eventsIn(visit.state);
    const { timers } = pendingOf(visit.state);
    const due = possible.find((event) => timers.canFire(timerOf(event) ?? ''));
    return due && this.#compute(follow(visit, due, possible))[0];
  }

  /** The end of a path through a visit. @param waits whether the path goes on until the next timer, if there is one */
  endPath(visit: Visit, waits: boolean): Visit {
    const end = this.#settle({ visit, goals: [] }).visit;
    const next = waits ? this.#fireNext(end) : undefined;
    return next ? this.endPath(next.visit, false) : end;
  }

  /** A cancelled timer is tried after each step that cancels it, and an abandoned promise in each later state. */
  #addLatePaths(end: Visit | undefined, added: Visit | null): void {
    const isNew =
      added?.timing === 'settled' && this.#isFirstAtVertex(added, `late ${idsOf(added.abandoned)}`);
    for (const visit of listLateVisits(this.model, end, isNew ? added : undefined))
      this.paths.push({ visit, goals: this.goals.coverEvent(visit) });
  }

  /** The visits in which a step can end. A step that throws has none. */
  #compute(step: Step): { readonly visit: Visit; readonly trace: Trace }[] {
    const { via, input } = step;
    const trigger =
      via === null ? { input: this.#inputs[input] } : { state: via.from.state, event: via.event };
    const earlier = via?.from.missing ?? [];
    const first = this.model.fromState?.context ?? this.model.machine.config.context;
    return this.inPlace
      .watch(via === null ? [asObject(first)] : listContexts(via.from.state), () => this.runner.run(trigger))
      .flatMap((outcome) => {
        const { trace } = outcome;
        this.#work += WORK_PER_CHILD * Object.keys(via?.from.state.children ?? {}).length;
        this.#work += WORK_PER_TIMER_TRIPLE * pendingOf(via?.from.state).timers.running.length ** 3;
        this.#work += WORK_PER_MICROSTEP * trace.microsteps.length;
        for (const one of trace.missing) if (!this.missing.has(one)) this.missing.set(one, step);
        this.readsClock ||= trace.atMs !== undefined;
        this.dependsOnTime ||= trace.dependsOnTime === true;
        if ('state' in outcome) {
          const { state } = outcome;
          const missing = trace.missing.size === 0 ? earlier : [...new Set([...earlier, ...trace.missing])];
          const marks = { abandoned: this.#listAbandoned(step, state), timing: timingOf(step, state) };
          const { assumes, taken, refused } = trace;
          return [{ visit: { ...step, state, missing, assumes, taken, refused, ...marks }, trace }];
        }
        const { cause } = outcome;
        this.hasBlockedSteps = true;
        this.#work += 2 * WORK_PER_MICROSTEP;
        const key = `${via?.event.type} ${messageOf(cause).replace(/\d+/g, '')}`;
        if (this.failures.has(key) || trace.missing.size > 0) return [];
        const isExcused =
          hasPeerMessage(this.model, step) ||
          (earlier.length > 0 && !isExample(via!.event) && !this.#throwsWithAnyData(via!));
        const failures = isExcused ? this.excused : this.failures;
        if (!failures.has(key))
          failures.set(key, {
            text: `A step throws${formatTime(trace.atMs)}: ${messageOf(cause)}`,
            step,
            atMs: trace.atMs,
            cause,
          });
        return [];
      });
  }

  /** Whether a step after missing data still throws if it sees only the context that this data cannot have affected. */
  #throwsWithAnyData({ from, event }: NonNullable<Step['via']>): boolean {
    const clean = listStepsTo(from).findLast(({ missing }) => missing.length === 0)?.state.context ?? {};
    // An empty field may be one that the missing data would have filled.
    const unaffected = Object.entries(from.state.context ?? {}).filter(
      ([field, value]) => value !== null && value === clean[field],
    );
    const context = watchFields(Object.fromEntries(unaffected), () => 'the context');
    const state = withPending({ ...from.state, context }, pendingOf(from.state));
    return this.runner.run({ state, event }).every((one) => 'cause' in one && one.trace.missing.size === 0);
  }

  #listAbandoned({ via }: Step, state: AnyMachineSnapshot): Visit['abandoned'] {
    if (via === null || occasionOf(this.model) !== 'any') return [];
    const abandoned = listAbandoned(via.from.state, via.event, state);
    const promises = abandoned.filter((child) => isPromise(child, via.from.state));
    return promises.length > 0 ? promises : via.from.abandoned;
  }

  /** @param isPassed whether the machine leaves the state at once. Otherwise, the invariants must hold while it waits */
  #checkInvariants(step: Visit, isPassed: boolean): void {
    const missing = new Set<string>();
    const readMs = () => {
      const { span } = pendingOf(step.state).timers.beforeDue();
      return chooseTime(isPassed ? [span[0], span[0]] : span);
    };
    for (const [name, holds] of Object.entries(this.model.invariants ?? {})) {
      const subject = `The invariant "${name}"`;
      if (this.failures.has(subject)) continue;
      const check = (): Omit<Failure, 'step'> | null => {
        try {
          // The context may hold an event or an error that has no example.
          const result: unknown = trackMissing(missing, () =>
            withFixedReadings(() => holds(step.state), readMs),
          );
          if (result && !(result instanceof Promise)) return null;
          return {
            text: result === false ? 'does not hold' : `returns ${String(result)}, and must return true`,
          };
        } catch (cause) {
          return { text: `throws: ${messageOf(cause)}`, cause };
        }
      };
      const samples = tryTimes(check, (result) => String(result === null));
      this.dependsOnTime ||= samples[0]!.atMs !== undefined;
      const { result, atMs } = samples.find((sample) => sample.result !== null) ?? {};
      if (result)
        this.failures.set(subject, {
          ...result,
          text: `${subject} ${result.text}${formatTime(atMs)}`,
          step,
          atMs,
        });
    }
    for (const one of missing) if (!this.missing.has(one)) this.missing.set(one, step);
  }

  /** Queues the end of a path, unless the search knows that state or has reached its limit. */
  #add(visit: Visit, isNovel: boolean): Visit | null {
    const { input, state, timing } = visit;
    const { serialize, maxValues } = this.model;
    const numbers = serialize ? null : this.values.numbersOf(omitStamps(state), maxValues);
    const key = `${input} ${serialize ? serialize(state) : serializeControlState(state, maxValues !== undefined) + JSON.stringify(numbers)}`;
    const known = this.#known.get(key) ?? new Map<string, readonly Timers[]>();
    const pending = pendingOf(state);
    const crowded = known.size > 0 && !isNovel ? findCrowdedEvent(pending) : undefined;
    if (crowded !== undefined) {
      this.crowdedEvents.add(crowded);
      return null;
    }
    const running = serializeSystem(state, this.model);
    if (this.model.keepsSteps) this.vertexKeys.set(visit, `${key} ${running}`);
    const isTimed = pending.timers.readingMs !== null;
    const variant = `${running} ${timing} ${visit.missing.length > 0} ${idsOf(visit.abandoned)} ${isTimed}`;
    const zones = known.get(variant) ?? [];
    if (known.size === 0 || this.#isRecorded) this.#work += key.length + WORK_PER_ZONE * zones.length;
    const isKnown = zones.some((zone) => zone.includes(pending.timers));
    const isExact = zones.length === 0 || this.#zoneReturns < MAX_EXACT_ZONES;
    const isNew =
      (isTimed || pending.hasChildren) &&
      addNew(this.#details, `${key} ${variant} ${serializeDetails(state)}`);
    // A merged zone would give wrong readings of the clock.
    if (isKnown || (isTimed && !isExact)) {
      if (isNew) this.postponed.push(visit);
      if (isNew && this.model.all) this.vertexKeys.set(visit, `${key} ${running}`);
      return null;
    }
    this.isCutOff ||= known.size === 0 && this.states >= this.#maxStates;
    this.isCutOff ||=
      pending.hasChildren === true && this.visits.length >= MAX_VISITS_WITH_CHILDREN * this.#maxStates;
    if (this.isCutOff && !isNovel) return null;
    const all = [...zones, pending.timers];
    if (zones.length > 0) this.#zoneReturns += 1;
    const merged = isExact ? null : all.reduce((wide, zone) => wide.widen(zone));
    const added = merged
      ? { ...visit, state: withPending(state, { ...pending, timers: merged.wait() }) }
      : visit;
    if (known.size === 0 && timing === 'settled') this.farthest[input] = added;
    if (this.model.toState && timing === 'settled' && !this.firstVisits.has(key))
      this.firstVisits.set(key, added);
    this.#known.set(key, known.set(variant, merged ? [merged] : all));
    if (this.model.all || this.model.keepsSteps) this.vertexKeys.set(added, `${key} ${running}`);
    this.visits.push(added);
    return added;
  }
}

/** Whether a path has arrived in `toState`. */
export function isTarget({ toState }: AnyModel, { state, timing }: Visit): boolean {
  if (toState === undefined || timing !== 'settled') return false;
  return Boolean(withFixedReadings(() => toState(state), refuseClock));
}

/** A path ends with a step, and a state lasts for a span of time. */
function refuseClock(): never {
  throw new TypeError(
    'toState reads a clock, but may depend only on the state; to find the time at which a condition holds, give its opposite in `invariants`',
  );
}

function idsOf(items: readonly { readonly id: string }[]): string {
  return items.map(({ id }) => id).join();
}

/** The type of an event for which the last step has started a timer, and which now has too many. */
function findCrowdedEvent({ scheduled, last }: Pending): string | undefined {
  const types = [...scheduled.values()].map(({ event }) => event.type);
  return last.timers
    .map(({ id }) => scheduled.get(id)?.event.type)
    .find((type) => types.filter((other) => other === type).length > MAX_TIMERS_PER_EVENT);
}

function timingOf({ via }: Step, state: AnyMachineSnapshot): Visit['timing'] {
  const isTimer = timerOf(via?.event) !== undefined;
  const before = via?.from.timing ?? 'settled';
  if (before === 'undrivable' || (before === 'mid-tick' && !isTimer)) return 'undrivable';
  const { timers } = pendingOf(state);
  const isAnyDue = isTimer ? timers.isAnyDue : timers.running.some(({ delayMs }) => delayMs === 0);
  return state.status === 'active' && isAnyDue ? 'mid-tick' : 'settled';
}

/** Whether a path has a message of another node. The search sends those in any order, even an impossible one. */
export function hasPeerMessage({ peerMessages }: SearchModel, last: Step): boolean {
  const isOfPeer = (event: AnyEventObject) =>
    [event, event.output, event.error].some((one) => peerMessages!.has(one));
  return (
    peerMessages !== undefined && listStepsTo(last).some(({ via }) => via !== null && isOfPeer(via.event))
  );
}
