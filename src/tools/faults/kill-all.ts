import type { Fault } from './fault.ts';
import { killed, TORN } from './kill.ts';

/** All nodes crash at once, as in a power failure, and restart together. */
export const killAll: Fault<'torn' | null> = {
  name: 'kill-all',
  colour: '#7d1a20',
  stops: 'down',
  help: 'all nodes crash at once, as in a power failure',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: { words: { torn: TORN } },
  needsDisk: true,
  perSecond: 0.1,
  isTraced: true,
  corruptsRecords: (how) => how === 'torn',
  drawn: { share: 0.2, as: ['@0.05', '@0.3', ':torn@0.3'] },
  inject(cluster, how) {
    const nodes = cluster.nodes.filter(
      ({ name, isDown }) => !isDown && cluster.failures?.of(name) !== 'none',
    );
    return nodes.length === 0 ? null : killed(cluster, nodes, how ?? 'lost');
  },
};
