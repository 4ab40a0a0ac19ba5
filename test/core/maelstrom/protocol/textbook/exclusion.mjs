import { always, eventually, protocol, reply, rpc, send, sometimes } from 'actorum/protocol';
import { assign, enqueueActions } from 'xstate';
import { countIn, createNode, FIFO, isNode, peers, RELIABLE, union } from './common.mjs';

const exclusion = always('mutual exclusion', (nodes) => countIn(nodes, 'holding') <= 1);
const progress = eventually(
  'both are served, unless a node crashes',
  (nodes, { down }) => down.length > 0 || countIn(nodes, 'served') === 2,
);
const requests = [
  ['n1', { type: 'lock' }],
  ['n2', { type: 'lock' }],
];

const precedes = (a, b) => a.time < b.time || (a.time === b.time && a.src < b.src);
const ownRequest = ({ id, time }) => ({ src: id, time });
const observeClock = assign({ clock: ({ context, event }) => Math.max(context.clock, event.time) });
const stampRequest = assign(({ context }) => ({ clock: context.clock + 1, time: context.clock + 1 }));

/** Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", 1978. */
export function lamportMutex(flaw) {
  const node = createNode(
    { clock: 0, time: null, queue: [], acks: [] },
    {
      on: {
        request: {
          actions: [
            observeClock,
            assign({ queue: ({ context, event }) => [...context.queue, event] }),
            reply({ type: 'ack' }),
          ],
        },
        release: {
          actions: assign({
            queue: ({ context, event }) => context.queue.filter(({ src }) => src !== event.src),
          }),
        },
      },
      initial: 'idle',
      states: {
        idle: { on: { lock: 'waiting' } },
        waiting: {
          entry: [stampRequest, send(peers, ({ context }) => ({ type: 'request', time: context.time }))],
          on: { ack: { actions: assign({ acks: ({ context, event }) => union(context.acks, event.src) }) } },
          always: {
            guard: ({ context }) =>
              context.acks.length === context.peers.length &&
              context.queue.every((other) => precedes(ownRequest(context), other)),
            target: 'holding',
          },
        },
        holding: { after: { 500: 'served' } },
        served: { entry: send(peers, { type: 'release' }) },
      },
    },
  );
  if (flaw === 'links that reorder')
    return protocol({ node, requests, ...RELIABLE, properties: [exclusion] });
  return protocol({ node, requests, ...FIFO, properties: [exclusion, progress] });
}

/** Ricart and Agrawala, "An Optimal Algorithm for Mutual Exclusion in Computer Networks", 1981. */
export function ricartAgrawala(flaw) {
  function hasPriority({ context, event }) {
    if (flaw === 'a grant on a tie') return context.time < event.time;
    if (flaw === 'a deferral on a tie') return context.time <= event.time;
    return precedes(ownRequest(context), event);
  }
  const defer = assign({ deferred: ({ context, event }) => [...context.deferred, event] });
  const askPeers = enqueueActions(({ context, enqueue }) => {
    const body = { type: 'request', time: context.time };
    for (const dest of context.peers) enqueue.spawnChild(rpc, { id: dest, input: { dest, body } });
  });
  const node = createNode(
    { clock: 0, time: null, grants: 0, deferred: [] },
    {
      on: { request: { actions: [observeClock, reply({ type: 'grant' })] } },
      initial: 'idle',
      states: {
        idle: { on: { lock: 'waiting' } },
        waiting: {
          entry: [stampRequest, askPeers],
          on: {
            request: { guard: hasPriority, actions: defer },
            'xstate.done.actor.*': { actions: assign({ grants: ({ context }) => context.grants + 1 }) },
          },
          always: { guard: ({ context }) => context.grants === context.peers.length, target: 'holding' },
        },
        holding: { on: { request: { actions: defer } }, after: { 500: 'served' } },
        served: {
          entry: enqueueActions(({ context, enqueue }) => {
            for (const request of context.deferred) enqueue(reply(request, { type: 'grant' }));
          }),
        },
      },
    },
  );
  return protocol({ node, requests, ...RELIABLE, properties: [exclusion, progress] });
}

/**
 * Gray and Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency", 1989.
 * n1 grants a lease of 500 ms, and the holder gives it up 50 ms early.
 */
export function lease(flaw) {
  const remaining = ({ context }) =>
    flaw === 'a term that starts on receipt' ? 450 : context.expiry - Date.now() - 50;
  const node = createNode(
    { expiry: 0 },
    {
      initial: 'starting',
      states: {
        // After a restart, the grantor waits for any lease that it has forgotten.
        starting: { always: [{ guard: isNode('n1'), target: 'granted' }, 'asking'] },
        granted: { after: { 500: 'free' } },
        free: {
          on: {
            acquire: {
              target: 'granted',
              actions: reply(() => ({ type: 'grant', expiry: Date.now() + 500 })),
            },
          },
        },
        asking: {
          entry: send('n1', { type: 'acquire' }),
          on: { grant: { target: 'verifying', actions: assign({ expiry: ({ event }) => event.expiry }) } },
          after: { 100: { target: 'asking', reenter: true } },
        },
        verifying: { always: [{ guard: (args) => remaining(args) > 0, target: 'holding' }, 'asking'] },
        holding: { after: { remaining: 'asking' } },
      },
    },
    { delays: { remaining } },
  );
  const countHolders = (nodes, { down }) =>
    Object.keys(nodes).filter((id) => !down.includes(id) && nodes[id].matches('holding')).length;
  return protocol({
    node,
    properties: [
      always('at most one holder', (nodes, status) => countHolders(nodes, status) <= 1),
      sometimes('a node holds the lease', (nodes, status) => countHolders(nodes, status) === 1),
    ],
  });
}
