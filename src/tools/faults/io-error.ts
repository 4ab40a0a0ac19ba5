import type { Fault } from './fault.ts';

/**
 * The next commit of a disk fails, and an unknown part of it was written. The node stops until an operator restarts it.
 * Then it must still have everything that it has acknowledged.
 */
export const ioError: Fault<'sync' | null> = {
  name: 'io-error',
  colour: '#6f8f12',
  help: 'a write to a disk fails; its node stops until it is restarted',
  breaks: () => ['crash-free', 'crash-stop', 'lossless'],
  parameter: { words: { sync: 'the sync after the write fails' } },
  needsSimulator: true,
  perSecond: 0.1,
  corruptsRecords: () => true,
  drawn: { share: 0.25, as: ['@0.1', '@0.3', ':sync@0.1', ':sync@0.3'] },
  inject({ draw, revive }, kind) {
    const node = draw();
    if (node === null) return null;
    node.drive.failNext(kind ?? 'io');
    const end = () => {
      node.drive.failNext(null);
      revive(node);
    };
    return { nodes: [node.name], text: `the next ${kind ?? 'write'} fails`, lastsMs: [100, 2000], end };
  },
};
