import type { Fault } from './fault.ts';
import { linksBetween } from './partition.ts';

/** One link between two nodes is worse than the others. */
export const badLink: Fault<'slow' | 'lossy' | null> = {
  name: 'bad-link',
  colour: '#a667d8',
  help: 'one link between two nodes is slow, or loses half of its messages',
  breaks: (kind) =>
    kind === null ? ['lossless', 'synchronous'] : [kind === 'slow' ? 'synchronous' : 'lossless'],
  parameter: { words: { slow: 'it is slow', lossy: 'it loses messages' } },
  perSecond: 0.2,
  drawn: { share: 0.25, as: ['@0.2', ':slow@0.5', ':lossy@0.5'] },
  inject({ prng, nodes, disturb }, kind) {
    const [a, b] = prng.shuffled(nodes.map(({ name }) => name));
    if (a === undefined || b === undefined) return null;
    const isSlow = kind === 'slow' || (kind === null && prng.chance(0.5));
    const delayMs = isSlow ? Math.round(prng.between(50, 400)) : 0;
    const undo = disturb(isSlow ? { delayMs } : { loss: 0.5 }, linksBetween([a], [b]));
    const text = isSlow ? `messages take ${delayMs} ms longer` : 'half of the messages are lost';
    return { nodes: [a, b].sort(), text, lastsMs: [1000, 10_000], end: undo };
  },
};
