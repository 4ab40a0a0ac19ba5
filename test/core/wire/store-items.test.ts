import { describe, expect, it } from 'vitest';
import { isItem } from '../../../src/core/wire/gossip-messages.ts';

const lww = (...entry: unknown[]) => ({ item: ['l"x"', entry] });
const vv = (...slots: unknown[]) => ({ item: ['v"x"', slots] });
const version = (value: unknown, ...vc: unknown[]) => ['a', 1, value, vc];

describe('valid items between nodes', () => {
  it.each([
    lww(0, null),
    lww(0, null, ['a', 1]),
    lww(8.64e12),
    vv(['__proto__', 9007199254740990]),
    vv(version([1], ['a', 1]), ['a/2', 1], ['b', 1]),
  ])('include %j', ({ item }) => {
    expect(isItem(item)).toBe(true);
  });

  it.each([
    { item: null },
    { item: [] },
    { item: ['l', [0, 1]] },
    { item: ['c1', [['a', 1]]] },
    { item: ['l1', null] },
    { item: ['v1', {}] },
    lww(),
    lww('1', 1),
    lww(-1, 1),
    lww(8.64e12 + 1, 1),
    lww(1, Number.POSITIVE_INFINITY),
    lww(1, 1, null),
    lww(1, 1, ['a', 1], 1),
    lww(['a', 1]),
    vv(),
    vv(null),
    vv(0, 1),
    vv([1, 1]),
    vv(['a', 0]),
    vv(['a', 1.5]),
    vv(['a', 9007199254740991]),
    vv(['b', 1], ['a', 1]),
    vv(['a', 1], ['a', 1]),
    vv(['a', 1, 1]),
    vv(['a', 0, 1, [['a', 1]]]),
    vv(version(undefined, ['a', 1])),
    vv(version(1)),
    vv(version(1, ['a', 0])),
    vv(version(1, ['a'])),
    vv(version(1, ['b', 1], ['a', 1])),
    vv(version(1, { a: 1 })),
  ])('do not include %j', ({ item }) => {
    expect(isItem(item)).toBe(false);
  });
});
