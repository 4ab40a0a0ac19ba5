import { check, startTestNode } from 'actorum/testing';
import { expect, it } from 'vitest';
import scenario, { limiter } from './rate-limiter.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('lets five of twenty requests through', async () => {
  const node = await startTestNode({ actors: { limiter } });
  const take = () => node.send('limiter', 'ann', { type: 'TAKE', cost: 1 });
  const answers = await Promise.allSettled(Array.from({ length: 20 }, take));
  expect(answers.filter(({ status }) => status === 'fulfilled')).toHaveLength(5);
  await node.stop();
});
