import { expect, it } from 'vitest';
import order from '../../examples/order/order.ts';
import { CALM, simulateActors } from '../scenario/simulate.ts';

/**
 * A machine runs from the entry at which the members have declared it. A node that joined did not know the first members.
 * So when it applied the log from its beginning, it refused all events, and ended with other actors than the rest.
 */
it.each([1, 2, 3])('a node that joins and gets the whole log has the same actors (seed %i)', (seed) => {
  const options = { ...CALM, seconds: '6', nemesis: 'membership@0.7', 'checkpoint-entries': '10000' };
  expect(simulateActors(order, seed, options)).toMatchObject({ failure: null, judgement: { valid: true } });
});
