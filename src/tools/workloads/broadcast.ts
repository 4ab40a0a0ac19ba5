import { setWorkload } from './g-set.ts';
import { topologyOf } from './topologies.ts';
import type { ProtocolWorkload } from './workload.ts';

/** Maelstrom's `broadcast`: a set of messages, and a suggestion of neighbours for each node. */
export const broadcast: ProtocolWorkload = {
  ...setWorkload('broadcast', 'message', 'messages'),
  name: 'broadcast',
  help: 'every message must reach every node; shows latency and messages per operation',
  recorded: { operations: ['broadcast', 'read', 'final_read'], detectedBy: 'broadcast' },
  settings: ['topology'],
  setup: (nodes, { topology = 'grid' } = {}) => ({ type: 'topology', topology: topologyOf(topology, nodes) }),
};
