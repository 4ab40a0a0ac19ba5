import { expect, it } from 'vitest';
import { startActorum } from '../../bench/core/actorum.ts';

it('bench:core commits on all three nodes what it proposes', () => {
  const cluster = startActorum();
  cluster.commit(1, 1);
  cluster.commit(64, 2);
  expect(cluster.applied()).toEqual([65, 65, 65]);
});
