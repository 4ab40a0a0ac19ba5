import { expect, it } from 'vitest';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import { estimateSize, StateItems } from '../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';

/**
 * With keys of 8 KiB, a node needed a heap of about half the size of its data, and loaded as much at each start.
 *
 * Cause: the index in memory had the whole first key of each page, and a page has only a few such keys.
 */

it('the index of pages holds only what distinguishes long keys', () => {
  const items = new StateItems();
  const keys = new KeyStore(items, 0);
  const names = Array.from({ length: 200 }, (_, i) => `${(i * 37) % 200}`.padEnd(8000, '.'));
  for (const [i, key] of names.entries()) runToEnd(keys.apply({ type: 'write', key, value: 1 }, i + 1));
  keys.flush();
  expect(estimateSize([...items.scan('page-index/')])).toBeLessThan(2000);
  runToEnd(keys.load(items))();
  expect([...keys.scan(rangeOfPrefix(''))].map(({ key }) => key)).toEqual(names.toSorted());
});
