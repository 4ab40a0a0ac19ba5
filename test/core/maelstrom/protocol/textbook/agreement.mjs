import { always, eventually, eventuallyAlways, protocol, reply, send, sometimes } from 'actorum/protocol';
import { assign } from 'xstate';
import commitExample from '../../../../../examples/protocols/two-phase-commit.ts';
import { contextsOf, countIn, createNode, isMajority, peers, RELIABLE, union } from './common.mjs';

/** It blocks while its coordinator is down: Skeen, "Nonblocking Commit Protocols", 1981. */
export function twoPhaseCommit(flaw) {
  const { roles, requests, properties } = commitExample;
  const [{ node, durable }] = roles;
  const termination = eventually('every running node decides', (nodes, { down }) =>
    contextsOf(nodes).every(
      ({ phase }, i) => down.includes(`n${i + 1}`) || phase === 'committed' || phase === 'aborted',
    ),
  );
  return protocol({
    node,
    requests,
    durable: flaw === 'no log' ? [] : durable,
    failures: flaw === 'a coordinator that stays down' ? 'crash-stop' : 'crash-recovery',
    properties: [...properties.filter(({ kind }) => kind !== 'eventually'), termination],
  });
}

/** Chang and Roberts, "An Improved Algorithm for Decentralized Extrema-Finding in Circular Configurations", 1979. */
export function changRoberts(flaw) {
  const successor = ({ context: { id, nodes } }) => nodes[(nodes.indexOf(id) + 1) % nodes.length];
  const node = createNode(
    {},
    {
      entry: send(successor, ({ context }) => ({ type: 'elect', id: context.id })),
      on: {
        elect: [
          { guard: ({ context, event }) => event.id === context.id, target: '.leader' },
          {
            guard: ({ context, event }) => event.id > context.id || flaw === 'every id forwarded',
            actions: send(successor, ({ event }) => ({ type: 'elect', id: event.id })),
          },
        ],
      },
      initial: 'candidate',
      states: { candidate: {}, leader: {} },
    },
  );
  const properties = [
    always('at most one leader', (nodes) => countIn(nodes, 'leader') <= 1),
    eventually('n3 leads', ({ n3 }, { down }) => down.length > 0 || n3.matches('leader')),
  ];
  return protocol({
    node,
    nodeCount: 3,
    ...RELIABLE,
    ...(flaw === 'links that lose' && { network: {} }),
    properties,
  });
}

/** Garcia-Molina, "Elections in a Distributed Computing System", 1982. The leader's announcement is its heartbeat. */
export function bully(flaw) {
  const higher = ({ context }) => context.peers.filter((id) => id > context.id);
  const lower = ({ context }) => context.peers.filter((id) => id < context.id);
  const node = createNode(
    {},
    {
      on: { election: { actions: reply({ type: 'alive' }) }, coordinator: '.follower' },
      initial: 'electing',
      states: {
        electing: {
          entry: send(higher, { type: 'election' }),
          on: { alive: 'waiting' },
          after: { 1000: 'leader' },
        },
        waiting: { after: flaw === 'no timeout for the announcement' ? {} : { 2000: 'electing' } },
        follower: { after: { 2000: 'electing' } },
        leader: {
          entry: send(lower, { type: 'coordinator' }),
          after: { 1000: { target: 'leader', reenter: true } },
        },
      },
    },
  );
  const properties = [
    eventuallyAlways('only the highest running node leads', (nodes, { down }) => {
      const running = Object.keys(nodes).filter((id) => !down.includes(id));
      return running.every((id) => nodes[id].matches('leader') === (id === running.at(-1)));
    }),
  ];
  if (flaw === 'a claim that needs synchrony')
    properties.push(
      always('at most one leader', (nodes, { down }) => down.length > 0 || countIn(nodes, 'leader') <= 1),
    );
  return protocol({ node, failures: 'crash-stop', properties });
}

/** The first two rounds of Ben-Or, "Another Advantage of Free Choice", 1983. With three nodes, one peer makes a majority. */
export function benOr(flaw) {
  const announce = (type) => send(peers, ({ context: { round, value } }) => ({ type, round, value }));
  const isCurrent = ({ context, event }) => event.round === context.round;
  const conclude = assign(({ context, event }) => {
    const proposed = [context.value, event.value].filter((value) => value !== null);
    const decides =
      flaw === 'a decision on one proposal' ? proposed.length > 0 : isMajority(proposed.length, context);
    return {
      round: context.round + 1,
      value: proposed[0] ?? Math.round(Math.random()),
      decision: context.decision ?? (decides ? proposed[0] : null),
    };
  });
  const node = createNode(
    { round: 1, value: null, decision: null },
    {
      entry: assign({ value: ({ context }) => (context.id === 'n1' ? 0 : 1) }),
      initial: 'reporting',
      states: {
        reporting: {
          entry: announce('report'),
          on: {
            report: {
              guard: isCurrent,
              target: 'proposing',
              actions: assign({
                value: ({ context, event }) => (event.value === context.value ? event.value : null),
              }),
            },
          },
        },
        proposing: {
          entry: announce('proposal'),
          on: { proposal: { guard: isCurrent, target: 'concluded', actions: conclude } },
        },
        concluded: { always: { guard: ({ context }) => context.round <= 2, target: 'reporting' } },
      },
    },
  );
  const listDecisions = (nodes) => union(contextsOf(nodes).flatMap(({ decision }) => decision ?? []));
  const properties = [
    always('agreement', (nodes) => listDecisions(nodes).length <= 1),
    sometimes('a node decides', (nodes) => listDecisions(nodes).length > 0),
  ];
  return protocol({ node, failures: 'crash-stop', properties });
}
