import { expect, it } from 'vitest';
import { isInRange, type KeyRange } from '../../../../../machines/register/values.ts';
import { Prng } from '../../../../../src/core/util/prng.ts';
import { RangeIndex } from '../../../../../src/server/stores/raft/keys/range-index.ts';

it('the range index finds exactly the ranges that contain a key, while ranges are added and removed (seed 1)', () => {
  const prng = new Prng(1);
  const drawKey = () => `${prng.below(30)}`;
  const index = new RangeIndex<{ id: number; range: KeyRange }>();
  const items = Array.from({ length: 60 }, (_, id) => ({
    id,
    range: { from: drawKey(), to: prng.chance(0.1) ? null : drawKey() },
    isIndexed: false,
  }));
  for (let step = 0; step < 1000; step += 1) {
    const item = prng.pick(items);
    item.isIndexed = prng.chance(0.5);
    if (item.isIndexed) index.add(item);
    else index.delete(item);
    const key = drawKey();
    expect(index.find(key).sort((a, b) => a.id - b.id)).toEqual(
      items.filter(({ isIndexed, range }) => isIndexed && isInRange(range, key)),
    );
  }
});
