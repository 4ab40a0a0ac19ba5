import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { MachineCluster } from '../actors/machine-cluster.ts';

/** A machine ran only after all members had declared it. So two healthy nodes of three served keys, but no actors. */
it('a majority of a new cluster runs its machines, and the last node catches up', async () => {
  const machine = createMachine({ initial: 'off', states: { off: { on: { GO: 'on' } }, on: {} } });
  const cluster = new MachineCluster(['n1', 'n2', 'n3'], () => machine);
  cluster.hosts[2]?.crash();
  await cluster.run();
  expect(await cluster.send('a', { type: 'GO' })).toMatchObject({ value: 'on' });
  cluster.hosts[2]?.start();
  await cluster.run();
  expect(cluster.look('a').map((actor) => actor?.value)).toEqual(['on', 'on', 'on']);
});
