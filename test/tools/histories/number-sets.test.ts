import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberSets } from '../../../src/tools/histories/number-sets.ts';

test.each([1, 16, 17, 5000])(
  'sets of numbers below %i have the same id exactly if they are equal',
  async (limit) => {
    const sets = new NumberSets(limit);
    const idOf = (members: readonly number[]) => members.reduce((set, member) => sets.add(set, member), 0);
    const known = new Map<number, string>();
    const property = fc.property(fc.uniqueArray(fc.nat(limit - 1)), (members) => {
      const sorted = members.toSorted((a, b) => a - b);
      const id = idOf(members);
      expect(idOf(sorted)).toBe(id);
      expect(known.get(id) ?? sorted.join()).toBe(sorted.join());
      known.set(id, sorted.join());
    });
    await fc.assert(property, { seed: 1, numRuns: 300 });
  },
);
