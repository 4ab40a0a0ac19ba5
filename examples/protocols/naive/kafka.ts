import { handle, type Json, nodeTypes, protocol, reply } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: each node has its own logs. See docs/learn/kafka.md. */

type Context = { logs: Record<string, Json[]>; committed: Record<string, number> };

const node = setup({ types: nodeTypes<'kafka', Context>() }).createMachine({
  id: 'naive-kafka',
  context: { logs: {}, committed: {} },
  on: {
    send: {
      actions: handle(({ context: { logs }, event: { key, msg }, reply }) => {
        const log = logs[key] ?? [];
        reply({ type: 'send_ok', offset: log.length });
        return { logs: { ...logs, [key]: [...log, msg] } };
      }),
    },
    poll: {
      actions: reply(({ context, event }) => {
        const msgs = Object.entries(event.offsets).map(([key, offset]) => [
          key,
          [...(context.logs[key] ?? []).entries()].slice(offset),
        ]);
        return { type: 'poll_ok', msgs: Object.fromEntries(msgs) };
      }),
    },
    commit_offsets: {
      actions: [
        assign({ committed: ({ context, event }) => ({ ...context.committed, ...event.offsets }) }),
        reply({ type: 'commit_offsets_ok' }),
      ],
    },
    list_committed_offsets: {
      actions: reply(({ context }) => ({ type: 'list_committed_offsets_ok', offsets: context.committed })),
    },
  },
});

export default protocol({
  node,
  workload: 'kafka',
  requests: [
    ['n1', { type: 'send', key: 'a', msg: 1 }],
    ['n2', { type: 'send', key: 'a', msg: 2 }],
  ],
});
