import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import type { Entry } from '../../machines/raft/events.ts';
import { membershipOf } from '../../machines/raft/membership.ts';
import { typesOf } from '../../src/actors/machine-versions.ts';
import { Registers } from '../../src/actors/registers.ts';
import { MachineCluster } from '../actors/machine-cluster.ts';

/**
 * A machine runs from the entry at which the members have declared it. A node that joined did not know the first members.
 * So when it applied the log from its beginning, it refused all events, and ended with other actors than the rest.
 */
it('a node that joins and gets the whole log has the same actors', async () => {
  const machine = createMachine({ initial: 'off', states: { off: { on: { GO: 'on' } }, on: {} } });
  const cluster = new MachineCluster(['n1', 'n2', 'n3'], () => machine);
  await cluster.run(20);
  const log: Entry[] = [];
  cluster.hosts[0]?.node?.applied.subscribe(({ entries }) => log.push(...entries));
  await cluster.run();
  await cluster.send('a', { type: 'GO' });
  const joined = new Registers(undefined, membershipOf([]), typesOf([{ name: 'thing', machine }]));
  joined.apply(1, log);
  expect(joined.actors.stateOf('thing/a')).toMatchObject({ value: 'on' });
});
