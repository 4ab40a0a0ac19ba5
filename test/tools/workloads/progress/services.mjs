// Small services with one flaw each, for all commands.
import { always, complete, eventuallyAlways, protocol, reply, rpc, send } from 'actorum/protocol';
import { assign, createMachine, enqueueActions } from 'xstate';

const REFUSAL = { type: 'error', code: 11 };

/** Repeats each request until it has the reply. */
const retrying = createMachine({
  context: { node: null, request: null, serial: 0 },
  initial: 'idle',
  states: {
    idle: {
      on: {
        operation: {
          target: 'busy',
          actions: assign(({ context, event: { node, request } }) => ({
            node,
            request,
            serial: context.serial + 1,
          })),
        },
      },
    },
    busy: {
      entry: send(
        ({ context }) => context.node,
        ({ context }) => ({ ...context.request, msg_id: context.serial }),
      ),
      on: {
        '*': {
          guard: ({ context, event }) => event.in_reply_to === context.serial,
          target: 'idle',
          actions: complete(({ event }) => event),
        },
      },
      after: { 200: { target: 'busy', reenter: true } },
    },
  },
});

/** @param refuses a client without a chart does not retry, so it gets an error while the lock is held */
function createLock(refuses, { frees = true, isDeafToRelease = false } = {}) {
  const isRepeated = ({ context, event }) => event.msg_id <= context.latest[event.src];
  const confirm = [
    assign({ latest: ({ context, event }) => ({ ...context.latest, [event.src]: event.msg_id }) }),
    reply(({ event }) => ({ type: `${event.type}_ok` })),
  ];
  const repeat = { guard: isRepeated, actions: confirm[1] };
  return createMachine({
    context: { holder: null, latest: {}, isDeaf: false },
    after: isDeafToRelease ? { 500: { actions: assign({ isDeaf: true }) } } : {},
    on: {
      acquire: [
        repeat,
        {
          guard: ({ context }) => context.holder === null,
          actions: [assign({ holder: ({ event }) => event.src }), ...confirm],
        },
        { guard: () => refuses, actions: reply(REFUSAL) },
      ],
      release: [
        repeat,
        {
          guard: ({ context }) => !context.isDeaf,
          actions: [
            assign(({ context, event }) => (frees && context.holder === event.src ? { holder: null } : {})),
            ...confirm,
          ],
        },
      ],
    },
  });
}

const LOCK_WORKLOAD = {
  model: createMachine({
    context: { holder: null },
    on: {
      acquire: {
        guard: ({ context }) => context.holder === null,
        actions: [assign({ holder: ({ event }) => event.src }), reply({ type: 'acquire_ok' })],
      },
      release: {
        actions: [
          assign(({ context, event }) => (context.holder === event.src ? { holder: null } : {})),
          reply({ type: 'release_ok' }),
        ],
      },
    },
  }),
  operations: [({ replies }) => ({ type: replies.at(-1)?.type === 'acquire_ok' ? 'release' : 'acquire' })],
};

const takeTurn = (node) => [
  [node, { type: 'acquire' }],
  [node, { type: 'release' }],
];

/** @param flaws `frees: false` confirms a release without effect, and `isDeafToRelease` ignores it after a while */
export function lock(hasClientChart, flaws, { otherRoles, network } = {}) {
  return protocol({
    roles: { server: { node: createLock(!hasClientChart, flaws), failures: 'none' }, ...otherRoles },
    ...(network && { network }),
    ...(hasClientChart && { client: retrying }),
    requests: [takeTurn('server'), takeTurn('server')],
    workload: LOCK_WORKLOAD,
  });
}

/** Two nodes forward their requests to n1 on a lossy network. It queues the waiting clients, and may forget to wake them. */
export function forwardedLock(wakes, network) {
  const grant = (request) => send(request.via, { type: 'done', request });
  const forward = { actions: send('n1', ({ event }) => ({ type: `peer_${event.type}`, request: event })) };
  const node = createMachine({
    context: { queue: [] },
    on: {
      acquire: forward,
      release: forward,
      peer_acquire: {
        actions: enqueueActions(({ context: { queue }, event, enqueue }) => {
          const request = { ...event.request, via: event.src };
          enqueue.assign({ queue: [...queue, request] });
          if (queue.length === 0) enqueue(grant(request));
        }),
      },
      peer_release: {
        actions: enqueueActions(({ context, event, enqueue }) => {
          const [holder, ...queue] = context.queue;
          enqueue(grant({ ...event.request, via: event.src }));
          if (holder?.src !== event.request.src) return;
          enqueue.assign({ queue });
          if (wakes && queue.length > 0) enqueue(grant(queue[0]));
        }),
      },
      done: {
        actions: reply(
          ({ event }) => event.request,
          ({ event }) => ({ type: `${event.request.type}_ok` }),
        ),
      },
    },
  });
  return protocol({
    roles: { server: { node, count: 2, failures: 'none' } },
    network: { duplicating: false, ...network },
    requests: [takeTurn('n1'), ['n2', { type: 'acquire' }]],
    workload: LOCK_WORKLOAD,
  });
}

/** A semaphore beside an idle node. Its server may begin to ignore `take`. */
export function semaphore(hangs) {
  const change = (by) => [
    assign({ permits: ({ context }) => context.permits + by }),
    reply(({ event }) => ({ type: `${event.type}_ok` })),
  ];
  const config = {
    context: { permits: 0, isDeaf: false },
    on: {
      give: { actions: change(1) },
      take: { guard: ({ context }) => context.permits > 0 && !context.isDeaf, actions: change(-1) },
    },
  };
  const refusal = { guard: ({ context }) => !context.isDeaf, actions: reply(REFUSAL) };
  const node = createMachine({
    ...config,
    on: { ...config.on, take: [config.on.take, refusal] },
    after: { 200: { actions: assign({ isDeaf: hangs }) } },
  });
  return protocol({
    roles: { server: { node, failures: 'none' }, other: { node: createMachine({}), failures: 'none' } },
    workload: { model: createMachine(config), operations: [{ type: 'give' }, { type: 'take' }] },
  });
}

/** The lock beside a second node, which may greet the server on a reliable network. */
export function lockOfTwo(greets, flaws) {
  const node = createMachine({ entry: greets ? send('n1', { type: 'hello' }) : [] });
  const network = greets ? { lossy: false } : undefined;
  return lock(false, flaws, { otherRoles: { other: { node, failures: 'none' } }, network });
}

/** Only the owner of a ticket may finish it, which the model does not know. The server ignores any other attempt. */
export function tickets(stopsFinishing) {
  const take = reply(({ context }) => ({ type: 'take_ok', ticket: context.owners.length }));
  const on = (guard) => ({
    take: { actions: [assign({ owners: ({ context, event }) => [...context.owners, event.src] }), take] },
    finish: { guard, actions: reply({ type: 'finish_ok' }) },
  });
  const server = createMachine({
    context: { owners: [], isTired: false },
    after: { 500: { actions: assign({ isTired: stopsFinishing }) } },
    on: on(({ context, event }) => !context.isTired && context.owners[event.ticket - 1] === event.src),
  });
  const next = ({ ticket } = {}) => (ticket ? { type: 'finish', ticket } : { type: 'take' });
  return protocol({
    roles: { server: { node: server, failures: 'none' } },
    workload: {
      model: createMachine({ context: { owners: [] }, on: on() }),
      operations: [({ replies }) => next(replies.at(-1))],
    },
    requests: [
      [
        ['server', { type: 'take' }],
        ['server', { type: 'finish', ticket: 1 }],
      ],
    ],
  });
}

/** A register that takes only its first write, as one for consensus does. */
export function writeOnce(options) {
  const write = [
    {
      guard: ({ context }) => context.value === null,
      actions: [assign({ value: 1 }), reply({ type: 'set_ok' })],
    },
  ];
  const get = { actions: reply(({ context }) => ({ type: 'get_ok', value: context.value })) };
  const model = createMachine({ context: { value: null }, on: { get, set: { actions: write[0].actions } } });
  const node = createMachine({
    context: { value: null },
    on: { get, set: [...write, { actions: reply(REFUSAL) }] },
  });
  return protocol({
    roles: { server: { node, failures: 'none' } },
    workload: { model, operations: [{ type: 'get' }, { type: 'set' }] },
    requests: [
      [
        ['server', { type: 'set' }],
        ['server', { type: 'get' }],
      ],
    ],
    ...options,
  });
}

/** Each node echoes by itself, or with `needsFirst` only after the first node has confirmed it. */
export function echo(needsFirst, options) {
  const respond = (request) => reply(request, { type: 'echo_ok', echo: request.echo });
  const node = createMachine({
    context: ({ input }) => ({ first: input.nodes[0] }),
    on: {
      echo: {
        actions: enqueueActions(({ context, event, enqueue }) =>
          enqueue(needsFirst ? send(context.first, { type: 'ask', request: event }) : respond(event)),
        ),
      },
      ask: { actions: reply(({ event }) => ({ type: 'confirm', request: event.request })) },
      confirm: { actions: enqueueActions(({ event, enqueue }) => enqueue(respond(event.request))) },
    },
  });
  return protocol({ node, workload: 'echo', requests: [['n1', { type: 'echo', echo: 1 }]], ...options });
}

/** A set whose nodes gossip with all others, or with `isStar` only through the first one. */
export function gossip(isStar) {
  const merge = (set, more) => [...new Set([...set, ...more])].sort();
  const node = createMachine({
    context: ({ input: { id, nodes } }) => ({
      set: [],
      peers: isStar && id !== nodes[0] ? [nodes[0]] : nodes,
    }),
    initial: 'running',
    states: {
      running: {
        entry: send(
          ({ context }) => context.peers,
          ({ context }) => ({ type: 'gossip', set: context.set }),
        ),
        after: { 300: { target: 'running', reenter: true } },
      },
    },
    on: {
      gossip: { actions: assign({ set: ({ context, event }) => merge(context.set, event.set) }) },
      read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.set })) },
      add: {
        actions: [
          assign({ set: ({ context, event }) => merge(context.set, [event.element]) }),
          reply({ type: 'add_ok' }),
        ],
      },
    },
  });
  return protocol({
    node,
    workload: 'g-set',
    failures: 'none',
    tolerates: 1,
    requests: [['n2', { type: 'add', element: 1 }]],
  });
}

/** Every node must learn a rumor, which all of them tell, or with `isOnlyFirst` just the first one. */
export function rumor(isOnlyFirst) {
  const node = createMachine({
    context: ({ input: { id, nodes } }) => ({
      listeners: isOnlyFirst && id !== nodes[0] ? [] : nodes,
      age: 0,
    }),
    on: { rumor: { actions: assign({ age: 0 }) } },
    initial: 'running',
    states: {
      running: {
        entry: send(({ context }) => context.listeners, { type: 'rumor' }),
        after: {
          100: {
            target: 'running',
            reenter: true,
            actions: assign({ age: ({ context }) => Math.min(3, context.age + 1) }),
          },
        },
      },
    },
  });
  const isFresh = (nodes, { down }) =>
    Object.entries(nodes).every(([name, { context }]) => down.includes(name) || context.age < 3);
  return protocol({ node, tolerates: 1, properties: [eventuallyAlways('the rumor stays fresh', isFresh)] });
}

/** A node that counts for ever, and breaks an invariant at 5. */
export function counter(field, most) {
  const node = createMachine({
    context: { count: 0 },
    initial: 'counting',
    states: {
      counting: {
        after: {
          100: {
            target: 'counting',
            reenter: true,
            actions: assign({ count: ({ context }) => context.count + 1 }),
          },
        },
      },
    },
  });
  return protocol({
    roles: { only: { node, failures: 'none' } },
    [field]: ({ n1 }) => n1.context.count <= most,
    properties: [always('the count is low', ({ n1 }) => n1.context.count < 5)],
  });
}

/** A register whose operations share one type, and whose server may refuse every `put`. */
export function sharedType(servesPut) {
  const create = (takesPut) =>
    createMachine({
      on: {
        op: {
          actions: reply(({ event }) => (takesPut || event.kind === 'get' ? { type: 'op_ok' } : REFUSAL)),
        },
      },
    });
  const [get, put] = ['get', 'put'].map((kind) => ({ type: 'op', kind }));
  return protocol({
    roles: { server: { node: create(servesPut), failures: 'none' } },
    workload: { model: create(true), operations: [get, put] },
    requests: [['server', get]],
  });
}

/** A gateway that passes one request at a time to a store. While it is busy, it drops further ones, or refuses them. */
export function gateway(refuses, options) {
  const store = createMachine({ on: { print: { actions: reply({ type: 'print_ok' }) } } });
  const respond = (body) => ({ target: 'idle', actions: reply(({ context }) => context.request, body) });
  const forward = { target: 'busy', actions: assign({ request: ({ event }) => event }) };
  const refusal = { actions: reply(REFUSAL) };
  const node = createMachine({
    context: { request: null },
    initial: 'idle',
    states: {
      idle: { on: { submit: forward, resubmit: forward } },
      busy: {
        on: refuses ? { submit: refusal, resubmit: refusal } : {},
        invoke: {
          src: rpc,
          input: { dest: 'n1', body: { type: 'print' } },
          onDone: respond({ type: 'done' }),
        },
        after: { 60000: respond({ type: 'error', code: 0 }) },
      },
    },
  });
  const operations = [{ type: 'submit' }, { type: 'resubmit' }];
  const done = { actions: reply({ type: 'done' }) };
  return protocol({
    roles: { store: { node: store }, gateway: { node } },
    workload: { model: createMachine({ on: { submit: done, resubmit: done } }), operations },
    requests: operations.map((body) => ['gateway', body]),
    network: { lossy: false, duplicating: false },
    failures: 'none',
    ...options,
  });
}

/** A server that makes two calls to a service for each batch. During the second one, it may drop further requests. */
export function twoCalls(drops) {
  const body = { type: 'ts' };
  const respond = enqueueActions(({ context, enqueue }) => {
    for (const request of context.queue) enqueue(reply(request, { type: 'stamp_ok' }));
    enqueue.assign({ queue: [] });
  });
  const node = createMachine({
    context: { queue: [] },
    on: { stamp: { actions: assign({ queue: ({ context, event }) => [...context.queue, event] }) } },
    initial: 'idle',
    states: {
      idle: { always: { guard: ({ context }) => context.queue.length > 0, target: 'first' } },
      first: { invoke: { src: rpc, input: { dest: 'lin-tso', body }, onDone: 'second' } },
      second: {
        on: drops ? { stamp: {} } : {},
        invoke: { src: rpc, input: { dest: 'lin-tso', body }, onDone: { target: 'idle', actions: respond } },
      },
    },
  });
  const request = { type: 'stamp' };
  return protocol({
    roles: { server: { node, failures: 'none' } },
    workload: { operations: [request] },
    requests: [request, request].map((one) => ['server', one]),
    properties: [always('anything', () => true)],
  });
}

/** A server that replies once it has four requests, and with `flushes` also after a while. */
export function batches(flushes) {
  const flush = enqueueActions(({ context, enqueue }) => {
    for (const request of context.batch) enqueue(reply(request, { type: 'log_ok' }));
    enqueue.assign({ batch: [] });
  });
  const node = createMachine({
    context: { batch: [] },
    on: { log: { actions: assign({ batch: ({ context, event }) => [...context.batch, event] }) } },
    always: { guard: ({ context }) => context.batch.length === 4, actions: flush },
    initial: 'running',
    states: {
      running: { after: flushes ? { 400: { target: 'running', reenter: true, actions: flush } } : {} },
    },
  });
  return withoutModel(node, 'log');
}

/** A server with two seats. When they are gone, it replies with this error, or with null not at all. */
export function shop(code) {
  const sell = [assign({ free: ({ context }) => context.free - 1 }), reply({ type: 'book_ok' })];
  const soldOut = code === null ? [] : reply({ type: 'error', code });
  const book = [{ guard: ({ context }) => context.free > 0, actions: sell }, { actions: soldOut }];
  return withoutModel(createMachine({ context: { free: 2 }, on: { book } }), 'book');
}

function withoutModel(node, type, property = always('anything', () => true)) {
  return protocol({
    roles: { server: { node, failures: 'none' } },
    workload: { operations: [{ type }] },
    requests: [['server', { type }]],
    properties: [property],
  });
}

/** A server that breaks its invariant with its second request, and then hangs. */
export function overflow() {
  const count = {
    guard: ({ context }) => context.count < 2,
    actions: [assign({ count: ({ context }) => context.count + 1 }), reply({ type: 'count_ok' })],
  };
  const node = createMachine({ context: { count: 0 }, on: { count } });
  return withoutModel(
    node,
    'count',
    always('the count is low', ({ n1 }) => n1.context.count < 2),
  );
}

/**
 * A semaphore of two permits that grants in the order of arrival, so that a small request waits behind a large one.
 * @param flaw `no wakeup`: a release grants nothing. `no limit`: the server has a third permit
 */
export function fairSemaphore(flaw) {
  const change = (sign) => assign({ free: ({ context, event }) => context.free + sign * event.count });
  const model = createMachine({
    context: { free: 2 },
    on: {
      acquire: {
        guard: ({ context, event }) => context.free >= event.count,
        actions: [change(-1), reply(({ event }) => ({ type: 'acquire_ok', count: event.count }))],
      },
      release: { actions: [change(1), reply({ type: 'release_ok' })] },
    },
  });
  const grant = enqueueActions(({ context, enqueue }) => {
    let { free, queue } = context;
    for (; queue[0]?.count <= free; queue = queue.slice(1)) {
      free -= queue[0].count;
      enqueue(send(queue[0].src, { type: 'acquire_ok', count: queue[0].count }));
    }
    enqueue.assign({ free, queue });
  });
  const node = createMachine({
    context: { free: flaw === 'no limit' ? 3 : 2, queue: [] },
    on: {
      acquire: { actions: [assign({ queue: ({ context, event }) => [...context.queue, event] }), grant] },
      release: {
        actions: [change(1), reply({ type: 'release_ok' }), ...(flaw === 'no wakeup' ? [] : [grant])],
      },
    },
  });
  const done = { actions: complete(({ event: { type, count = 0 } }) => ({ type, count })) };
  const operation = { actions: send('n1', ({ event }) => event.request) };
  const take =
    (count) =>
    ({ replies }) =>
      replies.at(-1)?.count ? { type: 'release', count: replies.at(-1).count } : { type: 'acquire', count };
  return protocol({
    roles: { server: { node, failures: 'none' } },
    client: createMachine({ on: { operation, acquire_ok: done, release_ok: done } }),
    workload: { model, operations: [take(1), take(2)] },
    requests: [
      [1, 1].map((count, index) => ['server', { type: index === 0 ? 'acquire' : 'release', count }]),
    ],
    network: { lossy: false, duplicating: false },
  });
}

/** A lock whose server takes all requests but `release` in the order of arrival, so that `status` often waits. */
export function lockWithStatus() {
  const mayProceed = (isHeld, { type }) => !isHeld || type !== 'acquire';
  const serve = enqueueActions(({ context: { isHeld, queue }, enqueue }) => {
    for (; queue.length > 0 && mayProceed(isHeld, queue[0]); queue = queue.slice(1)) {
      isHeld ||= queue[0].type === 'acquire';
      enqueue(send(queue[0].src, { type: `${queue[0].type}_ok` }));
    }
    enqueue.assign({ isHeld, queue });
  });
  const append = { actions: [assign({ queue: ({ context, event }) => [...context.queue, event] }), serve] };
  const node = createMachine({
    context: { isHeld: false, queue: [] },
    on: {
      acquire: append,
      status: append,
      release: { actions: [assign({ isHeld: false }), reply({ type: 'release_ok' }), serve] },
    },
  });
  const { config } = LOCK_WORKLOAD.model;
  const status = { actions: reply({ type: 'status_ok' }) };
  const next =
    (type) =>
    ({ replies }) => ({ type: replies.at(-1)?.type === 'acquire_ok' ? 'release' : type });
  const operation = { actions: send('n1', ({ event }) => event.request) };
  const done = { actions: complete(({ event: { type } }) => ({ type })) };
  return protocol({
    roles: { server: { node, failures: 'none' } },
    client: createMachine({ on: { operation, '*': done } }),
    workload: {
      model: createMachine({ ...config, on: { ...config.on, status } }),
      operations: [next('acquire'), next('status'), next('status')],
    },
    network: { lossy: false, duplicating: false },
  });
}

/** A store on one node that replies to every `cas` with this error. */
export function storeWithoutCas(code) {
  const read = ({ context, event: { key } }) =>
    key in context ? { type: 'read_ok', value: context[key] } : { type: 'error', code: 20 };
  const node = createMachine({
    on: {
      read: { actions: reply(read) },
      write: {
        actions: [assign(({ event }) => ({ [event.key]: event.value })), reply({ type: 'write_ok' })],
      },
      cas: { actions: reply({ type: 'error', code }) },
    },
  });
  const requests = [{ type: 'write', value: 1 }, { type: 'read' }, { type: 'cas', from: 1, to: 2 }];
  return protocol({
    roles: { server: { node, failures: 'none' } },
    workload: 'lin-kv',
    requests: requests.map((body) => ['server', { key: 0, ...body }]),
  });
}
