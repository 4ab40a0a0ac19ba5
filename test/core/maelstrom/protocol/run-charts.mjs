import { randomUUID } from 'node:crypto';
import { always, eventually, eventuallyAlways, reply, rpc, send } from 'actorum/protocol';
import { assign, createMachine, enqueueActions, raise } from 'xstate';

/** The protocols of runs.e2e.test.ts. Each function returns options for `protocol`. */

const chart = (fields, config) =>
  createMachine({
    context: ({ input: { id, nodes, stored } }) => ({ id, nodes, ...fields, ...stored }),
    ...config,
  });
const toAll = (body) => send(({ context }) => context.nodes, body);
const contexts = (nodes, down = []) =>
  Object.values(nodes)
    .map(({ context }) => context)
    .filter(({ id }) => !down.includes(id));
const every = (delayMs, actions) => ({
  initial: 'running',
  states: { running: { after: { [delayMs]: { target: 'running', reenter: true, actions } } } },
});
const requests = [['n1', { type: 'go' }]];

/** Each node walks through the states s0, s1 and so on. The goal is that n1 is in one of them. */
export function walk(kind, delaysMs, { loops = false, goal = 's1' } = {}) {
  const next = (index) => `s${loops ? (index + 1) % delaysMs.length : index + 1}`;
  const states = delaysMs.map((delayMs, index) => [`s${index}`, { after: { [delayMs]: next(index) } }]);
  return {
    node: createMachine({
      initial: 's0',
      states: { ...Object.fromEntries(states), [`s${states.length}`]: {} },
    }),
    properties: [{ eventually, eventuallyAlways }[kind]('the goal', ({ n1 }) => n1.matches(goal))],
  };
}

export const flag = (durable) => ({
  node: chart({ isSet: false }, { on: { go: { actions: assign({ isSet: true }) } } }),
  requests,
  durable,
  properties: [eventually('the goal', ({ n1 }) => n1.context.isSet)],
});

export const criticalSection = () => ({
  node: createMachine({
    initial: 'idle',
    states: { idle: { on: { go: 'inside' } }, inside: { after: { 10: 'idle' } } },
  }),
  requests,
  properties: [eventually('the goal', ({ n1 }) => n1.matches('inside'))],
});

/** n1 sends the numbers below 20 to all nodes, once. It forgets `sent` if it crashes. */
export function numbers(property, network) {
  const properties = {
    once: always('once', (nodes) => contexts(nodes).every(({ got }) => new Set(got).size === got.length)),
    sorted: always('sorted', (nodes) =>
      contexts(nodes).every(({ got }) => got.every((n, i) => n >= (got[i - 1] ?? 0))),
    ),
    complete: eventually('complete', (nodes) =>
      contexts(nodes).every(({ got }) => new Set(got).size >= nodes.n1.context.sent),
    ),
  };
  const next = {
    guard: ({ context }) => context.sent < 20,
    actions: [
      toAll(({ context }) => ({ type: 'number', number: context.sent, from: context.id })),
      assign({ sent: ({ context }) => context.sent + 1 }),
      raise({ type: 'go' }, { delay: 50 }),
    ],
  };
  const number = {
    guard: ({ event }) => event.from === 'n1',
    actions: assign({ got: ({ context, event }) => [...context.got, event.number] }),
  };
  const node = chart({ sent: 0, got: [] }, { on: { go: next, number } });
  return { node, requests, network, durable: ['got'], properties: [properties[property]] };
}

/** Best-effort and eager reliable broadcast (Cachin, Guerraoui and Rodrigues, algorithms 3.1 and 3.3). */
export const broadcast = (relays) => ({
  node: chart(
    { has: false },
    {
      on: {
        go: { actions: toAll({ type: 'data' }) },
        data: {
          guard: ({ context }) => !context.has,
          actions: [assign({ has: true }), ...(relays ? [toAll({ type: 'data' })] : [])],
        },
      },
    },
  ),
  requests,
  network: { lossy: false },
  failures: 'crash-stop',
  properties: [
    eventuallyAlways(
      'agreement',
      (nodes, { down }) => new Set(contexts(nodes, down).map(({ has }) => has)).size === 1,
    ),
  ],
});

export const neverDown = () => ({
  node: createMachine({}),
  properties: [always('all are up', (_, { down }) => down.length === 0)],
});

/** Node keeps one list of timers for each delay, so after a stall it would fire c before b. */
export const timers = () => ({
  node: chart(
    { order: '' },
    {
      entry: [
        raise({ type: 'a' }, { delay: 100 }),
        raise({ type: 'b' }, { delay: 105 }),
        raise({ type: 'later' }, { delay: 10 }),
      ],
      on: {
        later: { actions: [raise({ type: 'c' }, { delay: 100 }), raise({ type: 'stall' }, { delay: 5 })] },
        stall: { actions: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150) },
        '*': { actions: assign({ order: ({ context, event }) => context.order + event.type }) },
      },
    },
  ),
  properties: [always('in order', ({ n1 }) => 'abc'.startsWith(n1.context.order))],
});

let outside = 0;

export function ids(source) {
  const sources = {
    uuid: () => randomUUID(),
    random: () => Math.random(),
    request: ({ event }) => [event.src, event.msg_id],
    msgId: ({ event }) => event.msg_id,
    outside: () => outside++,
  };
  const generate = { actions: reply((args) => ({ type: 'generate_ok', id: sources[source](args) })) };
  return { node: createMachine({ on: { generate, unused: generate } }), workload: 'unique-ids' };
}

export const clocks = () => ({
  node: chart(
    { isEarly: false },
    {
      ...every(
        1000,
        toAll(() => ({ type: 'time', sentMs: Date.now() })),
      ),
      on: { time: { actions: assign({ isEarly: ({ event }) => Date.now() < event.sentMs }) } },
    },
  ),
  properties: [always('clocks agree', (nodes) => !contexts(nodes).some(({ isEarly }) => isEarly))],
});

/** A child asks a service, and waits for 50 ms. */
export function service() {
  const asking = {
    invoke: { src: rpc, input: { dest: 'lin-tso', body: { type: 'ts' } }, onDone: 'served' },
    after: { 50: 'late' },
  };
  const child = createMachine({ initial: 'asking', states: { asking, served: {}, late: {} } });
  return {
    node: createMachine({ invoke: { id: 'caller', src: child } }),
    properties: [always('in time', ({ n1 }) => !n1.children.caller.getSnapshot().matches('late'))],
  };
}

export const readOnly = (workload = 'lin-kv') => ({
  node: createMachine({ on: { read: { actions: reply({ type: 'error', code: 20 }) } } }),
  workload,
});

export const silentTopology = () => ({
  node: createMachine({ on: { topology: { actions() {} } } }),
  workload: 'broadcast',
});

export function lww(bug, failures) {
  const merged = (items, others) => {
    const wins = ([key, { ts, by }]) =>
      !items[key] || ts > items[key].ts || (ts === items[key].ts && by > items[key].by);
    return { ...items, ...Object.fromEntries(Object.entries(others).filter(wins)) };
  };
  const write = enqueueActions(({ context: { id, items }, event: { type, key, value = null }, enqueue }) => {
    if (bug === 'late' && performance.now() < 8000) return enqueue(reply({ type: 'error', code: 11 }));
    const ts = Math.max(Date.now(), (items[key]?.ts ?? 0) + 1);
    if (bug !== 'forgets') enqueue.assign({ items: { ...items, [key]: { value, ts, by: id } } });
    enqueue(reply({ type: `${type}_ok`, ts }));
  });
  const read = reply(({ context, event: { key } }) => {
    const { value = null, ts } = context.items[key] ?? {};
    return value === null ? { type: 'error', code: 20 } : { type: 'kv_read_ok', key, value, ts };
  });
  const node = chart(
    { items: {} },
    {
      ...every(
        700,
        bug === 'silent' ? [] : toAll(({ context }) => ({ type: 'gossip', items: context.items })),
      ),
      on: {
        write: { actions: write },
        kv_delete: { actions: write },
        kv_read: { actions: read },
        gossip: { actions: assign({ items: ({ context, event }) => merged(context.items, event.items) }) },
      },
    },
  );
  return { node, workload: 'lww-kv', durable: ['items'], failures };
}

/** n1 serves all requests. With the bug, other nodes answer `ryw_read` from their empty copy. */
export function ryw(isBuggy) {
  const serve = enqueueActions(({ context: { values, index }, event: { src, request }, enqueue }) => {
    const { type, key, from, to = request.value } = request;
    const answer = (fields) =>
      enqueue(send(src, { type: 'answer', request, body: { type: `${type}_ok`, ...fields } }));
    const value = values[key];
    if (type !== 'write' && value === undefined) return answer({ type: 'error', code: 20 });
    if (type === 'cas' && value !== from) return answer({ type: 'error', code: 22 });
    if (type === 'read') return answer({ value, commit_index: index });
    if (type === 'ryw_read') {
      if (request.last_write_index > index) return answer({ type: 'error', code: 11 });
      const how =
        src === 'n1'
          ? { follower_applied_index: index, waited_ms: 0 }
          : { commit_index: index, reason: 'leader_preferred' };
      return answer({ value, served_by: 'n1', ...how });
    }
    enqueue.assign({ values: { ...values, [key]: to }, index: index + 1 });
    answer({ commit_index: index + 1 });
  });
  const forward = { actions: send('n1', ({ event }) => ({ type: 'forward', request: event })) };
  const stale = {
    guard: ({ context }) => isBuggy && context.id !== 'n1',
    actions: reply({ type: 'error', code: 20 }),
  };
  const node = chart(
    { values: {}, index: 0 },
    {
      on: {
        forward: { actions: serve },
        answer: {
          actions: reply(
            ({ event }) => event.request,
            ({ event }) => event.body,
          ),
        },
        ryw_read: [stale, forward],
        '*': forward,
      },
    },
  );
  return { node, workload: 'ryw-kv', durable: ['values', 'index'], network: { duplicating: false } };
}

/** With the bug, a node stores the first write of a transaction to each key, which is an intermediate value. */
export function transactions(isBuggy) {
  const actions = enqueueActions(({ context, event, enqueue }) => {
    const values = { ...context.values };
    const first = {};
    const txn = event.txn.map(([f, key, value]) => {
      if (f === 'r') return [f, key, values[key] ?? null];
      values[key] = value;
      first[key] ??= value;
      return [f, key, value];
    });
    enqueue.assign({ values: { ...values, ...(isBuggy && first) } });
    enqueue(reply({ type: 'txn_ok', txn }));
  });
  return { node: chart({ values: {} }, { on: { txn: { actions } } }), workload: 'txn-read-committed' };
}

/** A node that refuses all requests after its third id. */
export function expiringIds() {
  const generate = [
    {
      guard: ({ context }) => context.count < 3,
      actions: [
        reply(({ context }) => ({ type: 'generate_ok', id: `${context.id} ${context.count}` })),
        assign({ count: ({ context }) => context.count + 1 }),
      ],
    },
    { actions: reply({ type: 'error', code: 11 }) },
  ];
  const node = createMachine({ context: ({ input: { id } }) => ({ id, count: 0 }), on: { generate } });
  return { node, workload: 'unique-ids' };
}

/** Its invariant fails at this count. `mistake` changes a value in place, in the chart or in the property. */
export function counter(limit, mistake) {
  const count = assign({ counts: ({ context: { counts } }) => [counts.length, ...counts] });
  const push = ({ context }) => context.counts.length === 3 && context.counts.push(3);
  const id = reply(({ context }) => ({ type: 'generate_ok', id: context.counts.length }));
  const node = chart(
    { counts: [] },
    { on: { generate: { actions: [mistake === 'chart' ? push : [], count, id].flat() } } },
  );
  const isBelow = ({ n1: { context } }) =>
    (mistake === 'property' ? context.counts.sort() : context.counts).length < limit;
  return { node, workload: 'unique-ids', tolerates: 0, properties: [always('below the limit', isBelow)] };
}
