import {
  clientTypes,
  complete,
  type Json,
  nodeTypes,
  type OperationOf,
  protocol,
  type ReplyTo,
  type Requests,
  reply,
  send,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Read-your-writes with follower reads (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994).
 * The first node is the leader, and the others copy its log. Each client is a session, which sends the index of its
 * last write with each read. With BUG=1, a follower ignores that token.
 */
const IGNORES_TOKENS = Boolean(process.env.BUG);

/** The client and the id of a write identify a duplicate of it. */
type Entry = { key: Json; value: Json; src: string; msg_id: number };
type Read = Extract<Requests['ryw-kv'], { type: 'ryw_read' }>;
type Context = { id: string; leader: string; log: Entry[] };
type Message =
  | { type: 'fetch'; from: number }
  | { type: 'entries'; from: number; entries: Entry[] }
  | { type: 'redirect'; request: Read };

const TIMEOUT = 0;
const UNAVAILABLE = 11;
const TOKEN_IS_AHEAD = {
  type: 'error',
  code: UNAVAILABLE,
  text: "the token is ahead of the leader's log",
} as const;

function isLeader({ id, leader }: Context): boolean {
  return id === leader;
}

function hasApplied(context: Context, { last_write_index: token }: Read): boolean {
  return IGNORES_TOKENS || context.log.length >= token;
}

/** A leader that has lost its log cannot show the write that such a token stands for. */
function isAhead({ log }: Context, { last_write_index: token }: Read): boolean {
  return token > log.length;
}

/** The index of a write in the log, counted from 1; 0 if the log does not have it. */
function indexOf({ log }: Context, { src, msg_id }: Entry): number {
  return 1 + log.findLastIndex((entry) => entry.src === src && entry.msg_id === msg_id);
}

function read({ id, log }: Context, { key }: Read) {
  const value = log.findLast((entry) => JSON.stringify(entry.key) === JSON.stringify(key))?.value ?? null;
  return { type: 'ryw_read_ok', value, served_by: id } as const;
}

const node = setup({
  types: nodeTypes<'ryw-kv', Context, Message>(),
  guards: {
    isAheadOfLeader: ({ context, event }) =>
      event.type === 'ryw_read' && isLeader(context) && isAhead(context, event),
  },
}).createMachine({
  id: 'read-your-writes',
  context: ({ input: { id, nodes, stored } }) => ({ id, leader: nodes[0] ?? id, log: [], ...stored }),
  on: {
    ryw_read: [
      {
        guard: 'isAheadOfLeader',
        actions: reply(TOKEN_IS_AHEAD),
      },
      {
        guard: ({ context, event }) => isLeader(context) || hasApplied(context, event),
        actions: reply(({ context, event }) => ({
          ...read(context, event),
          follower_applied_index: context.log.length,
          waited_ms: 0,
        })),
      },
      {
        actions: send(
          ({ context }) => context.leader,
          ({ event }) => ({ type: 'redirect', request: event }),
        ),
      },
    ],
  },
  initial: 'starting',
  states: {
    starting: {
      always: [{ guard: ({ context }) => isLeader(context), target: 'leader' }, { target: 'follower' }],
    },
    leader: {
      on: {
        write: {
          actions: [
            assign(({ context, event: { type: _, ...entry } }) =>
              indexOf(context, entry) > 0 ? {} : { log: [...context.log, entry] },
            ),
            reply(({ context, event }) => ({ type: 'write_ok', commit_index: indexOf(context, event) })),
          ],
        },
        fetch: {
          actions: reply(({ context, event: { from } }) => ({
            type: 'entries',
            from,
            entries: context.log.slice(from),
          })),
        },
        redirect: {
          actions: reply(
            ({ event }) => event.request,
            ({ context, event: { request } }) =>
              isAhead(context, request)
                ? TOKEN_IS_AHEAD
                : { ...read(context, request), reason: 'follower_behind_redirected_to_leader' as const },
          ),
        },
      },
    },
    follower: {
      entry: send(
        ({ context }) => context.leader,
        ({ context }) => ({ type: 'fetch', from: context.log.length }),
      ),
      after: { 200: { target: 'follower', reenter: true } },
      on: {
        write: {
          actions: reply({ type: 'error', code: UNAVAILABLE, text: 'only the leader accepts writes' }),
        },
        entries: {
          guard: ({ context, event }) => event.from === context.log.length,
          actions: assign({ log: ({ context, event }) => [...context.log, ...event.entries] }),
        },
      },
    },
  },
});

type Session = { lastWriteIndex: number; msgId: number };
type Reply = ReplyTo<Requests['ryw-kv']> & { in_reply_to: number };
type Request = OperationOf<'ryw-kv'> & { msg_id: number; last_write_index?: number };

const client = setup({
  types: clientTypes<'ryw-kv', Session, Request | Reply>(),
  guards: {
    isAwaited: ({ context, event }) => 'in_reply_to' in event && event.in_reply_to === context.msgId,
  },
}).createMachine({
  id: 'session',
  context: { lastWriteIndex: 0, msgId: 0 },
  initial: 'idle',
  states: {
    idle: {
      on: {
        operation: {
          target: 'waiting',
          actions: [
            assign({ msgId: ({ context }) => context.msgId + 1 }),
            send(
              ({ event }) => event.node,
              ({ context, event: { request } }) => ({
                ...request,
                ...(request.type === 'ryw_read' && { last_write_index: context.lastWriteIndex }),
                msg_id: context.msgId,
              }),
            ),
          ],
        },
      },
    },
    waiting: {
      on: {
        write_ok: {
          guard: 'isAwaited',
          target: 'idle',
          actions: [
            assign({ lastWriteIndex: ({ event }) => event.commit_index }),
            complete(({ event }) => event),
          ],
        },
        '*': { guard: 'isAwaited', target: 'idle', actions: complete(({ event }) => event as Reply) },
      },
      after: { 1000: { target: 'idle', actions: complete({ type: 'error', code: TIMEOUT }) } },
    },
  },
});

export default protocol({
  node,
  client,
  workload: 'ryw-kv',
  durable: ['log'],
  // The leader is fixed.
  tolerates: 0,
  requests: [
    [
      ['n1', { type: 'write', key: 'x', value: 'new' }],
      ['n2', { type: 'ryw_read', key: 'x' }],
    ],
  ],
});
