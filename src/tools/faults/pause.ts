import type { Fault } from './fault.ts';

/** A node is paused, and then receives everything that arrived in the meantime. */
export const pause: Fault<'leader' | null> = {
  name: 'pause',
  colour: '#00788c',
  stops: 'paused',
  help: 'a node freezes, and later receives everything that arrived meanwhile',
  breaks: () => ['synchronous'],
  parameter: { words: { leader: 'the leader' } },
  takesTargets: true,
  perSecond: 0.2,
  isTraced: true,
  drawn: { share: 0.4, as: ['@0.1', '@0.5', ':leader@0.2'] },
  inject({ draw, pause }, whom) {
    const node = draw(whom === 'leader');
    if (!node?.isRunning) return null;
    return { nodes: [node.name], lastsMs: [50, 1500], end: pause(node) };
  },
};
