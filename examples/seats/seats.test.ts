import { check } from 'actorum/testing';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { booking, seat } from './seats.ts';

// This check takes seconds, so only `npm run soak` runs it.
it.runIf(process.env.MORE)('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('gives a seat to one of twenty bookings, and frees the other seats', async () => {
  const cluster = await testNode({ booking, seat });
  const results = await Promise.all(
    Array.from({ length: 20 }, async (_, i) => {
      const actor = cluster.actor<typeof booking>('booking', `b${i}`);
      await actor.send({ type: 'HOLD', seats: [`B${i}`, 'A1'] });
      // The seats answer a moment later.
      for await (const snapshot of actor) if (!snapshot.matches('asking')) return snapshot;
    }),
  );
  const held = results.filter((result) => result?.matches('held'));
  expect(held).toHaveLength(1);
  const taken = async () => {
    const ids: string[] = [];
    for await (const { id } of cluster.actors('seat', { state: 'taken' })) ids.push(id);
    return ids;
  };
  await expect.poll(taken, { timeout: 60_000 }).toEqual(held[0]?.context.seats.toSorted());
});
