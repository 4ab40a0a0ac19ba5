import { always, eventuallyAlways, handle, protocol, reply, rpc, send } from 'actorum/protocol';
import { assign, createMachine } from 'xstate';

/** Small protocols for single sentences of the rule of progress, and for the reports of their failures. */

const BUSY = reply({ type: 'error', code: 11 });
const ANYTHING = [always('anything', () => true)];
const PRINT = { type: 'print' };
const PRINTED = { type: 'print_ok' };
const PRINTER = createMachine({ on: { print: { actions: reply(PRINTED) } } });
const peersOf = ({ id, nodes }) => nodes.filter((name) => name !== id);
const answer = (body) => reply(({ context }) => context.request, body);

/** Without a timeout, one lost message leaves this server busy for good. Its workload has no model. */
export function busyServer({ hasTimeout = false, code = 11 }) {
  const finish = (body) => ({ target: 'idle', actions: answer(body) });
  const printer = createMachine({
    context: { request: null },
    initial: 'idle',
    states: {
      idle: { on: { print: { target: 'busy', actions: assign({ request: ({ event }) => event }) } } },
      busy: {
        on: { print: { actions: reply({ type: 'error', code }) } },
        invoke: { src: rpc, input: { dest: 'n1', body: { type: 'render' } }, onDone: finish(PRINTED) },
        after: hasTimeout ? { 1000: finish({ type: 'error', code: 0 }) } : {},
      },
    },
  });
  const renderer = createMachine({ on: { render: { actions: reply({ type: 'render_ok' }) } } });
  return protocol({
    roles: { renderer: { node: renderer }, printer: { node: printer } },
    failures: 'none',
    workload: { operations: [PRINT] },
    requests: [['printer', PRINT]],
    properties: ANYTHING,
  });
}

/** Chain replication: the head takes the updates, and the tail the reads. No role refuses the other's requests. */
export function chain(workload, { servesReads = true } = {}) {
  const isSet = workload === 'g-set';
  const pass = handle(({ event, send }) => send('n2', { type: 'update', request: event }));
  const head = createMachine({
    on: isSet ? { add: { actions: pass } } : { write: { actions: pass }, cas: { actions: pass } },
  });
  const update = handle(({ context: { values }, event: { request }, reply }) => {
    const { type, key = request.element, from, to, value = to ?? key } = request;
    if (type === 'cas' && values[key] !== from)
      return reply(request, { type: 'error', code: key in values ? 22 : 20 });
    reply(request, { type: `${type}_ok` });
    return { values: { ...values, [key]: value } };
  });
  const read = reply(({ context: { values }, event: { key } }) => {
    if (isSet) return { type: 'read_ok', value: Object.values(values) };
    return key in values ? { type: 'read_ok', value: values[key] } : { type: 'error', code: 20 };
  });
  const tail = createMachine({
    context: { values: {} },
    on: { update: { actions: update }, read: { actions: servesReads ? read : BUSY } },
  });
  return protocol({
    roles: { head: { node: head }, tail: { node: tail } },
    network: { ordered: true, lossy: false },
    failures: 'none',
    workload,
    requests: [
      ['head', isSet ? { type: 'add', element: 1 } : { type: 'write', key: 0, value: 1 }],
      ['tail', isSet ? { type: 'read' } : { type: 'read', key: 0 }],
    ],
  });
}

/** A front end asks a second replica if the first is slow. Only a delay leads to the path that may forget to reply. */
export function hedging({ forgets, ...assumptions }) {
  const ask = (dest) => send(dest, ({ context }) => ({ type: 'ask', round: context.round }));
  const onDone = (actions) => ({
    done: { guard: ({ context, event }) => event.round === context.round, target: 'idle', actions },
  });
  const begin = handle(({ context, event }) => ({ request: event, round: context.round + 1 }));
  const front = createMachine({
    context: { request: null, round: 0 },
    on: { print: { actions: BUSY } },
    initial: 'idle',
    states: {
      idle: { on: { print: { target: 'asking', actions: begin } } },
      asking: { entry: ask('n1'), on: onDone(answer(PRINTED)), after: { 400: 'hedging' } },
      hedging: { entry: ask('n2'), on: onDone(forgets ? [] : answer(PRINTED)), after: { 5000: 'asking' } },
    },
  });
  const replica = createMachine({
    on: { ask: { actions: reply(({ event }) => ({ type: 'done', round: event.round })) } },
  });
  return protocol({
    roles: { replica: { node: replica, count: 2 }, front: { node: front } },
    network: { lossy: false, duplicating: false },
    failures: 'none',
    ...assumptions,
    workload: { model: PRINTER, operations: [PRINT] },
    requests: [['front', PRINT]],
  });
}

/** After a restart, a counter refuses requests for 90 s. Unless it `ends`, the period then begins again. */
export function gracePeriod({ ends }) {
  const node = createMachine({
    context: ({ input }) => ({ sum: 0, ...input.stored, starts: (input.stored.starts ?? 0) + 1 }),
    initial: 'starting',
    states: {
      starting: { always: [{ guard: ({ context }) => context.starts > 1, target: 'grace' }, 'serving'] },
      grace: {
        after: { 90000: { target: ends ? 'serving' : 'grace', reenter: true } },
        on: { add: { actions: BUSY }, read: { actions: BUSY } },
      },
      serving: {
        on: {
          add: {
            actions: handle(({ context, event, reply }) => {
              reply({ type: 'add_ok' });
              return { sum: context.sum + event.delta };
            }),
          },
          read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.sum })) },
        },
      },
    },
  });
  return protocol({
    roles: { server: { node, durable: ['sum', 'starts'] } },
    workload: 'g-counter',
    requests: [['server', { type: 'add', delta: 1 }]],
  });
}

/** A server with a timer of a month that has no effect. It `refuses` each "scan", or `ignores` every fifth one. */
export function monthlyTimer(behavior) {
  const count = assign({ scans: ({ context }) => (context.scans + 1) % 5 });
  const scan = {
    refuses: { actions: BUSY },
    ignores: [
      { guard: ({ context }) => context.scans === 1, actions: count },
      { actions: [count, reply({ type: 'scan_ok' })] },
    ],
  }[behavior];
  const node = createMachine({
    context: { scans: 0 },
    on: { print: { actions: reply(PRINTED) }, scan },
    initial: 'up',
    states: { up: { after: { [30 * 86_400_000]: { target: 'up', reenter: true } } } },
  });
  return protocol({
    roles: { server: { node } },
    failures: 'none',
    workload: { operations: [PRINT, { type: 'scan' }] },
    requests: [['server', PRINT]],
    properties: ANYTHING,
  });
}

/**
 * A set in which a node gossips all elements if it `relays`, and otherwise only those of its own clients.
 * @param isCounter makes it a counter, whose elements are its adds
 */
export function gossip({ relays, isCounter = false, ...options }) {
  const union = (one, other) => [...new Set([...one, ...other])].sort();
  const sum = (adds) => adds.reduce((total, add) => total + Number(add.split(' ')[2]), 0);
  const spread = handle(({ context, send }) =>
    send(context.peers, { type: 'gossip', elements: relays ? context.all : context.own }),
  );
  const node = createMachine({
    context: ({ input }) => ({ peers: peersOf(input), own: [], all: [] }),
    on: {
      add: {
        actions: handle(({ context, event, reply }) => {
          const element = isCounter ? `${event.src} ${event.msg_id} ${event.delta}` : event.element;
          reply({ type: 'add_ok' });
          return { own: union(context.own, [element]), all: union(context.all, [element]) };
        }),
      },
      read: {
        actions: reply(({ context }) => ({
          type: 'read_ok',
          value: isCounter ? sum(context.all) : context.all,
        })),
      },
      gossip: { actions: handle(({ context, event }) => ({ all: union(context.all, event.elements) })) },
    },
    initial: 'up',
    states: { up: { after: { 500: { target: 'up', reenter: true, actions: spread } } } },
  });
  const requests = [['n1', { type: 'add', [isCounter ? 'delta' : 'element']: 1 }]];
  return protocol({
    node,
    workload: isCounter ? 'g-counter' : 'g-set',
    failures: 'none',
    requests,
    ...options,
  });
}

/** A correct broadcast, whose nodes get a `topology` after each restart. */
export function broadcast() {
  const learn = (context, messages) => ({ messages: [...new Set([...context.messages, ...messages])] });
  const spread = handle(({ context: { peers, messages }, send }) =>
    send(peers, { type: 'gossip', messages }),
  );
  const node = createMachine({
    context: ({ input }) => ({ peers: peersOf(input), messages: [], ...input.stored }),
    on: {
      broadcast: {
        actions: [
          assign(({ context, event }) => learn(context, [event.message])),
          reply({ type: 'broadcast_ok' }),
        ],
      },
      read: { actions: reply(({ context }) => ({ type: 'read_ok', messages: context.messages })) },
      gossip: { actions: assign(({ context, event }) => learn(context, event.messages)) },
    },
    initial: 'up',
    states: { up: { after: { 500: { target: 'up', reenter: true, actions: spread } } } },
  });
  return protocol({ node, workload: 'broadcast', durable: ['messages'], tolerates: 2 });
}

/** A last-writer-wins store that does not replicate. */
export function lonelyStore({ hasGoal }) {
  const write = handle(({ context, event: { key, value }, reply }) => {
    const ts = context.ts + 1;
    reply({ type: 'write_ok', ts });
    return { ts, entries: { ...context.entries, [key]: { value, ts } } };
  });
  const read = reply(({ context: { entries }, event: { key } }) =>
    entries[key] ? { type: 'kv_read_ok', key, ...entries[key] } : { type: 'error', code: 20 },
  );
  const node = createMachine({
    context: { ts: 0, entries: {} },
    on: { write: { actions: write }, kv_read: { actions: read } },
  });
  const agree = (nodes) =>
    new Set(Object.values(nodes).map(({ context }) => JSON.stringify(context))).size === 1;
  const properties = hasGoal ? [eventuallyAlways('the nodes agree', agree)] : [];
  return protocol({ node, workload: 'lww-kv', failures: 'none', properties });
}

/** A server whose model has no context. It `ignores` each request, `keeps` it for ever, or gives a `wrong` reply. */
export function server(behavior) {
  const print = {
    ignores: { guard: () => false },
    keeps: { actions: assign({ request: ({ event }) => event }) },
    wrong: { actions: reply({ type: 'printed' }) },
  }[behavior];
  return protocol({
    roles: { server: { node: createMachine({ context: { request: null }, on: { print } }) } },
    workload: { model: PRINTER, operations: [PRINT] },
    requests: [['server', PRINT]],
  });
}
