import { setImmediate as awaitTurn } from 'node:timers/promises';
import type { Prng } from '../../../../../src/core/util/prng.ts';
import { EPOCH_MS } from '../../../../../src/tools/simulator/host.ts';
import type { Schedule, Scheduled } from '../../../../../src/tools/simulator/schedule.ts';

type Timer = { readonly scheduled: Scheduled; unref(): Timer };

/**
 * Runs asynchronous code in the simulator's time. The client and the HTTP server use the global timers, clocks and
 * random numbers, so this replaces those until `run` has ended.
 */
export async function runInVirtualTime<T>(schedule: Schedule, prng: Prng, run: () => Promise<T>): Promise<T> {
  const after = (ms: number, fire: () => void): Timer => {
    const timer = { scheduled: schedule.after(ms, fire), unref: () => timer };
    return timer;
  };
  const { clearTimeout } = globalThis;
  const restorers = [
    replace(globalThis, 'setTimeout', (fire: () => void, ms = 1) => after(Math.max(1, ms), fire)),
    replace(globalThis, 'setImmediate', (fire: () => void) => after(0, fire)),
    replace(globalThis, 'clearTimeout', (timer?: Timer) =>
      timer?.scheduled ? schedule.cancel(timer.scheduled) : clearTimeout(timer as never),
    ),
    replace(performance, 'now', () => schedule.nowMs),
    replace(Date, 'now', () => EPOCH_MS + Math.floor(schedule.nowMs)),
    replace(crypto, 'getRandomValues', (words: Uint32Array) => words.map(() => prng.seed())),
  ];
  let isOver = false;
  try {
    const result = run();
    const end = () => (isOver = true);
    result.then(end, end);
    // Promises settle between two callbacks, as they do in Node.
    for (await awaitTurn(); !isOver; await awaitTurn()) schedule.runNext(schedule.nowMs + 1000);
    return await result;
  } finally {
    for (const restore of restorers) restore();
  }
}

function replace(target: object, name: string, value: unknown): () => void {
  const own = Object.getOwnPropertyDescriptor(target, name);
  Object.defineProperty(target, name, { value, configurable: true, writable: true });
  return () => (own ? Object.defineProperty(target, name, own) : Reflect.deleteProperty(target, name));
}
