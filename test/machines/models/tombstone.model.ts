import assert from 'node:assert/strict';
import {
  type TombstoneEffect,
  type TombstoneEvent,
  tombstoneMachine,
} from '../../../machines/gossip/tombstone.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof tombstoneMachine;

function eventsOf(peers: readonly string[]): readonly TombstoneEvent[] {
  return [
    { type: 'grace.ended' },
    { type: 'reset' },
    ...peers.flatMap((from) =>
      (['expired', 'stable'] as const).map((stage) => ({ type: 'stated', from, stage }) as const),
    ),
  ];
}

function model(clusters: readonly (readonly string[])[]): Model<Machine> {
  return {
    machine: tombstoneMachine,
    inputs: clusters.map((peers) => ({ peers })),
    events: ({ status, context }) => (status === 'active' ? eventsOf(context.peers) : []),
    // The order in which peers sent their stages does not matter.
    serialize: ({ value, context: { peers, expired, stable } }) =>
      JSON.stringify([value, peers, [...expired].sort(), [...stable].sort()]),
  };
}

/**
 * A node announces each stage when it reaches it, and enters the next stage when every peer has announced the
 * current one.
 */
const reference: Reference<Machine> = ({ peers }) => {
  const expired = new Set<string>();
  const stable = new Set<string>();
  let place: 'held' | 'expired' | 'stable' | 'dropped' = 'held';
  return ({ event, after, effects }) => {
    const said: TombstoneEffect[] = [];
    if (event.type === 'reset') {
      expired.clear();
      stable.clear();
      place = 'held';
      said.push({ type: 'sync.resumed' });
    }
    if (event.type === 'stated') {
      expired.add(event.from);
      if (event.stage === 'stable') stable.add(event.from);
    }
    if (event.type === 'grace.ended' && place === 'held') {
      place = 'expired';
      said.push({ type: 'state', stage: 'expired' });
    }
    if (place === 'expired' && peers.every((peer) => expired.has(peer))) {
      place = 'stable';
      said.push({ type: 'sync.stopped' }, { type: 'state', stage: 'stable' });
    }
    if (place === 'stable' && peers.every((peer) => stable.has(peer))) {
      place = 'dropped';
      said.push({ type: 'drop' });
    }
    assert.deepEqual(effects, said);
    assert.equal(after.value, place);
    assert.equal(after.status, place === 'dropped' ? 'done' : 'active');
    assert.deepEqual(new Set(after.context.expired), expired);
    assert.deepEqual(new Set(after.context.stable), stable);
    assert.equal(after.context.expired.length, expired.size);
  };
};

export const tombstoneTests = chartTests<Machine>({
  machine: tombstoneMachine,
  // Without peers: held and dropped. With two peers, each has announced no stage, one or two. This gives nine
  // held states, five expired, three stable, and one dropped.
  worlds: [{ model: model([[], ['n2', 'n3']]), states: 2 + 9 + 5 + 3 + 1 }],
  walks: [{ model: model([['n2'], ['n2', 'n3', 'n4']]), seed: 1, count: 40, steps: 30 }],
  reference,
});
