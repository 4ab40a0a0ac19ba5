import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { JsonText } from '../../../../machines/util/json-text.ts';
import { StateItems } from '../../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../../src/core/util/sliced.ts';
import { KeyStore } from '../../../../src/server/stores/raft/keys/key-store.ts';
import { ActorTables } from '../../../../src/server/stores/raft/state/actor-tables.ts';
import {
  EXPIRY_PREFIX,
  IdempotencyRecords,
  MAX_SWEPT_CLIENTS,
  REQUESTS_PREFIX,
} from '../../../../src/server/stores/raft/state/idempotency.ts';
import { servedStateOf } from '../../support/served-state.ts';
import { RaftCluster } from './raft-cluster.ts';

const once = (clientId: string) => ({ clientId, number: 0, ackedBelow: 0 });

it('each idempotency record expires after its own retention, and leaves no items', () => {
  const items = new StateItems();
  const records = new IdempotencyRecords(items);
  const long = { type: 'error', code: 14, text: 'x'.repeat(200_000) } as const;
  let index = 0;
  const advance = (minute: number) => {
    // A second leader may send the same minute.
    do runToEnd(records.expireRecords(minute, ++index));
    while (runToEnd(records.isSweeping()) || index % 2 === 0);
  };
  for (let i = 0; i <= 1.1 * MAX_SWEPT_CLIENTS; i += 1)
    records.record(once(`hour ${i}`), { index: ++index, outcome: { type: 'write_ok' }, hash: 0 });
  records.record(
    once('days'),
    { index: ++index, outcome: long, hash: 0 },
    { retentionMs: 3 * 24 * 3_600_000 },
  );
  const write = new KeyStore(new StateItems(), 0).apply({ type: 'write', key: 'a', value: 1 }, 1);
  runToEnd(records.apply(once('put'), '{}', ++index, write));
  const busy = (number: number) => ({ clientId: 'busy-', number, ackedBelow: 1 });
  records.record(busy(1), { index: ++index, outcome: { type: 'write_ok' }, hash: 0 });
  expect([...items.scan(EXPIRY_PREFIX)].length).toBeLessThan(MAX_SWEPT_CLIENTS / 20);
  advance(50);
  records.record(busy(2), { index: ++index, outcome: { type: 'write_ok' }, hash: 0 });
  const keys = [once(`hour ${MAX_SWEPT_CLIENTS}`), busy(1), once('put'), once('days')];
  for (const [position, lastMinute] of [60, 110, 1440, 4320].entries()) {
    const kept = () => keys.filter((key) => records.find(key) !== null);
    advance(lastMinute);
    expect(kept()).toEqual(keys.slice(position));
    advance(lastMinute + 1);
    expect(kept()).toEqual(keys.slice(position + 1));
  }
  expect(Array.from(items.scan(''), ([name]) => name)).toEqual(['minutes']);
});

it.each([{ taken: ['m'] }, { discarded: 'all' }] as const)(
  'an idempotency key does not expire while a duplicate waits in the mailbox, until %j',
  (end) => {
    const items = new StateItems();
    const [records, tables] = [new IdempotencyRecords(items), new ActorTables(items)];
    const keys = ['bill/b\npaid', 'bill/b\npai'].map(once);
    for (const key of keys) records.record(key, { index: 1, outcome: { type: 'write_ok' }, hash: 0 });
    const message = {
      id: 'm',
      from: 'sql/shop',
      to: 'bill/b',
      sentMs: 0,
      event: '{}',
      idempotencyKey: 'paid',
    };
    tables.importRecord({ message, index: 0, place: 0 });
    runToEnd(records.expireRecords(100, 2));
    expect(keys.filter((key) => records.find(key) !== null)).toEqual([keys[0]]);
    expect(runToEnd(records.isSweeping())).toBe(false);
    runToEnd(tables.apply({ name: 'bill/b', timeMs: 0, ...end }, 3));
    runToEnd(records.expireRecords(101, 4));
    expect(Array.from(items.scan(''), ([name]) => name)).toEqual(['minutes']);
  },
);

it("a client's long results are split over bounded items, and each is returned unchanged until it is acknowledged", () => {
  const items = new StateItems();
  const records = new IdempotencyRecords(items);
  const numbered = (number: number, ackedBelow = 1) => ({ clientId: 'c-', number, ackedBelow });
  const outcomeOf = (number: number) => {
    const text = `"${number}${'x'.repeat(10_000)}"`;
    return number % 2 === 0
      ? ({ type: 'send_ok', view: '{}', emitted: `[${text}]` as JsonText } as const)
      : ({ type: 'error', code: 14, text } as const);
  };
  for (let number = 1; number <= 200; number += 1)
    records.record(numbered(number), { index: number, outcome: outcomeOf(number), hash: 7 });
  records.flush();
  expect(
    Math.max(...Array.from(items.scan(REQUESTS_PREFIX), (item) => JSON.stringify(item).length)),
  ).toBeLessThan(30_000);
  for (const number of [1, 2, 199, 200])
    expect(new IdempotencyRecords(items).find(numbered(number))).toEqual({
      index: number,
      outcome: outcomeOf(number),
      hash: 7,
    });
  records.record(numbered(201, 201), { index: 201, outcome: { type: 'write_ok' }, hash: 7 });
  records.flush();
  expect([records.find(numbered(200)), [...items.scan(REQUESTS_PREFIX)].length]).toEqual(['expired', 1]);
});

it('the leader advances the retention clock once a minute, and a restart does not speed it up', async () => {
  const counter = createMachine({
    context: { n: 0 },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  });
  const cluster = new RaftCluster(() => counter);
  const minute = () => servedStateOf(cluster.leader).idempotency.minute;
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

it('a refused event does not use up its idempotency key, but its duplicate at the next leader is refused too', async () => {
  const door = createMachine({
    initial: 'shut',
    states: { shut: { on: { OPEN: 'open' } }, open: { on: { ENTER: 'entered' } }, entered: {} },
  });
  const cluster = new RaftCluster(() => door);
  await cluster.run();
  const { leader } = cluster;
  const follower = cluster.hosts.find((host) => host !== leader);
  const enter = { type: 'send', actor: 't', id: 'a', event: '{"type":"ENTER"}' } as const;
  cluster.loses = ({ type }) => type === 'forward.response';
  const answers = cluster.begin({ ...enter, idempotencyKey: once('k') }, follower);
  await cluster.run(50);
  cluster.begin({ ...enter, event: '{"type":"OPEN"}' });
  await cluster.run(50);
  cluster.begin({ type: 'transfer_leadership', to: follower?.name as string });
  await cluster.run(1000);
  expect([cluster.leader === follower, answers, cluster.stored('a')[0]]).toMatchObject([
    true,
    [{ outcome: { code: ERROR.abort, refusal: { value: 'shut' } } }],
    { value: 'open' },
  ]);
  expect(await cluster.send('a', 'ENTER', once('k'))).toMatchObject({ outcome: { type: 'send_ok' } });
});
