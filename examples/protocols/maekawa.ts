import { always, eventually, handle, nodeTypes, protocol, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Mutual exclusion by quorums (Maekawa, "A √N Algorithm for Mutual Exclusion in Decentralized Systems", 1985), with the
 * repair by Sanders ("The Information Structure of Distributed Mutual Exclusion Algorithms", 1987). A node needs the vote
 * of each member of its quorum. The states are the requester, and the handlers at the root are the voter. A lower name has
 * priority. With BUG=1, a voter never takes its vote back, so requesters can wait for each other in a circle.
 */
const RECALLS_VOTES = !process.env.BUG;

type Message = { type: 'enter' | 'request' | 'vote' | 'failed' | 'inquire' | 'relinquish' | 'release' };
type Context = {
  quorum: string[];
  /** As a voter: the node that has its vote, whether it has asked for that back, and the other requesters by priority. */
  holder: string | null;
  hasInquired: boolean;
  waiting: string[];
  /** As a requester: the voters whose votes it has, those that want them back, and whether a voter prefers another node. */
  votes: string[];
  inquirers: string[];
  hasFailed: boolean;
};

/** Any two quorums share a node. For seven nodes, they are the lines of the Fano plane; otherwise they are majorities. */
function findQuorum(id: string, nodes: readonly string[]): string[] {
  const isMember = (offset: number) =>
    nodes.length === 7 ? [0, 1, 3].includes(offset) : 2 * offset <= nodes.length;
  return nodes.filter((_, index) => isMember((index - nodes.indexOf(id) + nodes.length) % nodes.length));
}

function insert(names: readonly string[], name: string): string[] {
  return [...new Set([...names, name])].sort();
}

const node = setup({
  types: nodeTypes<never, Context, Message>(),
  guards: {
    hasFreeVote: ({ context }) => context.holder === null,
    hasAllVotes: ({ context }) => context.votes.length === context.quorum.length,
    mustRelinquish: ({ context }) => context.hasFailed && context.inquirers.length > 0,
  },
  actions: {
    enqueueSender: assign({ waiting: ({ context, event }) => insert(context.waiting, event.src) }),
    voteForFirst: handle(({ context, send }) => {
      const [holder = null, ...waiting] = context.waiting;
      if (holder !== null) send(holder, { type: 'vote' });
      return { holder, waiting, hasInquired: false };
    }),
    resolveConflict: handle(({ context: { holder, waiting, hasInquired }, event, send }) => {
      if (!RECALLS_VOTES || holder === null) return;
      const [first, overtaken] = waiting;
      if (event.src !== first || holder < first) send(event.src, { type: 'failed' });
      else if (hasInquired && overtaken !== undefined) send(overtaken, { type: 'failed' });
      else {
        send(holder, { type: 'inquire' });
        return { hasInquired: true };
      }
    }),
    requestVotes: send(({ context }) => context.quorum, { type: 'request' }),
    releaseVotes: send(({ context }) => context.quorum, { type: 'release' }),
    relinquishVotes: handle(({ context: { votes, inquirers }, send }) => {
      send(inquirers, { type: 'relinquish' });
      return { votes: votes.filter((voter) => !inquirers.includes(voter)), inquirers: [] };
    }),
    countVote: assign({ votes: ({ context, event }) => insert(context.votes, event.src) }),
    noteInquiry: assign({ inquirers: ({ context, event }) => insert(context.inquirers, event.src) }),
    noteFailure: assign({ hasFailed: true }),
    clearRequest: assign({ votes: [], inquirers: [], hasFailed: false }),
  },
}).createMachine({
  id: 'maekawa',
  context: ({ input: { id, nodes } }) => ({
    quorum: findQuorum(id, nodes),
    holder: null,
    hasInquired: false,
    waiting: [],
    votes: [],
    inquirers: [],
    hasFailed: false,
  }),
  on: {
    request: [
      { guard: 'hasFreeVote', actions: ['enqueueSender', 'voteForFirst'] },
      { actions: ['enqueueSender', 'resolveConflict'] },
    ],
    relinquish: { actions: ['enqueueSender', 'voteForFirst'] },
    release: { actions: 'voteForFirst' },
  },
  initial: 'idle',
  states: {
    idle: { on: { enter: 'requesting' } },
    requesting: {
      entry: 'requestVotes',
      exit: 'clearRequest',
      on: {
        vote: { actions: 'countVote' },
        inquire: { actions: 'noteInquiry' },
        failed: { actions: 'noteFailure' },
      },
      always: [
        { guard: 'hasAllVotes', target: 'critical' },
        { guard: 'mustRelinquish', actions: 'relinquishVotes' },
      ],
    },
    critical: { exit: 'releaseVotes', after: { 10: 'served' } },
    served: {},
  },
});

const REQUESTERS = ['n1', 'n2', 'n3'];

export default protocol({
  node,
  network: { lossy: false, ordered: true },
  failures: 'none',
  requests: REQUESTERS.map((name) => [name, { type: 'enter' }] as const),
  properties: [
    always(
      'at most one node is critical',
      (nodes) => Object.values(nodes).filter((one) => one.matches('critical')).length <= 1,
    ),
    eventually('every request is served', (nodes) =>
      REQUESTERS.every((name) => nodes[name]?.matches('served')),
    ),
  ],
});
