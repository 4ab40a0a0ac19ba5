import { type AnyEventObject, assign, createMachine, enqueueActions } from 'xstate';
import type { NodeSnapshots } from '../../../../src/core/maelstrom/protocol/definition.ts';
import { always, protocol, send } from '../../../../src/core/maelstrom/protocol/index.ts';

/**
 * The agreement of Multi-Paxos (van Renesse and Altinbuken, "Paxos Made Moderately Complex", 2015), without a state
 * machine. Each node is an acceptor, and a leader accepts its own proposals at once.
 */

export type Bug =
  /** A candidate keeps the first value that it learns for a slot, and not the one with the highest ballot. */
  | 'first-value'
  /** An acceptor accepts a proposal without promising its ballot. */
  | 'no-promise'
  /** A leader counts acknowledgements of its earlier ballots. */
  | 'old-ack';

type BySlot<Item> = { readonly [slot: string]: Item };
type Log = BySlot<{ readonly ballot: number; readonly value: string }>;
type Context = {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly ballot: number;
  readonly log: Log;
  readonly chosen: BySlot<string>;
  /** The peers that have promised this node's ballot, and those that have acknowledged each slot. */
  readonly promises: readonly string[];
  readonly acks: BySlot<readonly string[]>;
};
type Args = { readonly context: Context; readonly event: AnyEventObject };

const peersOf = ({ id, nodes }: Context) => nodes.filter((name) => name !== id);
const isQuorum = ({ nodes }: Context, peers: readonly string[]) => peers.length + 1 > nodes.length / 2;
const including = (names: readonly string[], name: string) => [...new Set([...names, name])].sort();

const campaign = enqueueActions(({ context, enqueue }) => {
  const { id, nodes } = context as Context;
  const ballot = (Math.floor(context.ballot / nodes.length) + 1) * nodes.length + nodes.indexOf(id);
  enqueue.assign({ ballot, promises: [], acks: {} });
  enqueue(send(peersOf(context as Context), { type: 'prepare', ballot }));
});

/** Proposes values by slot, in the leader's ballot. */
function propose(listValues: (args: Args) => (readonly [slot: string, value: string])[]) {
  return enqueueActions(({ context, event, enqueue }) => {
    const { ballot } = context;
    const log = { ...context.log };
    for (const [slot, value] of listValues({ context, event } as Args)) {
      log[slot] = { ballot, value };
      enqueue(send(peersOf(context as Context), { type: 'accept', ballot, slot, value }));
    }
    enqueue.assign({ log });
  });
}

export function createMultiPaxos(bug: Bug | null) {
  const isNotOutbid = ({ context, event }: Args) => event.ballot >= context.ballot;
  const isOfBallot = ({ context, event }: Args) => event.ballot === context.ballot;
  const promise = enqueueActions(({ context: { log }, event, enqueue }) => {
    const { src, ballot } = event as AnyEventObject;
    enqueue.assign({ ballot });
    enqueue(send(src, { type: 'promise', ballot, log }));
  });
  const accept = enqueueActions(({ context: { log }, event, enqueue }) => {
    const { src, ballot, slot, value } = event as AnyEventObject;
    enqueue.assign({ log: { ...log, [slot]: { ballot, value } }, ...(bug !== 'no-promise' && { ballot }) });
    enqueue(send(src, { type: 'ack', ballot, slot }));
  });
  const adopt = ({ context: { log, promises }, event }: Args) => {
    const better = Object.entries(event.log as Log).filter(
      ([slot, { ballot }]) => !(slot in log) || (bug !== 'first-value' && ballot > log[slot]!.ballot),
    );
    return { log: { ...log, ...Object.fromEntries(better) }, promises: including(promises, event.src) };
  };
  const count = ({ context, event: { src, slot } }: Args) => {
    const peers = including(context.acks[slot] ?? [], src);
    const chosen = isQuorum(context, peers) ? { [slot]: context.log[slot]!.value } : {};
    return { acks: { ...context.acks, [slot]: peers }, chosen: { ...context.chosen, ...chosen } };
  };
  const node = createMachine({
    context: ({ input: { id, nodes } }: { input: Context }) => ({
      id,
      nodes,
      ballot: 0,
      log: {},
      chosen: {},
      promises: [],
      acks: {},
    }),
    on: {
      prepare: { guard: isNotOutbid, target: '.follower', actions: promise },
      accept: { guard: isNotOutbid, target: '.follower', actions: accept },
    },
    initial: 'follower',
    states: {
      follower: { after: { 500: 'candidate' } },
      candidate: {
        entry: campaign,
        on: { promise: { guard: isOfBallot, actions: assign(adopt as never) } },
        always: { guard: ({ context }: Args) => isQuorum(context, context.promises), target: 'leader' },
      },
      leader: {
        entry: propose(({ context }) =>
          Object.entries(context.log).map(([slot, { value }]) => [slot, value]),
        ),
        on: {
          append: {
            actions: propose(({ context, event }) => [
              [String(Math.max(0, ...Object.keys(context.log).map(Number)) + 1), event.value],
            ]),
          },
          ack: {
            guard: (args: Args) => bug === 'old-ack' || isOfBallot(args),
            actions: assign(count as never),
          },
        },
      },
    },
  } as object);
  const agreement = always('each slot has one chosen value', (nodes: NodeSnapshots) => {
    const all = Object.values(nodes).flatMap(({ context }) => Object.entries(context.chosen));
    return all.every(([slot, value]) => all.every((other) => other[0] !== slot || other[1] === value));
  });
  return protocol({ node, properties: [agreement] });
}
