import type { Fault, FaultyCluster, FaultyNode, InjectedFault } from '../../../../src/tools/faults/fault.ts';
import { restart } from '../../../../src/tools/faults/kill.ts';

/**
 * Faults of one member of `actorum serve` beside a healthy majority. They last longer than the seconds that such a node
 * needs to notice them, so no seed draws them.
 */

const SHARED = {
  parameter: { words: { leader: 'the leader' } },
  needsLog: true,
  needsSimulator: true,
  perSecond: 0.3,
  drawn: { share: 0, as: [''] },
} as const;

type MemberFault = Fault<'leader' | null>;

/** A file system is frozen, as for a snapshot of its volume. */
export const frozenMember: MemberFault = {
  ...SHARED,
  name: 'frozen-member',
  colour: '#3d7ea6',
  help: 'the disk of a served node completes no write for up to 25 s, and then continues',
  breaks: () => ['synchronous'],
  inject(cluster, target) {
    const node = drawMinority(cluster, target);
    const thaw = node?.freezeDisk?.();
    return node && thaw ? { nodes: [node.name], lastsMs: [500, 25_000], end: thaw } : null;
  },
};

/** An operator removes a voter, leaves it running, and adds it again later. */
export const removedMember: MemberFault = {
  ...SHARED,
  name: 'removed-member',
  colour: '#6b4f9e',
  help: 'a served node is removed and keeps running; up to 25 s later it is added again',
  breaks: () => [],
  needsSpares: true,
  inject(cluster, target) {
    const node = drawMinority(cluster, target);
    if (node === null) return null;
    const nodes = [node.name];
    if (cluster.changeMembers({ add: [], learners: [], remove: nodes }) === null) return null;
    return { nodes, lastsMs: [5000, 25_000], end() {}, next: () => addAgain(cluster, node.name) };
  },
};

/** Makes a node a learner and then a voter, and repeats each request until it has taken effect. */
function addAgain(cluster: FaultyCluster, name: string): InjectedFault | null {
  const members = cluster.members();
  if (members?.voters.includes(name)) return null;
  const nodes = [name];
  const role = members?.learners.includes(name) ? { add: nodes } : { learners: nodes };
  if (members !== null) cluster.changeMembers({ add: [], learners: [], remove: [], ...role });
  return {
    nodes,
    text: 'is added again',
    lastsMs: [1000, 2000],
    end() {},
    next: () => addAgain(cluster, name),
  };
}

/** Another program leaves only the node's reserve free. The node restarts once, and then knows no other disk at first. */
export const fullMember: MemberFault = {
  ...SHARED,
  name: 'full-member',
  colour: '#8a6d1f',
  help: 'the disk of a served node has only its reserve left, and the node restarts meanwhile',
  breaks: () => ['crash-free', 'crash-stop'],
  inject(cluster, target) {
    const node = drawMinority(cluster, target);
    if (node === null) return null;
    node.isShortOfSpace = true;
    const phase = {
      nodes: [node.name],
      lastsMs: [1000, 5000],
      end() {
        node.isShortOfSpace = false;
      },
    } as const;
    const next = () => {
      restart(cluster, node);
      return { ...phase, text: 'restarts' };
    };
    return { ...phase, next };
  },
};

/** Draws a voter, if the others are a majority and no member has one of these faults. */
function drawMinority(cluster: FaultyCluster, target: 'leader' | null): FaultyNode | null {
  const voters = cluster.members()?.voters ?? [];
  if (voters.length < 3 || cluster.isActive?.(MEMBER_FAULTS)) return null;
  const node = cluster.draw(target === 'leader');
  return node?.isRunning && voters.includes(node.name) ? node : null;
}

export const MEMBER_FAULTS: readonly Fault[] = [frozenMember, removedMember, fullMember];
