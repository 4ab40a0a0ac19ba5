import { performance } from 'node:perf_hooks';
import timers from 'node:timers/promises';

/** Time for the tools that run within a user's test. The fake timers of test runners do not affect it. */

/** Test runners replace these functions later. */
const { setImmediate: realImmediate, setTimeout: realTimeout } = timers;
const { nextTick } = process;
const { nodeTiming } = performance;

/** Resolves after all promises that need neither `process.nextTick` nor a turn of the event loop. It is much cheaper than a turn. */
export function awaitMicrotasks(): Promise<void> {
  return new Promise(nextTick);
}

/** How many events of sockets, pipes and the thread pool the event loop has handled. */
export function countIoEvents(): number {
  return nodeTiming.uvMetricsInfo.events;
}

/** Resolves after all promises that need no input or output. */
export function awaitRealTurn(): Promise<void> {
  return realImmediate();
}

/** Resolves with true after this many real milliseconds, or with false when the signal is aborted. */
export function sleepReally(ms: number, signal?: AbortSignal): Promise<boolean> {
  return realTimeout(ms, true, { signal }).catch(() => false);
}

/** Monotonic time in milliseconds. */
export function readRealMs(): number {
  return process.uptime() * 1000;
}
