/**
 * How much more work than usual tests of random cases do: `MORE=100 npx vitest run test/runtime/accelerate/properties.test.ts`
 * compares 100 times as many machines.
 */
export const MORE = Number(process.env.MORE ?? 1);
if (!(MORE >= 1)) throw new RangeError(`MORE is "${process.env.MORE}"; it takes a number from 1`);
