import { expect, it } from 'vitest';
import { drawOptions } from '../../src/tools/simulator/options.ts';
import { LogRun } from '../../src/tools/simulator/stores/log-run.ts';

/**
 * Found by the simulator. It reported two leaders in term 3.
 *
 * Cause: n2 was the only voter, so it won its election at once. Its disk was stuck, and it crashed before the term was
 * durable. Then n1 won that term. This is safe, because messages and results of a leader wait until its vote is durable.
 * The simulator counted the first election all the same.
 */
it('an election does not count if its winner crashes before the term is durable', () => {
  const { failure, leaderships } = new LogRun(drawOptions(104813805, 'lin-kv')).run();
  expect(failure).toBeNull();
  expect(leaderships.filter(({ term }) => term === 3).map(({ node }) => node)).toEqual(['n2', 'n1']);
});
