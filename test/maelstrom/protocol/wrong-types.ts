import { setup } from 'xstate';
import {
  childTypes,
  clientTypes,
  complete,
  nodeTypes,
  protocol,
  type RequestEvent,
  type Requests,
  reply,
  rpc,
  send,
} from '../../../src/maelstrom/protocol/index.ts';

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

type LockRequest = RequestEvent<'acquire', object, { token: number }> | RequestEvent<'release'>;
type Granted = { type: 'granted'; token: number };

const client = setup({
  types: clientTypes<LockRequest, { attempts: number }, Granted>(),
  actors: { rpc },
}).createMachine({
  context: { attempts: 0 },
  invoke: {
    src: 'rpc',
    input: { dest: 'n1', body: { type: 'acquire' } },
    onDone: { actions: complete(({ event }) => event.output) },
  },
  on: {
    granted: {
      actions: [
        complete(({ event }) => ({ type: 'acquire_ok', token: event.token })),
        complete(() => ({ type: 'release_ok' })),
        complete({ type: 'error', code: 0 }),
        // @ts-expect-error: a message that is no reply of the workload
        complete(({ event }) => event),
        // @ts-expect-error: a missing field
        complete({ type: 'acquire_ok' }),
      ],
    },
  },
});
const model = setup({ types: nodeTypes<LockRequest>() }).createMachine({});

protocol({
  node: model,
  client,
  workload: {
    model,
    operations: [
      { type: 'acquire' },
      ({ replies }) => (replies.length > 0 ? { type: 'release' } : null),
      // @ts-expect-error: no operation of the client
      { type: 'unlock' },
      // @ts-expect-error: the same from a function
      ({ serial }) => ({ type: 'unlock', serial }),
    ],
  },
});
