import { readRealMs, sleepReally } from '../../core/platform/real-time.ts';
import { durationText } from '../../core/runtime/introspection/labels.ts';
import { asObject } from '../../core/util/containers.ts';
import { HarnessError } from './session.ts';

/** Waits in real time, always with a limit. */

/** How long a function of the test may take if it waits for real input or output. */
export const MAX_REAL_WAIT_MS = 20_000;
/** A longer round of a wait is a stall of the process, or a computation, which uses up no limit. */
const MAX_ROUND_MS = 10;

/** Returns a function for each round of a wait, which gives the milliseconds since this call. */
export function startStopwatch(): () => number {
  let [lastMs, totalMs] = [readRealMs(), 0];
  return () => {
    const nowMs = readRealMs();
    totalMs += Math.min(nowMs - lastMs, MAX_ROUND_MS);
    lastMs = nowMs;
    return totalMs;
  };
}

export function isThenable(value: unknown): boolean {
  return typeof asObject(value).then === 'function';
}

export function createStuckError(name: string, limitMs: number, advice = ''): HarnessError {
  return new HarnessError(
    `\`${name}\` does not return within ${durationText(limitMs)}${advice && `. ${advice}`}`,
  );
}

/** Awaits what a function of the test has returned. @throws HarnessError if that takes longer than the limit */
export async function awaitWithin<T>(
  name: string,
  result: T,
  limitMs = MAX_REAL_WAIT_MS,
): Promise<Awaited<T>> {
  if (!isThenable(result)) return result as Awaited<T>;
  const controller = new AbortController();
  const expiry = sleepReally(limitMs, controller.signal).then(() =>
    Promise.reject(createStuckError(name, limitMs)),
  );
  try {
    return await Promise.race([result, expiry]);
  } finally {
    controller.abort();
  }
}
