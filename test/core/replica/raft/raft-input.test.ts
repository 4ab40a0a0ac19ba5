import { expect, it } from 'vitest';
import { createRaftInput, hasEarlierIncarnation } from '../../../../src/core/replica/raft/incarnation.ts';

const fresh = {
  term: 3,
  votedFor: 'n2',
  base: { index: 0, term: 0 },
  entries: [],
  checkpoint: null,
  incoming: null,
};

it('a node with a term on its disk has an earlier incarnation, which may have responded to clients', () => {
  expect(hasEarlierIncarnation(undefined)).toBe(false);
  expect(hasEarlierIncarnation({ ...fresh, term: 0, votedFor: null })).toBe(false);
  expect(hasEarlierIncarnation(fresh)).toBe(true);
});

it('nodes with the same seed have different timeouts', () => {
  const seeds = ['n1', 'n2', 'n3'].map((id) => createRaftInput(id, ['n1', 'n2', 'n3'], { seed: 1 }).seed);
  expect(new Set(seeds).size).toBe(3);
});
