/**
 * A timer passed the first event with a late date, and all events behind it. So one sender with a fast clock made it
 * overtake the events of others. The simulator's receivers take their events at once, before any date matters.
 */
import { expect, it, onTestFinished, vi } from 'vitest';
import { type AnyStateMachine, assign, createMachine, enqueueActions } from 'xstate';
import { hasPostgres } from '../../support/postgres.ts';
import { PATIENT, warmWorker } from '../stores/postgres/workers.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/** More than the owner loads at a time. */
const NOTES = 300;
const AHEAD_MS = 4000;

const tell = (type: string, count = 1) => ({
  actions: enqueueActions(({ enqueue, system }) => {
    for (let sent = 0; sent < count; sent += 1) enqueue.sendTo(system.get('t/order'), { type });
  }),
});
const note = { actions: assign({ seen: ({ context, event }) => [...context.seen, event.type] }) };
const machine: AnyStateMachine = createMachine({
  context: { seen: [] },
  on: {
    WRITE_NOTES: tell('NOTE', NOTES),
    PAY: tell('PAID'),
    COMPLAIN: tell('LATE'),
    ARM: { actions: enqueueActions(({ enqueue }) => enqueue.raise({ type: 'DEADLINE' }, { delay: 6500 })) },
    NOTE: {},
    PAID: note,
    LATE: note,
    DEADLINE: note,
  },
} as never);

it('a leader with a fast clock does not let a timer overtake the events of the next one', async () => {
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  const fast = cluster.leader;
  await cluster.send('order', 'ARM');
  cluster.begin({ type: 'pause', actor: 't', id: 'order' });
  await cluster.run(2000);
  fast.clockOffsetMs = AHEAD_MS;
  await cluster.send('clerk', 'WRITE_NOTES');
  fast.handOver();
  await cluster.run(1000);
  expect(fast.leads).toBe(false);
  await cluster.send('bank', 'PAY');
  fast.clockOffsetMs = 0;
  await cluster.run(600);
  await cluster.send('customer', 'COMPLAIN');
  await cluster.restart();
  cluster.begin({ type: 'resume', actor: 't', id: 'order' });
  await cluster.run(1000);
  expect(cluster.stored('order')[0]).toMatchObject({ context: { seen: ['PAID', 'DEADLINE', 'LATE'] } });
});

it.runIf(hasPostgres)('nor does a worker with a fast clock', async () => {
  const { client, sql } = await warmWorker({
    t: createMachine({ ...machine.config, meta: { creation: 'explicit' } }),
  });
  const [clerk, order] = [client.actor('t', 'clerk'), client.actor('t', 'order')];
  await clerk.create();
  const { snapshot = {} } = (await clerk.export()) ?? {};
  const { now } = Date;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + AHEAD_MS);
  onTestFinished(() => clock.mockRestore());
  await clerk.send({ type: 'WRITE_NOTES' });
  await sql(`select $schema.send('t', 'order', '{"type": "PAID"}')`);
  await order.create({ snapshot, timers: [{ event: 'DEADLINE', due: now() + 1 }] });
  await expect
    .poll(async () => (await order.getSnapshot())?.context.seen, PATIENT)
    .toEqual(['PAID', 'DEADLINE']);
});
