import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  DigestTrie,
  formatLanes,
  hashItem,
  hashPosition,
} from '../../../../src/core/replica/gossip/digest-trie.ts';
import { codePoint } from '../../../support/code-point.ts';
import { collidingIds } from '../../../support/colliding-ids.ts';

/** Computes the digest of a range directly: the sum of the hashes of all its items. */
function naiveDigest(items: ReadonlyMap<string, string>, range: string): string {
  let high = 0;
  let low = 0;
  let count = 0;
  for (const [id, text] of items) {
    if (!(hashPosition(id) >>> 0).toString(16).padStart(8, '0').startsWith(range)) continue;
    const [h, l] = hashItem(id, text);
    high = (high + h) | 0;
    low = (low + l) | 0;
    count += 1;
  }
  return count === 0 ? '' : formatLanes([high, low]);
}

const hashAll = (items: readonly [string, string][]) =>
  new Map(items.map(([id, text]) => [id, hashItem(id, text)]));

const DIGITS = [...'0123456789abcdef'];

/** Checks that the trie has the same items and digests as the map. */
function expectSame(trie: DigestTrie, items: ReadonlyMap<string, string>, ranges: readonly string[]): void {
  expect(trie.size).toBe(items.size);
  expect(new Map(trie.entries())).toEqual(hashAll([...items]));
  for (const range of ranges) {
    expect(trie.digest(range), range).toBe(naiveDigest(items, range));
    const within = [...items].filter(([id]) => naiveDigest(new Map([[id, '']]), range) !== '');
    expect(trie.count(range), range).toBe(within.length);
    expect(new Map(trie.entries(range)), range).toEqual(hashAll(within));
    if (range.length < 8) {
      expect(trie.digests(range)).toEqual(DIGITS.map((digit) => naiveDigest(items, range + digit)));
    }
  }
  for (const [id, text] of items) expect(trie.get(id)).toEqual(hashItem(id, text));
  expect(trie.get('nobody')).toBeNull();
}

/** Random ids and texts, including lone surrogates and property names of `Object.prototype`. */
const anyId = fc.oneof(
  fc.nat(400).map((n) => `l"${n}"`),
  fc.string({ unit: codePoint }),
  fc.constantFrom('l"__proto__"', 'v"__proto__"', '', '\ud800', '\udc00', '\ud800\udc00', 'constructor'),
);
const anyChange = fc.oneof(
  { weight: 3, arbitrary: fc.record({ id: anyId, text: fc.string({ maxLength: 4 }) }) },
  { weight: 2, arbitrary: fc.record({ id: anyId, text: fc.constant(null) }) },
);
const anyRange = fc.array(fc.constantFrom(...DIGITS), { maxLength: 8 }).map((digits) => digits.join(''));

describe('the trie of digests', () => {
  it('has the same digest for every range as a sum over all items, after any changes', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyChange, { maxLength: 200, size: 'max' }),
        fc.array(anyRange, { maxLength: 5 }),
        (changes, ranges) => {
          const trie = new DigestTrie();
          const items = new Map<string, string>();
          for (const { id, text } of changes) {
            if (text === null) {
              trie.delete(id);
              items.delete(id);
            } else {
              trie.set(id, hashItem(id, text));
              items.set(id, text);
            }
          }
          const places = [...items.keys()].slice(0, 3).map((id) => hashPosition(id) >>> 0);
          const near = places.flatMap((index) =>
            [1, 2, 8].map((length) => index.toString(16).padStart(8, '0').slice(0, length)),
          );
          expectSame(trie, items, ['', ...near, ...ranges]);
        },
      ),
      { seed: 1, numRuns: 40 },
    );
  });

  it('splits and merges leaves at different sizes, and can become empty again', () => {
    const trie = new DigestTrie();
    const items = new Map<string, string>();
    const ids = Array.from({ length: 3000 }, (_, i) => `v${JSON.stringify(`key ${i}`)}`);
    for (const id of ids) {
      trie.set(id, hashItem(id, `[${id.length}]`));
      items.set(id, `[${id.length}]`);
    }
    expectSame(trie, items, ['', '0', '7f', 'abc', '12345678']);
    for (const id of ids.slice(0, 2990)) {
      trie.delete(id);
      items.delete(id);
    }
    expectSame(trie, items, ['', ...DIGITS, '7f']);
    for (const id of ids) trie.delete(id);
    expectSame(trie, new Map(), ['', '0', '12345678']);
  });

  it('does not depend on the order of insertions, or on items that were deleted since', () => {
    const ids = Array.from({ length: 500 }, (_, i) => `l${i}`);
    const build = (order: readonly string[], detour: boolean) => {
      const trie = new DigestTrie();
      if (detour) for (const id of order) trie.set(`x${id}`, hashItem(`x${id}`, 'gone'));
      for (const id of order) trie.set(id, hashItem(id, detour ? 'before' : id));
      for (const id of order) trie.set(id, hashItem(id, id));
      if (detour) for (const id of order) trie.delete(`x${id}`);
      return trie;
    };
    const [there, back] = [build(ids, false), build(ids.toReversed(), true)];
    for (const range of ['', ...DIGITS]) {
      expect(there.digest(range)).toBe(back.digest(range));
      expect(there.digests(range)).toEqual(back.digests(range));
    }
  });

  it('accepts more ids with the same hash than normally fit into a leaf', () => {
    const { range, ids } = collidingIds(6);
    const trie = new DigestTrie();
    const items = new Map<string, string>();
    for (const id of [...ids, 'l"1"', 'l"2"']) {
      trie.set(id, hashItem(id, 'x'));
      items.set(id, 'x');
    }
    expect([ids.length, trie.count(range)]).toEqual([64, 64]);
    expectSame(trie, items, ['', range, range.slice(0, 4)]);
    for (const id of ids.slice(0, 60)) {
      trie.delete(id);
      items.delete(id);
    }
    expectSame(trie, items, ['', range, range.slice(0, 7)]);
  });
});
