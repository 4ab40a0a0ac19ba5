import { symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { actorsCommand } from '../../src/server/cli/actors.ts';
import { runCommand } from '../support/command.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { type OwnNodes, ownNodes } from './own-nodes.ts';

/** Deploys under running work. test/server/stores/postgres/conformance.test.ts runs this file on PostgreSQL, too. */

ignoreStalls();

const PATIENT = { timeout: 60_000 };
const DAY = 86_400_000;

function checkUpgrade({ urls, directory }: Pick<OwnNodes, 'urls' | 'directory'>, machines: string) {
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
  writeFileSync(join(directory, 'next.mjs'), `import { createMachine } from 'xstate';\n${machines}`);
  return runCommand(actorsCommand, ['check-upgrade', 'next.mjs', '--via', urls[0]!], directory);
}

it('a deploy reassigns no timer or invocation to another transition, and check-upgrade reports what it drops', async () => {
  const calls: string[] = [];
  const service = (name: string, isAnswering: boolean) =>
    fromPromise(({ input, self }) => {
      calls.push(`${name}(${input}) ${self.id}`);
      return isAnswering ? Promise.resolve() : new Promise(() => {});
    });
  const charge = (isAnswering: boolean) => ({
    src: service('charge', isAnswering),
    input: 'card',
    onDone: 'end',
  });
  const machineOf = (open: object) => createMachine({ initial: 'open', states: { open, end: {} } });
  const remind = { actions: () => void calls.push('remind') };
  const { client, urls, directory, restart } = await ownNodes({
    order: machineOf({ after: { [DAY]: remind, [7 * DAY]: 'end' } }),
    offer: machineOf({ after: { [3 * DAY]: 'end' } }),
    payment: machineOf({ invoke: [charge(false)] }),
  });
  const [order, offer, payment] = [
    client.actor('order', 'a'),
    client.actor('offer', 'a'),
    client.actor('payment', 'a'),
  ];
  for (const actor of [order, offer, payment]) await actor.create();
  await expect.poll(() => calls, PATIENT).toHaveLength(1);
  const [, deadline] = (await order.getSnapshot())?.timers ?? [];

  const { status, stdout } = await checkUpgrade(
    { urls, directory },
    `const machineOf = (open) => createMachine({ initial: 'open', states: { open, end: {}, late: {} } });
    export const order = machineOf({ after: { ${14 * DAY}: 'end' } });
    export const offer = machineOf({ after: { ${3 * DAY}: 'late' } });
    export const payment = machineOf({});`,
  );
  expect(status).toBe(1);
  expect(stdout).toMatch(/^offer, 1 actor: it is unclear whether .* \(to end\) has become .* \(to late\)/m);
  expect(stdout).toMatch(/^payment, 1 actor: the code no longer has its running invocation/m);
  expect(stdout).toMatch(/^order, 1 actor: its timer "xstate.after.86400000.*" would be dropped\n {2}a\n/m);

  await restart({
    order: machineOf({ after: { [14 * DAY]: 'end' } }),
    offer: machineOf({ after: { [2 * DAY]: remind, [4 * DAY]: 'end' } }),
    payment: machineOf({ invoke: [{ src: service('audit', true), input: 'entry' }, charge(true)] }),
  });
  expect((await order.getSnapshot())?.timers).toEqual([
    { ...deadline, event: expect.stringContaining(`${14 * DAY}`) },
  ]);
  expect((await offer.fire()).value).toBe('end');
  await expect.poll(async () => (await payment.getSnapshot())?.value, PATIENT).toBe('end');
  expect(calls).toEqual([calls[0], calls[0]]);
});

it('idle actors start the work that their migration adds, and "actors migrate" stores the others', async () => {
  const keys = new Set<string>();
  const { client, urls, restart } = await ownNodes({
    order: createMachine({
      version: '1',
      initial: 'new',
      states: { new: { on: { APPROVE: 'approved', END: 'end' } }, approved: {}, end: { type: 'final' } },
    }),
  });
  const order = (id: string) => client.actor('order', id);
  await Promise.all(Array.from({ length: 60 }, (_, id) => order(`o${id}`).send({ type: 'APPROVE' })));
  await order('idle').create();
  await order('done').send({ type: 'END' });
  await order('paused').send({ type: 'APPROVE' });
  await order('paused').pause();
  const src = fromPromise(async ({ self }) => void keys.add(self.id));
  const migrate = (old: { value: string }) => ({
    ...old,
    value: old.value === 'approved' ? 'charging' : old.value,
  });
  await restart({
    order: createMachine({
      version: '2',
      meta: { migrate },
      initial: 'new',
      states: { new: {}, charging: { invoke: { src, onDone: 'paid' } }, paid: {}, end: { type: 'final' } },
    }),
  });
  const count = async (filter: object) => (await client.actors('order', filter).count()).count;
  await expect.poll(() => count({ state: 'paid' }), PATIENT).toBe(60);
  expect([keys.size, await count({ version: '1' })]).toEqual([60, 3]);

  const run = () => runCommand(actorsCommand, ['migrate', '--via', urls[0]!]);
  expect(await run()).toMatchObject({ status: 0, stdout: 'migrated 3 actors; 60 needed no migration\n' });
  expect((await run()).stdout).toBe('migrated 0 actors; 63 needed no migration\n');
  expect(await order('done').getSnapshot()).toMatchObject({ status: 'done', version: '2' });
  expect(await order('paused').getSnapshot()).toMatchObject({ status: 'paused', value: 'charging' });
  expect(keys.size).toBe(60);
  await order('paused').resume();
  await expect.poll(() => keys.size, PATIENT).toBe(61);
});

it('check-upgrade finds the pending events that earlier code does not know', async () => {
  const toAccount = (type: string) => sendTo(({ system }) => system.get('account/a'), { type });
  const clerk = createMachine({ id: 'clerk', on: { AUDIT: {} } });
  const { client, urls, directory, ask } = await ownNodes({
    payment: createMachine({
      on: {
        PAY: { actions: [toAccount('CREDIT'), toAccount('CREDIT'), toAccount('NOTE')] },
        MEET: { actions: assign({ clerk: ({ event }) => event.clerk }) },
        AUDIT: { actions: sendTo(({ context }) => context.clerk, { type: 'AUDIT' }) },
      },
    }),
    account: createMachine({
      invoke: { id: 'clerk', src: clerk },
      on: {
        CREDIT: {},
        NOTE: {},
        INTRODUCE: {
          actions: sendTo(
            ({ system }) => system.get('payment/p'),
            ({ self }) => ({ type: 'MEET', clerk: self.getSnapshot().children.clerk }),
          ),
        },
      },
    }),
  });
  const [payment, account] = [client.actor('payment', 'p'), client.actor('account', 'a')];
  await account.send({ type: 'INTRODUCE' });
  await expect.poll(async () => (await payment.getSnapshot())?.context.clerk, PATIENT).toBeDefined();
  await account.pause();
  for (const type of ['PAY', 'AUDIT']) await payment.send({ type });
  const first = (await ask('GET', '/outbox?limit=3')).body;
  const second = (await ask('GET', `/outbox?after=${encodeURIComponent(first.next)}`)).body;
  expect([first.items.length, second.items.length, second.next]).toEqual([3, 1, null]);

  const { status, stdout } = await checkUpgrade(
    { urls, directory },
    `export const payment = createMachine({});
    export const account = createMachine({
      id: 'account', invoke: { id: 'clerk', src: createMachine({ id: 'clerk' }) }, on: { NOTE: {} },
    });`,
  );
  expect([status, ...stdout.split('\n')]).toEqual([
    1,
    'account, 2 pending events: the machine account does not know CREDIT',
    '  a',
    'account, 1 pending event: the machine clerk does not know AUDIT',
    '  a',
    'next.mjs is compatible with all stored actors: 2 checked. It would leave 3 dead letters. Nothing was changed.',
    '',
  ]);
});
