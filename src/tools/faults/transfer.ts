import type { Fault } from './fault.ts';

/** An operator asks the leader to transfer its leadership. */
export const transfer: Fault<null> = {
  name: 'transfer',
  colour: '#5c7fa6',
  help: 'the leader is asked to transfer its leadership to another node',
  breaks: () => [],
  parameter: null,
  needsOwnNodes: true,
  perSecond: 0.2,
  drawn: { share: 0.3, as: ['@0.1', '@0.5'] },
  needsLog: true,
  inject({ prng, nodes, draw }) {
    const leader = draw(true);
    if (leader === null) return null;
    const drawn = prng.pick(nodes);
    const to = (drawn === leader ? nodes.find((node) => node !== leader) : drawn)?.name;
    if (to === undefined) return null;
    leader.transferLeadership(to);
    return { nodes: [leader.name, to], text: `${leader.name} is asked to transfer its leadership to ${to}` };
  },
};
