import {
  clientTypes,
  complete,
  type Json,
  nodeTypes,
  protocol,
  type RequestEvent,
  reply,
  send,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * A queue on one server, with a client that retries, and a workload of its own. With BUG=1, the server does not recognize
 * a request that it has served already.
 */
const FORGETS_REQUESTS = Boolean(process.env.BUG);

type Operation = RequestEvent<'push', { value: Json }> | RequestEvent<'pop', object, { value: Json }>;

/** The specification: what a queue does if requests come one at a time, and nothing fails. */
const model = setup({ types: nodeTypes<Operation, { items: Json[] }>() }).createMachine({
  id: 'queue',
  context: { items: [] },
  on: {
    push: {
      actions: [
        assign({ items: ({ context, event }) => [...context.items, event.value] }),
        reply({ type: 'push_ok' }),
      ],
    },
    pop: {
      actions: [
        reply(({ context }) => ({ type: 'pop_ok', value: context.items[0] ?? null })),
        assign({ items: ({ context }) => context.items.slice(1) }),
      ],
    },
  },
});

type Request = { type: 'push'; value: Json } | { type: 'pop' };
type Result = { type: 'push_ok' } | { type: 'pop_ok'; value: Json };
type Message =
  { type: 'request'; seq: number; request: Request } | { type: 'result'; seq: number; result: Result };
/** `sessions` has the latest result of each client. */
type Server = { items: Json[]; sessions: Record<string, { seq: number; result: Result }> };

function execute(items: Json[], request: Request): [Json[], Result] {
  if (request.type === 'push') return [[...items, request.value], { type: 'push_ok' }];
  return [items.slice(1), { type: 'pop_ok', value: items[0] ?? null }];
}

const server = setup({ types: nodeTypes<never, Server, Message>() }).createMachine({
  id: 'server',
  context: ({ input }) => ({ items: [], sessions: {}, ...input.stored }),
  on: {
    request: {
      actions: [
        assign(({ context, event: { src, seq, request } }) => {
          if (seq <= (context.sessions[src]?.seq ?? 0) && !FORGETS_REQUESTS) return {};
          const [items, result] = execute(context.items, request);
          return { items, sessions: { ...context.sessions, [src]: { seq, result } } };
        }),
        reply(({ context, event }) => ({ type: 'result', ...context.sessions[event.src]! })),
      ],
    },
  },
});

type Client = { server: string; seq: number; request: Request | null };

const client = setup({ types: clientTypes<Operation, Client, Message>() }).createMachine({
  id: 'client',
  context: ({ input }) => ({ server: input.roles.server![0], seq: 0, request: null }),
  initial: 'idle',
  states: {
    idle: {
      on: {
        operation: {
          target: 'waiting',
          actions: assign(({ context, event }) => ({ seq: context.seq + 1, request: event.request })),
        },
      },
    },
    waiting: {
      entry: send(
        ({ context }) => context.server,
        ({ context }) => ({ type: 'request', seq: context.seq, request: context.request! }),
      ),
      on: {
        result: {
          guard: ({ context, event }) => event.seq === context.seq,
          target: 'idle',
          actions: complete(({ event }) => event.result),
        },
      },
      after: { 100: { target: 'waiting', reenter: true } },
    },
  },
});

export default protocol({
  roles: { server: { node: server, durable: ['items', 'sessions'], tolerates: 0 } },
  client,
  // More pops than pushes keep the queue short, so that the checker soon learns the order of concurrent pushes.
  workload: {
    model,
    operations: [({ serial }) => ({ type: 'push', value: serial }), { type: 'pop' }, { type: 'pop' }],
  },
  requests: [
    ['server', { type: 'push', value: 'a' }],
    [
      ['server', { type: 'pop' }],
      ['server', { type: 'pop' }],
    ],
  ],
});
