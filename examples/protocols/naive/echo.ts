import { nodeTypes, protocol, reply } from 'actorum/protocol';
import { setup } from 'xstate';

/** Wrong on purpose: the reply ignores the request. See docs/learn/echo.md. */

const node = setup({ types: nodeTypes<'echo'>() }).createMachine({
  id: 'naive-echo',
  on: {
    echo: { actions: reply({ type: 'echo_ok', echo: 'Please echo 35' }) },
  },
});

export default protocol({ node, workload: 'echo', requests: [['n1', { type: 'echo', echo: 'hi' }]] });
