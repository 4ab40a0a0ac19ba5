import { handle, type Json, nodeTypes, protocol, type RegisterOperation } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: each write is replicated on its own. See docs/learn/txn-rw-register.md. */

type Context = { peers: string[]; registers: Record<string, Json> };
type Message = { type: 'replicate'; key: Json; value: Json };

const node = setup({ types: nodeTypes<'txn-read-committed', Context, Message>() }).createMachine({
  id: 'naive-txn-rw-register',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), registers: {} }),
  on: {
    txn: {
      actions: handle(({ context, event, send, reply }) => {
        const registers = { ...context.registers };
        const txn = event.txn.map(([f, key, value]): RegisterOperation => {
          if (f === 'r') return [f, key, registers[JSON.stringify(key)] ?? null];
          registers[JSON.stringify(key)] = value;
          send(context.peers, { type: 'replicate', key, value });
          return [f, key, value];
        });
        reply({ type: 'txn_ok', txn });
        return { registers };
      }),
    },
    replicate: {
      actions: assign({
        registers: ({ context, event }) => ({
          ...context.registers,
          [JSON.stringify(event.key)]: event.value,
        }),
      }),
    },
  },
});

export default protocol({
  node,
  workload: 'txn-read-committed',
  requests: [
    [
      'n1',
      {
        type: 'txn',
        txn: [
          ['w', 0, 1],
          ['w', 0, 2],
        ],
      },
    ],
    ['n2', { type: 'txn', txn: [['r', 0, null]] }],
  ],
});
