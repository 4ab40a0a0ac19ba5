import { assign, createMachine } from 'xstate';

export { sequence } from '../peers/workflows.ts';

type Input = { readonly owner?: string; readonly kilobytes?: number };
type Context = { readonly count: number; readonly owner: string; readonly notes: readonly string[] };

export const account = createMachine({
  id: 'account',
  types: {} as { context: Context; input: Input },
  meta: {
    indexes: {
      owner: ({ context }: { context: Context }) => context.owner,
      half: ({ context }: { context: Context }) => Number(context.owner) % 2,
    },
  },
  context: ({ input: { owner = '0', kilobytes = 0 } }) => ({
    count: 0,
    owner,
    notes: Array.from({ length: 10 * kilobytes }, (_, line) => `Note ${line}`.padEnd(97, '.')),
  }),
  initial: 'open',
  states: {
    open: {
      on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) }, CLOSE: 'closed' },
    },
    closed: {},
  },
});
