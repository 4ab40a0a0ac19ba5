import { appendFileSync, existsSync } from 'node:fs';
import { assign, createMachine, enqueueActions, fromPromise, setup } from 'xstate';

/** Machines of test/end-to-end/large-actors.test.ts. */

type Job = { readonly item: number; readonly ledger: string };

/** Records its key. Until the ledger has a gate file beside it, every third call never returns. */
const call = fromPromise<number, Job>(async ({ input: { item, ledger }, self }) => {
  appendFileSync(ledger, `${item} ${self.id}\n`);
  return item % 3 === 0 && !existsSync(`${ledger}.gate`) ? new Promise(() => {}) : item;
});

const job = setup({ types: {} as { input: Job; context: Job }, actors: { call } }).createMachine({
  context: ({ input }) => input,
  output: ({ context }) => context.item,
  initial: 'calling',
  states: {
    calling: { invoke: { src: 'call', input: ({ context }) => context, onDone: 'done' } },
    done: { type: 'final' },
  },
});

type Input = { readonly size: number; readonly ledger: string };

export const fanOut = setup({
  types: {} as { input: Input; context: Input & { readonly items: readonly number[] } },
  actors: { job },
}).createMachine({
  id: 'fanOut',
  meta: { history: 1000 },
  context: ({ input }) => ({ ...input, items: [] }),
  initial: 'waiting',
  states: {
    waiting: {
      entry: enqueueActions(({ enqueue, context: { size, ledger } }) => {
        for (let item = 0; item < size; item += 1)
          enqueue.spawnChild('job', { id: `c${item}`, input: { item, ledger } });
      }),
      on: {
        'xstate.done.actor.*': {
          actions: assign({ items: ({ context, event }) => [...context.items, event.output] }),
        },
      },
      always: { guard: ({ context }) => context.items.length === context.size, target: 'done' },
    },
    done: { type: 'final' },
  },
});

export const essay = createMachine({
  id: 'essay',
  context: () => ({ begunAt: new Date(0), text: '' }),
  on: { WRITE: { actions: assign({ text: ({ context, event }) => context.text + event.text }) } },
});
