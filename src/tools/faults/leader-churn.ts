import type { Fault, FaultyCluster, FaultyNode, InjectedFault } from './fault.ts';
import { isolate } from './partition.ts';

/** More than one small message holds. So a follower can acknowledge old entries without the new leader's first one. */
const STRANDED_WRITES = 12;
/** How long a phase waits for the next leader. */
const PATIENCE_MS = [2000, 3000] as const;

/** When a leader is cut off: before any of its entries has arrived, or before any follower learns of its first commit. */
type Moment = 'is elected' | 'commits';

/**
 * The moments of the leaders that follow the first one. The first sequence is figure 8 of the Raft paper. In the second,
 * a longer log competes with one of a later term (section 5.4.1).
 */
const SEQUENCES: readonly (readonly Moment[])[] = [['is elected', 'commits'], ['commits']];

/**
 * Successive leaders are cut off at the worst moment, and each time the previous one returns with its conflicting log.
 * These moments last a few milliseconds, so `partition:leader` hardly ever hits several in a row.
 */
export const leaderChurn: Fault<null> = {
  name: 'leader-churn',
  colour: '#8a3f8f',
  help: 'successive leaders are cut off just as they are elected or commit',
  breaks: () => ['timely'],
  parameter: null,
  needsSimulator: true,
  needsLog: true,
  needsSmallMessages: true,
  needsElections: true,
  perSecond: 0.5,
  drawn: { share: 0.15, as: ['@5'] },
  inject(cluster) {
    const members = cluster.members();
    const leader = cluster.nodes.find(({ name }) => name === members?.leader);
    if (members === null || leader === undefined || members.voters.length < 3) return null;
    const voters = cluster.prng.shuffled(cluster.nodes.filter(({ name }) => members.voters.includes(name)));

    function cutOff(
      node: FaultyNode,
      previous: FaultyNode | null,
      moments: readonly Moment[],
      text: string,
    ): InjectedFault {
      // The rest is a bare majority, so it can elect no leader without the previous one.
      const companions = previous === null ? 0 : Math.ceil(voters.length / 2) - 2;
      const side = [node, ...voters.filter((one) => one !== node && one !== previous).slice(0, companions)];
      const end = isolate(cluster, side);
      const [moment, ...later] = moments;
      const findSuccessor = watchForSuccessor(cluster, node, moment ?? 'commits');
      return {
        nodes: side.map(({ name }) => name),
        text,
        lastsMs: PATIENCE_MS,
        until: () => findSuccessor() !== undefined,
        end,
        next() {
          end();
          const successor = findSuccessor();
          if (successor === undefined || moment === undefined) return null;
          return cutOff(successor, node, later, `${successor.name} ${moment}, and is cut off`);
        },
      };
    }

    for (let count = 0; count < STRANDED_WRITES; count += 1) cluster.request?.('write', leader);
    return cutOff(leader, null, cluster.prng.pick(SEQUENCES), 'is cut off, and takes writes');
  },
};

const positionOf = ({ raft }: FaultyNode) => raft?.context ?? { term: 0, commitIndex: 0 };

/** @returns a function that finds a later leader which has reached this moment */
function watchForSuccessor(
  { nodes }: FaultyCluster,
  leader: FaultyNode,
  moment: Moment,
): () => FaultyNode | undefined {
  const { term } = positionOf(leader);
  const committed = Math.max(...nodes.map((node) => positionOf(node).commitIndex));
  return () =>
    nodes.find((node) => {
      const position = positionOf(node);
      return (
        position.term > term && (moment === 'is elected' || position.commitIndex > committed) && node.leads
      );
    });
}
