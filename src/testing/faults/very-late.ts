import type { Fault } from './fault.ts';

/** Messages arrive after many terms, snapshots and restarts. No seed draws this fault, because its runs take minutes. */
export const veryLate: Fault<number> = {
  name: 'very-late',
  colour: '#54402f',
  help: 'a share arrives 1 to 3 minutes late; use it with --time-limit 240',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.02 },
  perSecond: null,
  drawn: { share: 0, as: [''] },
  needsSimulator: true,
  inject: ({ disturb }, veryLate) => ({
    nodes: [],
    text: `${veryLate} of the messages`,
    end: disturb({ veryLate }),
  }),
};
