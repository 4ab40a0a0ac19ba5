import { assign, setup } from 'xstate';
import {
  always,
  childTypes,
  clientTypes,
  complete,
  handle,
  nodeTypes,
  type OperationOf,
  protocol,
  type ReplyTo,
  type RequestEvent,
  type Requests,
  reply,
  rpc,
  type Sender,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';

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
  actors: { rpc: rpc.typed<OperationOf<LockRequest>, ReplyTo<LockRequest>>() },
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

type Ask = { type: 'ask'; term: number };
type Vote = { type: 'vote'; term: number };
type Voter = { term: number; phase: 'idle' | 'voted'; asker: Sender | null; peers: readonly string[] };

const voter = setup({
  types: nodeTypes<LockRequest, Voter, Ask | Vote, never, 'voter' | 'judge'>(),
  actors: { rpc, ask: rpc.typed<Ask, Vote>() },
  actions: {
    vote: handle('ask', ({ event, reply }) => {
      reply({ type: 'vote', term: event.term });
      return { term: event.term, phase: 'voted', asker: event };
    }),
    announce: handle(({ context, send }) => send(context.peers, { type: 'ask', term: context.term })),
    raiseTerm: handle(({ context }, by: number) => (by > 0 ? { term: context.term + by } : undefined)),
    // @ts-expect-error: an unknown field of the context
    misspelt: handle(() => ({ term: 1, phaes: 'idle' })),
    // @ts-expect-error: the same as the only field
    onlyMisspelt: handle(() => ({ phaes: 'idle' })),
    // @ts-expect-error: the same after a branch that changes nothing
    sometimesMisspelt: handle(({ context }) => (context.term > 0 ? undefined : { phaes: 'idle' })),
    // @ts-expect-error: a promise
    waiting: handle(async () => ({ term: 1 })),
    // @ts-expect-error: a number
    counting: handle(({ context }) => context.term + 1),
    // @ts-expect-error: a list
    listing: handle(({ context }) => context.peers),
    // @ts-expect-error: an unknown field in one of two branches
    branching: handle(({ context }) => (context.term > 0 ? { term: 1 } : { term: 0, phaes: 'idle' })),
    // @ts-expect-error: a value of the wrong type
    mistyped: handle(() => ({ phase: 'won' })),
    // @ts-expect-error: an undeclared event
    unknown: handle('aks', () => {}),
  },
}).createMachine({
  context: ({ input: { roles } }) => ({
    term: roles.judge.length,
    phase: 'idle',
    asker: null,
    // @ts-expect-error: an undeclared role
    peers: roles.votre,
  }),
  entry: { type: 'raiseTerm', params: 1 },
  invoke: [
    {
      src: 'ask',
      input: { dest: 'n1', body: { type: 'ask', term: 1 } },
      onDone: {
        actions: [
          assign({ term: ({ event }) => event.output.term }),
          // @ts-expect-error: no field of the reply
          assign({ term: ({ event }) => event.output.trem }),
        ],
      },
    },
    // @ts-expect-error: an undeclared message
    { src: 'ask', input: { dest: 'n1', body: { type: 'aks', term: 1 } } },
    // @ts-expect-error: a call to a node without its types
    { src: 'rpc', input: { dest: 'n1', body: { type: 'ask', term: 1 } } },
    // @ts-expect-error: no request of the service
    { src: 'rpc', input: { dest: 'lin-kv', body: { type: 'raed', key: 1 } } },
  ],
  on: {
    acquire: {
      actions: handle(({ context, send, reply }) => {
        reply({ type: 'acquire_ok', token: 1 });
        reply(context.asker, { type: 'vote', term: 1 });
        // @ts-expect-error: the reply of another request
        reply({ type: 'release_ok' });
        // @ts-expect-error: an undeclared message
        send('n1', { type: 'voet', term: 1 });
        return { phase: 'idle' };
      }),
    },
    ask: {
      actions: [
        reply({ type: 'vote', term: 1 }),
        reply(({ event }) => ({ type: 'vote', term: event.term })),
        reply({ type: 'error', code: 11 }),
        reply(({ context }) => context.asker, { type: 'vote', term: 1 }),
        reply(
          ({ context }) => context.asker,
          () => ({ type: 'vote', term: 1 }),
        ),
        // @ts-expect-error: an undeclared message
        reply({ type: 'voet', term: 1 }),
        // @ts-expect-error: a misspelt field
        reply({ type: 'vote', trem: 1 }),
        // @ts-expect-error: an undeclared message for a stored sender
        reply(({ context }) => context.asker, { type: 'voet', term: 1 }),
      ],
    },
  },
});

setup({ types: childTypes<{ term: number }, object, { type: 'go' }, Ask>() }).createMachine({
  context: ({ input }) => input,
  entry: [
    send('n1', { type: 'ask', term: 1 }),
    // @ts-expect-error: an undeclared message
    send('n1', { type: 'aks', term: 1 }),
  ],
});

protocol({
  roles: { voter: { node: voter }, judge: { node: voter } },
  requests: [
    ['voter', { type: 'acquire' }],
    [['n2', { type: 'release' }]],
    // @ts-expect-error: no role of the protocol
    ['votre', { type: 'acquire' }],
  ],
  properties: [
    always('tokens are positive', (_, { history }) =>
      history.every(({ reply }) => reply?.type !== 'acquire_ok' || reply.token > 0),
    ),
    // @ts-expect-error: no request of the chart
    always('requests', (_, { history }) => history.some(({ request }) => request.type === 'aquire')),
    // @ts-expect-error: no reply of the chart
    always('replies', (_, { history }) => history.some(({ reply }) => reply?.type === 'aquire_ok')),
  ],
});

// The name of a node may be computed.
declare const names: string[];
protocol({
  roles: { voter: { node: voter }, judge: { node: voter } },
  requests: names.map((name) => [name, { type: 'acquire' }] as const),
});
