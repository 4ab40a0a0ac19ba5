import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Stage } from './messages.ts';

/**
 * One tombstone at one node, until it can be removed. A tombstone rejects the writes that it has deleted. Without it,
 * a node would accept such a write as a new one. So it must stay until no node has such a write, and none can still
 * arrive.
 *
 * This takes two rounds of statements between all nodes. The links accept no message that was sent before a statement
 * that they have already accepted (src/replica/gossip/link.ts).
 *
 * 1. `ripe`: "I have this tombstone, it is old enough, and my clock is past it." A node that has this statement from
 *    all others knows that the tombstone is stable, and calls it condemned. It keeps the tombstone, but no longer
 *    compares or sends it. Otherwise nodes that have removed it would get it back.
 *
 * 2. `condemned`: "All nodes have this tombstone." A node that has this statement from all others removes it.
 *
 * Statements are valid only among the same incarnations of all nodes. A node that restarts without its memory may
 * accept old messages, so then the rounds start again (`doubted`).
 */
export type TombstoneContext = {
  /** The other nodes of the cluster. */
  readonly peers: readonly string[];
  /** The nodes that have stated `ripe`. */
  readonly ripe: readonly string[];
  /** The nodes that have stated `condemned`. All of them are also in `ripe`. */
  readonly condemned: readonly string[];
};

export type TombstoneInput = { readonly peers: readonly string[] };

export type TombstoneEvent =
  /** The tombstone's grace period has expired, and new writes of this node have later timestamps. */
  | { readonly type: 'ripened' }
  /** A statement of another node. */
  | { readonly type: 'stated'; readonly from: string; readonly stage: Stage }
  /**
   * A deleted write has arrived, or a node has restarted. The statements no longer prove that the removal is safe, so
   * both rounds start again.
   */
  | { readonly type: 'doubted' };

export type TombstoneEffect =
  /** Send a statement to every other node, until it has acknowledged it. */
  | { readonly type: 'state'; readonly stage: Stage }
  /** Neither compare nor send the tombstone any more. */
  | { readonly type: 'set.aside' }
  /** Compare and send it again, and withdraw the statements. */
  | { readonly type: 'put.back' }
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
    noteStatement: update('stated', ({ ripe, condemned }, { from, stage }) => ({
      ripe: withName(ripe, from),
      condemned: stage === 'condemned' ? withName(condemned, from) : condemned,
    })),
    forgetStatements: update(() => ({ ripe: [], condemned: [] })),
    stateRipe: effects(() => [{ type: 'state', stage: 'ripe' }]),
    setAside: effects(() => [{ type: 'set.aside' }]),
    stateCondemned: effects(() => [{ type: 'state', stage: 'condemned' }]),
    putBack: effects(() => [{ type: 'put.back' }]),
    drop: effects(() => [{ type: 'drop' }]),
  },
  guards: {
    allAreRipe: guard(({ peers, ripe }) => includesAll(ripe, peers)),
    allHaveCondemned: guard(({ peers, condemned }) => includesAll(condemned, peers)),
  },
}).createMachine({
  id: 'tombstone',
  description: 'One deletion at one node, until its tombstone can be removed.',
  context: ({ input }) => ({ peers: input.peers, ripe: [], condemned: [] }),
  initial: 'held',
  on: {
    stated: { actions: 'noteStatement' },
    doubted: { target: '.held', actions: ['forgetStatements', 'putBack'] },
    ripened: {},
  },
  states: {
    held: {
      description:
        "The tombstone is too recent, or ahead of this node's clock. Confirmations from other nodes are recorded.",
      on: { ripened: { target: 'ripe' } },
    },
    ripe: {
      description: 'This node agrees to the removal, and tells the others. It waits until all of them agree.',
      entry: 'stateRipe',
      always: { guard: 'allAreRipe', target: 'condemned' },
    },
    condemned: {
      description: 'All nodes have it. It still rejects deleted writes, but is no longer compared or sent.',
      entry: ['setAside', 'stateCondemned'],
      always: { guard: 'allHaveCondemned', target: 'dropped' },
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
