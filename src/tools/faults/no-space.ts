import type { Fault } from './fault.ts';
import { killed } from './kill.ts';

/**
 * A node is down long enough to need a snapshot, and its disk is too small for that snapshot beside its old state. So
 * the node discards that state (docs/raft.md#snapshots). Its disk stays that small, and any number of nodes can have
 * such a disk.
 */
export const noSpace: Fault<null> = {
  name: 'no-space',
  colour: '#8a6d1f',
  stops: 'down',
  help: 'a node is down for a while, and then has no space for a snapshot beside its old state',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: null,
  needsLog: true,
  needsSimulator: true,
  needsSmallMessages: true,
  needsSnapshots: true,
  perSecond: 0.6,
  drawn: { share: 0.1, as: ['@2'], with: 'kill-minority' },
  inject(cluster) {
    const node = cluster.draw();
    // The other nodes must go on committing, or this one would need no snapshot.
    if (node === null || cluster.nodes.some(({ isDown }) => isDown)) return null;
    node.isShortOfSpace = true;
    return { ...killed(cluster, [node], 'lost'), lastsMs: [1200, 2000] };
  },
};
