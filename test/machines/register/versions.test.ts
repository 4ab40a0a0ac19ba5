import { describe, expect, it } from 'vitest';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { MAX_COUNT, type Owner } from '../../../machines/register/owner.ts';
import {
  merge,
  NO_VERSIONS,
  read,
  remove,
  type Versions,
  write,
} from '../../../machines/register/versions.ts';
import type { Json } from '../../../machines/util/json.ts';
import {
  act,
  alive,
  BLIND,
  converge,
  deliver,
  newWorld,
  observationAt,
  restart,
  type World,
} from '../../support/causal-cluster.ts';

const ALONE: Owner = { node: 'n1', cluster: ['n1'], lineage: {}, incarnationId: 'k', floor: 0 };
const put = (versions: Versions, value: Json, context: VersionVector, client = 'c1', owner = ALONE) =>
  write(versions, value, context, client, owner);
const valuesAt = ({ replicas }: World, at: number) => [...alive(replicas[at] ?? { versions: [] })].sort();
const everywhere = (world: World) => converge(world).replicas.map((_, at) => valuesAt(converge(world), at));
/** What a client has seen that knows only its own event. */
const lastObservation = ({ observations, pasts }: World) =>
  observations.find(({ past }) => past.has(pasts.length - 1)) ??
  expect.fail('no client has seen the last event');

describe('on a single node', () => {
  it('first writes of two clients are concurrent, and a write with a context replaces the versions in it', () => {
    const first = put(NO_VERSIONS, 'a', []);
    expect(first.vc).toEqual([['c1', 1]]);
    const both = put(first.versions, 'b', [], 'c2');
    expect(read(both.versions)).toEqual([
      { value: 'a', vc: [['c1', 1]] },
      { value: 'b', vc: [['c2', 1]] },
    ]);
    const one = put(both.versions, 'c', [
      ['c1', 1],
      ['c2', 1],
    ]);
    expect(read(one.versions)).toEqual([
      {
        value: 'c',
        vc: [
          ['c1', 2],
          ['c2', 1],
        ],
      },
    ]);
  });

  it('a client that writes twice without reading gets two values, and the second is an event of the node', () => {
    const { versions } = put(put(NO_VERSIONS, 'a', []).versions, 'b', []);
    expect(read(versions)).toEqual([
      { value: 'a', vc: [['c1', 1]] },
      { value: 'b', vc: [['n1', 1]] },
    ]);
    expect(put(versions, 'c', []).vc).toEqual([['n1/2', 1]]);
    expect(put(versions, 'c', [['n1', 1]]).vc).toEqual([['n1', 2]]);
  });

  it('equal values of concurrent writes are two siblings', () => {
    const { versions } = put(put(NO_VERSIONS, 'a', [], 'c1').versions, 'a', [], 'c2');
    expect(read(versions).map(({ value }) => value)).toEqual(['a', 'a']);
  });

  it('the first sixteen clients of a key have their own actors, and the others share that of the node', () => {
    let versions = NO_VERSIONS;
    for (let i = 1; i <= 40; i += 1) {
      const seen = versions.map(({ actor, count }) => [actor, count] as const);
      const { versions: next, vc } = put(versions, i, seen, `c${i}`);
      expect(vc.some(([actor]) => actor === (i <= 16 ? `c${i}` : 'n1'))).toBe(true);
      versions = next;
    }
    expect(versions).toHaveLength(17);
    expect(read(versions).map(({ value }) => value)).toEqual([40]);
  });

  it('event numbers continue above those that were deleted', () => {
    expect(put(NO_VERSIONS, 'a', [], 'c1', { ...ALONE, floor: 3 }).vc).toEqual([['c1', 4]]);
    expect(() => put(NO_VERSIONS, 'a', [], 'c1', { ...ALONE, floor: MAX_COUNT })).toThrow('no actor left');
  });

  it.each(['__proto__', 'constructor', '', '\ud800', 'n1', 'n1/2'])('%j is a valid client name', (client) => {
    const { versions, vc } = put(NO_VERSIONS, 'a', [], client);
    expect(vc).toEqual([[client, 1]]);
    const again = put(put(versions, 'b', [], client).versions, 'c', vc, client);
    expect(new Set(read(again.versions).map(({ value }) => value))).toEqual(new Set(['b', 'c']));
  });
});

describe('a deletion', () => {
  it('removes the values in its context, and none without a context', () => {
    const { versions, vc } = put(NO_VERSIONS, 'a', []);
    expect(read(remove(versions, [], 'c1', ALONE).versions)).toHaveLength(1);
    const gone = remove(versions, vc, 'c1', ALONE);
    expect(read(gone.versions)).toEqual([]);
    expect(gone.vc).toEqual([['c1', 2]]);
  });

  it('is not undone by an old message, and does not affect a concurrent write', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    const seen = observationAt(world, 0);
    world = converge(world);
    world = act(world, 'delete', 0, seen);
    world = act(world, 'write', 1, seen);
    expect(everywhere(world)).toEqual([[2], [2]]);
    // A late message does not restore the write that both have replaced.
    const [late = expect.fail('nothing was sent')] = world.messages;
    expect(everywhere(deliver(deliver(world, 0, late), 1, late))).toEqual([[2], [2]]);
  });
});

describe('on several nodes', () => {
  it('two writes of one client through both sides of a partition have different events', () => {
    let world = act(act(newWorld(2), 'write', 0, BLIND, 'c1'), 'write', 1, BLIND, 'c1');
    expect(everywhere(world)).toEqual([
      [0, 1],
      [0, 1],
    ]);
    // The client replaces its write only at the first node.
    world = act(world, 'write', 0, observationAt(world, 0), 'c1');
    expect(everywhere(world)).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });

  it('a node that restarts with an empty memory uses new events', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    world = deliver(world, 1, world.messages[0] ?? expect.fail('nothing was sent'));
    const former = observationAt(world, 1);
    world = act(restart(world, 0), 'write', 0, BLIND);
    expect(everywhere(world)).toEqual([
      [0, 1],
      [0, 1],
    ]);
    // A context from before the restart does not include events after it.
    expect(everywhere(act(world, 'write', 0, former))).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });

  it('a context with events that the replica has not received removes them when they arrive', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    world = act(world, 'write', 1, observationAt(world, 0));
    expect(valuesAt(world, 1)).toEqual([1]);
    expect(everywhere(world)).toEqual([[1], [1]]);
  });

  it('the vector in the reply to a write does not include a sibling that its client has not read', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    world = act(world, 'write', 0, BLIND);
    const acknowledged = lastObservation(world);
    world = act(world, 'write', 0, acknowledged);
    expect(everywhere(world)).toEqual([
      [0, 2],
      [0, 2],
    ]);
  });

  it.each([
    ['one node', [0, 0]],
    ['two nodes', [0, 1]],
  ])(
    'two alternating writers at %s create at most two siblings and as few actors in fifty rounds',
    (_where, nodes) => {
      let world = newWorld(2);
      const observations = [BLIND, BLIND];
      for (let round = 0; round < 50; round += 1) {
        for (const [writer, at] of nodes.entries()) {
          world = act(
            { ...world, observations: [BLIND], messages: [] },
            'write',
            at,
            observations[writer] ?? BLIND,
            `c${writer}`,
          );
          observations[writer] = lastObservation(world);
          world = round % 7 === 0 ? converge(world) : world;
          for (const replica of world.replicas) expect(alive(replica).length).toBeLessThanOrEqual(2);
        }
      }
      const end = converge(world);
      expect(valuesAt(end, 0)).toEqual([98, 99]);
      expect(end.replicas[0]?.versions).toHaveLength(2);
    },
  );

  it('a context from before a removed tombstone does not include later writes', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    const seen = observationAt(world, 0);
    world = converge(act(world, 'delete', 0, seen));
    expect(everywhere(world)).toEqual([[], []]);
    const replicas = world.replicas.map((replica) => ({ ...replica, versions: NO_VERSIONS }));
    world = act({ ...world, replicas }, 'write', 0, BLIND);
    world = act(world, 'write', 1, seen);
    expect(everywhere(world)).toEqual([
      [2, 3],
      [2, 3],
    ]);
  });

  it('a deletion is kept when an old message still contains the deleted value', () => {
    const alone = write(NO_VERSIONS, 'a', [], 'c1', ALONE);
    const dead = remove(alone.versions, alone.vc, 'c2', ALONE).versions;
    expect(read(dead)).toEqual([]);
    expect(merge(alone.versions, dead)).toEqual(dead);
    expect(merge(dead, alone.versions)).toBe(dead);
  });
});
