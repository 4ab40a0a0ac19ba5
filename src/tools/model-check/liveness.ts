import { group, least, min } from 'd3-array';
import { ComponentFinder } from '../search/components.ts';
import type { Model, Property, World } from './model.ts';
import type { TraceStep, Violation } from './result.ts';
import { TransitionCache } from './transition-cache.ts';

/**
 * Searches for fair runs in which a property never holds. In a fair run, every message arrives once, and every timeout
 * that stays enabled fires (weak fairness). Such a run either ends in a state without steps, or cycles in a part of the
 * graph forever.
 *
 * The search stops at states in which the property holds. In the graph of the others, it finds the strongly connected
 * components (Tarjan 1972). A run can stay in a component if it can take, inside it, each event that is possible in all of its
 * states. The search uses none of the reductions of `Search`, because they leave out steps of the graph.
 */

type State = {
  readonly locals: readonly number[];
  readonly shared: number;
  readonly messages: readonly number[];
};
type Edge = { readonly event: number; readonly to: number; readonly isFair: boolean };
type GraphNode = {
  readonly state: State;
  edges: readonly Edge[];
  readonly parent: number;
  readonly viaEvent: number;
};

export type LivenessResult<L, S, E> = {
  readonly states: number;
  /** Whether all runs were explored. */
  readonly complete: boolean;
  readonly violation: (Violation<L, S, E> & { readonly cycle: readonly TraceStep<L, S, E>[] }) | null;
};

/** @param isCutOff called periodically; if it returns true, the search stops before `maxStates` */
export function searchLiveness<L, E, S>(
  model: Model<L, E, S>,
  property: Property<L, S, E>,
  maxStates: number,
  isCutOff: () => boolean = () => false,
): LivenessResult<L, S, E> {
  return new LivenessGraph(model, property).search(maxStates, isCutOff);
}

/** The number of explored states between two calls of `isCutOff`. */
const CUTOFF_CHECK_INTERVAL = 1 << 10;

class LivenessGraph<L, E, S> {
  readonly #model: Model<L, E, S>;

  readonly #property: Property<L, S, E>;
  readonly #transitions: TransitionCache<L, E, S>;
  readonly #nodes: GraphNode[] = [];
  readonly #ids = new Map<string, number>();

  constructor(model: Model<L, E, S>, property: Property<L, S, E>) {
    this.#model = model;
    this.#property = property;
    this.#transitions = new TransitionCache(this.#model, model.symmetries.slice(0, 1));
  }

  search(maxStates: number, isCutOff: () => boolean): LivenessResult<L, S, E> {
    const { locals, shared, sent } = this.#transitions.initialState();
    this.#idOf({ locals, shared, messages: sent }, -1, -1);
    let explored = 0;
    while (explored < this.#nodes.length && explored < maxStates) {
      if (explored % CUTOFF_CHECK_INTERVAL === CUTOFF_CHECK_INTERVAL - 1 && isCutOff()) break;
      const node = this.#nodes[explored]!;
      node.edges = this.#edgesOf(explored, node.state);
      explored += 1;
    }
    // A state that was not explored has no edges yet, so it only looks as if a run ended there.
    const fairComponents = this.#findComponents().filter(
      (nodes) => nodes.every((id) => id < explored) && this.#hasFairRun(nodes),
    );
    // States are numbered breadth first, so the lowest number has the shortest trace.
    const component = least(fairComponents, (nodes) => min(nodes));
    return {
      states: this.#nodes.length,
      complete: explored === this.#nodes.length,
      violation: component === undefined ? null : this.#buildViolation(component),
    };
  }

  /** The number of a state; -1 if the property holds in it. */
  #idOf(state: State, parent: number, viaEvent: number): number {
    const messages = [...state.messages]
      .sort((one, other) => one - other)
      .filter((message, i, all) => message !== all[i - 1] || !this.#isMerged(message));
    const key = `${state.locals} ${state.shared} ${messages}`;
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const id = this.#property.holds(this.#worldOf(state)) ? -1 : this.#nodes.length;
    this.#ids.set(key, id);
    if (id >= 0) this.#nodes.push({ state: { ...state, messages }, edges: [], parent, viaEvent });
    return id;
  }

  /**
   * Whether equal messages that are in flight together count as one. Otherwise, an actor that repeats a request until
   * it gets a response would have endless states.
   */
  #isMerged(message: number): boolean {
    return this.#transitions.isRepeatable[message]!;
  }

  #edgesOf(from: number, { locals, shared, messages }: State): readonly Edge[] {
    const edges: Edge[] = [];
    const addEdges = (
      event: number,
      after: number,
      remainingMessages: readonly number[],
      isFair: boolean,
    ) => {
      const actor = this.#transitions.receivers[event]!;
      for (const { local, sent, note, error } of this.#transitions.transitionsOf(
        actor,
        locals[actor]!,
        event,
      )) {
        if (error !== null) continue;
        const next = {
          locals: locals.map((one, i) => (i === actor ? local : one)),
          shared: note === 0 ? after : this.#transitions.record(after, actor, note),
          messages: [...remainingMessages, ...sent],
        };
        edges.push({ event, to: this.#idOf(next, from, event), isFair });
      }
    };
    for (const [i, message] of messages.entries()) {
      if (messages[i - 1] !== message) addEdges(message, shared, messages.toSpliced(i, 1), true);
    }
    for (const [actor, local] of locals.entries()) {
      for (const event of this.#transitions.timeoutsOf(actor, local)) addEdges(event, shared, messages, true);
    }
    for (const { event, shared: after, isCertain } of this.#transitions.externalEventsOf(shared)) {
      addEdges(event, after, messages, isCertain);
    }
    return edges;
  }

  /**
   * Whether a fair run can stay in this component forever. That requires an edge inside it for each event that is
   * enabled in all of its states.
   */
  #hasFairRun(component: readonly number[]): boolean {
    const inside = new Set(component);
    const edges = component.map((id) => this.#nodes[id]!.edges);
    const taken = new Set(edges.flat().flatMap(({ event, to }) => (inside.has(to) ? event : [])));
    const isAlwaysEnabled = (event: number) =>
      edges.every((own) => own.some((edge) => edge.isFair && edge.event === event));
    return edges[0]!.every(({ event }) => taken.has(event) || !isAlwaysEnabled(event));
  }

  #findComponents(): readonly (readonly number[])[] {
    const nodes = this.#nodes;
    const finder = new ComponentFinder(nodes.length);
    const nextEdge = (id: number, edge = -1) => (edge + 1 < nodes[id]!.edges.length ? edge + 1 : -1);
    finder.find(nodes.keys(), nextEdge, nextEdge, (id, edge) => nodes[id]!.edges[edge]!.to);
    return [...group(nodes.keys(), (id) => finder.components[id] || -1 - id).values()];
  }

  #buildViolation(component: readonly number[]): LivenessResult<L, S, E>['violation'] {
    const entry = min(component)!;
    const trace: TraceStep<L, S, E>[] = [];
    for (let id = entry; id > 0; id = this.#nodes[id]!.parent) {
      const { viaEvent, state } = this.#nodes[id]!;
      trace.push(this.#stepOf(viaEvent, state));
    }
    return {
      property: this.#property.name,
      start: this.#worldOf(this.#nodes[0]!.state),
      trace: trace.reverse(),
      cycle: this.#cycleFrom(entry, new Set(component)),
    };
  }

  /** The shortest cycle from a state back to it inside the component; empty if the run ends there. */
  #cycleFrom(entry: number, inside: ReadonlySet<number>): readonly TraceStep<L, S, E>[] {
    const reached = new Map<number, readonly Edge[]>([[entry, []]]);
    for (const [id, path] of reached) {
      for (const edge of this.#nodes[id]!.edges) {
        const extendedPath = [...path, edge];
        if (edge.to === entry)
          return extendedPath.map(({ event, to }) => this.#stepOf(event, this.#nodes[to]!.state));
        if (inside.has(edge.to) && !reached.has(edge.to)) reached.set(edge.to, extendedPath);
      }
    }
    return [];
  }

  #stepOf(event: number, state: State): TraceStep<L, S, E> {
    const { to, event: content } = this.#transitions.events.values[event]!;
    return { actor: to, event: content, cause: 'message', world: this.#worldOf(state) };
  }

  #worldOf({ locals, shared, messages }: State): World<L, S, E> {
    return {
      actors: Object.fromEntries(
        this.#model.actors.map((name, i) => [name, this.#transitions.locals.values[locals[i]!]!]),
      ),
      shared: this.#transitions.shared.values[shared]!,
      messages: messages.map((id) => this.#transitions.events.values[id]!),
    };
  }
}
