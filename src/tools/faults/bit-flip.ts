import type { Fault } from './fault.ts';
import { restart } from './kill.ts';

/**
 * A bit of a synced record flips. The node can notice it only when it restarts, which it soon does. If the record still
 * matters, the node must refuse to start, and stays down for good.
 */
export const bitFlip: Fault<null> = {
  name: 'bit-flip',
  colour: '#3f9142',
  help: 'a bit on a disk changes, and the node restarts; it may refuse to start',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: null,
  needsSimulator: true,
  perSecond: 0.1,
  corruptsRecords: () => true,
  drawn: { share: 0.25, as: ['@0.1', '@0.3'] },
  inject(cluster) {
    const node = cluster.draw();
    if (node === null || !cluster.mayLose(node)) return null;
    const record = node.drive.flipBit();
    const end = () => restart(cluster, node);
    return { nodes: [node.name], text: `in ${JSON.stringify(record)}`, lastsMs: [10, 1000], end };
  },
};
