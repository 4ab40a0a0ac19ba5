import {
  eventuallyAlways,
  handle,
  type Json,
  nodeTypes,
  protocol,
  type RegisterOperation,
  send,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Totally available transactions with read committed isolation (Bailis et al., "Highly Available Transactions", 2014).
 * A node runs each transaction alone, in one step. All its writes get the same Lamport timestamp, which is higher than
 * that of anything it has read. Gossip spreads the registers, and the higher timestamp wins.
 */

type Version = { value: Json; time: number; writer: string };
type Registers = Record<string, Version>;
type Context = { id: string; peers: string[]; clock: number; registers: Registers };
type Message = { type: 'gossip'; clock: number; registers: Registers };

function execute(context: Context, operations: RegisterOperation[]) {
  const clock = context.clock + 1;
  const registers = { ...context.registers };
  const txn = operations.map(([f, key, value]): RegisterOperation => {
    const name = JSON.stringify(key);
    if (f === 'r') return [f, key, registers[name]?.value ?? null];
    registers[name] = { value, time: clock, writer: context.id };
    return [f, key, value];
  });
  return { clock, registers, txn };
}

function isLater(version: Version, other: Version | undefined): boolean {
  if (other === undefined) return true;
  return version.time === other.time ? version.writer > other.writer : version.time > other.time;
}

function merge(ours: Registers, theirs: Registers): Registers {
  const later = Object.entries(theirs).filter(([key, version]) => isLater(version, ours[key]));
  return { ...ours, ...Object.fromEntries(later) };
}

const node = setup({
  types: nodeTypes<'txn-read-committed', Context, Message>(),
  actions: {
    gossip: send(
      ({ context }) => context.peers,
      ({ context }) => ({ type: 'gossip', clock: context.clock, registers: context.registers }),
    ),
  },
}).createMachine({
  id: 'txn-read-committed',
  context: ({ input: { id, nodes, stored } }) => ({
    id,
    peers: nodes.filter((name) => name !== id),
    clock: 0,
    registers: {},
    ...stored,
  }),
  on: {
    txn: {
      actions: handle(({ context, event, reply }) => {
        const { clock, registers, txn } = execute(context, event.txn);
        reply({ type: 'txn_ok', txn });
        return { clock, registers };
      }),
    },
    gossip: {
      actions: assign(({ context, event }) => ({
        clock: Math.max(context.clock, event.clock),
        registers: merge(context.registers, event.registers),
      })),
    },
  },
  initial: 'gossiping',
  states: {
    gossiping: { after: { 500: { target: 'gossiping', reenter: true, actions: 'gossip' } } },
  },
});

export default protocol({
  node,
  workload: 'txn-read-committed',
  durable: ['clock', 'registers'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'txn', txn: [['w', 0, 1]] }],
    ['n2', { type: 'txn', txn: [['w', 0, 2]] }],
  ],
  properties: [
    eventuallyAlways('all nodes have the same registers', (nodes) => {
      const copies = Object.values(nodes).map(({ context }) =>
        JSON.stringify(Object.entries(context.registers).sort()),
      );
      return new Set(copies).size === 1;
    }),
  ],
});
