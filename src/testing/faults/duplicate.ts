import type { Fault } from './fault.ts';

/** Messages between nodes arrive twice. */
export const duplicate: Fault<number> = {
  name: 'duplicate',
  colour: '#8a7400',
  help: 'a share arrives twice, the second time up to 500 ms later',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.05 },
  perSecond: null,
  drawn: { share: 0.4, as: [':0.02', ':0.2'] },
  inject: ({ disturb }, duplicate) => ({
    nodes: [],
    text: `${duplicate} of the messages`,
    end: disturb({ duplicate }),
  }),
};
