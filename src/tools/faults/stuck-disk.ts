import type { Fault } from './fault.ts';
import { restart } from './kill.ts';

/**
 * A disk stops writing, and its node soon restarts. Until then the node may have applied entries, and shown them to
 * clients, that never reach its disk.
 */
export const stuckDisk: Fault<null> = {
  name: 'stuck-disk',
  colour: '#2f5d3a',
  stops: 'down',
  help: 'a disk stops completing writes; up to 1.5 s later its node is killed and restarts',
  breaks: () => ['crash-free', 'crash-stop', 'lossless', 'synchronous'],
  parameter: null,
  needsSimulator: true,
  perSecond: 0.2,
  drawn: { share: 0.4, as: ['@0.3', '@1'] },
  inject(cluster) {
    const { prng, draw } = cluster;
    const node = draw();
    if (!node?.isRunning) return null;
    // Often the term is still written, and the first entries are not.
    node.drive.sticksAfter = prng.pick([0, 1, 1, 2]);
    const end = () => restart(cluster, node);
    return { nodes: [node.name], lastsMs: [50, 1500], end };
  },
};
