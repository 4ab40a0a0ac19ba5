import { always, eventually, eventuallyAlways, protocol, reply, send, sometimes } from 'actorum/protocol';
import { assign, enqueueActions } from 'xstate';
import {
  contextsOf,
  createNode,
  everyone,
  FIFO,
  isMajority,
  isNode,
  peers,
  RELIABLE,
  union,
} from './common.mjs';

const requests = [['n1', { type: 'begin' }]];

/** Bartlett, Scantlebury and Wilkinson, "A Note on Reliable Full-Duplex Transmission over Half-Duplex Links", 1969. */
export function alternatingBit(flaw) {
  const text = 'abc';
  const acknowledge = reply(({ event }) => ({ type: 'ack', bit: event.bit }));
  const node = createNode(
    { sent: 0, received: '' },
    {
      initial: 'receiving',
      states: {
        receiving: {
          always: { guard: isNode('n1'), target: 'sending' },
          on: {
            frame: [
              {
                guard: ({ context, event }) => event.bit === context.received.length % 2,
                actions: [
                  assign({ received: ({ context, event }) => context.received + event.letter }),
                  acknowledge,
                ],
              },
              { actions: flaw === 'no ack for a repeated frame' ? [] : acknowledge },
            ],
          },
        },
        sending: {
          entry: send('n2', ({ context }) => ({
            type: 'frame',
            bit: context.sent % 2,
            letter: text[context.sent],
          })),
          on: {
            ack: { guard: ({ context, event }) => event.bit === context.sent % 2, target: 'acknowledged' },
          },
          after: { 50: { target: 'sending', reenter: true } },
        },
        acknowledged: {
          entry: assign({ sent: ({ context }) => context.sent + 1 }),
          always: { guard: ({ context }) => context.sent < text.length, target: 'sending' },
        },
      },
    },
  );
  const prefix = always('a prefix has arrived', ({ n2 }) => text.startsWith(n2.context.received));
  const complete = eventuallyAlways(
    'the text arrives',
    ({ n2 }, { down }) => down.length > 0 || n2.context.received === text,
  );
  const ordered = flaw !== 'links that reorder';
  return protocol({
    node,
    network: { ordered, duplicating: false },
    failures: 'crash-stop',
    properties: ordered ? [prefix, complete] : [prefix],
  });
}

/** Eager reliable broadcast: Cachin, Guerraoui and Rodrigues, "Reliable and Secure Distributed Programming", 3.3. */
export function reliableBroadcast(flaw) {
  const deliver = assign({ hasDelivered: true });
  const relay = send(peers, { type: 'data' });
  const node = createNode(
    { hasDelivered: false },
    {
      on: {
        begin: { actions: [deliver, relay] },
        data: {
          guard: ({ context }) => !context.hasDelivered,
          actions: flaw === 'no relay' ? deliver : [deliver, relay],
        },
      },
    },
  );
  const agreement = eventuallyAlways(
    'agreement',
    (nodes, { down }) => union(contextsOf(nodes, down).map(({ hasDelivered }) => hasDelivered)).length <= 1,
  );
  return protocol({ node, requests, ...RELIABLE, properties: [agreement] });
}

/** Majority-ack uniform reliable broadcast, from section 3.4 of the same book. */
export function uniformBroadcast(flaw) {
  const node = createNode(
    { acks: [] },
    {
      on: { data: { actions: assign({ acks: ({ context, event }) => union(context.acks, event.src) }) } },
      initial: 'idle',
      states: {
        idle: {
          on: { begin: 'pending' },
          always: { guard: ({ context }) => context.acks.length > 0, target: 'pending' },
        },
        pending: {
          entry: send(everyone, { type: 'data' }),
          always: {
            guard: ({ context }) =>
              flaw === 'no wait for a majority' || isMajority(context.acks.length, context),
            target: 'delivered',
          },
        },
        delivered: {},
      },
    },
  );
  const agreement = eventuallyAlways('uniform agreement', (nodes, { down }) => {
    const waiting = Object.keys(nodes).filter((id) => !nodes[id].matches('delivered'));
    return waiting.length === Object.keys(nodes).length || waiting.every((id) => down.includes(id));
  });
  return protocol({ node, requests, ...RELIABLE, properties: [agreement] });
}

/** Birman, Schiper and Stephenson, "Lightweight Causal and Atomic Group Multicast", 1991. n1 asks, and n2 answers. */
export function causalBroadcast(flaw) {
  const broadcast = (text) =>
    enqueueActions(({ context: { id, clock, log }, enqueue }) => {
      enqueue(send(peers, { type: 'data', text, past: clock }));
      enqueue.assign({ clock: { ...clock, [id]: clock[id] + 1 }, log: [...log, text] });
    });
  const findReady = ({ pending, clock, nodes }) =>
    pending.find(({ src, past }) =>
      (flaw === 'only FIFO order' ? [src] : nodes).every((id) => past[id] <= clock[id]),
    );
  const deliver = enqueueActions(({ context, enqueue }) => {
    const message = findReady(context);
    enqueue.assign({
      pending: context.pending.filter((other) => other !== message),
      clock: { ...context.clock, [message.src]: context.clock[message.src] + 1 },
      log: [...context.log, message.text],
    });
    if (context.id === 'n2') enqueue(broadcast('answer'));
  });
  const node = createNode(
    { clock: { n1: 0, n2: 0, n3: 0 }, pending: [], log: [] },
    {
      on: {
        begin: { actions: broadcast('question') },
        data: { actions: assign({ pending: ({ context, event }) => [...context.pending, event] }) },
      },
      always: { guard: ({ context }) => findReady(context) !== undefined, actions: deliver },
    },
  );
  const properties = [
    always('causal order', ({ n3 }) => n3.context.log[0] !== 'answer'),
    eventually('both arrive', ({ n3 }, { down }) => down.length > 0 || n3.context.log.length === 2),
  ];
  return protocol({ node, nodeCount: 3, requests, ...RELIABLE, properties });
}

/** Chandy and Lamport, "Distributed Snapshots", 1985. Each node has a coin, and the snapshot must count them all. */
export function chandyLamport(flaw) {
  const receiveCoin = assign({ coins: ({ context }) => context.coins + 1 });
  const closeChannel = assign({ closed: ({ context, event }) => union(context.closed, event.src) });
  const node = createNode(
    { coins: 1, recorded: 0, closed: [] },
    {
      on: {
        pay: {
          actions: [
            assign({ coins: ({ context }) => context.coins - 1 }),
            send(({ event }) => event.to, { type: 'coin' }),
          ],
        },
        coin: { actions: receiveCoin },
      },
      initial: 'running',
      states: {
        running: { on: { begin: 'recording', marker: { target: 'recording', actions: closeChannel } } },
        recording: {
          entry: [assign({ recorded: ({ context }) => context.coins }), send(peers, { type: 'marker' })],
          on: {
            marker: { actions: closeChannel },
            coin: {
              guard: ({ context, event }) =>
                flaw !== 'no channel state' && !context.closed.includes(event.src),
              actions: [receiveCoin, assign({ recorded: ({ context }) => context.recorded + 1 })],
            },
          },
          always: {
            guard: ({ context }) => context.closed.length === context.peers.length,
            target: 'complete',
          },
        },
        complete: {},
      },
    },
  );
  const isComplete = (nodes) => Object.values(nodes).every((one) => one.matches('complete'));
  const countRecorded = (nodes) => contextsOf(nodes).reduce((sum, { recorded }) => sum + recorded, 0);
  return protocol({
    node,
    nodeCount: 3,
    ...(flaw === 'links that reorder' ? RELIABLE : FIFO),
    requests: [...requests, ['n1', { type: 'pay', to: 'n2' }], ['n2', { type: 'pay', to: 'n1' }]],
    properties: [
      always('the snapshot has all coins', (nodes) => !isComplete(nodes) || countRecorded(nodes) === 3),
      sometimes('the snapshot is complete', isComplete),
    ],
  });
}
