import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Stage } from './messages.ts';

/**
 * The tombstone chart decides when a node may remove one tombstone. A tombstone rejects the writes that it has deleted.
 * Without it, a node would accept such a write as a new one. So it must stay until no node has such a write, and none
 * can still arrive.
 *
 * This takes two rounds of statements between all nodes. The links accept no message that was sent before a statement
 * that they have already accepted (src/core/replica/gossip/link.ts).
 *
 * 1. `expired`: "I have this tombstone, it is old enough, and my clock is past it." A node that has this statement from
 *    all others knows that the tombstone is stable. It keeps the tombstone, but no longer compares or sends it.
 *    Otherwise nodes that have removed it would get it back.
 *
 * 2. `stable`: "All nodes have this tombstone." A node that has this statement from all others removes it.
 *
 * Statements are valid only among the same incarnations of all nodes. A node that restarts without its memory may
 * accept old messages, so then the rounds start again (`reset`).
 */
export type TombstoneContext = {
  /** The other nodes of the cluster. */
  readonly peers: readonly string[];
  /** The peers that have stated `expired`: they have the tombstone, and agree to its removal. */
  readonly expired: readonly string[];
  /**
   * The peers that have stated `stable`: they know that every node agrees to the removal. All are also in `expired`.
   */
  readonly stable: readonly string[];
};

export type TombstoneInput = { readonly peers: readonly string[] };

export type TombstoneEvent =
  /** The tombstone's grace period has expired, and new writes of this node have later timestamps. */
  | { readonly type: 'grace.ended' }
  /** The peer `from` has stated that its copy of the tombstone has reached this stage. */
  | { readonly type: 'stated'; readonly from: string; readonly stage: Stage }
  /**
   * A deleted write has arrived, or a node has restarted. The statements no longer prove that the removal is safe, so
   * both rounds start again.
   */
  | { readonly type: 'reset' };

export type TombstoneEffect =
  /** Tell every peer that the tombstone has reached this stage here. Repeat that until the peer acknowledges it. */
  | { readonly type: 'state'; readonly stage: Stage }
  /** Leave the tombstone out of anti-entropy from now on, so that peers that have removed it do not get it back. */
  | { readonly type: 'sync.stopped' }
  /** Include the tombstone in anti-entropy again, and withdraw this node's statements about it. */
  | { readonly type: 'sync.resumed' }
  | { readonly type: 'drop' };

const { update, effects, guard } = chartActions<TombstoneContext, TombstoneEvent, TombstoneEffect>();

export const tombstoneMachine = setup({
  types: {
    context: {} as TombstoneContext,
    events: {} as TombstoneEvent,
    emitted: {} as TombstoneEffect,
    input: {} as TombstoneInput,
  },
  actions: {
    noteStatement: update('stated', ({ expired, stable }, { from, stage }) => ({
      expired: withName(expired, from),
      stable: stage === 'stable' ? withName(stable, from) : stable,
    })),
    forgetStatements: update(() => ({ expired: [], stable: [] })),
    stateExpired: effects(() => [{ type: 'state', stage: 'expired' }]),
    stopSync: effects(() => [{ type: 'sync.stopped' }]),
    stateStable: effects(() => [{ type: 'state', stage: 'stable' }]),
    resumeSync: effects(() => [{ type: 'sync.resumed' }]),
    drop: effects(() => [{ type: 'drop' }]),
  },
  guards: {
    allAreExpired: guard(({ peers, expired }) => includesAll(expired, peers)),
    allAreStable: guard(({ peers, stable }) => includesAll(stable, peers)),
  },
}).createMachine({
  id: 'tombstone',
  description: 'One deletion at one node, until its tombstone can be removed.',
  context: ({ input }) => ({ peers: input.peers, expired: [], stable: [] }),
  initial: 'held',
  on: {
    stated: { actions: 'noteStatement' },
    reset: { target: '.held', actions: ['forgetStatements', 'resumeSync'] },
    'grace.ended': {},
  },
  states: {
    held: {
      description:
        "The tombstone is too recent, or ahead of this node's clock. Confirmations from other nodes are recorded.",
      on: { 'grace.ended': { target: 'expired' } },
    },
    expired: {
      description: 'This node agrees to the removal, and tells the others. It waits until all of them agree.',
      entry: 'stateExpired',
      always: { guard: 'allAreExpired', target: 'stable' },
    },
    stable: {
      description: 'All nodes have it. It still rejects deleted writes, but is no longer compared or sent.',
      entry: ['stopSync', 'stateStable'],
      always: { guard: 'allAreStable', target: 'dropped' },
    },
    dropped: {
      type: 'final',
      description: 'No node has a deleted write, and none can arrive any more. The tombstone is removed.',
      entry: 'drop',
    },
  },
});

function withName(names: readonly string[], name: string): readonly string[] {
  return names.includes(name) ? names : [...names, name];
}

function includesAll(names: readonly string[], all: readonly string[]): boolean {
  return all.every((name) => names.includes(name));
}
