/** The rules of the watchdog, on a stub of `/proc`. frozen-volume.test.ts runs it on a frozen file system. */

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { exitIfDiskHangs } from '../../../src/server/transport/disk-watchdog.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

function formatStatus(state: string, switches = 7): string {
  return `State:\t${state}\nvoluntary_ctxt_switches:\t${switches}\nnonvoluntary_ctxt_switches:\t1\n`;
}

/** Watches a main thread whose status depends on the seconds since it was blocked. */
function watch(statusAt: (seconds: number) => string, isMajorityRunningAt = (_seconds: number) => true) {
  vi.useFakeTimers({ now: 0 });
  vi.spyOn(timers, 'setTimeout').mockImplementation((ms) => new Promise((wake) => setTimeout(wake, ms)));
  vi.spyOn(fs, 'readFileSync').mockImplementation(() => statusAt(Date.now() / 1000));
  vi.spyOn(fs, 'readdirSync').mockReturnValue(['20', '21'] as never);
  vi.spyOn(fs, 'readlinkSync').mockReturnValueOnce('/data/journal.0').mockReturnValue('socket:[1]');
  vi.spyOn(fs, 'openSync').mockReturnValueOnce(19).mockReturnValue(21);
  vi.spyOn(fs, 'closeSync').mockReturnValue();
  vi.spyOn(fs, 'write').mockReturnValue();
  syncBuiltinESMExports();
  const kill = vi.spyOn(process, 'kill').mockReturnValue(true);
  const requestExit = vi.fn();
  const isMajorityRunning = async () => isMajorityRunningAt(Date.now() / 1000);
  void exitIfDiskHangs({ isBlocked: () => true, isMajorityRunning, requestExit });
  return { kill, requestExit };
}

it('closes the sockets, keeps their numbers taken, and exits after one wait of ten seconds', async () => {
  const { kill, requestExit } = watch(() => formatStatus('D (disk sleep)'));
  await vi.advanceTimersByTimeAsync(9500);
  expect(kill).not.toHaveBeenCalled();

  await vi.advanceTimersByTimeAsync(1000);
  expect(vi.mocked(fs.closeSync).mock.calls).toEqual([[21]]);
  expect(fs.openSync).toHaveLastReturnedWith(21);
  expect(requestExit).toHaveBeenCalledOnce();
  expect(kill).toHaveBeenCalledExactlyOnceWith(process.pid, 'SIGKILL');
});

it.each([
  ['a long computation or a starved CPU', () => formatStatus('R (running)')],
  ['a debugger', () => formatStatus('t (tracing stop)')],
  ['a wait for a lock', () => formatStatus('S (sleeping)')],
  ['a slow disk', (seconds: number) => formatStatus('D (disk sleep)', Math.floor(seconds / 9))],
])('%s does not end the process', async (_cause, statusAt) => {
  const { kill } = watch(statusAt);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(vi.mocked(fs.readFileSync).mock.calls.length).toBeGreaterThan(60);
  expect(kill).not.toHaveBeenCalled();
});

it('warns once, and exits only after a majority has run for five seconds', async () => {
  const { kill } = watch(
    () => formatStatus('D (disk sleep)'),
    (seconds) => seconds >= 60,
  );
  await vi.advanceTimersByTimeAsync(64_500);
  expect(fs.write).toHaveBeenCalledOnce();
  expect(kill).not.toHaveBeenCalled();

  await vi.advanceTimersByTimeAsync(1000);
  expect(kill).toHaveBeenCalledOnce();
});
