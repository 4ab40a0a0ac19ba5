import type { DiskCopy, Fault, FaultyCluster, FaultyNode, InjectedFault, WriteOutcome } from './fault.ts';

/** The explanation of `torn` in the help. */
export const TORN = 'an unfinished write is partially persisted';

/** A node crashes, and restarts from its disk. */
export const kill: Fault<'leader' | 'sender' | 'torn' | null> = {
  name: 'kill',
  colour: '#c4232b',
  stops: 'down',
  help: 'a node crashes, loses its unsynced writes, and restarts',
  // With crash-stop failures, `killOne` does not restart the node.
  breaks: () => ['crash-free'],
  parameter: { words: { leader: 'the leader', sender: 'a node that has just sent a message', torn: TORN } },
  takesTargets: true,
  needsDisk: true,
  perSecond: 0.2,
  isTraced: true,
  corruptsRecords: (how) => how === 'torn',
  drawn: { share: 0.5, as: ['@0.1', '@0.5', ':leader@0.3', ':torn@0.5'] },
  inject(cluster, how) {
    const node = how === 'sender' ? cluster.drawSender?.() : cluster.draw(how === 'leader');
    return node ? killOne(cluster, node, how === 'torn' ? 'torn' : 'lost') : null;
  },
};

/** Crashes a node, unless it is down or its protocol forbids that. With crash-stop failures it stays down. */
export function killOne(
  cluster: FaultyCluster,
  node: FaultyNode,
  outcome: WriteOutcome,
): InjectedFault | null {
  const { failures } = cluster;
  const assumed = failures?.of(node.name) ?? 'crash-recovery';
  if (node.isDown || assumed === 'none') return null;
  if (assumed === 'crash-recovery') return killed(cluster, [node], outcome);
  return failures?.mayStop(node.name) ? killForGood(cluster, node, outcome) : null;
}

/** Crashes a node of a protocol with crash-stop failures. */
export function killForGood(cluster: FaultyCluster, node: FaultyNode, outcome: WriteOutcome): InjectedFault {
  cluster.failures!.stopped.add(node.name);
  cluster.crash(node, outcome);
  return { nodes: [node.name], text: 'stays down' };
}

/** Crashes these nodes. They restart together. */
export function killed(
  cluster: FaultyCluster,
  nodes: readonly FaultyNode[],
  outcome: WriteOutcome,
): InjectedFault {
  const left = nodes.map((node) => cluster.crash(node, outcome));
  const isTorn = left.some((count) => count !== null && count > 0);
  return {
    nodes: nodes.map(({ name }) => name),
    text: isTorn ? `${left.map((count) => count ?? 'no').join(', ')} records of a batch were written` : '',
    lastsMs: [10, 2000],
    end: () => {
      for (const node of nodes) cluster.start(node);
    },
  };
}

/** Restarts a node from its disk, or from one with these records. If it runs, it crashes first. */
export function restart(cluster: FaultyCluster, node: FaultyNode, disk?: DiskCopy): void {
  if (!node.isDown) cluster.crash(node, 'lost');
  if (disk !== undefined) node.replaceDisk(disk);
  cluster.start(node);
}
