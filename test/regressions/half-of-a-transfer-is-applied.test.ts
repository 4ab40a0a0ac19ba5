import { expect, it } from 'vitest';
import { assign, createMachine, sendTo } from 'xstate';
import { MachineCluster } from '../actors/machine-cluster.ts';

/** When the receiver of an event from another actor threw an error, the sender changed alone, and no error was reported. */
it.each([
  ['CREDIT', 'thing b fails on CREDIT'],
  ['GROW', 'longer than 2000000 characters'],
  ['DEBIT', 'more than 1000 events'],
])('an event is refused as a whole if %s fails at its receiver', async (next, text) => {
  const machine = createMachine({
    context: { balance: 5 },
    on: {
      DEBIT: {
        actions: [assign({ balance: 0 }), sendTo(({ system }) => system.get('thing/b'), { type: next })],
      },
      GROW: { actions: assign({ balance: () => 'x'.repeat(3e6) as never }) },
      CREDIT: { actions: assign({ balance: ({ event }) => event.money.amount }) },
    },
  });
  const cluster = new MachineCluster(['n1'], () => machine);
  await cluster.run();
  expect(await cluster.send('a', { type: 'DEBIT' })).toMatchObject({
    code: 14,
    text: expect.stringContaining(text),
  });
  expect([...cluster.look('a'), ...cluster.look('b')]).toEqual([null, null]);
});
