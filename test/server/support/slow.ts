import { assign, createMachine } from 'xstate';

/** A machine whose steps take as long as their events say, without using the CPU. */

const cell = new Int32Array(new SharedArrayBuffer(4));

export const slow = createMachine({
  id: 'slow',
  context: { count: 0 },
  on: {
    ADD: {
      actions: assign(({ context, event }) => {
        Atomics.wait(cell, 0, 0, event.ms);
        return { count: context.count + 1 };
      }),
    },
  },
});
