/**
 * Idempotency records had filled a disk, and nothing removed them for a week.
 *
 * Cause: a record kept the retention under which it was written, and on Raft also the response of a deleted actor.
 */
import { expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine } from 'xstate';
import { readRetention } from '../../../src/server/stores/raft/state/idempotency-trims.ts';
import { hasPostgres } from '../../support/postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { workers } from '../stores/postgres/workers.ts';

ignoreStalls();

const counter = (id: string, idempotencyRetention = '7 days') =>
  createMachine({
    id,
    meta: { idempotencyRetention },
    context: { count: 0, secret: `secret of ${id}` },
    on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  });

async function startRaft() {
  const machines: AnyStateMachine[] = [counter('bill'), counter('bills')];
  const cluster = await EmbeddedCluster.plan(['n1'], machines);
  const deploy = async (retention: string) => {
    await cluster.stop('n1');
    machines[0] = counter('bill', retention);
    await cluster.run('n1');
    await cluster.ready('n1');
  };
  await deploy('7 days');
  const add = async (type: string, key: string) => {
    const { body } = await cluster.ask(
      'n1',
      'POST',
      `/actors/${type}/a`,
      { type: 'ADD' },
      { 'idempotency-key': key },
    );
    return body.context?.count;
  };
  const state = () => cluster.node('n1').replica.stateMachine;
  const awaitRetention = (expected: unknown) =>
    expect.poll(() => readRetention(state().items, 'bill/')?.[1]).toEqual(expected);
  const skipMinutes = (minutes: number) =>
    cluster.node('n1').request({ type: 'expire_keys', minute: state().idempotency.minute + minutes }, 0);
  return { cluster, deploy, add, state, awaitRetention, skipMinutes };
}

it('on Raft, a shorter retention ends the earlier keys of its type, counted from the deploy', async () => {
  const { deploy, add, awaitRetention, skipMinutes } = await startRaft();
  expect([await add('bill', 'old'), await add('bills', 'old')]).toEqual([1, 1]);
  await deploy('1 hour');
  await awaitRetention([60, expect.any(Number)]);
  await skipMinutes(50);
  expect([await add('bill', 'old'), await add('bill', 'new')]).toEqual([1, 2]);
  await deploy('1 hour');
  await skipMinutes(11);
  await awaitRetention([60, null]);
  expect([await add('bill', 'new'), await add('bills', 'old'), await add('bill', 'old')]).toEqual([2, 1, 3]);
});

it('on Raft, a retention that is taken back in time ends no key', async () => {
  const { cluster, deploy, add, awaitRetention, skipMinutes } = await startRaft();
  await add('bill', 'old');
  await deploy('1 hour');
  await awaitRetention([60, expect.any(Number)]);
  await deploy('7 days');
  await awaitRetention([7 * 1440, expect.any(Number)]);
  await skipMinutes(1440);
  await cluster.ask('n1', 'POST', '/compact', {});
  expect(await add('bill', 'old')).toBe(1);
});

it('on Raft, a compaction erases the responses of a deleted actor, and keeps its keys', async () => {
  const { cluster, add, state } = await startRaft();
  for (const type of ['bill', 'bills']) await add(type, 'old');
  await cluster.ask('n1', 'DELETE', '/actors/bill/a');
  await cluster.ask('n1', 'POST', '/compact', {});
  expect(JSON.stringify([...state().items.scan('once/')]).match(/secret of \w+/g)).toEqual([
    'secret of bills',
  ]);
  await add('bill', 'old');
  expect((await cluster.ask('n1', 'GET', '/actors/bill/a')).status).toBe(404);
});

it.skipIf(!hasPostgres)(
  'on PostgreSQL, a shorter retention limits the earlier keys of its type',
  async () => {
    const { client, restart, sql } = await workers(1, { bill: counter('bill'), bills: counter('bills') });
    for (const type of ['bill', 'bills'])
      for (const id of ['a', 'long'.repeat(250)])
        await client.actor(type, id).send({ type: 'ADD' }, { idempotencyKey: 'old' });
    // These make the walk take several parts, and end one of them within equal expiries.
    await sql(`insert into $schema.requests (key, number, index, hash, outcome, expires_at)
    select 'bill/b' || E'\\n' || n, 0, 1, 0, '2 []', now() + interval '8 days' + n / 7 * interval '1 us' from generate_series(1, 4500) n`);
    await restart({ bill: counter('bill', '1 hour'), bills: counter('bills') });
    const listHours = () =>
      sql(`select split_part(coalesce(series, key), '/', 1) as type, count(*)::int,
      ceil(extract(epoch from max(expires_at) - now()) / 3600)::int as hours from $schema.requests
      where number = 0 group by 1 order by 1`);
    await expect.poll(listHours).toEqual([
      { type: 'bill', count: 4502, hours: 1 },
      { type: 'bills', count: 2, hours: 168 },
    ]);
  },
);
