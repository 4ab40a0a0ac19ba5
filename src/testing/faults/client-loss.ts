import type { Fault } from './fault.ts';

/** Requests of clients, or the replies, are lost: the client does not know whether its request was served. */
export const clientLoss: Fault<number> = {
  name: 'client-loss',
  colour: '#b06a00',
  help: 'a share of the requests and answers of clients is lost',
  parameter: { unit: 'SHARE', min: 0, max: 1, usual: 0.05 },
  needsSimulator: true,
  perSecond: null,
  drawn: { share: 0.25, as: [':0.02', ':0.2'] },
  inject: ({ disturb }, clientLoss) => ({
    nodes: [],
    text: `${clientLoss} of the requests and answers`,
    end: disturb({ clientLoss }),
  }),
};
