import { drawChart } from 'actorum/charts';
import { check } from 'actorum/testing';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { order } from './order.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('is paid, cancelled and refunded', async () => {
  const actor = (await testNode({ order })).actor<typeof order>('order', 'o-17');
  await actor.send({ type: 'PAY', amount: 5 });
  for await (const snapshot of actor) if (snapshot.matches('paid')) break;
  await expect(actor.send({ type: 'PAY', amount: 5 })).rejects.toThrow('it takes SHIP, CANCEL, not PAY');
  await actor.send({ type: 'CANCEL' });
  for await (const snapshot of actor) if (snapshot.status === 'done') break;
  expect((await actor.getSnapshot())?.value).toBe('refunded');
});

it('has a fresh diagram; "npx vitest run -u examples/order" redraws it', async () => {
  await expect(await drawChart(order, { overview: true })).toMatchFileSnapshot('order.svg');
});
