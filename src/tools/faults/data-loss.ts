import type { DiskCopy, Fault, FaultyCluster, FaultyNode, InjectedFault } from './fault.ts';
import { restart } from './kill.ts';
import { isolate } from './partition.ts';

/**
 * An operator's mistakes that no replication can make up for. A run with one of them may lose writes or stop, so it has
 * checks of its own (`DataLossRun`). Seeds do not draw them.
 */

const SHARED = {
  colour: '#24632a',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: null,
  needsSimulator: true,
  needsLog: true,
  drawn: { share: 0, as: [''] },
} as const satisfies Partial<Fault>;

/**
 * An old copy does harm only if the node then forms a majority with others that lack its later entries. So half of the
 * others miss those entries, and the rest are away when the node returns.
 */
const oldDisk: Fault<null> = {
  ...SHARED,
  name: 'old-disk',
  help: 'a node returns with an old copy of its disk, while the nodes with its later writes are away',
  perSecond: 0.2,
  inject(cluster) {
    const node = cluster.draw();
    if (node === null || cluster.isActive?.([oldDisk])) return null;
    const copy = node.drive.copy();
    const others = cluster.prng.shuffled(cluster.nodes.filter((other) => other !== node));
    const behind = others.splice(0, Math.floor(cluster.nodes.length / 2));
    const reconnect = isolate(cluster, behind);
    const isOutage = cluster.prng.chance(0.5);
    const next = () => {
      reconnect();
      return replaceDisks(cluster, [node], copy, { away: others, isOutage, text: 'returns with that copy' });
    };
    return {
      nodes: [],
      text: `the disk of ${node.name} is copied`,
      lastsMs: [300, 2500],
      end: reconnect,
      next,
    };
  },
};

const lostMajority: Fault<null> = {
  ...SHARED,
  name: 'lost-majority',
  help: 'a majority of the nodes returns with empty disks, before the others',
  perSecond: 0.05,
  inject(cluster) {
    // A cluster that stops before its first write would test little.
    if (!cluster.nodes.some(({ raft }) => (raft?.context.commitIndex ?? 0) > 1)) return null;
    const others = [...cluster.prng.shuffled(cluster.nodes)];
    const lost = others.splice(0, Math.floor(others.length / 2) + 1);
    const isOutage = cluster.prng.chance(0.5);
    return replaceDisks(cluster, lost, [], { away: others, isOutage, text: 'return with empty disks' });
  },
};

/** Restarts `nodes` with these records. Until the fault ends, the nodes `away` are down in an outage, or else cut off. */
function replaceDisks(
  cluster: FaultyCluster,
  nodes: readonly FaultyNode[],
  records: DiskCopy,
  { away, isOutage, text }: { away: readonly FaultyNode[]; isOutage: boolean; text: string },
): InjectedFault {
  const crashed = isOutage ? away.filter(({ isDown }) => !isDown) : [];
  const reconnect = isolate(cluster, away);
  for (const node of [...nodes, ...crashed]) if (!node.isDown) cluster.crash(node, 'lost');
  for (const node of nodes) restart(cluster, node, records);
  const end = () => {
    reconnect();
    for (const node of crashed) cluster.start(node);
  };
  return { nodes: nodes.map(({ name }) => name), text, lastsMs: [500, 3000], end };
}

export const DATA_LOSS_FAULTS: readonly Fault[] = [oldDisk, lostMajority];

export function losesData({ fault }: { readonly fault: string }): boolean {
  return DATA_LOSS_FAULTS.some(({ name }) => name === fault);
}
