// A request to remove a node arrived five seconds late, after the final reads. The simulator still required the removed
// node to apply all entries, and reported a failure of a correct cluster.
import { expect, it } from 'vitest';
import { drawOptions } from '../../src/sim/options.ts';
import { simulate } from '../../src/sim/simulation.ts';

it('a node that is removed during the recovery need not apply later entries', () => {
  const { failure, stats } = simulate(drawOptions(6211, 'kafka'));
  expect(failure).toBeNull();
  // The first one, and two for each removal.
  expect(stats.memberships).toBe(5);
});
