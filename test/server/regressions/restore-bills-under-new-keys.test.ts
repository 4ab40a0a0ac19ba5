import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  enqueueActions,
  fromCallback,
  fromPromise,
  sendTo,
  setup,
} from 'xstate';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { runCommand } from '../../support/command.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';
import { ownNodes } from '../own-nodes.ts';

/**
 * Timers that had fired after a backup fired again after its restore, and billed under other idempotency keys.
 *
 * Cause: keys came from the owner's epoch and its count of steps, which a restore does not bring back.
 */

const PATIENT = { timeout: 60_000, interval: 20 };
const DAY_MS = 24 * 3_600_000;

function createService() {
  const calls: { readonly input: unknown; readonly key: string }[] = [];
  const call = fromPromise<void, unknown>(
    async ({ input, self }) => void calls.push({ input, key: self.id }),
  );
  return { calls, call, keys: () => new Set(calls.map(({ key }) => key)) };
}

it('all work that follows from a stored timer has the same idempotency keys after a restore', async () => {
  const { calls, call, keys } = createService();
  const subscription = setup({ actors: { call } }).createMachine({
    initial: 'waiting',
    states: {
      waiting: { after: { [DAY_MS]: 'billing' } },
      billing: { invoke: { src: 'call', input: new Map([['cents', 5n]]), onDone: 'booking' } },
      booking: { invoke: { src: 'call', onDone: 'resting' } },
      resting: { after: { 1: { actions: sendTo(({ system }) => system.get('mail/m'), { type: 'SEND' }) } } },
    },
  });
  const mail = setup({ actors: { call } }).createMachine({
    invoke: { src: 'call', input: 'created' },
    initial: 'idle',
    states: { idle: { on: { SEND: 'sending' } }, sending: { invoke: { src: 'call', input: 'sent' } } },
  });
  const lost = await ownNodes({ subscription, mail });
  const file = join(lost.directory, 'backup.jsonl');
  await lost.client.actor('subscription', 's').create();
  await runCommand(backupCommand, [lost.urls[0]!, file]);
  const restored = await ownNodes({ subscription, mail });
  await runCommand(restoreCommand, [restored.urls[0]!, file]);
  for (const { client } of [lost, restored]) await client.actor('subscription', 's').fire();
  await expect.poll(() => calls.length, PATIENT).toBe(8);
  expect(keys().size).toBe(4);
});

it('after a restore, only the same work shares an idempotency key', async () => {
  const { calls, call, keys } = createService();
  const payroll = setup({ actors: { call } }).createMachine({
    id: 'payroll',
    context: { payees: [] as string[] },
    on: { SET: { actions: assign({ payees: ({ event }) => event.payees }) } },
    initial: 'waiting',
    states: {
      waiting: {
        after: { [DAY_MS]: { target: 'waiting', reenter: true } },
        exit: enqueueActions(({ context, enqueue }) => {
          for (const input of context.payees) enqueue.spawnChild('call', { input });
        }),
      },
    },
  });
  const owner = new MemoryOwner([payroll]);
  await owner.create('payroll/p');
  const backup = new Map(owner.rows);
  const pay = async (...payees: string[]) => {
    await owner.send('payroll/p', { type: 'SET', payees });
    await owner.advance(DAY_MS);
    return calls
      .slice(-payees.length)
      .sort((a, b) => `${a.input}${a.key}`.localeCompare(`${b.input}${b.key}`));
  };
  const [, bob] = await pay('ann', 'bob', 'bob');
  const nextDay = await pay('bob');
  expect(keys().size).toBe(4);

  for (const [name, row] of backup) owner.rows.set(name, row);
  owner.wallMs -= 2 * DAY_MS;
  await owner.failover();
  expect(await pay('bob', 'eve')).toMatchObject([bob, { input: 'eve' }]);
  expect(await pay('bob')).toEqual(nextDay);
  expect(keys().size).toBe(5);
});

/** Lets two days pass with each list in turn, and restores the new actor before each. */
async function runFromBackup(machine: AnyStateMachine, ...lists: string[][]): Promise<void> {
  const owner = new MemoryOwner([machine]);
  await owner.create('job/j');
  const [backup, { wallMs }] = [new Map(owner.rows), owner];
  for (const list of lists) {
    for (const [name, row] of backup) owner.rows.set(name, row);
    owner.wallMs = wallMs;
    await owner.failover();
    await owner.send('job/j', { type: 'SET', list });
    await owner.advance(DAY_MS);
    await owner.advance(DAY_MS);
  }
}

it('different actor logics that are spawned without a name share no idempotency key', async () => {
  const [charge, refund] = [createService(), createService()];
  const job = setup({ actors: { charge: charge.call, refund: refund.call } }).createMachine({
    id: 'job',
    context: { list: [] as string[] },
    on: { SET: { actions: assign({ list: ({ event }) => event.list }) } },
    after: {
      [DAY_MS]: {
        actions: enqueueActions(({ context, enqueue }) =>
          enqueue.spawnChild(context.list.includes('cancelled') ? refund.call : charge.call, { input: 5 }),
        ),
      },
    },
  });
  await runFromBackup(job, ['cancelled'], []);
  expect(new Set([...charge.keys(), ...refund.keys()]).size).toBe(2);
});

it('the work of a child without an id keeps its idempotency key when its siblings change', async () => {
  const { calls, call, keys } = createService();
  const payment = setup({ actors: { call } }).createMachine({
    context: ({ input }) => ({ payee: input }),
    initial: 'waiting',
    states: {
      waiting: { after: { [DAY_MS]: 'paying' } },
      paying: {
        invoke: { src: 'call', input: ({ context }: { context: { payee?: unknown } }) => context.payee },
      },
    },
  });
  const job = setup({ actors: { payment } }).createMachine({
    id: 'job',
    context: { list: [] as string[] },
    on: { SET: { actions: assign({ list: ({ event }) => event.list }) } },
    after: {
      [DAY_MS]: {
        actions: enqueueActions(({ context, enqueue }) => {
          for (const input of context.list) enqueue.spawnChild('payment', { input });
        }),
      },
    },
  });
  await runFromBackup(job, ['ann', 'bob'], ['bob']);
  expect(calls.map(({ input }) => input)).toEqual(['ann', 'bob', 'bob']);
  expect(keys().size).toBe(2);
});

it('equal events of a callback start different work, also after a failover', async () => {
  const { call, keys } = createService();
  const feed = fromCallback(({ sendBack }) => {
    sendBack({ type: 'TICK' });
    sendBack({ type: 'TICK' });
  });
  const meter = setup({ actors: { call, feed } }).createMachine({
    id: 'meter',
    invoke: { src: 'feed' },
    on: { TICK: { actions: enqueueActions(({ enqueue }) => enqueue.spawnChild('call')) } },
  });
  const owner = new MemoryOwner([meter]);
  await owner.create('meter/m');
  await owner.failover();
  expect(keys().size).toBe(4);
});
