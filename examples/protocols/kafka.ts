import {
  childTypes,
  eventuallyAlways,
  type Json,
  nodeTypes,
  protocol,
  type ReplyTo,
  type Requests,
  reply,
  rpc,
} from 'actorum/protocol';
import { assign, type DoneActorEvent, enqueueActions, setup, spawnChild } from 'xstate';

/**
 * Kafka-style logs. Each log is one value in lin-kv, and a compare-and-set decides each offset. The node itself has no
 * state: it spawns a child for each request, which spawns one for each of its keys.
 *
 * Maelstrom never loses a message to or from a service, so the calls need no timeouts. They fail only for a missing key
 * or a failed comparison.
 */

type Request = Requests['kafka'];
type Log = { messages: Json[]; committed: number | null };
type Result = { key: string; log: Log };

const EMPTY: Log = { messages: [], committed: null };

function listKeys(request: Request): string[] {
  if (request.type === 'send') return [request.key];
  return request.type === 'list_committed_offsets' ? request.keys : Object.keys(request.offsets);
}

/** Returns the log after the request; the same object if nothing changes. */
function update({ request, key, log }: Result & { request: Request }): Log {
  if (request.type === 'send') return { ...log, messages: [...log.messages, request.msg] };
  if (request.type !== 'commit_offsets') return log;
  const offset = request.offsets[key] ?? 0;
  return offset > (log.committed ?? -1) ? { ...log, committed: offset } : log;
}

/** @param results the logs as they were just before the request took effect */
function buildReply(request: Request, results: Result[]): ReplyTo<Request> {
  switch (request.type) {
    case 'send':
      return { type: 'send_ok', offset: results[0]?.log.messages.length ?? 0 };
    case 'poll': {
      const msgs = results.map(({ key, log }) => [
        key,
        [...log.messages.entries()].slice(request.offsets[key]),
      ]);
      return { type: 'poll_ok', msgs: Object.fromEntries(msgs) };
    }
    case 'commit_offsets':
      return { type: 'commit_offsets_ok' };
    case 'list_committed_offsets': {
      const offsets = results.flatMap(({ key, log }) =>
        log.committed === null ? [] : [[key, log.committed]],
      );
      return { type: 'list_committed_offsets_ok', offsets: Object.fromEntries(offsets) };
    }
  }
}

/** Applies a request to one log, atomically. */
const access = setup({
  types: childTypes<{ request: Request; key: string }, { log: Log }>(),
  actors: { rpc },
  guards: { changesLog: ({ context }) => update(context) !== context.log },
}).createMachine({
  id: 'access',
  context: ({ input }) => ({ ...input, log: EMPTY }),
  initial: 'reading',
  states: {
    reading: {
      invoke: {
        src: 'rpc',
        input: ({ context }) => ({ dest: 'lin-kv', body: { type: 'read', key: context.key } }),
        onDone: { target: 'deciding', actions: assign({ log: ({ event }) => event.output.value }) },
        // The log does not exist yet.
        onError: 'deciding',
      },
    },
    deciding: { always: [{ guard: 'changesLog', target: 'writing' }, { target: 'done' }] },
    writing: {
      invoke: {
        src: 'rpc',
        input: ({ context }) => ({
          dest: 'lin-kv',
          body: {
            type: 'cas',
            key: context.key,
            from: context.log,
            to: update(context),
            create_if_not_exists: true,
          },
        }),
        onDone: 'done',
        // Another request has changed the log since the read.
        onError: 'reading',
      },
    },
    done: { type: 'final' },
  },
  output: ({ context: { key, log } }): Result => ({ key, log }),
});

/** Accesses all logs of a request in parallel, and replies. */
const handler = setup({
  types: childTypes<{ request: Request }, { results: Result[] }, DoneActorEvent<Result>>(),
  actors: { access },
  guards: { hasAllResults: ({ context }) => context.results.length === listKeys(context.request).length },
}).createMachine({
  id: 'handler',
  context: ({ input }) => ({ ...input, results: [] }),
  initial: 'collecting',
  states: {
    collecting: {
      entry: enqueueActions(({ context: { request }, enqueue }) => {
        for (const [i, key] of listKeys(request).entries())
          enqueue.spawnChild('access', { id: `access ${i}`, input: { request, key } });
      }),
      on: {
        'xstate.done.actor.*': {
          actions: assign({ results: ({ context, event }) => [...context.results, event.output] }),
        },
      },
      always: { guard: 'hasAllResults', target: 'done' },
    },
    done: {
      type: 'final',
      entry: reply(
        ({ context }) => context.request,
        ({ context }) => buildReply(context.request, context.results),
      ),
    },
  },
});

const node = setup({
  types: nodeTypes<'kafka'>(),
  actors: { handler },
  actions: {
    handle: spawnChild('handler', {
      id: ({ event }) => `${event.src} ${event.msg_id}`,
      input: ({ event }) => ({ request: event }),
    }),
  },
}).createMachine({
  id: 'kafka',
  on: {
    send: { actions: 'handle' },
    poll: { actions: 'handle' },
    commit_offsets: { actions: 'handle' },
    list_committed_offsets: { actions: 'handle' },
  },
});

export default protocol({
  node,
  workload: 'kafka',
  tolerates: 2,
  requests: [
    ['n1', { type: 'send', key: 'a', msg: 1 }],
    ['n2', { type: 'send', key: 'a', msg: 2 }],
  ],
  properties: [
    eventuallyAlways('every request has ended', (nodes) =>
      Object.values(nodes).every(({ children }) => Object.keys(children).length === 0),
    ),
  ],
});
