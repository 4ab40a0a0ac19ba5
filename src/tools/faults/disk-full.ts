import type { Fault } from './fault.ts';

/** A disk is full until an operator frees space and restarts its node. */
export const diskFull: Fault<null> = {
  name: 'disk-full',
  colour: '#1f7a5c',
  help: 'a disk is temporarily full',
  breaks: () => ['crash-free', 'crash-stop', 'lossless'],
  parameter: null,
  needsSimulator: true,
  perSecond: 0.1,
  drawn: { share: 0.25, as: ['@0.1', '@0.3'] },
  inject({ draw, revive }) {
    const node = draw();
    if (node === null) return null;
    node.drive.isFull = true;
    const end = () => {
      node.drive.isFull = false;
      revive(node);
    };
    return { nodes: [node.name], lastsMs: [100, 3000], end };
  },
};
