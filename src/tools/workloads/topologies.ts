/** The places of a node's neighbours among `count` nodes. Places that do not exist are left out afterwards. */
type Neighbours = (index: number, count: number) => readonly number[];

function tree(branches: number): Neighbours {
  return (index) => [
    Math.floor((index - 1) / branches),
    ...Array.from({ length: branches }, (_, child) => index * branches + child + 1),
  ];
}

const NEIGHBOURS = {
  grid(index, count) {
    const side = Math.ceil(Math.sqrt(count));
    const isInRow = (other: number): boolean => Math.floor(other / side) === Math.floor(index / side);
    return [index + side, index - side, ...[index + 1, index - 1].filter(isInRow)];
  },
  line: tree(1),
  total: (index, count) => [...Array(count).keys()].filter((other) => other !== index),
  tree: tree(2),
  tree2: tree(2),
  tree3: tree(3),
  tree4: tree(4),
} satisfies { readonly [name: string]: Neighbours };

export type Topology = keyof typeof NEIGHBOURS;
export const TOPOLOGIES = Object.keys(NEIGHBOURS) as readonly Topology[];

/** The neighbours of each node, in the order in which Maelstrom lists them. */
export function topologyOf(name: Topology, nodes: readonly string[]): { [node: string]: string[] } {
  const neighboursOf = (index: number) =>
    NEIGHBOURS[name](index, nodes.length).flatMap((other) => nodes[other] ?? []);
  return Object.fromEntries(nodes.map((node, index) => [node, neighboursOf(index)]));
}
