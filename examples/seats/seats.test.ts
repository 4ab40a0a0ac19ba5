import { check } from 'actorum/check';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { booking, seat } from './seats.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('gives a seat to one of twenty bookings, and frees the other seats', async () => {
  const cluster = await testNode({ booking, seat });
  const answers = await Promise.all(
    Array.from({ length: 20 }, (_, i) =>
      cluster.actor<typeof booking>('booking', `b${i}`).send({ type: 'HOLD', seats: [`B${i}`, 'A1'] }),
    ),
  );
  const held = answers.filter((answer) => answer.matches('held'));
  expect(held).toHaveLength(1);
  const taken: string[] = [];
  for await (const { id } of cluster.actors('seat', { state: 'taken' })) taken.push(id);
  expect(taken).toEqual(held[0]?.context.seats.toSorted());
});
