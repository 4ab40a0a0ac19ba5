import assert from 'node:assert/strict';
import {
  type TombstoneEffect,
  type TombstoneEvent,
  tombstoneMachine,
} from '../../../machines/gossip/tombstone.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof tombstoneMachine;

function eventsOf(peers: readonly string[]): readonly TombstoneEvent[] {
  return [
    { type: 'ripened' },
    { type: 'doubted' },
    ...peers.flatMap((from) =>
      (['ripe', 'condemned'] as const).map((stage) => ({ type: 'stated', from, stage }) as const),
    ),
  ];
}

function model(clusters: readonly (readonly string[])[]): Model<Machine> {
  return {
    machine: tombstoneMachine,
    inputs: clusters.map((peers) => ({ peers })),
    events: ({ status, context }) => (status === 'active' ? eventsOf(context.peers) : []),
    // The order in which peers sent their stages does not matter.
    serialize: ({ value, context: { peers, ripe, condemned } }) =>
      JSON.stringify([value, peers, [...ripe].sort(), [...condemned].sort()]),
  };
}

/**
 * A node announces each stage when it reaches it, and enters the next stage when every peer has announced the
 * current one.
 */
const reference: Reference<Machine> = ({ peers }) => {
  const ripe = new Set<string>();
  const condemned = new Set<string>();
  let place: 'held' | 'ripe' | 'condemned' | 'dropped' = 'held';
  return ({ event, after, effects }) => {
    const said: TombstoneEffect[] = [];
    if (event.type === 'doubted') {
      ripe.clear();
      condemned.clear();
      place = 'held';
      said.push({ type: 'put.back' });
    }
    if (event.type === 'stated') {
      ripe.add(event.from);
      if (event.stage === 'condemned') condemned.add(event.from);
    }
    if (event.type === 'ripened' && place === 'held') {
      place = 'ripe';
      said.push({ type: 'state', stage: 'ripe' });
    }
    if (place === 'ripe' && peers.every((peer) => ripe.has(peer))) {
      place = 'condemned';
      said.push({ type: 'set.aside' }, { type: 'state', stage: 'condemned' });
    }
    if (place === 'condemned' && peers.every((peer) => condemned.has(peer))) {
      place = 'dropped';
      said.push({ type: 'drop' });
    }
    assert.deepEqual(effects, said);
    assert.equal(after.value, place);
    assert.equal(after.status, place === 'dropped' ? 'done' : 'active');
    assert.deepEqual(new Set(after.context.ripe), ripe);
    assert.deepEqual(new Set(after.context.condemned), condemned);
    assert.equal(after.context.ripe.length, ripe.size);
  };
};

export const tombstoneTests = chartTests<Machine>({
  machine: tombstoneMachine,
  // Without peers: held and dropped. With two peers, each has announced no stage, one or two. This gives nine
  // held states, five ripe, three condemned, and one dropped.
  worlds: [{ model: model([[], ['n2', 'n3']]), states: 2 + 9 + 5 + 3 + 1 }],
  walks: [{ model: model([['n2'], ['n2', 'n3', 'n4']]), seed: 1, count: 40, steps: 30 }],
  reference,
});
