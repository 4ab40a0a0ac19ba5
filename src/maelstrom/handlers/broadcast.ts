import { type BroadcastEvent, broadcastMachine } from '../../../machines/handlers/broadcast.machine.ts';
import type { Json } from '../../../machines/json.ts';
import { KEY, objectOf } from '../../protocol/calls.ts';
import { isListOf } from '../../protocol/values.ts';
import { reply } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';
import { growOnlySet } from './g-set.ts';

const BATCHES = { batchMs: 100, batchSize: 256 };

const TOPOLOGY = objectOf<readonly string[]>('an object of nodes, each with a list of node names', (names) =>
  isListOf(names, (name) => typeof name === 'string'),
);

/**
 * The tree is a star around the first node, so a message takes at most two hops. The suggested topology is not used: a
 * grid of 25 nodes needs up to eight.
 */
function neighborsOf(id: string, cluster: readonly string[]): readonly string[] {
  const [hub = id, ...leaves] = cluster.toSorted();
  return id === hub ? leaves : [hub];
}

/** A grow-only set whose new elements travel along a tree, in batches. Anti-entropy repairs what the tree loses. */
export const broadcast = defineHandler(
  { topology: { topology: TOPOLOGY }, broadcast: { message: KEY }, read: {} },
  {
    replication: 'anti-entropy',
    start(node) {
      const set = growOnlySet(node);
      const relay = node.charts.start(broadcastMachine, {
        ...BATCHES,
        neighbors: neighborsOf(node.id, node.cluster),
      });

      function step(event: BroadcastEvent): void {
        for (const effect of relay.send(event)) {
          if (effect.type === 'push') node.push(effect.to, effect.messages);
          else node.setTimer(effect.ms, () => step({ type: 'batch.timeout' }));
        }
      }

      function receive(value: Json, from: string | null): void {
        const message = set.insert(from === null ? 'add' : 'merge', value);
        if (message !== null) step({ type: 'message.arrived', message, from });
      }

      return {
        answer(request) {
          if (request.type === 'topology') return reply({ type: 'topology_ok' });
          if (request.type === 'read') return reply({ type: 'read_ok', messages: set.read() });
          receive(request.message, null);
          return reply({ type: 'broadcast_ok' });
        },
        merge: (_name, value, from) => receive(value, from),
      };
    },
  },
);
