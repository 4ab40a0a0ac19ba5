import type { Fault } from './fault.ts';

/** Messages between nodes are lost. */
export const loss: Fault<number> = {
  name: 'loss',
  colour: '#b06a00',
  help: 'a share of the messages between nodes is lost',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.05 },
  perSecond: null,
  drawn: { share: 0.5, as: [':0.02', ':0.2'] },
  inject: ({ disturb }, loss) => ({ nodes: [], text: `${loss} of the messages`, end: disturb({ loss }) }),
};
