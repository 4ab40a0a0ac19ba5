import { assign, createMachine } from 'xstate';

const counting = (id: string, add: (count: number) => number) =>
  createMachine({
    id,
    types: {
      context: {} as { name: string | undefined; count: number },
      input: {} as { id: string } | undefined,
    },
    // XState's transition() calls this for each event, without input. An exception would slow the row per actor down.
    context: ({ input }) => ({ name: input?.id, count: 0 }),
    initial: 'counting',
    states: {
      counting: { on: { ADD: { actions: assign({ count: ({ context }) => add(context.count) }) } } },
    },
  });

export const counter = counting('counter', (count) => count + 1);

/** Uses 1 ms of CPU time for each event. A wait on the clock would also count the time when another process has the core. */
export const busy = counting('busy', (count) => {
  const before = process.cpuUsage();
  for (let used = process.cpuUsage(before); used.user + used.system < 1000;) used = process.cpuUsage(before);
  return count + 1;
});
