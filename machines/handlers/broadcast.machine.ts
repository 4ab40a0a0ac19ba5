import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/** A message that is new at this node, as its canonical text, and the node that sent it; null for a client. */
export type Arrival = { readonly message: string; readonly from: string | null };

export type BroadcastInput = {
  /** The next nodes in a spanning tree of the cluster. */
  readonly neighbors: readonly string[];
  /** The time between two batches, unless a batch is full. */
  readonly batchMs: number;
  /** The number of messages in a full batch. */
  readonly batchSize: number;
};

/**
 * How one node passes new messages along a spanning tree. It expects no acknowledgements: the comparisons of the
 * `gossip` chart find the messages that the tree has lost.
 */
export type BroadcastContext = BroadcastInput & {
  /** The messages of the next batch. */
  readonly batch: readonly Arrival[];
};

export type BroadcastEvent =
  /** A message that this node did not have. The `g-set` chart has dropped all duplicates. */
  | ({ readonly type: 'message.arrived' } & Arrival)
  /** The time between two batches has passed. */
  | { readonly type: 'batch.timeout' };

export type BroadcastEffect =
  /** Send these messages to a neighbor. */
  | { readonly type: 'push'; readonly to: string; readonly messages: readonly string[] }
  /** Answer with `batch.timeout` after this time. Replaces a running timer. */
  | { readonly type: 'timer.set'; readonly ms: number };

/** Each neighbor gets the messages that did not come from it. */
function pushes({ neighbors, batch }: BroadcastContext): BroadcastEffect[] {
  return neighbors.flatMap((to) => {
    const messages = batch.filter(({ from }) => from !== to).map(({ message }) => message);
    return messages.length === 0 ? [] : [{ type: 'push', to, messages }];
  });
}

const { update, effects, guard } = chartActions<BroadcastContext, BroadcastEvent, BroadcastEffect>();

const SEND = ['pushBatch', 'clearBatch', 'setTimer'] as const;

export const broadcastMachine = setup({
  types: {
    context: {} as BroadcastContext,
    events: {} as BroadcastEvent,
    emitted: {} as BroadcastEffect,
    input: {} as BroadcastInput,
  },
  actions: {
    addToBatch: update('message.arrived', ({ batch }, { message, from }) => ({
      batch: [...batch, { message, from }],
    })),
    clearBatch: update(() => ({ batch: [] })),
    pushBatch: effects(pushes),
    setTimer: effects(({ batchMs }) => [{ type: 'timer.set', ms: batchMs }]),
  },
  guards: {
    /** The message comes from a client or along the tree, and the tree continues beyond this node. */
    mustPassOn: guard(
      'message.arrived',
      ({ neighbors }, { from }) =>
        (from === null || neighbors.includes(from)) && neighbors.some((neighbor) => neighbor !== from),
    ),
    /** At least one message waits. */
    hasBatch: guard(({ batch }) => batch.length > 0),
    /** The batch has reached its size limit. */
    isBatchFull: guard(({ batch, batchSize }) => batch.length >= batchSize),
  },
}).createMachine({
  id: 'broadcast',
  description: 'Forwards new messages along a tree: the first one immediately, and later ones in batches.',
  context: ({ input }) => ({ ...input, batch: [] }),
  initial: 'idle',
  on: { 'message.arrived': { guard: 'mustPassOn', actions: 'addToBatch' } },
  states: {
    idle: {
      description: 'Has sent nothing recently, so the next message is sent immediately.',
      always: { guard: 'hasBatch', target: 'batching', actions: SEND },
    },
    batching: {
      description: 'Has just sent a batch, and collects the messages for the next one.',
      always: { guard: 'isBatchFull', actions: SEND },
      on: { 'batch.timeout': { target: 'idle' } },
    },
  },
});
