import { eventually, type ProtocolInput, protocol, type SendEvent } from 'actorum/testing';
import { assertEvent, assign, emit, enqueueActions, setup } from 'xstate';

/**
 * Reliable broadcast: a node repeats each message of its clients until every peer has acknowledged it. With BUG=1, it
 * sends each message only once.
 */
const RETRIES = !process.env.BUG;

type Context = { peers: string[]; messages: number[]; unacknowledged: { dest: string; message: number }[] };
type Event = { src: string; msg_id?: number } & (
  | { type: 'read' }
  | { type: 'broadcast'; message: number }
  | { type: 'gossip'; message: number }
  | { type: 'ack'; message: number }
);

function reply({ src, msg_id }: Event, body: SendEvent['body']): SendEvent {
  return { type: 'send', dest: src, body: { ...body, in_reply_to: msg_id } };
}

function messageIn(event: Event): number {
  assertEvent(event, ['broadcast', 'gossip', 'ack']);
  return event.message;
}

const node = setup({
  types: {
    context: {} as Context,
    input: {} as ProtocolInput<Context>,
    emitted: {} as SendEvent,
    events: {} as Event,
  },
  guards: {
    isWaiting: ({ context }) => context.unacknowledged.length > 0,
    allAcknowledged: ({ context }) => context.unacknowledged.length === 0,
  },
  actions: {
    keep: assign({ messages: ({ context, event }) => [...new Set([...context.messages, messageIn(event)])] }),
    spread: enqueueActions(({ context, event, enqueue }) => {
      const message = messageIn(event);
      for (const dest of context.peers)
        enqueue.emit({ type: 'send', dest, body: { type: 'gossip', message } });
      const sent = context.peers.map((dest) => ({ dest, message }));
      if (RETRIES) enqueue.assign({ unacknowledged: [...context.unacknowledged, ...sent] });
    }),
    resend: enqueueActions(({ context, enqueue }) => {
      for (const { dest, message } of context.unacknowledged)
        enqueue.emit({ type: 'send', dest, body: { type: 'gossip', message } });
    }),
    noteAck: assign({
      unacknowledged: ({ context, event }) =>
        context.unacknowledged.filter(
          ({ dest, message }) => dest !== event.src || message !== messageIn(event),
        ),
    }),
    acknowledge: emit(({ event }) => reply(event, { type: 'ack', message: messageIn(event) })),
    confirm: emit(({ event }) => reply(event, { type: 'broadcast_ok' })),
    answerRead: emit(({ context, event }) => reply(event, { type: 'read_ok', messages: context.messages })),
  },
}).createMachine({
  id: 'broadcast',
  context: ({ input }) => ({
    peers: input.nodes.filter((name) => name !== input.id),
    messages: [],
    unacknowledged: [],
    ...input.stored,
  }),
  on: {
    broadcast: { actions: ['keep', 'spread', 'confirm'] },
    gossip: { actions: ['keep', 'acknowledge'] },
    ack: { actions: 'noteAck' },
    read: { actions: 'answerRead' },
  },
  initial: 'idle',
  states: {
    idle: { always: { guard: 'isWaiting', target: 'retrying' } },
    retrying: {
      always: { guard: 'allAcknowledged', target: 'idle' },
      after: { 500: { target: 'retrying', reenter: true, actions: 'resend' } },
    },
  },
});

export default protocol({
  node,
  workload: 'broadcast',
  durable: ['messages', 'unacknowledged'],
  requests: [['n1', { type: 'broadcast', message: 7 }]],
  properties: [
    eventually('every node has a message', (nodes) =>
      Object.values(nodes).every(({ context }) => context.messages.length > 0),
    ),
  ],
});
