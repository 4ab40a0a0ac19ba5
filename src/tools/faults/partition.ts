import type { DirectedLink, Fault, FaultyCluster, FaultyNode } from './fault.ts';

/** Links between nodes are cut. */
export const partition: Fault<'one-way' | 'leader' | null> = {
  name: 'partition',
  colour: '#6b4fc4',
  help: 'links between two groups of nodes, or a single link, are cut',
  breaks: () => ['timely'],
  parameter: {
    words: {
      'one-way': 'in one direction only',
      leader: 'the leader is isolated',
    },
  },
  takesTargets: true,
  perSecond: 0.2,
  isTraced: true,
  drawn: { share: 0.5, as: ['@0.2', '@1', ':one-way@0.5', ':leader@0.5'] },
  inject(cluster, kind, isFirst) {
    const { prng, nodes, targets, draw, cut, listPeerClients } = cluster;
    const clients = listPeerClients?.() ?? [];
    if (nodes.length + clients.length < 2) return null;
    const names = prng.shuffled(nodes.map(({ name }) => name));
    const candidates: readonly (readonly (string | undefined)[])[] =
      targets ?? (kind === 'leader' ? [[draw(true)?.name]] : []);
    // The order of `names` is random, so this draws one node of each role.
    const isolated = names.filter((name) =>
      candidates.some((group) => names.find((other) => group.includes(other)) === name),
    );
    if (candidates.length > 0 && isolated.length === 0) return null;
    const size = 1 + prng.below(Math.max(1, names.length - 1));
    const here = isolated.length > 0 ? isolated : names.slice(0, size);
    const there = names.filter((name) => !here.includes(name));
    // A node that hears only some of the others is a harder case than one that hears none.
    const isSingle = isolated.length === 0 && prng.chance(0.3) && !isFirst && there.length > 0;
    // A client chart is on one of the sides, or reaches both.
    const sides: string[][] = [[...here], [...there], []];
    for (const client of isSingle ? [] : clients) prng.pick(sides).push(client);
    const [ours = [], theirs = []] = sides;
    if (theirs.length === 0) return null;
    const links = ours
      .flatMap((a) => theirs.map((b): DirectedLink => [a, b]))
      .slice(0, isSingle ? 1 : undefined);
    const back = kind === 'one-way' ? [] : links.map(([a, b]): DirectedLink => [b, a]);
    const text = isSingle ? `${here[0]} | ${there[0]}` : `${ours.join(' ')} | ${theirs.join(' ')}`;
    return {
      nodes: isSingle ? here.slice(0, 1) : here,
      text: kind === 'one-way' ? `${text}, one way` : text,
      // A leader that returns soon has entries that no other node has, at indices where the others have different ones.
      lastsMs: isolated.length > 0 ? [500, 2000] : [100, 5000],
      end: cut([...links, ...back]),
    };
  },
};

/** Both directions of each link between two groups. */
export function linksBetween(here: readonly string[], there: readonly string[]): DirectedLink[] {
  return here.flatMap((a) =>
    there.flatMap((b): DirectedLink[] => [
      [a, b],
      [b, a],
    ]),
  );
}

/** Cuts all links between these nodes and the others. @returns a function that undoes it */
export function isolate({ nodes, cut }: FaultyCluster, side: readonly FaultyNode[]): () => void {
  const namesOf = (group: readonly FaultyNode[]) => group.map(({ name }) => name);
  return cut(linksBetween(namesOf(side), namesOf(nodes.filter((node) => !side.includes(node)))));
}
