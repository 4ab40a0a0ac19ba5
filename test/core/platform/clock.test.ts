import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { NamedTimers } from '../../../src/core/platform/clock.ts';

// The bug: large messages filled a follower's input pipe. The election timer fired before the follower had
// read the heartbeats in it.

it('an expired timer fires only after pending input is read', async () => {
  const asked: number[] = [];
  const timers = new NamedTimers((name, delays) => {
    if (name === 'election') asked.push(delays);
    return name === 'election' && delays < 3;
  });
  await new Promise<void>((resolve) => timers.set('election', 1, resolve));
  expect(asked).toEqual([0, 1, 2, 3]);
});

it('an expired timer that is set again before it fires restarts its delay', async () => {
  const fired: string[] = [];
  const timers = new NamedTimers((_name, delays) => {
    // The input that the timer waits for contains a heartbeat.
    if (fired.length === 0 && delays === 0) {
      fired.push('heartbeat');
      setImmediate(() => timers.set('election', 30, () => fired.push('second')));
      return true;
    }
    return false;
  });
  timers.set('election', 1, () => fired.push('first'));
  while (fired.length < 2) await new Promise((resolve) => setTimeout(resolve, 5));
  expect(fired).toEqual(['heartbeat', 'second']);
});

it('an expired timer is not postponed indefinitely', async () => {
  const timers = new NamedTimers(() => true);
  await new Promise<void>((resolve) => timers.set('election', 1, resolve));
});

// Node warns only once, so this needs a new process.
it('a deadline that has passed fires without a warning', () => {
  const program = `import { NamedTimers, pause, sleep } from './src/core/platform/clock.ts';
    new NamedTimers().set('late', -5, () => console.log('node'));
    await Promise.all([pause(-5), sleep(-5)]);`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], {
    encoding: 'utf8',
  });
  expect({ stdout, stderr }).toEqual({ stdout: 'node\n', stderr: '' });
});
