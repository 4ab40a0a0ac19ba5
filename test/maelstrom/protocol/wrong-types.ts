import { setup } from 'xstate';
import { childTypes, nodeTypes, type Requests, reply, send } from '../../../src/maelstrom/protocol/index.ts';

// Only tsc reads this file. The examples show what it must accept.
setup({ types: nodeTypes<'g-counter', { sum: number }, { type: 'gossip'; sum: number }>() }).createMachine({
  context: { sum: 0 },
  on: {
    read: {
      actions: [
        // @ts-expect-error: the reply of another request
        reply({ type: 'add_ok' }),
        // @ts-expect-error: a field of the wrong type
        reply(() => ({ type: 'read_ok', value: '1' })),
        // @ts-expect-error: an undeclared message
        send('n1', { type: 'rumor', sum: 1 }),
        // @ts-expect-error: a missing field
        send('n1', { type: 'gossip' }),
      ],
    },
  },
});

setup({ types: childTypes<{ request: Requests['echo'] }>() }).createMachine({
  context: ({ input }) => input,
  entry: reply(
    ({ context }) => context.request,
    ({ context }) => ({ type: 'echo_ok', echo: context.request.echo }),
  ),
  exit: reply(
    ({ context }) => context.request,
    // @ts-expect-error: the reply of another request
    ({ context }) => ({ type: 'read_ok', echo: context.request.echo }),
  ),
});
