import type { Fault } from './fault.ts';

/** Messages between nodes overtake each other. */
export const reorder: Fault<number> = {
  name: 'reorder',
  colour: '#7a5c48',
  help: 'a share is delayed by up to 500 ms, so that later ones overtake them',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.1 },
  perSecond: null,
  drawn: { share: 0.4, as: [':0.02', ':0.2'] },
  inject: ({ disturb }, reorder) => ({
    nodes: [],
    text: `${reorder} of the messages`,
    end: disturb({ reorder }),
  }),
};
