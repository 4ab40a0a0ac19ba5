import { always, eventually, handle, type NodeSnapshots, nodeTypes, protocol } from 'actorum/protocol';
import { assertEvent, assign, type SnapshotFrom, setup } from 'xstate';

/**
 * Safra's detection of termination (Dijkstra, "Shmuel Safra's version of termination detection", EWD998, 1987). Active
 * nodes send work to each other, and may stop at any time. n1 sends a token around the ring, which adds up how many
 * messages are in flight. With BUG=1, a node that receives work does not turn black, so the token can miss that work.
 */
const TURNS_BLACK = !process.env.BUG;

/** A black token has passed a black node, so its sum may be out of date. */
type Token = { sum: number; isBlack: boolean };
type Message = { type: 'work' } | { type: 'token'; token: Token };
type Context = {
  isInitiator: boolean;
  peers: string[];
  successor: string;
  /** The number of work messages that this node has sent, minus those that it has received. */
  balance: number;
  /** Whether it has received work since it last passed the token on. */
  isBlack: boolean;
  token: Token | null;
};

function chooseAny(names: readonly string[]): string {
  return names[Math.floor(Math.random() * names.length)]!;
}

const node = setup({
  types: nodeTypes<never, Context, Message>(),
  guards: {
    hasMoreWork: () => Math.floor(Math.random() * 2) === 0,
    hasToken: ({ context }) => context.token !== null,
    isConclusive: ({ context: { isInitiator, token, balance, isBlack } }) =>
      isInitiator && token !== null && !token.isBlack && !isBlack && token.sum + balance === 0,
  },
  actions: {
    sendWork: handle(({ context, send }) => {
      send(chooseAny(context.peers), { type: 'work' });
      return { balance: context.balance + 1 };
    }),
    receiveWork: assign({ balance: ({ context }) => context.balance - 1, isBlack: TURNS_BLACK }),
    keepToken: assign(({ event }) => {
      assertEvent(event, 'token');
      return { token: event.token };
    }),
    passToken: handle(({ context: { isInitiator, successor, token, balance, isBlack }, send }) => {
      const next =
        token === null || isInitiator
          ? { sum: 0, isBlack: false }
          : { sum: token.sum + balance, isBlack: token.isBlack || isBlack };
      send(successor, { type: 'token', token: next });
      return { token: null, isBlack: false };
    }),
  },
}).createMachine({
  id: 'termination',
  context: ({ input: { id, nodes } }) => ({
    isInitiator: id === nodes[0],
    peers: nodes.filter((name) => name !== id),
    successor: nodes.at(nodes.indexOf(id) - 1) as string,
    balance: 0,
    isBlack: false,
    // The first token is black, so that the initiator begins a round.
    token: id === nodes[0] ? { sum: 0, isBlack: true } : null,
  }),
  on: {
    token: { actions: 'keepToken' },
    work: { target: '.active', actions: 'receiveWork' },
  },
  initial: 'active',
  states: {
    active: {
      description: 'An active node holds the token back.',
      after: {
        10: [
          { guard: 'hasMoreWork', target: 'active', reenter: true, actions: 'sendWork' },
          { target: 'passive' },
        ],
      },
    },
    passive: {
      always: [
        { guard: 'isConclusive', target: 'detected' },
        { guard: 'hasToken', actions: 'passToken' },
      ],
    },
    detected: {},
  },
});

type Nodes = NodeSnapshots<SnapshotFrom<typeof node>>;

function countWorkInFlight(nodes: Nodes): number {
  return Object.values(nodes).reduce((sum, { context }) => sum + context.balance, 0);
}

function isAnyIn(nodes: Nodes, state: 'active' | 'detected'): boolean {
  return Object.values(nodes).some((one) => one.matches(state));
}

export default protocol({
  node,
  network: { lossy: false, duplicating: false },
  failures: 'none',
  // The nodes can send work for ever, so `check` needs a bound on the counters, as in EWD998.tla.
  within: (nodes) =>
    countWorkInFlight(nodes) <= 1 &&
    Object.values(nodes).every(({ context }) => Math.abs(context.balance) <= 1),
  properties: [
    always(
      'only a real termination is detected',
      (nodes) => !isAnyIn(nodes, 'detected') || (!isAnyIn(nodes, 'active') && countWorkInFlight(nodes) === 0),
    ),
    eventually('termination is detected', (nodes) => isAnyIn(nodes, 'detected')),
  ],
});
