import { assign, createMachine, enqueueActions } from 'xstate';

/** A machine that uses a library with a global setting, as decimal.js has one. */

let digits = 2;

function withDigits(count: number, run: () => void): void {
  const before = digits;
  digits = count;
  try {
    run();
  } finally {
    digits = before;
  }
}

function compute(cpuMs: number): void {
  const before = process.cpuUsage();
  for (let used = process.cpuUsage(before); used.user + used.system < 1000 * cpuMs;)
    used = process.cpuUsage(before);
}

export const calculator = createMachine({
  id: 'calculator',
  context: {},
  on: {
    ROUND: { actions: assign(() => ({ result: (1 / 3).toFixed(digits), pid: process.pid })) },
    // XState sets a global flag during a plain action. If it stayed set, later tests in this process would get warnings.
    HANG: { actions: enqueueActions(() => withDigits(0, () => compute(Number.POSITIVE_INFINITY))) },
    COMPUTE: { actions: ({ event }) => compute(event.cpuMs) },
  },
});
