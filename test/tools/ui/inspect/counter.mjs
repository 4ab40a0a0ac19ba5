import { always, protocol, reply, rpc } from 'actorum/protocol';
import { assign, createMachine, sendParent, setup, spawnChild } from 'xstate';

/** Takes ids from lin-kv, with a child for each request. Its bug is a write in place of a cas. No machine has an id. */
const request = setup({ actors: { rpc } }).createMachine({
  context: ({ input }) => ({ request: input, id: 101 }),
  initial: 'reading',
  states: {
    reading: {
      invoke: {
        src: 'rpc',
        input: { dest: 'lin-kv', body: { type: 'read', key: 'last' } },
        onDone: { target: 'writing', actions: assign({ id: ({ event }) => event.output.value + 1 }) },
        onError: 'writing',
      },
    },
    writing: {
      invoke: {
        src: rpc,
        input: ({ context }) => ({ dest: 'lin-kv', body: { type: 'write', key: 'last', value: context.id } }),
        onDone: 'done',
      },
    },
    done: {
      type: 'final',
      entry: [
        reply(
          ({ context }) => context.request,
          ({ context }) => ({ type: 'generate_ok', id: context.id }),
        ),
        sendParent(({ context }) => ({ type: 'issued', id: context.id })),
      ],
    },
  },
});

const node = setup({ actors: { request } }).createMachine({
  context: { issued: Array.from({ length: 100 }, (_, index) => index + 1) },
  invoke: { id: 'idler', src: createMachine({ initial: 'idle', states: { idle: {} } }) },
  on: {
    generate: {
      actions: spawnChild('request', { id: ({ event }) => event.src, input: ({ event }) => event }),
    },
    issued: { actions: assign({ issued: ({ context, event }) => [...context.issued, event.id] }) },
  },
});

export default protocol({
  node,
  workload: 'unique-ids',
  requests: [
    ['n1', { type: 'generate' }],
    ['n1', { type: 'generate' }],
  ],
  properties: [
    always('ids differ', ({ n1 }) => new Set(n1.context.issued).size === n1.context.issued.length),
  ],
});
