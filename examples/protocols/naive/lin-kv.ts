import { handle, type Json, nodeTypes, protocol, reply } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: each node replies from its own copy. See docs/learn/lin-kv.md. */

type Write = { key: Json; value: Json };
type Context = { peers: string[]; values: Record<string, Json> };
type Message = { type: 'replicate' } & Write;

const node = setup({
  types: nodeTypes<'lin-kv', Context, Message>(),
  actions: {
    commit: handle(({ context, send }, { key, value }: Write) => {
      send(context.peers, { type: 'replicate', key, value });
      return { values: { ...context.values, [JSON.stringify(key)]: value } };
    }),
  },
}).createMachine({
  id: 'naive-lin-kv',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), values: {} }),
  on: {
    read: {
      actions: reply(({ context, event }) => ({
        type: 'read_ok',
        value: context.values[JSON.stringify(event.key)] ?? null,
      })),
    },
    write: { actions: [{ type: 'commit', params: ({ event }) => event }, reply({ type: 'write_ok' })] },
    cas: [
      {
        guard: ({ context, event }) => context.values[JSON.stringify(event.key)] === event.from,
        actions: [
          { type: 'commit', params: ({ event }) => ({ key: event.key, value: event.to }) },
          reply({ type: 'cas_ok' }),
        ],
      },
      { actions: reply({ type: 'error', code: 22 }) },
    ],
    replicate: {
      actions: assign({
        values: ({ context, event }) => ({ ...context.values, [JSON.stringify(event.key)]: event.value }),
      }),
    },
  },
});

export default protocol({
  node,
  workload: 'lin-kv',
  requests: [
    ['n1', { type: 'write', key: 0, value: 1 }],
    ['n2', { type: 'read', key: 0 }],
  ],
});
