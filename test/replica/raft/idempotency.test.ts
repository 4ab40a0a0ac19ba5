import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { IdempotencyRecords, REQUESTS, SWEPT_CLIENTS } from '../../../src/replica/raft/idempotency.ts';
import { StateItems } from '../../../src/replica/raft/state-items.ts';
import { RaftCluster } from '../../stores/raft/raft-cluster.ts';

const once = (clientId: string) => ({ clientId, number: 0, ackedBelow: 0 });

it('a record lasts at least 60 minutes of the replicated clock, and is gone after 71', () => {
  const items = new StateItems();
  const records = new IdempotencyRecords(items);
  const each = SWEPT_CLIENTS / 4;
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
  expect([...items.scan(REQUESTS)].length).toBeLessThanOrEqual(71 * each);
});

it('no item grows with the long results of a series, and each is repeated alike until the floor passes it', () => {
  const items = new StateItems();
  const records = new IdempotencyRecords(items);
  const numbered = (number: number, ackedBelow = 1) => ({ clientId: 'c-', number, ackedBelow });
  const outcomeOf = (number: number) => {
    const text = `"${number}${'x'.repeat(10_000)}"`;
    return number % 2 === 0
      ? ({ type: 'send_ok', view: '{}', emitted: `[${text}]` } as const)
      : ({ type: 'error', code: 14, text } as const);
  };
  for (let number = 1; number <= 200; number += 1)
    records.record(numbered(number), 7, number, outcomeOf(number));
  records.flush();
  expect(Math.max(...Array.from(items.scan(REQUESTS), (item) => JSON.stringify(item).length))).toBeLessThan(
    30_000,
  );
  for (const number of [1, 2, 199, 200])
    expect(new IdempotencyRecords(items).find(numbered(number))).toEqual({
      index: number,
      outcome: outcomeOf(number),
      hash: 7,
    });
  records.record(numbered(201, 201), 7, 201, { type: 'write_ok' });
  records.flush();
  expect([records.find(numbered(200)), [...items.scan(REQUESTS)].length]).toEqual(['expired', 1]);
});

it('the leader advances that clock once a minute, and a restart does not hasten it', async () => {
  const counter = createMachine({
    context: { n: 0 },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  const cluster = new RaftCluster(() => counter);
  const minute = () => cluster.leader.node?.raftReplica?.state.idempotency.clock.minute;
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
