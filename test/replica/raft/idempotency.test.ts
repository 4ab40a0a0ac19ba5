import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { IdempotencyRecords, ONCE, SWEPT_SERIES } from '../../../src/replica/raft/idempotency.ts';
import { StateItems } from '../../../src/replica/raft/state-items.ts';
import { RaftCluster } from '../../actors/raft-cluster.ts';

const once = (series: string) => ({ series, number: 0, floor: 0 });

it('a record lasts at least 60 minutes of the replicated clock, and is gone after 71', () => {
  const items = new StateItems();
  const records = new IdempotencyRecords(items);
  const each = SWEPT_SERIES / 4;
  let index = 0;
  for (let minute = 1; minute <= 90; minute += 1) {
    for (let i = 0; i < each; i += 1)
      records.record(once(`${i} ${minute}`), 0, ++index, { type: 'write_ok' });
    // A second leader may send the same minute.
    do records.forget(minute, ++index);
    while (records.clock.isSweeping || index % 2 === 0);
    const has = (age: number) => records.find(once(`7 ${minute - age}`)) !== null;
    expect([records.clock.minute, has(Math.min(59, minute - 1)), has(71)]).toEqual([minute, true, false]);
  }
  records.flush();
  expect([...items.scan(ONCE)].length).toBeLessThanOrEqual(71 * each);
});

it('the leader advances that clock once a minute, and a restart does not hasten it', async () => {
  const counter = createMachine({
    context: { n: 0 },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  const cluster = new RaftCluster(() => counter);
  const minute = () => cluster.leader.node?.raftReplica?.registers.idempotency.clock.minute;
  await cluster.run();
  await cluster.send('a', 'ADD', once('k'));
  await cluster.send('b', 'ADD', once('k'));
  await cluster.run(75_000);
  expect(minute()).toBe(1);
  await cluster.restart();
  await cluster.run(50_000);
  expect(minute()).toBe(1);
  await cluster.run(25_000);
  expect(minute()).toBe(2);
  await cluster.send('a', 'ADD', once('k'));
  expect([cluster.stored('a')[0], cluster.stored('b')[0]]).toMatchObject([
    { context: { n: 1 } },
    { context: { n: 1 } },
  ]);
});
