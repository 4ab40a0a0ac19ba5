import { connect } from 'actorum/client';
import { startTestNode } from 'actorum/testing';
import { sign } from 'hono/jwt';
import { expect, it, onTestFinished } from 'vitest';
import { fromPromise } from 'xstate';
import { createApp, createAuthorize, signWebhook } from './app.ts';
import { type Actors, type Invoice, subscription } from './subscription.ts';

const ANN = { customer: 'ann', plan: 'basic', timeZone: 'Europe/Berlin' } as const;

/** Starts the application on 15 January 2030, with a map in place of its database. */
async function start() {
  const database = { isDown: false, invoices: new Map<string, Invoice & { written: Date }>() };
  const writeInvoice = fromPromise<void, Invoice>(async ({ input, self }) => {
    if (database.isDown) throw new Error('the database is down');
    database.invoices.set(self.id, { ...input, written: new Date() });
  });
  const node = await startTestNode({
    actors: { subscription: subscription.provide({ actors: { writeInvoice } }) },
    authorize: createAuthorize('session secret'),
    now: '2030-01-15T09:00Z',
    logLevel: 'error',
  });
  onTestFinished(node.stop);
  const app = createApp(node, 'webhook secret');
  const deliver = async (payment: object, secret = 'webhook secret') => {
    const body = JSON.stringify({ subscription: 's-1', ...payment });
    return (await app.request('/webhooks', { method: 'POST', body, headers: signWebhook(body, secret) }))
      .status;
  };
  const signIn = async (user: string) =>
    connect<Actors>('http://localhost/api', {
      token: await sign({ sub: user }, 'session secret'),
      fetch: async (...request) => app.fetch(new Request(...request)),
      deadlineMs: 60_000,
      timeoutMs: 60_000,
    });
  return { node, database, deliver, signIn };
}

it('bills each month of a year once, at midnight in Berlin', async () => {
  const { node, database } = await start();
  await node.create('subscription', 's-1', { input: ANN });
  for (let quarter = 1; quarter <= 4; quarter += 1) {
    await node.advance('91 days');
    await node.restart();
  }
  const written = [...database.invoices.values()].map(({ written }) => written.toISOString().slice(0, 13));
  expect(written).toHaveLength(13);
  // Summer time begins at the end of March.
  expect(written.slice(0, 4)).toEqual(['2030-01-15T09', '2030-01-31T23', '2030-02-28T23', '2030-03-31T22']);
  expect(written.at(-1)).toBe('2030-12-31T23');
});

it('bills the months of an outage afterwards, and none after a cancellation', async () => {
  const { node, database } = await start();
  await node.create('subscription', 's-1', { input: ANN });
  database.isDown = true;
  await node.restart({ outage: '80 days' });
  await node.advance('10 minutes');
  expect(database.invoices.size).toBe(1);
  database.isDown = false;
  await node.advance('1 minute');
  await node.send('subscription', 's-1', { type: 'CANCEL' });
  await node.advance('1 year');
  expect([...database.invoices.values()].map(({ number }) => number)).toEqual([1, 2, 3, 4]);
});

it('applies each signed payment once, also if it comes early or twice', async () => {
  const { node, deliver } = await start();
  const payment = { id: 'evt-1', invoice: 2, cents: 500 };
  expect(await deliver(payment)).toBe(503);
  await node.create('subscription', 's-1', { input: ANN });
  expect(await deliver(payment)).toBe(503);
  await node.advance('17 days');
  expect(await deliver(payment)).toBe(200);
  await node.advance('3 days');
  await node.restart();
  expect(await deliver(payment)).toBe(200);
  expect(await deliver({ ...payment, id: 'evt-2' }, 'a guess')).toBe(401);
  expect((await node.get('subscription', 's-1'))?.context.owedCents).toEqual({ 1: 900, 2: 400 });
});

it('creates a subscription from the webhook of its checkout, if that arrives first', async () => {
  const { node, deliver } = await start();
  const checkout = { id: 'evt-1', invoice: 1, cents: 900, terms: ANN };
  expect([await deliver(checkout), await deliver(checkout)]).toEqual([200, 200]);
  await node.advance('17 days');
  expect((await node.get('subscription', 's-1'))?.context.owedCents).toEqual({ 1: 0, 2: 900 });
});

it('shows users only their own subscriptions', async () => {
  const { signIn } = await start();
  const [ann, ben] = [await signIn('ann'), await signIn('ben')];
  await ann.actor('subscription', 's-1').create({ input: ANN });
  await ben.actor('subscription', 's-2').create({ input: { ...ANN, customer: 'ben' } });
  expect(await ann.actors('subscription', { where: { customer: 'ann' } })).toMatchObject([{ id: 's-1' }]);
  const forbidden = [
    () => ben.actors('subscription', { where: { customer: 'ann' } }),
    () => ben.actor('subscription', 's-1').getSnapshot(),
    () => ben.actor('subscription', 's-1').send({ type: 'CANCEL' }),
    () => ben.actor('subscription', 's-2').send({ type: 'PAID', invoice: 1, cents: 900 }),
    () => ben.actor('subscription', 's-3').create({ input: ANN }),
  ];
  for (const call of forbidden) await expect(call()).rejects.toMatchObject({ status: 403 });
  expect((await ann.actor('subscription', 's-1').send({ type: 'CANCEL' })).value).toBe('cancelled');
});
