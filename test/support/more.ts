/**
 * How many times more random cases the tests try than in the gate. `npm run soak` sets it to 2.
 * `MORE=100 npx vitest run test/core/runtime/accelerate` sets it for some tests.
 */
export const MORE = Number(process.env.MORE ?? 1);
if (!(MORE >= 1)) throw new RangeError(`MORE is "${process.env.MORE}"; it takes a number from 1`);

/** Whether the long campaigns run, too. */
export const SOAK = MORE > 1;

/** Cases that the gate leaves out: `[first, ...soakOnly(second, third)]`. */
export function soakOnly<Cases extends unknown[]>(...cases: Cases): Cases[number][] {
  return SOAK ? cases : [];
}
