import { check } from 'actorum/testing';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { limiter } from './rate-limiter.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('lets five of twenty requests through', async () => {
  const cluster = await testNode({ limiter: limiter.provide({ delays: { refillTime: 600_000 } }) });
  const take = () => cluster.actor<typeof limiter>('limiter', 'ann').send({ type: 'TAKE', cost: 1 });
  const answers = await Promise.allSettled(Array.from({ length: 20 }, take));
  expect(answers.filter(({ status }) => status === 'fulfilled')).toHaveLength(5);
});
