import { handle, type Json, type ListOperation, nodeTypes, protocol } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: a node commits first, and replicates afterwards. See docs/learn/txn-list-append.md. */

type Context = { peers: string[]; lists: Record<string, Json[]> };
type Message = { type: 'replicate'; txn: ListOperation[] };

function execute(context: Context, operations: ListOperation[]) {
  const lists = { ...context.lists };
  const txn = operations.map(([f, key, value]): ListOperation => {
    const name = JSON.stringify(key);
    if (f === 'r') return [f, key, lists[name] ?? null];
    lists[name] = [...(lists[name] ?? []), value];
    return [f, key, value];
  });
  return { lists, txn };
}

const node = setup({ types: nodeTypes<'txn-list-append', Context, Message>() }).createMachine({
  id: 'naive-txn-list-append',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), lists: {} }),
  on: {
    txn: {
      actions: handle(({ context, event, send, reply }) => {
        const { lists, txn } = execute(context, event.txn);
        reply({ type: 'txn_ok', txn });
        send(context.peers, { type: 'replicate', txn });
        return { lists };
      }),
    },
    replicate: { actions: assign({ lists: ({ context, event }) => execute(context, event.txn).lists }) },
  },
});

export default protocol({
  node,
  workload: 'txn-list-append',
  requests: [
    ['n1', { type: 'txn', txn: [['append', 0, 1]] }],
    ['n2', { type: 'txn', txn: [['r', 0, null]] }],
  ],
});
