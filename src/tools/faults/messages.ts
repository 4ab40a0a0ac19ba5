import type { Fault, LinkFault } from './fault.ts';

/** Faults that affect the messages on all links, and last for the whole run. */

/** Messages between nodes are lost. */
export const loss = ofShare('loss', 0.05, {
  name: 'loss',
  colour: '#b06a00',
  help: 'a fraction of the messages between nodes is dropped',
  breaks: () => ['lossless'],
  drawn: { share: 0.5, as: [':0.02', ':0.2'] },
});

/** Messages between nodes arrive twice. */
export const duplicate = ofShare('duplicate', 0.05, {
  name: 'duplicate',
  colour: '#8a7400',
  help: 'a fraction of the messages is delivered again, up to 500 ms later',
  breaks: () => ['ordered', 'duplicate-free'],
  drawn: { share: 0.4, as: [':0.02', ':0.2'] },
});

/** Messages between nodes overtake each other. */
export const reorder = ofShare('reorder', 0.1, {
  name: 'reorder',
  colour: '#7a5c48',
  help: 'a fraction of the messages is delayed by up to 500 ms, so that later ones overtake them',
  breaks: () => ['synchronous', 'ordered'],
  drawn: { share: 0.4, as: [':0.02', ':0.2'] },
});

/** Messages between nodes arrive so late that the term may have changed, or the receiver may have restarted. */
export const late = ofShare('late', 0.02, {
  name: 'late',
  colour: '#7a5c48',
  help: 'a fraction of the messages arrives 1 to 10 s late, perhaps after a restart of its receiver',
  breaks: () => ['synchronous'],
  drawn: { share: 0.25, as: [':0.01', ':0.1'] },
});

/** Messages arrive after many terms, snapshots and restarts. No seed draws this fault, because its runs take minutes. */
export const veryLate = ofShare('veryLate', 0.02, {
  name: 'very-late',
  colour: '#54402f',
  help: 'a fraction of the messages arrives 1 to 3 minutes late; use it with --time-limit 240',
  breaks: () => ['synchronous'],
  drawn: { share: 0, as: [''] },
  needsSimulator: true,
});

/** Requests of clients, or the replies, are lost: the client does not know whether its request was served. */
export const clientLoss = ofShare('clientLoss', 0.05, {
  name: 'client-loss',
  colour: '#b06a00',
  help: 'a fraction of client requests and responses is dropped',
  breaks: () => [],
  drawn: { share: 0.25, as: [':0.02', ':0.2'] },
  needsSimulator: true,
});

/** Limits the bandwidth of links between nodes. That matters with large values (`--value-bytes`). */
export const bandwidth: Fault<number> = {
  name: 'bandwidth',
  colour: '#a667d8',
  help: 'each link is limited to this many megabytes per second',
  breaks: () => ['synchronous'],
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

/** A fault whose parameter is the share of messages that it affects. @param usual the default of that share */
function ofShare(
  field: keyof LinkFault,
  usual: number,
  about: Omit<Fault<number>, 'parameter' | 'perSecond' | 'inject'>,
): Fault<number> {
  const affected = field === 'clientLoss' ? 'requests and responses' : 'messages';
  return {
    ...about,
    parameter: { unit: 'SHARE', min: 0, max: 1, usual },
    perSecond: null,
    inject: ({ disturb }, share) => ({
      nodes: [],
      text: `${share} of the ${affected}`,
      end: disturb({ [field]: share }),
    }),
  };
}
