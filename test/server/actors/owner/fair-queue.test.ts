import { expect, it } from 'vitest';
import { FairQueue } from '../../../../src/server/actors/owner/fair-queue.ts';

it('does not let a request wait behind a broadcast for the slow step of another caller', () => {
  const queue = new FairQueue<string>();
  queue.add('report', ['send', 'report', 'job']);
  for (const id of [1, 2, 3]) queue.add(`news ${id}`, ['message', 'list']);
  queue.serve('report', ['send', 'report', 'job'], 900);
  queue.add('webhook', ['send', 'order', '']);
  queue.serve('news 1', ['message', 'list'], 0.1);
  expect([...queue.peek(1).keys()]).toEqual(['webhook']);
});
