import type { Dependency, Edge, Graph } from './graph.ts';
import { CYCLES, type CycleClass, type Model, type Order } from './models.ts';
import type { Transaction } from './transaction.ts';
import type { Version } from './versions.ts';

/**
 * Finds forbidden cycles (Kingsbury and Alvaro, VLDB 2020, section 6). Strongly connected components decide in linear
 * time whether there is one. Breadth-first searches then look for the shortest.
 *
 * Both walk over states. A state is twice a vertex, plus 1 if the next dependency must not be `rw`.
 */

/** A transaction of a cycle, and why it precedes the next one. */
export type Link = {
  readonly from: Transaction;
  readonly kind: Dependency;
  readonly version: Version | null;
};

/** The state after following an edge; `NONE` if the class of cycles does not allow the edge there. */
type Follow = (state: number, edge: Edge) => number;
const NONE = -1;

/** After visiting this many states, the search returns the shortest cycle that it has found. */
const MOST_VISITS = 3_000_000;

/**
 * The shortest cycle of each class that a model forbids, the narrowest class first. A wider class has one only if it
 * affects further transactions.
 */
export function forbiddenCycles(graph: Graph, models: readonly Model[]): Link[][] {
  const all = graph.transactions.map(({ id }) => 2 * id);
  const inAnyCycle = componentsOf(graph, all, (_, { to }) => 2 * to);
  let suspects = all.filter((state) => inAnyCycle[state] !== 0);
  const cycles: Link[][] = [];
  for (const order of [undefined, 'process', 'realtime'] as const) {
    const concerned = models.filter((model) => order === undefined || model.order === order);
    const widest = Math.max(-1, ...concerned.map((model) => CYCLES.indexOf(model.cycles)));
    for (const name of CYCLES.slice(0, widest + 1)) {
      if (suspects.length === 0) return cycles;
      const follow = followerOf(name, order, inAnyCycle);
      const components = componentsOf(graph, suspects, follow);
      const starts = suspects
        .flatMap((state) => [state, state + 1])
        .filter((state) => components[state] !== 0);
      if (starts.length > 0) cycles.push(simplified(shortestCycle(graph, starts, follow, components)));
      suspects = suspects.filter((state) => components[state] === 0 && components[state + 1] === 0);
    }
  }
  return cycles;
}

function followerOf(name: CycleClass, order: Order | undefined, inAnyCycle: Int32Array): Follow {
  return (state, { to, kind }) => {
    if (inAnyCycle[2 * to] === 0) return NONE;
    if (kind === null) return 2 * to + (state & 1);
    if (kind === 'rw' && name === 'G-nonadjacent') return state & 1 ? NONE : 2 * to + 1;
    const isAllowed =
      kind === 'rw' ? name === 'G2' : kind === 'wr' ? name !== 'G0' : kind === 'ww' || kind === order;
    return isAllowed ? 2 * to : NONE;
  };
}

/**
 * Tarjan's algorithm (1972), without recursion.
 * @returns for each state the number of its strongly connected component; 0 if it is on no cycle that the roots reach
 */
function componentsOf({ edges }: Graph, roots: readonly number[], follow: Follow): Int32Array {
  const components = new Int32Array(2 * edges.length);
  // 0 before the visit of a state, then the number of the visit, and `finished` when its component is known.
  const numbers = new Int32Array(components.length);
  const finished = components.length + 1;
  const open: number[] = [];
  const path: { readonly state: number; edge: Edge | undefined; low: number }[] = [];
  let visits = 0;
  const enter = (state: number): void => {
    visits += 1;
    numbers[state] = visits;
    open.push(state);
    path.push({ state, edge: edges[state >> 1], low: visits });
  };
  const close = (state: number, component: number): void => {
    const members = open.splice(open.lastIndexOf(state));
    for (const member of members) {
      numbers[member] = finished;
      if (members.length > 1) components[member] = component;
    }
  };
  for (const root of roots) {
    if (numbers[root] === 0) enter(root);
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const { state, edge, low } = top;
      if (edge === undefined) {
        path.pop();
        const parent = path.at(-1);
        if (low === numbers[state]) close(state, low);
        else if (parent !== undefined) parent.low = Math.min(parent.low, low);
        continue;
      }
      top.edge = edge.next;
      const next = follow(state, edge);
      if (next === NONE) continue;
      if (numbers[next] === 0) enter(next);
      else top.low = Math.min(low, numbers[next] as number);
    }
  }
  return components;
}

/** A path, from its end backwards. */
type Path = { readonly state: number; readonly edge?: Edge; readonly before?: Path };

/** @param starts states of transactions that are on a cycle */
function shortestCycle(
  graph: Graph,
  starts: readonly number[],
  follow: Follow,
  components: Int32Array,
): Link[] {
  const visitedFrom = new Int32Array(components.length).fill(NONE);
  let visits = 0;
  const cycleThrough = (start: number, longest: number): Path | undefined => {
    let level: Path[] = [{ state: start }];
    for (let length = 1; length <= longest && level.length > 0; length += 1) {
      const nextLevel: Path[] = [];
      for (const before of level) {
        visits += 1;
        for (let edge = graph.edges[before.state >> 1]; edge !== undefined; edge = edge.next) {
          const state = follow(before.state, edge);
          if (state === start) return { state, edge, before };
          if (state === NONE || components[state] !== components[start] || visitedFrom[state] === start)
            continue;
          visitedFrom[state] = start;
          // A junction does not make a path longer.
          (edge.to < graph.transactions.length ? nextLevel : level).push({ state, edge, before });
        }
      }
      level = nextLevel;
    }
    return undefined;
  };
  let shortest: Link[] = [];
  for (const start of starts) {
    const path = cycleThrough(start, shortest.length === 0 ? components.length : shortest.length - 1);
    if (path !== undefined) shortest = linksOf(path, graph);
    if (shortest.length === 2 || visits > MOST_VISITS) break;
  }
  return shortest;
}

function linksOf(end: Path, { transactions }: Graph): Link[] {
  const links: Link[] = [];
  for (let path = end; path.before !== undefined; path = path.before) {
    const { kind, version } = path.edge as Edge;
    if (kind !== null)
      links.push({ from: transactions[path.before.state >> 1] as Transaction, kind, version });
  }
  return links.reverse();
}

/** A cycle of states may pass a transaction twice. Of the two loops, one has no adjacent `rw` dependencies either. */
function simplified(cycle: Link[]): Link[] {
  const places = new Map<Transaction, number>();
  for (const [place, { from }] of cycle.entries()) {
    const first = places.get(from);
    places.set(from, place);
    if (first === undefined) continue;
    const inner = cycle.slice(first, place);
    return inner.at(-1)?.kind === 'rw' ? simplified(cycle.toSpliced(first, inner.length)) : inner;
  }
  return cycle;
}
