import type { DirectedLink, Fault, FaultyCluster, InjectedFault } from './fault.ts';

/** Links between nodes are cut. */
export const partition: Fault<'one-way' | 'leader' | 'responder' | null> = {
  name: 'partition',
  colour: '#6b4fc4',
  help: 'links between two groups of nodes, or a single link, are cut',
  breaks: () => ['timely'],
  parameter: {
    words: {
      'one-way': 'in one direction only',
      leader: 'the leader is isolated',
      responder: 'each node that has just responded to a client cannot reach the others',
    },
  },
  takesTargets: true,
  perSecond: 0.2,
  isTraced: true,
  drawn: { share: 0.5, as: ['@0.2', '@1', ':one-way@0.5', ':leader@0.5'] },
  inject(cluster, kind, isFirst) {
    if (kind === 'responder') return muteResponder(cluster, undefined);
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

/** The share of the other links that are cut meanwhile, so that several nodes compete for the succession. */
const OTHER_LINKS_SHARE = 0.2;

/**
 * A node that has just responded often knows of a decision that the others have not learnt yet. Its successor must then
 * recover that decision. Each phase lasts until the next response, or else until the others have had time for an election.
 */
function muteResponder(cluster: FaultyCluster, responder: string | undefined): InjectedFault {
  const { prng, nodes, cut } = cluster;
  const names = nodes.map(({ name }) => name);
  const links = names
    .flatMap((src) => names.filter((dest) => dest !== src).map((dest): DirectedLink => [src, dest]))
    .filter(([src]) => src === responder || prng.chance(OTHER_LINKS_SHARE));
  const end = cut(links);
  const known = cluster.findLatestResponse?.();
  const hasResponse = () => cluster.findLatestResponse?.() !== known;
  return {
    nodes: responder === undefined ? [] : [responder],
    text: links.map(([src, dest]) => `${src} to ${dest}`).join(', ') || 'no link',
    lastsMs: [500, 1500],
    until: hasResponse,
    end,
    next() {
      end();
      return muteResponder(cluster, hasResponse() ? cluster.findLatestResponse?.()?.node : undefined);
    },
  };
}
