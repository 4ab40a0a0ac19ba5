import { always, protocol, reply } from 'actorum/protocol';
import { assign, createMachine } from 'xstate';

/** Its property fails at the third request. */
const node = createMachine({
  id: 'counting',
  context: { count: 0 },
  on: {
    echo: {
      actions: [
        assign({ count: ({ context }) => context.count + 1 }),
        reply(({ event }) => ({ type: 'echo_ok', echo: event.echo })),
      ],
    },
  },
});

export default protocol({
  node,
  workload: 'echo',
  properties: [
    always('a node gets at most two requests', (nodes) =>
      Object.values(nodes).every(({ context }) => context.count <= 2),
    ),
  ],
});
