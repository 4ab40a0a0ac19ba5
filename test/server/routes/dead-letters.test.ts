import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type AnyEventObject, assign, createMachine, enqueueActions } from 'xstate';
import { actorsCommand } from '../../../src/server/cli/actors.ts';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { runCommand } from '../../support/command.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 100 };

/** PAY credits `count` payments to the account `to`, with an event of the type `as`. */
const bank = (...credits: string[]) => ({
  account: createMachine({
    context: { credited: [] as number[] },
    on: {
      PAY: {
        actions: enqueueActions(({ enqueue, system, event }) => {
          const { to, as, count, first = 0 } = event as AnyEventObject;
          for (let n = first; n < first + count; n += 1)
            enqueue.sendTo(system.get(`account/${to}`), { type: as, n, at: new Date(0) } as AnyEventObject);
        }),
      },
      CLOSE: { guard: () => false },
      ...Object.fromEntries(
        credits.map((type) => [
          type,
          { actions: assign({ credited: ({ context, event }) => [...context.credited, event.n] }) },
        ]),
      ),
    },
  }),
});
const [BEFORE, AFTER] = [bank('CREDIT'), bank('CREDIT', 'REFUND')];
const SILENT = { logLevel: 'silent' } as const;
const pay = (to: string, as: string, count: number, first = 0) => ({ type: 'PAY', to, as, count, first });

it('events that rolled-back code does not know are shown, backed up, and delivered once after the next deploy', async () => {
  // More than one window of the outbox.
  const COUNT = 300;
  const { ask, client, restart, urls, directory } = await ownNodes(AFTER, 1, SILENT);
  await ask('PUT', '/actors/account/shop', {});
  await ask('POST', '/actors/account/shop/pause', {});
  expect(await ask('POST', '/actors/account/buyer', pay('shop', 'REFUND', COUNT))).toMatchObject({
    status: 200,
  });
  await client.actor('account', 'buyer').send(pay('shop', 'CREDIT', 1, -1));
  await restart(BEFORE);
  await client.actor('account', 'shop').resume();
  const shop = async () => (await ask('GET', '/actors/account/shop')).body;
  await expect.poll(shop, PATIENT).toMatchObject({ context: { credited: [-1] }, deadLetterCount: COUNT });
  const numbers = Array.from({ length: COUNT }, (_, n) => n);
  const at = new Date(0).toJSON();
  expect((await shop()).deadLetters).toEqual(
    numbers.map((n) => ({ from: 'account/buyer', event: { type: 'REFUND', n, at } })),
  );
  // A new owner counts them, and they still block nothing.
  await restart(BEFORE);
  await client.actor('account', 'buyer').send(pay('shop', 'CREDIT', 1, -2));
  await expect.poll(shop, PATIENT).toMatchObject({ context: { credited: [-1, -2] } });
  await expect
    .poll(
      async () => (await fetch(`${urls[0]}/metrics`, { headers: { connection: 'close' } })).text(),
      PATIENT,
    )
    .toMatch(new RegExp(`^actorum_outbox_events 0$.*^actorum_dead_letters ${COUNT}$`, 'ms'));

  const file = join(directory, 'backup.jsonl');
  await runCommand(backupCommand, [urls[0]!, file]);
  const copy = await ownNodes(BEFORE, 1, SILENT);
  await runCommand(restoreCommand, [copy.urls[0]!, file]);
  const copied = async () => (await copy.ask('GET', '/actors/account/shop')).body;
  await expect.poll(copied, PATIENT).toMatchObject({ deadLetterCount: COUNT });
  // An embedded node that stops while it offers the dead letters leaves their steps under suspicion, and its successor
  // then commits an attempt before each of them. This event arrives once all have been offered.
  await copy.client.actor('account', 'buyer').send(pay('shop', 'CREDIT', 1, -3));
  await expect.poll(copied, PATIENT).toMatchObject({ context: { credited: [-1, -2, -3] } });
  await copy.restart(AFTER);
  await expect.poll(async () => (await copied()).context.credited, PATIENT).toEqual([-1, -2, -3, ...numbers]);
  expect(await copied()).not.toHaveProperty('deadLetters');
});

it('an operator can list and discard dead letters, and the history has the events that the state has ignored', async () => {
  const { ask, client, urls } = await ownNodes(BEFORE, 1, SILENT);
  const actors = (...words: string[]) => runCommand(actorsCommand, [...words, '--via', urls[0]!]);
  const read = (id: string) => ask('GET', `/actors/account/${id}`);
  for (const event of [pay('a', 'CLOSE', 1), pay('a', 'REFUND', 2), pay('a/b', 'REFUND', 1)])
    await ask('POST', '/actors/account/buyer', event);
  await expect
    .poll(() => Promise.all([read('a'), read('a/b')]), PATIENT)
    .toMatchObject([
      { status: 200, body: { deadLetterCount: 2 } },
      { status: 404, body: { deadLetterCount: 1 } },
    ]);
  expect((await actors('show', 'account', 'a')).stdout).toMatch(
    /dead letters +REFUND from account\/buyer.*CLOSE .*from account\/buyer \(ignored\)/s,
  );
  await actors('discard', 'account', 'a');
  expect([(await read('a')).body.deadLetters, (await read('a/b')).body.deadLetterCount]).toEqual([
    undefined,
    1,
  ]);
  expect(await client.actor('account', 'a').history()).toMatchObject([
    { cause: 'message', ignored: true, event: { type: 'CLOSE' } },
    { cause: 'discard', ignored: false },
  ]);
  await client.actor('account', 'a/b').discard();
  expect((await read('a/b')).body).not.toHaveProperty('deadLetters');
});

it('an operator can list and discard the dead letters for a type that the code lacks', async () => {
  const entry = enqueueActions(({ enqueue, system }) =>
    enqueue.sendTo(system.get('audit/a'), { type: 'NOTE' }),
  );
  const sender = createMachine({ entry });
  const { ask, restart } = await ownNodes({ sender, audit: createMachine({}) }, 1, SILENT);
  const read = () => ask('GET', '/actors/audit/a');
  await ask('PUT', '/actors/sender/a', {});
  await restart({ sender });
  const deadLetters = [{ from: 'sender/a', event: { type: 'NOTE' } }];
  await expect.poll(read, PATIENT).toMatchObject({ status: 404, body: { deadLetters } });
  expect((await ask('POST', '/actors/audit/b/discard', {})).status).toBe(404);
  expect((await ask('POST', '/actors/audit/a/discard', {})).status).toBe(200);
  expect((await read()).body).not.toHaveProperty('deadLetters');
});
