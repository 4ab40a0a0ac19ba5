import { expect, it } from 'vitest';
import { type Sliced, Slicer } from '../../../src/core/util/sliced.ts';

const SLICE = 80;

function start() {
  const slicer = new Slicer();
  const turns: (() => void)[] = [];
  const steps: number[] = [];
  slicer.pace({ defer: (run) => turns.push(run), nowMs: () => 0 }, SLICE);
  function* work(id: number, cost: number): Sliced<number> {
    for (let i = 0; i < cost; i += 1) {
      steps.push(id);
      yield 1;
    }
    return id;
  }
  return { slicer, turns, steps, work };
}

it('a turn runs about two slices of work, however many tasks wait', async () => {
  const { slicer, turns, steps, work } = start();
  const ids = Array.from({ length: 200 }, (_, id) => id);
  const results = ids.map((id) => slicer.run(work(id, id)));
  while (turns.length > 0) {
    expect(steps.splice(0).length).toBeLessThan(2.2 * SLICE);
    turns.shift()?.();
  }
  expect(await Promise.all(results)).toEqual(ids);
});

it('only three long tasks build their results at a time, and a short one does not wait for them', async () => {
  const { slicer, turns, steps, work } = start();
  for (let id = 0; id < 6; id += 1) void slicer.run(work(id, 10_000));
  steps.length = 0;
  for (let turn = 0; turn < 20; turn += 1) turns.shift()?.();
  expect(new Set(steps)).toEqual(new Set([0, 1, 2]));
  expect(await slicer.run(work(7, 2))).toBe(7);
});

it('a stop fails running and later tasks', async () => {
  const { slicer, work } = start();
  const running = slicer.run(work(0, 10_000));
  slicer.stop(new Error('stopped'));
  await expect(running).rejects.toThrow('stopped');
  await expect(slicer.run(work(1, 1))).rejects.toThrow('stopped');
});

it.each([
  { tasks: 1, cost: 5000 },
  { tasks: 2500, cost: 2 },
])('a turn stays short when each step of $tasks tasks waits 1 ms for the disk', async ({ tasks, cost }) => {
  const { slicer, turns, steps, work } = start();
  slicer.pace({ defer: (run) => turns.push(run), nowMs: () => steps.length });
  const results = Array.from({ length: tasks }, (_, id) => slicer.run(work(id, cost)));
  for (let startMs = 0; turns.length > 0; turns.shift()?.()) {
    expect(steps.length - startMs).toBeLessThan(50);
    startMs = steps.length;
  }
  await Promise.all(results);
  expect(steps).toHaveLength(5000);
});
