import { least, min } from 'd3-array';
import { Effects } from './effects.ts';
import type { Model, Property, World } from './model.ts';
import type { TraceStep, Violation } from './result.ts';

/**
 * Looks for runs in which a property never holds, although every message arrives, once, and every timeout that stays possible comes
 * (weak fairness). Such a run ends in a state without anything to do, or goes round in a part of the graph for ever.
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
type Node = {
  readonly state: State;
  edges: readonly Edge[];
  readonly before: number;
  readonly by: number;
};

export type LivenessResult<L, S, E> = {
  readonly states: number;
  /** Whether all runs were looked at. */
  readonly complete: boolean;
  readonly violation: (Violation<L, S, E> & { readonly cycle: readonly TraceStep<L, S, E>[] }) | null;
};

/** @param isCutOff asked now and then whether to stop before `maxStates` */
export function searchForever<L, E, S>(
  model: Model<L, E, S>,
  property: Property<L, S, E>,
  maxStates: number,
  isCutOff: () => boolean = () => false,
): LivenessResult<L, S, E> {
  return new Graph(model, property).search(maxStates, isCutOff);
}

const ASK_EVERY = 1 << 10;

class Graph<L, E, S> {
  readonly #model: Model<L, E, S>;
  readonly #isRepeatable: Model<L, E, S>['isRepeatable'];
  readonly #property: Property<L, S, E>;
  readonly #effects: Effects<L, E, S>;
  readonly #nodes: Node[] = [];
  readonly #ids = new Map<string, number>();

  constructor(model: Model<L, E, S>, property: Property<L, S, E>) {
    this.#model = { ...model, isRepeatable: () => false };
    this.#isRepeatable = model.isRepeatable;
    this.#property = property;
    this.#effects = new Effects(this.#model, model.symmetries.slice(0, 1));
  }

  search(maxStates: number, isCutOff: () => boolean): LivenessResult<L, S, E> {
    const { locals, shared, sent } = this.#effects.first();
    this.#idOf({ locals, shared, messages: sent }, -1, -1);
    let explored = 0;
    while (explored < this.#nodes.length && explored < maxStates) {
      if (explored % ASK_EVERY === ASK_EVERY - 1 && isCutOff()) break;
      const node = this.#nodes[explored]!;
      node.edges = this.#edgesOf(explored, node.state);
      explored += 1;
    }
    // A state that was not explored has no edges yet, so it only looks as if a run ended there.
    const traps = this.#components().filter(
      (nodes) => nodes.every((id) => id < explored) && this.#canStay(nodes),
    );
    // States are numbered breadth first, so the lowest number has the shortest trace.
    const component = least(traps, (nodes) => min(nodes));
    return {
      states: this.#nodes.length,
      complete: explored === this.#nodes.length,
      violation: component === undefined ? null : this.#describe(component),
    };
  }

  /** The number of a state; -1 if the property holds in it. */
  #idOf(state: State, before: number, by: number): number {
    const messages = [...state.messages]
      .sort((one, other) => one - other)
      .filter((message, i, all) => message !== all[i - 1] || !this.#isMerged(message));
    const key = `${state.locals} ${state.shared} ${messages}`;
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const id = this.#property.holds(this.#worldOf(state)) ? -1 : this.#nodes.length;
    this.#ids.set(key, id);
    if (id >= 0) this.#nodes.push({ state: { ...state, messages }, edges: [], before, by });
    return id;
  }

  /**
   * Whether equal messages that are in flight together count as one. Otherwise, an actor that repeats a request until
   * it gets a response would have endless states.
   */
  #isMerged(message: number): boolean {
    return this.#isRepeatable(this.#effects.events.values[message]!.event);
  }

  #edgesOf(from: number, { locals, shared, messages }: State): readonly Edge[] {
    const edges: Edge[] = [];
    const take = (event: number, after: number, left: readonly number[], isFair: boolean) => {
      const actor = this.#effects.receivers[event]!;
      for (const { local, sent, note, error } of this.#effects.of(actor, locals[actor]!, event)) {
        if (error !== null) continue;
        const next = {
          locals: locals.map((one, i) => (i === actor ? local : one)),
          shared: note === 0 ? after : this.#effects.record(after, actor, note),
          messages: [...left, ...sent],
        };
        edges.push({ event, to: this.#idOf(next, from, event), isFair });
      }
    };
    for (const [i, message] of messages.entries()) {
      if (messages[i - 1] !== message) take(message, shared, messages.toSpliced(i, 1), true);
    }
    for (const [actor, local] of locals.entries()) {
      for (const event of this.#effects.timeoutsOf(actor, local)) take(event, shared, messages, true);
    }
    for (const { event, shared: after, isCertain } of this.#effects.externalEventsOf(shared)) {
      take(event, after, messages, isCertain);
    }
    return edges;
  }

  /** Whether a run can stay in this component for ever, and nothing that is always possible is left out. */
  #canStay(component: readonly number[]): boolean {
    const inside = new Set(component);
    let always: ReadonlySet<number> | null = null;
    const taken = new Set<number>();
    for (const id of component) {
      const { edges } = this.#nodes[id]!;
      const fair = new Set(edges.filter(({ isFair }) => isFair).map(({ event }) => event));
      always = always === null ? fair : new Set([...fair].filter((event) => always!.has(event)));
      for (const { event, to } of edges) if (inside.has(to)) taken.add(event);
    }
    return [...(always ?? [])].every((event) => taken.has(event));
  }

  /** Tarjan's algorithm, without recursion. */
  #components(): readonly (readonly number[])[] {
    const found: number[][] = [];
    const order = new Int32Array(this.#nodes.length).fill(-1);
    const low = new Int32Array(this.#nodes.length);
    const isOpen = new Uint8Array(this.#nodes.length);
    const open: number[] = [];
    let count = 0;
    for (let root = 0; root < this.#nodes.length; root += 1) {
      if (order[root] !== -1) continue;
      const path = [{ id: root, edge: 0 }];
      while (path.length > 0) {
        const top = path[path.length - 1]!;
        const { id } = top;
        if (top.edge === 0) {
          order[id] = low[id] = count;
          count += 1;
          open.push(id);
          isOpen[id] = 1;
        }
        const { to } = this.#nodes[id]!.edges[top.edge] ?? { to: null };
        top.edge += 1;
        if (to !== null) {
          if (to < 0) continue;
          if (order[to] === -1) path.push({ id: to, edge: 0 });
          else if (isOpen[to] === 1) low[id] = Math.min(low[id]!, order[to]!);
          continue;
        }
        path.pop();
        const parent = path[path.length - 1];
        if (parent !== undefined) low[parent.id] = Math.min(low[parent.id]!, low[id]!);
        if (low[id] !== order[id]) continue;
        const component = open.splice(open.lastIndexOf(id));
        for (const one of component) isOpen[one] = 0;
        found.push(component);
      }
    }
    return found;
  }

  #describe(component: readonly number[]): LivenessResult<L, S, E>['violation'] {
    const entry = min(component)!;
    const trace: TraceStep<L, S, E>[] = [];
    for (let id = entry; id > 0; id = this.#nodes[id]!.before) {
      const { by, state } = this.#nodes[id]!;
      trace.push(this.#stepOf(by, state));
    }
    return {
      property: this.#property.name,
      start: this.#worldOf(this.#nodes[0]!.state),
      trace: trace.reverse(),
      cycle: this.#cycleFrom(entry, new Set(component)),
    };
  }

  /** The shortest way from a state back to it inside the component; empty if the run ends there. */
  #cycleFrom(entry: number, inside: ReadonlySet<number>): readonly TraceStep<L, S, E>[] {
    const reached = new Map<number, readonly Edge[]>([[entry, []]]);
    for (const [id, path] of reached) {
      for (const edge of this.#nodes[id]!.edges) {
        const way = [...path, edge];
        if (edge.to === entry) return way.map(({ event, to }) => this.#stepOf(event, this.#nodes[to]!.state));
        if (inside.has(edge.to) && !reached.has(edge.to)) reached.set(edge.to, way);
      }
    }
    return [];
  }

  #stepOf(event: number, state: State): TraceStep<L, S, E> {
    const { to, event: content } = this.#effects.events.values[event]!;
    return { actor: to, event: content, cause: 'message', world: this.#worldOf(state) };
  }

  #worldOf({ locals, shared, messages }: State): World<L, S, E> {
    return {
      actors: Object.fromEntries(
        this.#model.actors.map((name, i) => [name, this.#effects.locals.values[locals[i]!]!]),
      ),
      shared: this.#effects.shared.values[shared]!,
      messages: messages.map((id) => this.#effects.events.values[id]!),
    };
  }
}
