import { type Json, nodeTypes, protocol, type Requests, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Read-your-writes with follower reads (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994).
 * The first node is the leader, and the others copy its log. With BUG=1, a follower ignores the client's token.
 */
const IGNORES_TOKENS = Boolean(process.env.BUG);

type Entry = { key: Json; value: Json };
type Read = Extract<Requests['ryw-kv'], { type: 'ryw_read' }>;
type Context = { id: string; leader: string; log: Entry[] };
type Message =
  | { type: 'fetch'; from: number }
  | { type: 'entries'; from: number; entries: Entry[] }
  | { type: 'redirect'; request: Read };

const UNAVAILABLE = 11;

function isLeader({ id, leader }: Context): boolean {
  return id === leader;
}

function hasApplied(context: Context, token: number): boolean {
  return IGNORES_TOKENS || context.log.length >= token;
}

function read({ id, log }: Context, { key }: Read) {
  const value = log.findLast((entry) => JSON.stringify(entry.key) === JSON.stringify(key))?.value ?? null;
  return { type: 'ryw_read_ok', value, served_by: id } as const;
}

const node = setup({ types: nodeTypes<'ryw-kv', Context, Message>() }).createMachine({
  id: 'read-your-writes',
  context: ({ input: { id, nodes, stored } }) => ({ id, leader: nodes[0] ?? id, log: [], ...stored }),
  on: {
    ryw_read: [
      {
        guard: ({ context, event }) => isLeader(context) || hasApplied(context, event.last_write_index),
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
            assign({
              log: ({ context, event }) => [...context.log, { key: event.key, value: event.value }],
            }),
            reply(({ context }) => ({ type: 'write_ok', commit_index: context.log.length })),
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
            ({ context, event }) => ({
              ...read(context, event.request),
              reason: 'follower_behind_redirected_to_leader' as const,
            }),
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

export default protocol({
  node,
  workload: 'ryw-kv',
  durable: ['log'],
  requests: [
    [
      ['n1', { type: 'write', key: 'x', value: 'new' }],
      ['n2', (written) => ({ type: 'ryw_read', key: 'x', last_write_index: written.commit_index })],
    ],
  ],
});
