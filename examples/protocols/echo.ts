import { nodeTypes, protocol, reply } from 'actorum/protocol';
import { setup } from 'xstate';

const node = setup({ types: nodeTypes<'echo'>() }).createMachine({
  id: 'echo',
  on: {
    echo: { actions: reply(({ event }) => ({ type: 'echo_ok', echo: event.echo })) },
  },
});

export default protocol({
  node,
  workload: 'echo',
  tolerates: 2,
  requests: [['n1', { type: 'echo', echo: 'hi' }]],
});
