import { complete, protocol, reply, send } from 'actorum/protocol';
import { assign, createMachine, enqueueActions } from 'xstate';

/** Protocols whose client charts time out. Each is correct, unless its `bug` is set. */

const TIMEOUT = { type: 'error', code: 0 };
const GIVE_UP = { target: 'idle', actions: complete(TIMEOUT) };
const RELIABLE = { lossy: false, duplicating: false };

/** A client that sends each request once. With `withdraws`, it tells the node when it gives up. */
function createClient(timeoutMs, { withdraws = false, choose = ({ event }) => event.node } = {}) {
  const withdraw = withdraws ? [send(({ context }) => context.node, { type: 'withdraw' })] : [];
  return createMachine({
    context: ({ input }) => ({ nodes: input.nodes, id: 0, node: null }),
    initial: 'idle',
    states: {
      idle: {
        on: {
          operation: {
            target: 'waiting',
            actions: [
              assign({ id: ({ context }) => context.id + 1, node: choose }),
              send(
                ({ context }) => context.node,
                ({ context, event }) => ({ ...event.request, msg_id: context.id }),
              ),
            ],
          },
        },
      },
      waiting: {
        on: {
          '*': {
            guard: ({ context, event }) => event.in_reply_to === context.id,
            target: 'idle',
            actions: complete(({ event }) => event),
          },
        },
        after: { [timeoutMs]: { ...GIVE_UP, actions: [...withdraw, GIVE_UP.actions] } },
      },
    },
  });
}

const PRINT = { type: 'print' };
const PRINTED = reply({ type: 'print_ok' });
const PRINTING = {
  workload: { model: createMachine({ on: { print: { actions: PRINTED } } }), operations: [PRINT] },
  requests: [
    ['n1', PRINT],
    ['n1', PRINT],
  ],
  network: RELIABLE,
};

/** A node that replies at once, and then rests for longer than its clients wait. `whileBusy` treats further requests. */
export function printer(whileBusy, options) {
  const actions = {
    keeps: assign({ queue: ({ context, event }) => [...context.queue, event] }),
    'times out': reply(TIMEOUT),
    drops: [],
  }[whileBusy];
  const flush = enqueueActions(({ context, enqueue }) => {
    for (const request of context.queue) enqueue(reply(request, { type: 'print_ok' }));
    enqueue.assign({ queue: [] });
  });
  const node = createMachine({
    context: { queue: [] },
    initial: 'idle',
    states: {
      idle: { on: { print: { target: 'busy', actions: PRINTED } } },
      busy: { on: { print: { actions } }, after: { 300: { target: 'idle', actions: flush } } },
    },
  });
  return protocol({ ...PRINTING, roles: { printer: { node } }, client: createClient(100), ...options });
}

/** Two nodes, of which one may be away. The clients take them in turn. */
export function twoPrinters() {
  const node = createMachine({ on: { print: { actions: PRINTED } } });
  const client = createClient(100, { choose: ({ context }) => context.nodes[context.id % 2] });
  return protocol({ ...PRINTING, roles: { printer: { node, count: 2, tolerates: 1 } }, client });
}

/** A slot for one token. A client that gives up withdraws its `take`. With the bug, the node drops a second `put`. */
export function tokens(bug) {
  const put = [assign({ count: 1 }), reply({ type: 'put_ok' })];
  const take = {
    guard: ({ context }) => context.count > 0,
    actions: [assign({ count: ({ context }) => context.count - 1 }), reply({ type: 'take_ok' })],
  };
  const node = createMachine({
    context: { count: 0, waiting: [] },
    on: {
      put: { guard: ({ context }) => !bug || context.count === 0, actions: put },
      take: [take, { actions: assign({ waiting: ({ context, event }) => [...context.waiting, event] }) }],
      withdraw: {
        actions: assign({
          waiting: ({ context, event }) => context.waiting.filter(({ src }) => src !== event.src),
        }),
      },
    },
    always: {
      guard: ({ context }) => context.count > 0 && context.waiting.length > 0,
      actions: [
        reply(({ context }) => context.waiting[0], { type: 'take_ok' }),
        assign(({ context }) => ({ count: context.count - 1, waiting: context.waiting.slice(1) })),
      ],
    },
  });
  const operations = [{ type: 'put' }, { type: 'take' }];
  return protocol({
    roles: { server: { node, failures: 'none' } },
    client: createClient(50, { withdraws: true }),
    workload: {
      model: createMachine({ context: { count: 0 }, on: { put: { actions: put }, take } }),
      operations,
    },
    requests: operations.map((body) => ['server', body]),
    network: RELIABLE,
  });
}
