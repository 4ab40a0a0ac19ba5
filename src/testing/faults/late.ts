import type { Fault } from './fault.ts';

/** Messages between nodes arrive so late that the term may have changed, or the receiver may have restarted. */
export const late: Fault<number> = {
  name: 'late',
  colour: '#7a5c48',
  help: 'a share arrives 1 to 10 s late, perhaps after a restart of its receiver',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.02 },
  perSecond: null,
  drawn: { share: 0.25, as: [':0.01', ':0.1'] },
  inject: ({ disturb }, late) => ({ nodes: [], text: `${late} of the messages`, end: disturb({ late }) }),
};
