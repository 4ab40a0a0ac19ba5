import { check } from 'actorum/check';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { list } from './todo.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('keeps the items that two people add at once', async () => {
  const cluster = await testNode({ list });
  const open = () => cluster.actor<typeof list>('list', 'ours');
  await Promise.all(['milk', 'bread'].map((text) => open().send({ type: 'ADD', text })));
  expect((await open().getSnapshot())?.context.items.map(({ text }) => text).sort()).toEqual([
    'bread',
    'milk',
  ]);
});
