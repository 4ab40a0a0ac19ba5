import { PassThrough } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { yieldToEventLoop } from '../../../src/host/clock.ts';
import { Turns } from '../../../src/server/http/turns.ts';

/** Starts tasks that each use up a turn, on a clock that only they advance. Returns those that have run. */
function startTasks(turns: Turns, count: number): number[] {
  const done: number[] = [];
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => 10 * done.length);
  onTestFinished(() => clock.mockRestore());
  for (let task = 0; task < count; task += 1) turns.run(() => done.push(task));
  return done;
}

it('runs long tasks in their order, one in each turn', async () => {
  const done = startTasks(new Turns(), 3);
  expect(done).toEqual([0]);
  await yieldToEventLoop();
  expect(done).toEqual([0, 1]);
  await yieldToEventLoop();
  expect(done).toEqual([0, 1, 2]);
});

it('lets new connections go first, but not for ever', async () => {
  const turns = new Turns();
  const done = startTasks(turns, 5);
  for (let accepted = 0; accepted < 100; accepted += 1) {
    turns.countConnection();
    await yieldToEventLoop();
  }
  expect(done).toEqual([0, 1]);
});

it('pauses the bodies that exceed a turn, and resumes a few in each later one', async () => {
  const turns = new Turns();
  const bodies = Array.from({ length: 12 }, () => new PassThrough().resume());
  for (const body of bodies) turns.pace(body, 64 * 1024);
  for (const paused of [8, 4, 0]) {
    expect(bodies.filter((body) => body.isPaused())).toHaveLength(paused);
    await yieldToEventLoop();
  }
});
