import type { Fault } from './fault.ts';

/** The wall clock of a node jumps, also backwards, and stays wrong until it jumps again. */
export const clockSkew: Fault<number> = {
  name: 'clock-skew',
  colour: '#c2277c',
  help: "a node's wall clock jumps forwards or backwards by up to this much",
  breaks: () => [],
  parameter: { unit: 'MS', min: 0, max: 1e9, usual: 1000 },
  shiftsClocks: true,
  perSecond: 1,
  drawn: { share: 0.5, as: [':20@1', ':2000@1', ':3600000@0.2'] },
  inject({ prng, nodes }, mostMs) {
    // Sometimes all clocks jump, as if a time server was wrong.
    const affected = prng.chance(0.2) ? nodes : [prng.pick(nodes)];
    for (const node of affected) node.clockOffsetMs = Math.round(prng.between(-mostMs, mostMs));
    const text = affected.map(({ clockOffsetMs }) => `${clockOffsetMs} ms`).join(', ');
    return { nodes: affected.map(({ name }) => name), text };
  },
};
