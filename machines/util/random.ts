/**
 * The state of a pseudo-random generator is an unsigned 32-bit integer. Charts keep it in their context, so the same
 * events give the same results. The generator is mulberry32 by Tommy Ettinger (public domain). It is suitable for
 * timeouts, but not for secrets.
 */
export type RandomState = number;

/** Advances the generator by one step. */
export function nextRandom(state: RandomState): RandomState {
  return (state + 0x6d2b79f5) >>> 0;
}

/** The random number in [0, 1) for this state. */
export function fraction(state: RandomState): number {
  let t = Math.imul(state ^ (state >>> 15), 1 | state);
  t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
  return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
}
