// A lock with leases, and why its holder needs a fencing token: a lease may end while its holder still writes.
// npx actorum check examples/lock.ts
import { always, sometimes, system } from 'actorum/check';
import { assign, emit, setup } from 'xstate';

const lock = setup({
  types: { context: {} as { token: number; asked: string }, events: {} as { type: 'ACQUIRE'; from: string } },
}).createMachine({
  id: 'lock',
  context: { token: 0, asked: '' },
  initial: 'free',
  states: {
    free: {
      on: {
        ACQUIRE: {
          target: 'held',
          actions: assign(({ context, event }) => ({ token: context.token + 1, asked: event.from })),
        },
      },
    },
    held: {
      entry: emit(({ context }) => ({ type: 'GRANTED', to: context.asked, token: context.token })),
      after: { 10000: 'free' },
    },
  },
});

const client = setup({
  types: {
    context: {} as { token: number },
    events: {} as { type: 'START' } | { type: 'GRANTED'; token: number },
  },
}).createMachine({
  id: 'client',
  context: { token: 0 },
  initial: 'idle',
  states: {
    idle: { on: { START: 'asking' } },
    asking: {
      entry: emit(() => ({ type: 'ACQUIRE', to: 'lock' })),
      on: { GRANTED: { target: 'working', actions: assign({ token: ({ event }) => event.token }) } },
    },
    // The client does not notice that its lease has ended.
    working: {
      after: { 8000: 'done' },
      exit: emit(({ context }) => ({ type: 'WRITE', to: 'storage', token: context.token })),
    },
    done: {},
  },
});

const storage = setup({
  types: { context: {} as { written: readonly number[] }, events: {} as { type: 'WRITE'; token: number } },
  guards: { isFresh: ({ context, event }) => event.token > (context.written.at(-1) ?? 0) },
}).createMachine({
  id: 'storage',
  context: { written: [] },
  // Without this guard, the check shows how an old write replaces a new one.
  on: {
    WRITE: {
      guard: 'isFresh',
      actions: assign({ written: ({ context, event }) => [...context.written, event.token] }),
    },
  },
});

export default system({
  actors: { lock, storage, ann: client, ben: client },
  events: { ann: [{ type: 'START' }], ben: [{ type: 'START' }] },
  // Each client asks once. If requests were repeated, the tokens would grow for ever.
  duplicates: false,
  symmetric: [['ann', 'ben']],
  properties: [
    always('a later holder is never overwritten by an earlier one', ({ storage: { context } }) =>
      context.written.every((token, i) => i === 0 || token > (context.written[i - 1] as number)),
    ),
    sometimes(
      'both clients believe that they hold the lock',
      ({ ann, ben }) => ann.matches('working') && ben.matches('working'),
    ),
    sometimes('both have written', ({ storage: { context } }) => context.written.length === 2),
  ],
});
