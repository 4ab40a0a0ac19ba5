import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { bisect } from '../../../machines/util/bisect.ts';

it('finds the first integer that is not below, and asks only about those in the range', async () => {
  const starts = fc.constantFrom(0, 1, 2 ** 31 - 5, 2 ** 40);
  const property = fc.property(
    starts,
    fc.nat(20),
    fc.integer({ min: -2, max: 22 }),
    (from, length, below) => {
      const found = bisect(from, from + length, (position) => {
        expect(Number.isInteger(position) && position >= from && position < from + length).toBe(true);
        return position < from + below;
      });
      expect(found - from).toBe(Math.max(0, Math.min(length, below)));
    },
  );
  await fc.assert(property);
});
