import type { Fault } from './fault.ts';

/** A node restarts without its data. It has lost its votes, and entries that it had acknowledged. */
export const lostDisk: Fault<'old-copy' | null> = {
  name: 'lost-disk',
  colour: '#3f9142',
  stops: 'down',
  help: 'a node restarts with an empty disk; this never affects a majority at once',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: {
    words: { 'old-copy': 'with an old copy of its disk, provided that other nodes have the lost data' },
  },
  needsSimulator: true,
  perSecond: 0.1,
  drawn: { share: 0.25, as: ['@0.5', ':old-copy@0.5'] },
  needsLog: true,
  inject(cluster, kind) {
    const node = cluster.draw();
    if (node === null || !cluster.isBootstrapped() || !cluster.mayLose(node)) return null;
    const copy = kind === 'old-copy' ? node.drive.copy() : [];
    const end = () => {
      if (!node.isDown) cluster.crash(node, 'lost');
      if (kind === null || cluster.canMakeUpFor(node)) node.replaceDisk(copy);
      cluster.start(node);
    };
    const text = kind === 'old-copy' ? 'returns with an old copy of its disk' : 'returns with an empty disk';
    return { nodes: [node.name], text, lastsMs: [100, 3000], end };
  },
};
