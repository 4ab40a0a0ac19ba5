// The file that students start from: see docs/script-tests.md#grade-a-lab.
import { protocol, reply } from 'actorum/protocol';
import { setup } from 'xstate';

// Only the leader serves clients. All other nodes reply with error 11.
const refuse = { actions: reply({ type: 'error', code: 11 }) };

const node = setup({}).createMachine({
  id: 'raft',
  context: ({ input: { id, nodes, stored } }) => ({ id, nodes, term: 0, ...stored }),
  on: { read: refuse, write: refuse, cas: refuse },
  initial: 'follower',
  states: { follower: {}, candidate: {}, leader: {} },
});

export default protocol({ node, durable: ['term'], workload: 'lin-kv', tolerates: 'minority' });
