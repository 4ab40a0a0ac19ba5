import { appendFileSync, existsSync } from 'node:fs';
import { assign, createMachine, enqueueActions, fromPromise, setup } from 'xstate';

/** Machines of test/server/end-to-end/large-actors.test.ts. */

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

const range = (length: number) => [...Array(length).keys()];
/** Each of these nearly fills the row of an actor. */
const CARGO = {
  quotes: () => '"'.repeat(990_000),
  euros: () => new Set(['€'.repeat(3_990_000)]),
  dates: () => range(50_000).map((time) => new Date(time)),
  maps: () => range(40_000).map((at) => new Map([[at, at]])),
  bytes: () => new Uint8Array(2_950_000).fill(200),
};
type Cargo = keyof typeof CARGO;

const hold = createMachine({ context: ({ input }) => ({ cargo: CARGO[input as Cargo]() }) });

/** Its id names its cargo. A child stores values more compactly than the root, so its export grows the most. */
export const ship = createMachine({
  id: 'ship',
  invoke: { src: hold, input: ({ event }) => event.input.id },
});
