import { ComponentFinder } from '../../search/components.ts';
import type { Dependency, Graph } from './graph.ts';
import { type ConsistencyRules, CYCLES, type CycleClass, type Order } from './models.ts';
import { NONE } from './table.ts';
import type { TransactionId } from './transaction.ts';

/**
 * Finds forbidden cycles (Kingsbury and Alvaro, VLDB 2020, section 6). Strongly connected components decide in linear
 * time whether there is one. Breadth-first searches then look for the shortest.
 *
 * Both walk over states. A state is twice a vertex, plus 1 if the next dependency must not be `rw`.
 */

/** A transaction of a cycle, and why it precedes the next one. */
export type CycleLink = {
  readonly from: TransactionId;
  readonly kind: Dependency;
  /** The order of transactions on which the dependency relies, if any. */
  readonly order: Order | undefined;
  /** The id of the version that `from` wrote or read; `NONE` for a dependency without one. */
  readonly version: number;
};

/** The state after following an edge; `NONE` if the class of cycles does not allow the edge there. */
type Follow = (state: number, edge: number) => number;

/** After visiting this many states, the search returns the shortest cycle that it has found. */
const MAX_VISITS = 3_000_000;

/**
 * The shortest cycle of each class that a model forbids, the narrowest class first. A wider class has one only if it
 * affects further transactions.
 */
export function forbiddenCycles(graph: Graph, models: readonly ConsistencyRules[]): CycleLink[][] {
  const search = new Search(graph);
  const { components } = search;
  let suspects = new Int32Array(graph.table.length).map((_, id) => 2 * id);
  search.findComponents(suspects, (_, edge) => 2 * graph.to.get(edge));
  const inAnyCycle = new Uint8Array(graph.first.length).map((_, id) => (components[2 * id] === 0 ? 0 : 1));
  suspects = suspects.filter((state) => components[state] !== 0);
  const cycles: CycleLink[][] = [];
  for (const order of [undefined, 'process', 'realtime'] as const) {
    const concerned = models.filter((model) => order === undefined || model.order === order);
    const widest = Math.max(-1, ...concerned.map((model) => CYCLES.indexOf(model.cycles)));
    for (const name of CYCLES.slice(0, widest + 1)) {
      if (suspects.length === 0) return cycles;
      const follow = followerOf(graph, name, order, inAnyCycle);
      search.findComponents(suspects, follow);
      const isFree = (state: number): boolean => components[state] === 0 && components[state + 1] === 0;
      if (suspects.every(isFree)) continue;
      cycles.push(simplified(search.shortestCycle(suspects, follow)));
      suspects = suspects.filter(isFree);
    }
  }
  return cycles;
}

function followerOf(
  graph: Graph,
  name: CycleClass,
  order: Order | undefined,
  inAnyCycle: Uint8Array,
): Follow {
  const hasRw = name === 'G-nonadjacent' || name === 'G2';
  return (state, edge) => {
    const to = graph.to.get(edge);
    if (inAnyCycle[to] === 0) return NONE;
    const { kind, order: needed } = graph.labelOf(edge);
    if (kind === null) return 2 * to + (state & 1);
    // An inferred order of versions holds only where `G-single` is forbidden.
    if (needed !== undefined && (needed !== order || (kind !== needed && !hasRw))) return NONE;
    if (kind === 'rw' && name === 'G-nonadjacent') return state & 1 ? NONE : 2 * to + 1;
    return (kind === 'rw' && !hasRw) || (kind === 'wr' && name === 'G0') ? NONE : 2 * to;
  };
}

/** A path, from its end backwards. */
type Path = { readonly state: number; readonly edge?: number; readonly before?: Path };

/** The searches in one graph. They share their arrays, which have an entry for each state. */
class Search {
  readonly #graph: Graph;
  readonly #finder: ComponentFinder;
  readonly components: Int32Array;

  constructor(graph: Graph) {
    this.#graph = graph;
    this.#finder = new ComponentFinder(2 * graph.first.length);
    this.components = this.#finder.components;
  }

  findComponents(roots: Int32Array, follow: Follow): void {
    const { first, next } = this.#graph;
    this.#finder.find(
      roots,
      (state) => first.get(state >> 1),
      (_state, edge) => next.get(edge),
      follow,
    );
  }

  /** @param suspects the transactions to start from, each as twice its vertex. At least one is on a cycle */
  shortestCycle(suspects: Int32Array, follow: Follow): CycleLink[] {
    const { components } = this;
    const { first, next, table } = this.#graph;
    const visitedFrom = this.#finder.marks.fill(NONE);
    let visits = 0;
    const cycleThrough = (start: number, longest: number): Path | undefined => {
      let level: Path[] = [{ state: start }];
      for (let length = 1; length <= longest && level.length > 0; length += 1) {
        const nextLevel: Path[] = [];
        for (const before of level) {
          visits += 1;
          for (let edge = first.get(before.state >> 1); edge !== NONE; edge = next.get(edge)) {
            const state = follow(before.state, edge);
            if (state === start) return { state, edge, before };
            if (state === NONE || components[state] !== components[start] || visitedFrom[state] === start)
              continue;
            visitedFrom[state] = start;
            // A junction does not make a path longer.
            (state >> 1 < table.length ? nextLevel : level).push({ state, edge, before });
          }
        }
        level = nextLevel;
      }
      return undefined;
    };
    let shortest: CycleLink[] = [];
    for (let position = 0; position < 2 * suspects.length; position += 1) {
      const start = suspects[position >> 1]! + (position & 1);
      if (components[start] === 0) continue;
      const path = cycleThrough(start, shortest.length === 0 ? components.length : shortest.length - 1);
      if (path !== undefined) shortest = linksOf(path, this.#graph);
      if (shortest.length === 2 || visits > MAX_VISITS) break;
    }
    return shortest;
  }
}

function linksOf(end: Path, graph: Graph): CycleLink[] {
  const links: CycleLink[] = [];
  for (let path = end; path.before !== undefined; path = path.before) {
    const edge = path.edge!;
    const { kind, order } = graph.labelOf(edge);
    if (kind !== null)
      links.push({ from: path.before.state >> 1, kind, order, version: graph.version.get(edge) });
  }
  return links.reverse();
}

/** A cycle of states may pass a transaction twice. Of the two loops, one has no adjacent `rw` dependencies either. */
function simplified(cycle: CycleLink[]): CycleLink[] {
  const places = new Map<TransactionId, number>();
  for (const [position, { from }] of cycle.entries()) {
    const first = places.get(from);
    places.set(from, position);
    if (first === undefined) continue;
    const inner = cycle.slice(first, position);
    return inner.at(-1)?.kind === 'rw' ? simplified(cycle.toSpliced(first, inner.length)) : inner;
  }
  return cycle;
}
