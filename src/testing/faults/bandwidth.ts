import type { Fault } from './fault.ts';

/** Limits the bandwidth of links between nodes. That matters with large values (`--value-bytes`). */
export const bandwidth: Fault<number> = {
  name: 'bandwidth',
  colour: '#a667d8',
  help: 'each link carries so many megabytes per second',
  parameter: { unit: 'MB', min: 0, max: 100000, usual: 5 },
  needsSimulator: true,
  perSecond: null,
  needsLargeValues: true,
  drawn: { share: 0.1, as: [':1', ':5'] },
  inject: ({ disturb }, bandwidthMb) => ({
    nodes: [],
    text: `${bandwidthMb} MB/s`,
    end: disturb({ bandwidthMb }),
  }),
};
