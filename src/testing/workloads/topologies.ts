/** The places of a node's neighbours among `count` nodes. Places that do not exist are left out afterwards. */
type Neighbours = (place: number, count: number) => readonly number[];

function tree(branches: number): Neighbours {
  return (place) => [
    Math.floor((place - 1) / branches),
    ...Array.from({ length: branches }, (_, child) => place * branches + child + 1),
  ];
}

const NEIGHBOURS = {
  grid(place, count) {
    const side = Math.ceil(Math.sqrt(count));
    const isInRow = (other: number): boolean => Math.floor(other / side) === Math.floor(place / side);
    return [place + side, place - side, ...[place + 1, place - 1].filter(isInRow)];
  },
  line: tree(1),
  total: (place, count) => [...Array(count).keys()].filter((other) => other !== place),
  tree: tree(2),
  tree2: tree(2),
  tree3: tree(3),
  tree4: tree(4),
} satisfies { readonly [name: string]: Neighbours };

export type Topology = keyof typeof NEIGHBOURS;
export const TOPOLOGIES = Object.keys(NEIGHBOURS) as readonly Topology[];

/** The neighbours of each node, in the order in which Maelstrom lists them. */
export function topologyOf(name: Topology, nodes: readonly string[]): { [node: string]: string[] } {
  const neighboursOf = (place: number) =>
    NEIGHBOURS[name](place, nodes.length).flatMap((other) => nodes[other] ?? []);
  return Object.fromEntries(nodes.map((node, place) => [node, neighboursOf(place)]));
}
