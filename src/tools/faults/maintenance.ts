import type { Fault, FaultyCluster, FaultyNode, InjectedFault } from './fault.ts';
import { restart } from './kill.ts';

/** The documented procedures of an operator of the conflict store (docs/conflict-store.md). */

const SHARED = { parameter: null, needsConflictStore: true, needsSimulator: true, perSecond: 0.5 } as const;

/** Every node gets an empty disk in turn. The operator waits only until the previous one is ready. */
export const rollingReplacement: Fault<null> = {
  ...SHARED,
  name: 'replace',
  colour: '#7a8f2f',
  help: 'each node in turn restarts with an empty disk, once the previous one is ready (lww-kv)',
  breaks: () => ['crash-free', 'crash-stop'],
  drawn: { share: 0.3, as: ['@0.5', '@2'] },
  inject: (cluster) => (cluster.mayMaintain?.() ? replaceNext(cluster, cluster.nodes) : null),
};

function replaceNext(cluster: FaultyCluster, remaining: readonly FaultyNode[]): InjectedFault {
  const [node, ...later] = remaining;
  if (node === undefined) return { nodes: [], text: 'all nodes are replaced' };
  const isDue = cluster.mayMaintain?.() === true;
  if (isDue) restart(cluster, node, []);
  return {
    nodes: [node.name],
    text: isDue ? 'restarts with an empty disk' : 'is replaced when all nodes are ready',
    lastsMs: isDue ? [20, 200] : [200, 600],
    end() {},
    next: () => replaceNext(cluster, isDue ? later : remaining),
  };
}

/** The operator takes a snapshot of a running node's volume, and restores it later. */
export const rollback: Fault<null> = {
  ...SHARED,
  name: 'rollback',
  colour: '#2f7a8f',
  help: 'a node restarts from a snapshot of its disk (lww-kv)',
  breaks: () => ['crash-free', 'crash-stop'],
  drawn: { share: 0.4, as: ['@0.5', '@2'] },
  inject(cluster) {
    const node = cluster.draw();
    if (node === null || !node.isRunning) return null;
    const snapshot = node.drive.copy();
    const end = () => {
      if (cluster.mayMaintain?.()) restart(cluster, node, snapshot);
    };
    const text = 'returns to a snapshot of its disk, if all nodes are ready then';
    return { nodes: [node.name], text, lastsMs: [100, 5000], end };
  },
};
