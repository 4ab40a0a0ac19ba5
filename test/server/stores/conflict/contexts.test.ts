import fc from 'fast-check';
import { expect, it } from 'vitest';
import { MAX_COUNT } from '../../../../machines/register/owner.ts';
import { MAX_ACTORS } from '../../../../src/replica/gossip/siblings-limit.ts';
import { decodeContext, encodeContext } from '../../../../src/server/stores/conflict/contexts.ts';
import { Prng } from '../../../../src/util/prng.ts';
import { MORE } from '../../../support/more.ts';

const SHOP = { name: 'shop', id: 'a' };
const vectors = fc.array(fc.tuple(fc.string(), fc.integer({ min: 1, max: MAX_COUNT })), { size: 'medium' });

it('a context is valid only if it is unmodified, for its own key and in its own cluster', () => {
  fc.assert(
    fc.property(vectors, fc.string(), fc.nat(), (vector, key, number) => {
      const context = encodeContext(SHOP, key, vector);
      expect(decodeContext(SHOP, key, context)).toEqual(vector);
      expect(decodeContext(SHOP, `${key}x`, context)).toBeNull();
      expect(decodeContext({ ...SHOP, name: 'bank' }, key, context)).toBeNull();
      expect(decodeContext({ ...SHOP, id: 'b' }, key, context)).toBeNull();
      expect(decodeContext({ ...SHOP, id: null }, key, context)).toEqual(vector);
      const at = number % context.length;
      const edited = context.slice(0, at) + (context[at] === 'A' ? 'B' : 'A') + context.slice(at + 1);
      for (const bad of [edited, context.slice(0, at), `${context}.`])
        expect(decodeContext(SHOP, key, bad)).toBeNull();
    }),
    { numRuns: 30 * MORE },
  );
});

it.each([0, 1.5, MAX_COUNT + 1, 1e300])('refuses the count %d, also with a correct checksum', (count) => {
  expect(decodeContext(SHOP, 'k', encodeContext(SHOP, 'k', [['n1', count]]))).toBeNull();
});

it('a context with the maximum number of actors fits into the headers of a request', () => {
  const prng = new Prng(1);
  const vector = Array.from(
    { length: MAX_ACTORS },
    (_, i) => [`node-${i % 10}@k3x9a0b1c2d3e/${i}`, 1 + prng.below(2 ** 40)] as const,
  );
  expect(encodeContext(SHOP, 'k', vector).length).toBeLessThan(15_000);
});
