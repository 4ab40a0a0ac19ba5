import { protocol, send } from 'actorum/protocol';
import { createMachine } from 'xstate';

/**
 * The node asks n2 about each request, and replies when n2 has responded. So a partition delays its replies. It also
 * replies to the requests that n2 forwards.
 */
const respond = send(
  ({ event }) => event.client,
  ({ event }) => ({ type: 'done_ok', in_reply_to: event.request }),
);
const ask = send('n2', ({ event }) => ({ type: 'ask', client: event.src, request: event.msg_id }));
const node = createMachine({
  on: { answer: { actions: respond }, add: { actions: ask } },
});

export const createProtocol = (workload) => protocol({ node, workload });
