// Workflows that make `size` calls and keep each result. A call returns at once, so only the engine is measured.
import { assign, enqueueActions, fromPromise, sendParent, setup } from 'xstate';

type Result = { readonly item: number; readonly title: string; readonly at: Date };

const call = fromPromise(
  async ({ input }: { input: number }): Promise<Result> => ({
    item: input,
    title: `Article number ${input}`,
    at: new Date(),
  }),
);

const child = setup({
  types: {} as { input: number; context: { item: number } },
  actors: { call },
}).createMachine({
  context: ({ input }) => ({ item: input }),
  initial: 'calling',
  states: {
    calling: {
      invoke: {
        src: 'call',
        input: ({ context }) => context.item,
        onDone: {
          target: 'done',
          actions: sendParent(({ event }) => ({ type: 'RESULT', output: event.output })),
        },
      },
    },
    done: { type: 'final' },
  },
});

type Context = { readonly size: number; readonly results: readonly Result[] };

const workflow = setup({
  types: {} as { input: { size: number }; context: Context; output: number },
  actors: { call, child },
  guards: { isComplete: ({ context }) => context.results.length === context.size },
  actions: { keepResult: assign({ results: ({ context, event }) => [...context.results, event.output] }) },
});
const context = ({ input }: { input: { size: number } }): Context => ({ size: input.size, results: [] });
const output = ({ context }: { context: Context }) =>
  context.results.reduce((sum, { item }) => sum + item, 0);

export const sequence = workflow.createMachine({
  id: 'sequence',
  context,
  output,
  initial: 'deciding',
  states: {
    deciding: { always: [{ guard: 'isComplete', target: 'done' }, { target: 'calling' }] },
    calling: {
      invoke: {
        src: 'call',
        input: ({ context }) => context.results.length,
        onDone: { target: 'deciding', actions: 'keepResult' },
      },
    },
    done: { type: 'final' },
  },
});

function createFanOut(id: string, src: 'call' | 'child', resultEvent: string) {
  return workflow.createMachine({
    id,
    context,
    output,
    initial: 'waiting',
    states: {
      waiting: {
        entry: enqueueActions(({ enqueue, context }) => {
          for (let input = 0; input < context.size; input += 1)
            enqueue.spawnChild(src, { id: `c${input}`, input });
        }),
        on: { [resultEvent]: { actions: 'keepResult' } },
        always: { guard: 'isComplete', target: 'done' },
      },
      done: { type: 'final' },
    },
  });
}

export const promises = createFanOut('promises', 'call', 'xstate.done.actor.*');
export const children = createFanOut('children', 'child', 'RESULT');
