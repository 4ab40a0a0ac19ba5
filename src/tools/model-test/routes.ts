import { type Edge, recordOf, type Vertex } from '../paths/graph.ts';
import { timerOf } from '../paths/pending.ts';
import { listMessages } from '../paths/protocol-model.ts';

/** Breadth-first searches in the graph of a machine. A route is a list of edges. */

/** The search for a difference between two vertices ends after so many pairs of vertices. */
const MAX_PAIRS = 100;

/** @param rank says which of two equally near edges is better. A route takes no edge whose rank is null */
export function findRoute(
  origins: readonly Vertex[],
  isEnd: (edge: Edge) => boolean,
  rank: (edge: Edge) => number | null = () => 0,
): Edge[] | null {
  const ways = new Map<Vertex, Edge | null>(origins.map((vertex) => [vertex, null]));
  for (let level = origins; level.length > 0;) {
    const next = new Map<Vertex, Edge>();
    let best: Edge | undefined;
    for (const vertex of level)
      for (const edge of vertex.edges) {
        const gain = rank(edge);
        if (gain === null) continue;
        if (isEnd(edge) && (best === undefined || gain > rank(best)!)) best = edge;
        const rival = next.get(edge.to);
        if (!ways.has(edge.to) && (rival === undefined || gain > rank(rival)!)) next.set(edge.to, edge);
      }
    if (best !== undefined) {
      const route: Edge[] = [];
      for (let edge: Edge | null = best; edge !== null; edge = ways.get(edge.from)!) route.push(edge);
      return route.reverse();
    }
    for (const [vertex, edge] of next) ways.set(vertex, edge);
    level = [...next.keys()];
  }
  return null;
}

/**
 * A distinguishing sequence (Lee and Yannakakis, "Principles and Methods of Testing Finite State Machines", 1996): the
 * shortest route after a step whose last messages would differ if that step had changed nothing.
 */
export function findShowingRoute({ from, to }: Edge): Edge[] | null {
  const pairs = [{ without: from, within: to, route: [] as Edge[] }];
  for (const { without, within, route } of pairs)
    for (const edge of within.edges) {
      const twin = without.edges.find(({ label }) => label === edge.label);
      // A timer may run in only one of the vertices. Any other edge is missing because the search was cut off.
      if (twin === undefined && timerOf(edge.visit.via!.event) === undefined) continue;
      if (messagesOf(edge) !== (twin ? messagesOf(twin) : '[]')) return [...route, edge];
      const next = { without: twin?.to ?? without, within: edge.to, route: [...route, edge] };
      const isKnown = pairs.some((pair) => pair.without === next.without && pair.within === next.within);
      if (!isKnown && next.without !== next.within && pairs.length < MAX_PAIRS) pairs.push(next);
    }
  return null;
}

const messageTexts = new WeakMap<Edge, string>();

function messagesOf(edge: Edge): string {
  return messageTexts.getOrInsertComputed(edge, () => JSON.stringify(listMessages(recordOf(edge))));
}
