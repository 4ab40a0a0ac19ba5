import type { Fault } from './fault.ts';

/** Faults that leave a backlog. A run with one of them also checks that goodput returns. Seeds do not draw them. */

const SHARED = { needsSimulator: true, perSecond: 0.2, drawn: { share: 0, as: [''] } } as const;

/** Unlike with `bandwidth`, the links may be too narrow for the load. */
const slowLink: Fault<number> = {
  ...SHARED,
  name: 'slow-link',
  colour: '#a667d8',
  help: 'for 2 to 8 s, all links between nodes carry only this many kilobytes per second',
  breaks: () => ['synchronous'],
  parameter: { unit: 'kB', min: 1, max: 100_000, usual: 5 },
  inject({ nodes, disturb }, kilobytes) {
    const links = nodes.flatMap((a) => nodes.flatMap((b) => (a === b ? [] : [[a.name, b.name] as const])));
    const end = disturb({ bandwidthMb: kilobytes / 1000 }, links);
    return { nodes: [], text: `${kilobytes} kB/s`, lastsMs: [2000, 8000], end };
  },
};

const burst: Fault<number> = {
  ...SHARED,
  name: 'burst',
  colour: '#b5651d',
  help: 'this many further clients each make one call at once',
  breaks: () => [],
  parameter: { unit: 'clients', min: 1, max: 100_000, usual: 200 },
  needsLog: true,
  inject(cluster, count) {
    cluster.burst?.(count);
    return { nodes: [], text: `${count} clients` };
  },
};

export const LOAD_FAULTS: readonly Fault[] = [slowLink, burst];

export function isLoadFault({ fault }: { readonly fault: string }): boolean {
  return LOAD_FAULTS.some(({ name }) => name === fault);
}
