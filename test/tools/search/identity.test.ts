import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fingerprint, hasSameHash } from '../../../src/tools/search/digest.ts';
import { serializeExactly } from '../../../src/tools/search/parts.ts';

class Box {
  readonly content: unknown;
  constructor(content: unknown) {
    this.content = content;
  }
}

/** Few leaves and small containers, so that many values are equal, and many differ in one detail. */
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom<unknown>(0, 1, 1.5, Number.NaN, '', '1', 'undefined', true, false, null, undefined, 1n),
    fc.array(tie('value'), { maxLength: 2 }),
    fc.dictionary(fc.constantFrom('content', 'b'), tie('value'), { maxKeys: 2, noNullPrototype: true }),
    fc.array(tie('value'), { maxLength: 2 }).map((items) => new Set(items)),
    fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 2 }).map((entries) => new Map(entries)),
    tie('value').map((content) => new Box(content)),
    fc.nat(1).map((ms) => new Date(ms)),
    fc.constantFrom('a', 'b').map((source) => new RegExp(source)),
  ),
}));

describe('the identity of values', () => {
  it.each([fingerprint, serializeExactly])(
    '%o tells exactly those values apart that Node shows differently',
    async (name) => {
      const values = await fc.sample(value, { seed: 1, numRuns: 5000 });
      const shown = values.map((one) => inspect(one, { depth: null }));
      const names = values.map((one) => name(one));
      const classes = new Set(shown).size;
      expect(classes).toBeLessThan(values.length / 1.5);
      expect(new Set(names).size).toBe(classes);
      expect(new Set(names.map((own, index) => `${own} ${shown[index]}`)).size).toBe(classes);
    },
  );

  it('as plain data ignores classes, undefined fields and the order of entries, and nothing else', () => {
    expect(hasSameHash(new Box(new Set([1, 2])), { b: undefined, content: new Set([2, 1]) })).toBe(true);
    expect(hasSameHash({ a: 1, b: new Date(0) }, { b: new Date(0).toJSON(), a: 1 })).toBe(true);
    expect(hasSameHash({ a: 1, b: 2 }, { a: 2, b: 1 })).toBe(false);
    expect(hasSameHash([1, 2], [2, 1])).toBe(false);
  });

  it('refuses to hash a value that contains itself', () => {
    const list: unknown[] = [];
    list.push(list);
    expect(() => fingerprint(list)).toThrow('contains itself');
  });
});
