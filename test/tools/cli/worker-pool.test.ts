import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { inOrder } from '../../../src/tools/cli/worker-pool.ts';

test('results come in the order of the tasks, and a task starts only after the result `ahead` places before it', async () =>
  await fc.assert(
    fc.property(
      fc.scheduler(),
      fc.nat(20),
      fc.integer({ min: 1, max: 8 }),
      async (scheduler, tasks, ahead) => {
        const results: number[] = [];
        const start = (index: number) => {
          expect(results.length).toBe(Math.max(0, index - ahead + 1));
          return scheduler.schedule(Promise.resolve(index));
        };
        const collect = async () => {
          for await (const { result } of inOrder(tasks, ahead, start)) results.push(result);
        };
        await scheduler.waitFor(collect());
        expect(results).toEqual(Array.from({ length: tasks }, (_, index) => index));
      },
    ),
  ));

test('the error of a task is thrown after the results of earlier tasks', async () => {
  const slow = () => new Promise((resolve) => setImmediate(resolve, 'first'));
  const results = inOrder(3, 3, (index) =>
    index === 0 ? slow() : Promise.reject(new Error(`task ${index}`)),
  );
  expect((await results.next()).value).toEqual({ index: 0, result: 'first' });
  await expect(results.next()).rejects.toThrow('task 1');
});
