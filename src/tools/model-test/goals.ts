import { sum } from 'd3-array';
import { isObject } from '../../core/util/containers.ts';
import { endedChildOf } from '../../core/xstate/events.ts';
import {
  ANY,
  type Condition,
  combine,
  type GoalId,
  GoalMap,
  listEffects,
  listEntries,
  listNeighbours,
  type Topic,
} from '../paths/edge-goals.ts';
import { dataText, isPromise, listAbandoned, listFailures, listSuccesses } from '../paths/events.ts';
import { type Edge, type Graph, recordOf, type Vertex } from '../paths/graph.ts';
import type { SearchModel } from '../paths/model.ts';
import type { NamedTransition } from '../paths/names.ts';
import { pendingOf, type StartedChild, timerOf } from '../paths/pending.ts';
import { isOpen } from '../paths/runner.ts';
import { listRunningTimers } from '../paths/schedule.ts';

/** What the tests of an implementation should try. Each kind of goal stands for a kind of mistake in hand-written code. */

/** What must follow a step. It shows what the step has left behind, which no comparison of states can see. */
export type Sequel = {
  /** The path takes this step at once. */
  readonly next?: Edge;
  /** The path goes on until the messages of the node depend on the step. */
  readonly shows?: true;
  /** The path goes on to a step for which this is true. */
  readonly until?: (edge: Edge) => boolean;
  /** It then waits for the timers that the step has started or cancelled, or ends a call that it has abandoned. */
  readonly probe?:
    | { readonly kind: 'wait' }
    | { readonly kind: 'result' | 'failure'; readonly actor: string };
};

export type Goal = {
  readonly id: GoalId;
  /** The steps that can reach it. The first has the shortest path. */
  readonly aims: Aim[];
  /** Whether a path has reached it, or the graph has shown that it cannot happen. */
  isDone: boolean;
  /** How often a plan for it has failed. */
  failures: number;
  /** Why the last plan for it has failed; null if none has. */
  obstacle: string | null;
};

/** The goals that one step reaches with one sequel. `open` counts those that no path has reached. */
export type Aim = {
  readonly edge: Edge;
  readonly sequel: Sequel | null;
  readonly goals: Goal[];
  open: number;
};

export type Kind = { readonly isBasic: boolean; readonly goals: GoalMap<Goal> };

/** A field with more values has no goals for the later ones. */
const MAX_VALUES = 6;
const WAIT = { kind: 'wait' } as const;

/** The kinds of goals, and the aims of each step. The first aim of a step has no sequel. */
export class GoalTable {
  readonly aims = new Map<Edge, Aim[]>();
  /** The longest delay of any timer. */
  longestDelayMs = 0;
  readonly #model: SearchModel;
  readonly #kinds = new Map<string, Kind>();
  readonly #leaves: Set<Vertex['leaves'][number]>;
  /** The inputs with which each actor is called, by the actor and the field of its input. */
  readonly #inputs = new Map<string, Set<string>>();
  /** The values from which and to which an event changes a field in any state, by the event and the field. */
  readonly #changes = new Map<string, { readonly from: Set<number>; readonly to: Set<number | undefined> }>();
  readonly #aimCounts = new GoalMap<{ count: number }>();
  /** For each vertex, one step for each type of event that it ignores. */
  readonly #ignored = new Map<Vertex, Edge[]>();

  constructor(graph: Graph, model: SearchModel) {
    this.#model = model;
    this.#leaves = new Set(graph.vertices.flatMap(({ leaves }) => leaves));
    for (const { visit } of [...graph.starts.values(), ...graph.edges]) {
      const { timers, children } = pendingOf(visit.state).last;
      this.longestDelayMs = Math.max(this.longestDelayMs, ...timers.map(({ delayMs }) => delayMs));
      for (const { key, text } of children.flatMap(listInputParts))
        this.#inputs.getOrInsert(key, new Set()).add(text);
    }
    for (const { label, from, to } of graph.edges)
      for (const [field, value] of Object.entries(from.values)) {
        if (value === to.values[field]) continue;
        const change = this.#changes.getOrInsert(`${label} ${field}`, { from: new Set(), to: new Set() });
        change.from.add(value);
        change.to.add(to.values[field]);
      }
    for (const [index, edge] of graph.edges.entries()) {
      const aim = this.#aimAt(edge, null);
      // No test takes a failure that stops the machine. The report names it as a fault of its request.
      if (edge.visit.state.status === 'error') continue;
      this.#add('every step', aim, [['edge', index]], ANY);
      if (edge.visit.taken.length === 0) this.#addIgnored(aim);
      else this.#addTaken(aim);
      this.#addGuards(aim);
    }
  }

  /** The kinds of goal in the order in which tours pursue them: the basic kind first, then the others, cheapest first. */
  get kinds(): Kind[] {
    const rank = ({ isBasic, goals }: Kind) =>
      isBasic ? 0 : sum(goals.values, ({ aims }) => estimateSteps(aims[0]!.sequel));
    return [...this.#kinds.values()].sort((a, b) => rank(a) - rank(b));
  }

  #addTaken(aim: Aim): void {
    const { edge } = aim;
    const { topics, selected, visit, from } = edge;
    const transitions = selected.map(toTopic);
    const eventless = visit.taken.filter((one) => !selected.includes(one));
    const [entries, effects] = [listEntries(edge), listEffects(edge)];
    this.#add('basic', aim, [...eventless.map(toTopic), ...topics], ANY);
    this.#add('basic', aim, transitions, [...entries, ...effects]);
    if (selected.length === 0) this.#addIgnored(aim);
    this.#add('basic', aim, transitions, this.#listExamples(edge));
    this.#add('targets', aim, topics, entries);
    this.#add(
      'targets',
      aim,
      transitions,
      eventless.map(({ name }) => ['followed by', name]),
    );
    this.#add('fields', aim, topics, effects);
    this.#add('neighbours', aim, topics, listNeighbours(edge));
    this.#add('values', aim, topics, listValues(from));
    this.#addIgnoredNext(edge);
    if (topics.length === 0) return;
    this.#addTimers(edge, transitions);
    this.#addCalls(edge, transitions);
    this.#addShown(edge, transitions, effects);
  }

  #addIgnored(aim: Aim): void {
    const { edge } = aim;
    const { from, cause, visit } = edge;
    if (timerOf(visit.via!.event) !== undefined) return;
    const topics = from.leaves.map(({ name }): Topic => ['ignored', cause, name]);
    // An implementation that wrongly handles the event shows that only if the event has something to change.
    const exposed = Object.entries(from.values).flatMap(([field, value]): Condition[] => {
      const change = this.#changes.get(`${edge.label} ${field}`);
      return change && (change.from.has(value) || !change.to.has(value)) ? [['could change', field]] : [];
    });
    this.#add('basic', aim, topics, [...ANY, ...exposed]);
    this.#add('ignored examples', aim, topics, this.#listExamples(edge));
    this.#add('ignored neighbours', aim, topics, listNeighbours(edge));
    this.#add('ignored values', aim, topics, listValues(from));
    if (listRunningTimers(visit.state).length > 0)
      this.#add('ignored waits', this.#aimAt(edge, { probe: WAIT }), topics, ANY);
  }

  /** A transition may leave something behind that only an ignored event uses, and that any other step clears. */
  #addIgnoredNext(edge: Edge): void {
    const entering = edge.visit.taken.filter(({ target }) => target !== undefined).map(toTopic);
    if (entering.length === 0 || edge.visit.timing !== 'settled') return;
    for (const next of this.#ignored.getOrInsertComputed(edge.to, listIgnored))
      this.#add('basic', this.#aimAt(edge, { next }), entering, [['then ignored', next.cause]]);
  }

  /** The test of a protocol compares only messages, so it sees the change of a field only in a later step. */
  #addShown(edge: Edge, transitions: readonly Topic[], effects: readonly Condition[]): void {
    const changed = effects.flatMap(([kind, field]): Condition[] =>
      kind === 'changing' ? [['showing', field]] : [],
    );
    if (this.#model.listEmitted === undefined || changed.length === 0) return;
    const aim = this.#aimAt(edge, { shows: true });
    this.#add('basic', aim, edge.topics, changed);
    this.#add('shown examples', aim, transitions, this.#listExamples(edge));
  }

  /** A comparison that is off by one differs from the right one for a single value, or a single pair of values. */
  #addGuards(aim: Aim): void {
    const { visit, from, to } = aim.edge;
    const guarded = visit.taken.filter(({ guard }) => guard !== undefined);
    for (const [index, { name, event }] of [...guarded, ...visit.refused].entries()) {
      const topics: Topic[] = [['guard', name, index < guarded.length]];
      // An eventless transition sees the context after the event's own actions.
      const values = listValues(event === null ? to : from);
      const pairs = values
        .slice(0, MAX_VALUES)
        .flatMap(([, field, value], i) =>
          values
            .slice(i + 1, MAX_VALUES)
            .map((other): Condition => ['values', field, value, other[1], other[2]]),
        );
      this.#add('basic', aim, topics, ANY);
      this.#add('guard values', aim, topics, values);
      this.#add('guard pairs', aim, topics, pairs);
    }
  }

  #addTimers(edge: Edge, transitions: readonly Topic[]): void {
    if (this.longestDelayMs === 0) return;
    const { topics, visit } = edge;
    const started = pendingOf(visit.state).last.timers.map(({ id }) => id);
    const running = listRunningTimers(visit.state);
    const cancelled = listRunningTimers(visit.via!.from.state).filter(
      (id) => id !== timerOf(visit.via!.event) && (started.includes(id) || !running.includes(id)),
    );
    const wait = this.#aimAt(edge, { probe: WAIT });
    const each = (kind: 'starts' | 'cancels' | 'beside timer', ids: readonly string[]) =>
      ids.map((id): Condition => [kind, id]);
    this.#add('basic', wait, topics, each('cancels', cancelled));
    this.#add('basic', wait, transitions, each('starts', started));
    // A transition without a target leaves all timers alone.
    if (edge.selected.every(({ target }) => target === undefined))
      this.#add('kept timers', wait, transitions, each('beside timer', running));
    this.#add('waits', wait, topics, ANY);
    this.#add('waits beside timers', wait, topics, each('beside timer', running));
    const timers = started.map((id): Topic => ['timer', id]);
    this.#add('delays', wait, timers, listValues(edge.to));
    // A timer that checks the state when it fires does harm only if that state is active again.
    for (const id of cancelled.filter((one) => !started.includes(one))) {
      const until = (next: Edge) => recordOf(next).timers.some((one) => one.id === id);
      this.#add('basic', this.#aimAt(edge, { until, probe: WAIT }), transitions, [['restarts', id]]);
    }
  }

  #addCalls(edge: Edge, transitions: readonly Topic[]): void {
    const { from, event } = edge.visit.via!;
    const abandoned = listAbandoned(from.state, event, edge.visit.state).filter((child) =>
      isPromise(child, from.state),
    );
    for (const child of new Map(abandoned.map((one) => [one.name, one])).values()) {
      if (listSuccesses(this.#model, child).length > 0)
        this.#addLate(edge, transitions, child.name, 'result');
      if (listFailures(this.#model, child).length > 0)
        this.#addLate(edge, transitions, child.name, 'failure');
    }
    // A value that was computed for one call may be kept for the next.
    for (const { actor, field, key, text } of recordOf(edge).children.flatMap(listInputParts)) {
      if (this.#inputs.get(key)!.size < 2) continue;
      const until = (next: Edge) =>
        recordOf(next)
          .children.flatMap(listInputParts)
          .some((other) => other.key === key && other.text !== text);
      this.#add('basic', this.#aimAt(edge, { until }), transitions, [['another input', actor, field]]);
    }
  }

  #addLate(edge: Edge, transitions: readonly Topic[], actor: string, kind: 'result' | 'failure'): void {
    const probe = { kind, actor };
    const late: Condition = ['late', actor, kind];
    this.#add('basic', this.#aimAt(edge, { probe }), edge.topics, [late]);
    const again = this.#aimAt(edge, {
      until: (next) => recordOf(next).children.some(({ name }) => name === actor),
      probe,
    });
    this.#add(kind === 'result' ? 'basic' : 'late failures', again, transitions, [
      ['late in the next call', actor, kind],
    ]);
    for (const leaf of this.#leaves) {
      const state: Topic = ['state', leaf.name];
      // Any step that abandons the call will do, so a few are enough.
      if (++this.#aimCounts.getOrInsertComputed([state, late], () => ({ count: 0 })).count > MAX_VALUES)
        continue;
      const until = ({ to }: Edge) => to.leaves.includes(leaf);
      this.#add(`late ${kind} in each state`, this.#aimAt(edge, { until, probe }), [state], [late]);
    }
  }

  /** Empty if a function gives the events, because it may yield thousands. */
  #listExamples({ label, visit }: Edge): Condition[] {
    if (!isOpen(this.#model)) return [];
    const isTimer = timerOf(visit.via!.event) !== undefined;
    return [['example', isTimer ? 0 : Number(label.slice(label.lastIndexOf(' ')))]];
  }

  #aimAt(edge: Edge, sequel: Sequel | null): Aim {
    const aim = { edge, sequel, goals: [], open: 0 };
    this.aims.getOrInsert(edge, []).push(aim);
    return aim;
  }

  #add(kindName: string, aim: Aim, topics: readonly Topic[], conditions: readonly Condition[]): void {
    if (topics.length === 0 || conditions.length === 0) return;
    const kind = this.#kinds.getOrInsertComputed(kindName, () => ({
      isBasic: kindName === 'basic',
      goals: new GoalMap(),
    }));
    for (const id of combine(topics, conditions)) {
      const goal = kind.goals.getOrInsertComputed(id, createGoal);
      goal.aims.push(aim);
      aim.open = aim.goals.push(goal);
    }
  }
}

function createGoal(id: GoalId): Goal {
  return { id, aims: [], isDone: false, failures: 0, obstacle: null };
}

function toTopic({ name }: NamedTransition): Topic {
  return ['transition', name, null];
}

function listIgnored({ edges }: Vertex): Edge[] {
  const isSent = ({ visit: { via } }: Edge) =>
    timerOf(via!.event) === undefined && endedChildOf(via!.event.type) === undefined;
  const ignored = edges.filter((edge) => edge.selected.length === 0 && isSent(edge));
  return [...Map.groupBy(ignored, ({ cause }) => cause).values()].map(([first]) => first!);
}

function listValues({ values }: Vertex): (readonly ['value', string, number])[] {
  return Object.entries(values)
    .filter(([, value]) => value < MAX_VALUES)
    .map(([field, value]) => ['value', field, value]);
}

/** The fields of an actor's input, or the input itself if it has none. */
function listInputParts({ name: actor, input }: StartedChild) {
  const fields = isObject(input) && !Array.isArray(input) ? Object.entries(input) : [['', input] as const];
  return fields
    .slice(0, MAX_VALUES)
    .map(([field, value]) => ({ actor, field, key: `${actor}.${field}`, text: dataText(value) }));
}

/** The steps that a goal adds to a tour, roughly. Those without a sequel share their steps. */
function estimateSteps(sequel: Sequel | null): number {
  return sequel === null ? 1 : sequel.until ? 12 : sequel.shows ? 2 : 6;
}
