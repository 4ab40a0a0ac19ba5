import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { DueQueue } from '../../../src/core/util/due-queue.ts';

// Detects a heap that loses, repeats or reorders items. Items with the same due time must come in the order
// of their arrival.
it('returns each item once, ordered by due time and then by arrival, for any sequence of calls', async () => {
  const step = fc.oneof(fc.nat(9), fc.constant('take' as const));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const queue = new DueQueue<number>();
      let waiting: { dueMs: number; number: number }[] = [];
      steps.forEach((what, number) => {
        if (what !== 'take') {
          queue.add(what, number);
          waiting.push({ dueMs: what, number });
        } else {
          waiting.sort((a, b) => a.dueMs - b.dueMs || a.number - b.number);
          const [first, ...rest] = waiting;
          expect(queue.firstDueMs).toBe(first?.dueMs);
          expect(queue.takeFirst()).toBe(first?.number);
          waiting = rest;
        }
        expect(queue.size).toBe(waiting.length);
      });
    }),
  );
});
