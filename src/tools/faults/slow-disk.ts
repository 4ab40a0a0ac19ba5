import type { Fault } from './fault.ts';

/** The extra duration of each sync, at least and at most, and how long the fault lasts; in milliseconds. */
const KINDS = {
  any: { slowMs: [0, 500], lastsMs: [100, 3000] },
  one: { slowMs: [5, 100], lastsMs: [5000, 15_000] },
  // So slow that another node should become the leader.
  leader: { slowMs: [350, 350], lastsMs: [5000, 15_000] },
} as const;

/** Syncs of one disk take longer. */
export const slowDisk: Fault<'one' | 'leader' | null> = {
  name: 'slow-disk',
  colour: '#4b6a20',
  help: 'disk syncs take up to 500 ms longer for a while',
  breaks: () => ['synchronous'],
  parameter: {
    words: {
      one: 'a bit longer, for 5 to 15 s',
      leader: '350 ms longer on the leader, for 5 to 15 s',
    },
  },
  needsOwnNodes: true,
  perSecond: 0.2,
  drawn: { share: 0.4, as: ['@0.1', '@0.5', ':one@0.3', ':leader@0.2'] },
  inject({ draw }, kind) {
    const node = draw(kind === 'leader');
    if (node === null) return null;
    const { slowMs, lastsMs } = KINDS[kind ?? 'any'];
    node.slowMs = slowMs;
    const end = () => {
      node.slowMs = [0, 0];
    };
    return { nodes: [node.name], text: `${slowMs[0]} to ${slowMs[1]} ms longer`, lastsMs, end };
  },
};
