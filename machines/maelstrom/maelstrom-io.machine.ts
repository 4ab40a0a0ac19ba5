import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR } from '../error-codes.ts';
import type { Workload } from '../workloads.ts';
import type { MaelstromEffect, MaelstromEvent } from './events.ts';
import { countOneWay, errorReply, expectsReply, messageCount, repliesFor } from './replies.ts';

/** The context of the I/O chart. */
export type MaelstromIoContext = {
  /** Whether replies to `read`, `write` and `cas` contain the log index of the operation (workload ryw-kv). */
  readonly showsIndex: boolean;
  /** The name of this node; null before `init`. */
  readonly nodeId: string | null;
  /** The `msg_id` of the next reply. `init_ok` has 0. */
  readonly nextMsgId: number;
  /** The number of submitted requests without an outcome, including those that get no reply. */
  readonly open: number;
  /** The number of incoming messages and outgoing responses that the chart has dropped. It affects no decision. */
  readonly passedOver: number;
  /** Why this node has stopped serving; null while it has not. */
  readonly failure: string | null;
};

const { update, effects, guard } = chartActions<MaelstromIoContext, MaelstromEvent, MaelstromEffect>();

/** The input of the chart is the workload, which decides the fields of replies. The default is `lin-kv`. */
export type MaelstromIoInput = { readonly workload: Workload } | undefined;

function createContext({ input }: { input: MaelstromIoInput }): MaelstromIoContext {
  const showsIndex = input?.workload === 'ryw-kv';
  return { showsIndex, nodeId: null, nextMsgId: 0, open: 0, passedOver: 0, failure: null };
}

/** The name of this node, which it has in all states after `awaitingInit`. */
function requireNodeId(context: MaelstromIoContext): string {
  if (context.nodeId === null) throw new Error('a node cannot reply before init has given it a name');
  return context.nodeId;
}

const NOT_INITIALIZED_TEXT = 'this node is not initialized yet; send init first';
const SHUTTING_DOWN_TEXT = 'this node is shutting down and accepts no new requests';

/** The reason for which this node refuses new requests. */
function describeRefusal({ failure }: MaelstromIoContext): string {
  return failure === null ? SHUTTING_DOWN_TEXT : `this node accepts no more requests: ${failure}`;
}

/**
 * This chart is a node's side of Maelstrom's protocol: `init`, then requests, then the shutdown. It decides which
 * messages get a reply, and numbers the replies. Other charts execute the operations.
 */
export const maelstromIoMachine = setup({
  types: {
    context: {} as MaelstromIoContext,
    events: {} as MaelstromEvent,
    emitted: {} as MaelstromEffect,
    input: {} as MaelstromIoInput,
  },
  guards: {
    expectsReply: guard(
      'init.received',
      'init.malformed',
      'echo.received',
      'invalid.received',
      (_context, event) => expectsReply(event),
    ),
  },
  actions: {
    replyInitOk: effects('init.received', (context, event) => [
      {
        type: 'reply',
        src: event.nodeId,
        dest: event.client,
        body: { type: 'init_ok', in_reply_to: event.msgId, msg_id: context.nextMsgId },
      },
    ]),
    startNode: effects('init.received', (_context, event) => [
      { type: 'start', nodeId: event.nodeId, nodeIds: event.nodeIds },
    ]),
    takeName: update('init.received', (_context, event) => ({ nodeId: event.nodeId })),
    takeNameAndCountReply: update('init.received', (context, event) => ({
      nodeId: event.nodeId,
      nextMsgId: context.nextMsgId + 1,
    })),

    refuseMalformedInit: effects('init.malformed', (_context, event) => [
      errorReply(event.dest, event, null, ERROR.malformedRequest, event.text),
    ]),
    refuseSecondInit: effects('init.received', 'init.malformed', (context, event) => {
      const name = requireNodeId(context);
      const text = `this node is already initialized as ${JSON.stringify(name)}`;
      return [errorReply(name, event, context.nextMsgId, ERROR.abort, text)];
    }),
    // A node without a name uses the message's destination as `src`, and sends no `msg_id`.
    refuseBeforeInit: effects('echo.received', 'invalid.received', (_context, event) => [
      errorReply(event.dest, event, null, ERROR.temporarilyUnavailable, NOT_INITIALIZED_TEXT),
    ]),
    refuseRequestsBeforeInit: effects('requests.received', (_context, { dest, requests }) =>
      requests
        .filter(expectsReply)
        .map((request) =>
          errorReply(dest, request, null, ERROR.temporarilyUnavailable, NOT_INITIALIZED_TEXT),
        ),
    ),
    passOverOneWay: update('requests.received', (context, event) => ({
      passedOver: context.passedOver + countOneWay(event.requests),
    })),

    replyEcho: effects('echo.received', (context, event) => [
      {
        type: 'reply',
        src: requireNodeId(context),
        dest: event.client,
        body: { type: 'echo_ok', echo: event.echo, in_reply_to: event.msgId, msg_id: context.nextMsgId },
      },
    ]),
    replyInvalid: effects('invalid.received', (context, event) => [
      errorReply(requireNodeId(context), event, context.nextMsgId, event.code, event.text),
    ]),
    sendRawReply: effects('reply.ready', (context, { client, body }) => [
      {
        type: 'reply',
        src: requireNodeId(context),
        dest: client,
        body: { ...body, msg_id: context.nextMsgId },
      },
    ]),
    countReply: update((context) => ({ nextMsgId: context.nextMsgId + 1 })),

    submitRequests: effects('requests.received', (_context, event) => [
      { type: 'submit', requests: event.requests },
    ]),
    openRequests: update('requests.received', (context, event) => ({
      open: context.open + event.requests.length,
    })),
    deliverPeers: effects('peers.received', (_context, event) => [
      { type: 'deliver', messages: event.messages },
    ]),

    sendReplies: effects('responses.ready', (context, event) =>
      repliesFor(requireNodeId(context), event.responses, context.nextMsgId, context.showsIndex),
    ),
    settleRequests: update('responses.ready', (context, event) => {
      const open = context.open - event.responses.length;
      if (open < 0) {
        throw new Error(
          `${event.responses.length} responses for ${context.open} open requests: a request got two responses`,
        );
      }
      return { open, nextMsgId: context.nextMsgId + event.responses.filter(expectsReply).length };
    }),

    beginDrain: effects(() => [{ type: 'drain' }]),
    refuseEcho: effects('echo.received', (context, event) => [
      errorReply(
        requireNodeId(context),
        event,
        context.nextMsgId,
        ERROR.temporarilyUnavailable,
        describeRefusal(context),
      ),
    ]),
    refuseRequests: effects('requests.received', (context, event) =>
      event.requests
        .filter(expectsReply)
        .map((request, position) =>
          errorReply(
            requireNodeId(context),
            request,
            context.nextMsgId + position,
            ERROR.temporarilyUnavailable,
            describeRefusal(context),
          ),
        ),
    ),
    countRefusals: update('requests.received', (context, event) => {
      const oneWayCount = countOneWay(event.requests);
      return {
        nextMsgId: context.nextMsgId + event.requests.length - oneWayCount,
        passedOver: context.passedOver + oneWayCount,
      };
    }),
    noteFailure: update('node.failed', (_context, { text }) => ({ failure: text })),
    exit: effects(() => [{ type: 'exit' }]),

    passOver: update((context, event) => ({ passedOver: context.passedOver + messageCount(event) })),
  },
}).createMachine({
  id: 'maelstrom-io',
  description: "A node's side of Maelstrom's protocol: init, then requests, then the shutdown.",
  context: createContext,
  initial: 'awaitingInit',
  on: {
    'init.received': [
      { guard: 'expectsReply', actions: ['refuseSecondInit', 'countReply'] },
      { actions: 'passOver' },
    ],
    'init.malformed': [
      { guard: 'expectsReply', actions: ['refuseSecondInit', 'countReply'] },
      { actions: 'passOver' },
    ],
    'requests.received': {
      actions: ['refuseRequests', 'countRefusals'],
      description: 'New requests are accepted only while the node is serving.',
    },
    'echo.received': [
      { guard: 'expectsReply', actions: ['refuseEcho', 'countReply'] },
      { actions: 'passOver' },
    ],
    'invalid.received': [
      { guard: 'expectsReply', actions: ['replyInvalid', 'countReply'] },
      { actions: 'passOver' },
    ],
    'peers.received': { actions: 'passOver' },
    'responses.ready': { actions: ['sendReplies', 'settleRequests'] },
    'reply.ready': { actions: 'passOver' },
    'input.ended': {},
    'drain.completed': {},
    'node.failed': {},
  },
  states: {
    awaitingInit: {
      description:
        'The node has no name and no peers. Clients get error 11 and can retry; peer messages are ignored.',
      on: {
        'init.received': [
          {
            guard: 'expectsReply',
            target: 'serving',
            actions: ['replyInitOk', 'startNode', 'takeNameAndCountReply'],
          },
          { target: 'serving', actions: ['startNode', 'takeName'] },
        ],
        'init.malformed': { guard: 'expectsReply', actions: 'refuseMalformedInit' },
        'requests.received': { actions: ['refuseRequestsBeforeInit', 'passOverOneWay'] },
        'echo.received': { guard: 'expectsReply', actions: 'refuseBeforeInit' },
        'invalid.received': { guard: 'expectsReply', actions: 'refuseBeforeInit' },
        // No request was submitted, so a response is a bug of the program that runs the chart, and throws.
        'responses.ready': { actions: 'settleRequests' },
        'input.ended': { target: 'closed', actions: 'exit' },
        'node.failed': { target: 'closed', actions: ['noteFailure', 'exit'] },
      },
    },
    serving: {
      description:
        'The node is initialized. It submits requests, responds to clients, and handles peer messages.',
      on: {
        'requests.received': { actions: ['submitRequests', 'openRequests'] },
        'echo.received': { guard: 'expectsReply', actions: ['replyEcho', 'countReply'] },
        'peers.received': { actions: 'deliverPeers' },
        'reply.ready': { actions: ['sendRawReply', 'countReply'] },
        'input.ended': { target: 'draining', actions: 'beginDrain' },
        'node.failed': { target: 'failed', actions: 'noteFailure' },
      },
    },
    draining: {
      description:
        'Input has ended. The node finishes the requests that it can, and refuses new ones (error 11).',
      on: {
        'reply.ready': { actions: ['sendRawReply', 'countReply'] },
        'drain.completed': { target: 'closed', actions: 'exit' },
        'node.failed': { target: 'closed', actions: ['noteFailure', 'exit'] },
      },
    },
    failed: {
      description:
        'The disk has failed, and all pending requests have their responses. New ones are refused with the reason (error 11); peer messages are ignored.',
      on: {
        // The chart drops a response that arrives after the disk has failed, because it may depend on a write that is
        // not durable.
        'responses.ready': { actions: 'passOver' },
        'input.ended': { target: 'closed', actions: 'exit' },
      },
    },
    closed: {
      description:
        'The node produces no more output. This is not a final state, because late messages are still counted.',
      on: {
        'init.received': { actions: 'passOver' },
        'init.malformed': { actions: 'passOver' },
        'requests.received': { actions: 'passOver' },
        'echo.received': { actions: 'passOver' },
        'invalid.received': { actions: 'passOver' },
        'responses.ready': { actions: 'passOver' },
      },
    },
  },
});
