import { cross } from 'd3-array';
import type { Fault, FaultyCluster, InjectedFault } from './fault.ts';
import { kill, killed } from './kill.ts';
import { duplicate } from './messages.ts';
import { partition } from './partition.ts';

/**
 * Faults that a node triggers by sending a message (docs/testing.md#faults-that-follow-messages). A bug of a failover
 * needs several faults at certain steps of the protocol, which random times rarely hit. Measure any change with
 * `npm run bench -- bugs`.
 *
 * Partitions thus change between the rounds of a protocol (Drăgoi et al., "Testing Consensus Implementations Using
 * Communication Closure", 2020). The rounds are inferred from the timing and the receivers of messages, so no fault knows
 * the name of a state, or of any message but Maelstrom's `error`.
 */

const SHARED = {
  parameter: null,
  perSecond: null,
  drawn: { share: 0, as: [''] },
  needsSimulator: true,
} as const;
const CUT = {
  ...SHARED,
  colour: partition.colour,
  breaks: () => ['timely'] as const,
  isTraced: true,
} as const;

/**
 * A responder knows of a decision that its successor must recover. A coordinator in its second round, such as a leader
 * that has just been elected, leaves proposals that conflict with those of its successor. So does a leader that still receives
 * requests, and it then steps down in time to compete in the next election.
 */
const isolate: Fault<'coordinator' | 'one-way' | null> = {
  ...CUT,
  name: 'isolate',
  help: 'a node that has just responded to a client is cut off in a minority, and the previous one returns',
  parameter: {
    words: {
      coordinator: 'a node that has just begun its second round of broadcasts',
      'one-way': 'the minority still receives messages',
    },
  },
  trigger: {
    chance({ kind, isRare }, variant) {
      if (variant === 'coordinator') return kind === 'next round' && isRare ? 0.65 : 0;
      return kind !== 'response' ? 0 : isRare ? 0.6 : 0.2;
    },
    maxDelaysMs: (variant) => (variant === 'coordinator' ? [0, 100] : [0]),
    pauseMs: 0,
  },
  inject(cluster, variant) {
    // No other node takes over from one that is assumed never to fail.
    if (cluster.failures?.of(cluster.sender!.name) === 'none') return null;
    const [minority, majority] = splitAtSender(cluster);
    return separate(cluster, minority, majority, variant === 'one-way');
  },
};

/** Both sides have a quorum, so safety depends on what the nodes in the middle remember. The name is Jepsen's. */
const bridge: Fault<null> = {
  ...CUT,
  name: 'bridge',
  help: 'right after a rare message, its sender and some other nodes share only a node in the middle',
  trigger: {
    chance: ({ kind, isRare }) => (kind === 'message' && isRare ? 0.9 : 0),
    maxDelaysMs: () => [0],
    // The other side needs time for a round of its own.
    pauseMs: 800,
  },
  inject(cluster) {
    const [minority, majority] = splitAtSender(cluster);
    return separate(cluster, minority, majority.slice(-minority.length));
  },
};

/** Unlike after `kill`, the node is back while the round in which it took part is still going on. */
const reboot: Fault<null> = {
  ...SHARED,
  name: 'reboot',
  colour: kill.colour,
  help: 'a node that has just sent a message crashes, and restarts at once',
  breaks: () => ['crash-free'],
  stops: 'down',
  isTraced: true,
  trigger: { chance: ({ isRare }) => (isRare ? 0.3 : 0.05), maxDelaysMs: () => [0, 30, 60], pauseMs: 100 },
  inject(cluster) {
    const sender = cluster.sender!;
    const failures = cluster.failures?.of(sender.name) ?? 'crash-recovery';
    if (sender.isDown || failures !== 'crash-recovery') return null;
    return { ...killed(cluster, [sender], 'lost'), lastsMs: [0.1, 2] };
  },
};

/** Each sender and type has this chance in a replay, so that heartbeats do not crowd out votes. */
const REPLAYED_SHARE = 0.7;

/** A node that has just sent a request may take an old response for the new one. */
const replay: Fault<null> = {
  ...SHARED,
  name: 'replay',
  colour: duplicate.colour,
  help: 'a node that has just sent a message gets copies of old ones',
  breaks: () => ['synchronous', 'ordered', 'duplicate-free'],
  // Without a pause, the responses to the copies would trigger ever more copies.
  trigger: { chance: ({ isRare }) => (isRare ? 1 : 0.1), maxDelaysMs: () => [0], pauseMs: 150 },
  inject({ prng, sender, listOldMessages }) {
    const { name } = sender!;
    const copies = listOldMessages!(name)
      .filter(() => prng.chance(REPLAYED_SHARE))
      .map((list) => prng.pick(list.slice(-prng.pick([1, 4, list.length]))));
    for (const { resend } of copies) resend(prng.between(0, prng.pick([3, 30, 300])));
    const text = `${name} gets ${copies.map(({ type, src }) => `${type} from ${src}`).join(', ')}`;
    return copies.length === 0 ? null : { nodes: [name], text };
  },
};

export const TRIGGERED_FAULTS: readonly Fault[] = [isolate, bridge, reboot, replay];

export function isTriggered({ fault }: { readonly fault: string }): boolean {
  return TRIGGERED_FAULTS.some(({ name }) => name === fault);
}

/** Draws a largest minority that contains the sender. */
function splitAtSender({ prng, nodes, sender }: FaultyCluster): [minority: string[], majority: string[]] {
  const others = prng.shuffled(nodes.filter((node) => node !== sender));
  const names = [sender!, ...others].map(({ name }) => name);
  const size = Math.max(1, Math.floor(others.length / 2));
  return [names.slice(0, size), names.slice(size)];
}

/** Cuts all links between two groups. A client chart is on one of the sides, or reaches both. */
function separate(
  cluster: FaultyCluster,
  nodes: readonly string[],
  others: readonly string[],
  isOneWay = false,
): InjectedFault | null {
  const [here, there] = [[...nodes], [...others]];
  for (const client of cluster.listPeerClients?.() ?? [])
    cluster.prng.pick<string[]>([here, there, []]).push(client);
  if (there.length === 0) return null;
  const links = [...cross(here, there), ...(isOneWay ? [] : cross(there, here))];
  return {
    nodes,
    text: `${here.join(' ')} | ${there.join(' ')}${isOneWay ? ', one way' : ''}`,
    lastsMs: [800, 3500],
    end: cluster.cut(links),
  };
}
