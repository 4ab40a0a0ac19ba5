import { expect, it } from 'vitest';
import { Schedule, simulatedTimers } from '../../src/tools/simulator/schedule.ts';

/**
 * A node postponed a timer and
 * was then paused. Two timers expired during the pause. Afterwards the postponed timer fired first, although
 * it had expired last. Timers of real machines never do that.
 *
 * Cause: a postponed timer keeps the event of its old deadline in the schedule, which adds a new event when it
 * fires. During a pause, the old event was queued without a check of the time. So the timer kept the position
 * of its old deadline.
 */
it('timers that expire during a pause fire in the order of their deadlines', () => {
  const schedule = new Schedule();
  let overdue: (() => void)[] | null = null;
  const timers = simulatedTimers(schedule, (run) => {
    if (overdue === null) run();
    else overdue.push(run);
  });
  const fired: string[] = [];
  timers.set('put off', 10, () => fired.push('put off'));
  timers.set('once', 15, () => fired.push('once'));
  schedule.after(5, () => timers.set('put off', 15, () => fired.push('put off')));
  schedule.after(8, () => {
    overdue = [];
  });
  while (schedule.runNext(30));
  const held = overdue as (() => void)[] | null;
  overdue = null;
  for (const run of held ?? []) run();
  while (schedule.runNext(60));
  expect(fired).toEqual(['once', 'put off']);
});
