import { assign, createMachine, fromPromise } from 'xstate';

/** Machines with the bugs that must harm no other actor. `LIMIT` in the environment stands for an edit of the code. */

const limit = Number(process.env.LIMIT ?? 1000);

export const account = createMachine({
  id: 'account',
  context: { cents: 0 },
  on: {
    DEPOSIT: {
      guard: ({ event }) => event.cents <= limit,
      actions: assign({ cents: ({ context, event }) => context.cents + event.cents }),
    },
  },
});

function spin(): void {
  // It holds the thread like a busy loop, but needs little CPU time.
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (const end = process.uptime() + 60; process.uptime() < end;) Atomics.wait(cell, 0, 0, 5);
}

const after = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const calling = (work: () => Promise<unknown>) => ({
  invoke: { src: fromPromise(work), onDone: 'done', onError: 'failed' },
});

export const careless = createMachine({
  id: 'careless',
  initial: 'idle',
  states: {
    idle: {
      on: {
        SPIN: { actions: spin },
        LATER: 'waiting',
        BLOCK: 'blocking',
        QUOTE: 'quoting',
        QUIT: { actions: () => process.exit(3) },
        STRAY: { actions: () => void setTimeout(() => JSON.parse('stray')) },
      },
    },
    waiting: { after: { 1: { actions: spin } } },
    blocking: calling(async () => spin()),
    // The second promise rejects while the first is awaited.
    quoting: calling(async () => {
      const [stock, price] = [after(50), Promise.reject(new Error('no such article'))];
      return [await stock, await price];
    }),
    done: {},
    failed: {},
  },
});
