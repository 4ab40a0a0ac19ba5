import { always, complete, reply, send } from 'actorum/protocol';
import { assign, createMachine, enqueueActions } from 'xstate';

/** Small protocols with roles, client charts and models. Each function returns the options of `protocol`. */

/** The registers of lin-kv. Returns the new data, and the reply. */
function serve(data, { type, key, value, from, to }) {
  if (type !== 'write' && !(key in data)) return [data, { type: 'error', code: 20 }];
  if (type === 'read') return [data, { type: 'read_ok', value: data[key] }];
  if (type === 'cas' && data[key] !== from) return [data, { type: 'error', code: 22 }];
  return [{ ...data, [key]: value ?? to }, { type: `${type}_ok` }];
}

const forEachOperation = (transition) => ({ read: transition, write: transition, cas: transition });

/** The master has the data, in memory. Only the proxies take the workload's requests. */
export function masterAndProxies(masterFailures) {
  const master = createMachine({
    id: 'master',
    context: { data: {} },
    on: {
      forward: {
        actions: enqueueActions(({ context, event: { request }, enqueue }) => {
          const [data, body] = serve(context.data, request);
          enqueue.assign({ data });
          enqueue(reply(request, body));
        }),
      },
    },
  });
  const forward = send(
    ({ context }) => context.master,
    ({ event }) => ({ type: 'forward', request: event }),
  );
  const proxy = createMachine({
    id: 'proxy',
    context: ({ input }) => ({ master: input.roles.master[0] }),
    on: forEachOperation({ actions: forward }),
  });
  return {
    roles: { master: { node: master, failures: masterFailures }, proxy: { node: proxy, count: 3 } },
    failures: 'crash-stop',
    network: { duplicating: false },
    workload: 'lin-kv',
    properties: [
      always(
        'a master that never fails is not down',
        (_, { down, roles }) => masterFailures !== 'none' || !down.some((name) => name in roles.master),
      ),
      always('each role has its own chart', (nodes, { roles }) => {
        const [[name, snapshot]] = Object.entries(roles.master);
        return (
          snapshot === nodes[name] &&
          Object.values(roles.proxy).every(({ context }) => context.master === name)
        );
      }),
    ],
  };
}

/** The first node owns the only shard, until `move` hands it to the second. */
export function movingShard({ takesData, receiver = 'source', requests }) {
  const node = createMachine({
    context: ({ input: { id, roles, stored } }) => ({
      owns: id === roles.source[0],
      data: {},
      ...roles,
      ...stored,
    }),
    on: {
      ...forEachOperation({
        actions: enqueueActions(({ context, event, enqueue }) => {
          const [data, body] = context.owns
            ? serve(context.data, event)
            : [context.data, { type: 'error', code: 11 }];
          enqueue.assign({ data });
          enqueue(reply(body));
        }),
      }),
      move: {
        actions: [
          assign({ owns: false }),
          send(
            ({ context }) => context.target[0],
            ({ context }) => ({ type: 'shard', data: takesData ? context.data : {} }),
          ),
          reply({ type: 'move_ok' }),
        ],
      },
      shard: { actions: assign({ owns: true, data: ({ event }) => event.data }) },
    },
  });
  const role = { node, durable: ['owns', 'data'] };
  return {
    roles: { source: role, target: role },
    workload: 'lin-kv',
    // The workload's own write must be left out, because its value is not unique.
    requests: requests ?? [
      [
        ['source', { type: 'write', key: 0, value: 1 }],
        [receiver, { type: 'move' }],
      ],
    ],
  };
}

/** A lock whose `acquire` waits. The server ignores the request until the lock is free, and the client repeats it. */
export function blockingLock({ bug, model: changes = {}, operations } = {}) {
  const model = createMachine({
    id: 'lock',
    context: { holder: null },
    on: {
      acquire: {
        guard: ({ context }) => context.holder === null,
        actions: [assign({ holder: ({ event }) => event.src }), reply({ type: 'acquire_ok' })],
      },
      release: [
        {
          guard: ({ context, event }) => context.holder === event.src,
          actions: [assign({ holder: null }), reply({ type: 'release_ok' })],
        },
        { actions: reply({ type: 'error', code: 22, text: 'only the model says this' }) },
      ],
    },
    ...changes,
  });
  const server = createMachine({
    id: 'server',
    context: ({ input }) => ({ holder: null, sessions: {}, ...input.stored }),
    on: {
      request: {
        actions: enqueueActions(({ context: { holder, sessions }, event: { src, seq, name }, enqueue }) => {
          if (seq <= (sessions[src]?.seq ?? 0)) return enqueue(reply({ type: 'result', ...sessions[src] }));
          if (name === 'acquire' && holder !== null) return;
          if (name === 'release' && bug === 'ignores-release') return;
          const isAllowed = name === 'acquire' || holder === src;
          const session = { seq, body: isAllowed ? { type: `${name}_ok` } : { type: 'error', code: 22 } };
          if (isAllowed) enqueue.assign({ holder: name === 'acquire' ? src : null });
          enqueue.assign({ sessions: { ...sessions, [src]: session } });
          enqueue(reply({ type: 'result', ...session }));
        }),
      },
    },
  });
  const completion = {
    guard: ({ context, event }) => event.seq === context.seq,
    actions: complete(({ event }) => event.body),
  };
  const client = createMachine({
    id: 'client',
    context: ({ input }) => ({ server: input.nodes[0], seq: 0, name: null }),
    initial: bug === 'starts-late' ? 'connecting' : 'idle',
    states: {
      connecting: {},
      idle: {
        on: {
          operation: {
            target: 'waiting',
            actions: assign(({ context, event }) => ({ seq: context.seq + 1, name: event.request.type })),
          },
          ...(bug === 'completes-twice' && { result: completion }),
        },
      },
      waiting: {
        entry: send(
          ({ context }) => context.server,
          ({ context: { seq, name } }) => ({ type: 'request', seq, name }),
        ),
        on: { result: { ...completion, target: 'idle' } },
        after: bug === 'never-retries' ? {} : { 50: { target: 'waiting', reenter: true } },
      },
    },
  });
  const holds = (replies) => replies.findLast(({ type }) => type !== 'error')?.type === 'acquire_ok';
  return {
    roles: {
      server: { node: server, durable: bug === 'forgets-holder' ? ['sessions'] : ['holder', 'sessions'] },
    },
    client,
    workload: {
      model,
      operations: operations ?? [
        ({ replies }) => (holds(replies) ? null : { type: 'acquire' }),
        { type: 'release' },
      ],
    },
    properties: [
      always('a client has one open operation', (_, { history }) => {
        const open = history.filter((call) => call.reply === null).map((call) => call.client);
        return (
          new Set(open).size === open.length && history.every(({ request }) => request.type !== 'request')
        );
      }),
    ],
  };
}

/**
 * One server that never crashes, and its model. Each of the two functions takes a state and a request, and returns the
 * next state and the reply, or null if the request must wait.
 */
function singleServer({ initial, specified, actual = specified, operations }) {
  const toChart = (apply) => {
    const actions = enqueueActions(({ context, event, enqueue }) => {
      const [state, body] = apply(context.state, event) ?? [];
      if (body === undefined) return;
      enqueue.assign({ state });
      enqueue(reply(body));
    });
    return createMachine({ context: { state: initial }, on: { put: { actions }, get: { actions } } });
  };
  return {
    roles: { server: { node: toChart(actual), failures: 'none' } },
    workload: { model: toChart(specified), operations },
  };
}

const put = ({ serial }) => ({ type: 'put', value: serial });

/** A queue whose `put` waits while it is full. */
export function boundedQueue() {
  const specified = (items, { type, value }) => {
    if (type === 'get') return [items.slice(1), { type: 'get_ok', value: items[0] ?? null }];
    return items.length < 8 ? [[...items, value], { type: 'put_ok' }] : null;
  };
  return singleServer({ initial: [], specified, operations: [put] });
}

/** The model's value is undefined if the queue is empty. The server then returns `whenEmpty`. */
export function queueWithoutNull(whenEmpty) {
  const create = (fallback) => (items, request) =>
    request.type === 'put'
      ? [[...items, request.value], { type: 'put_ok' }]
      : [items.slice(1), { type: 'get_ok', value: items[0] ?? fallback }];
  const operations = [put, { type: 'get' }, { type: 'get' }];
  return singleServer({ initial: [], specified: create(undefined), actual: create(whenEmpty), operations });
}

/** A cache of two entries. The order of its keys says which one was used last. */
export function leastRecentlyUsed() {
  const specified = ({ ...entries }, { key }) => {
    const isHit = key in entries;
    delete entries[key];
    return [
      Object.fromEntries([...Object.entries(entries).slice(-1), [key, true]]),
      { type: 'get_ok', isHit },
    ];
  };
  return singleServer({
    initial: {},
    specified,
    operations: [...'abc'].map((key) => ({ type: 'get', key })),
  });
}

/** The name of the first role is also a parameter of `kill`. */
export function senderAndReceiver() {
  const node = createMachine({});
  return {
    roles: { sender: { node, failures: 'none' }, receiver: { node } },
    properties: [always('the sender runs', (_, { down }) => !down.includes('n1'))],
  };
}
