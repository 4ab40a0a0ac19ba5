import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { VectorEntry, VersionVector } from '../../../machines/clocks/version-vector.ts';
import { MAX_COUNT } from '../../../machines/register/owner.ts';
import { read } from '../../../machines/register/versions.ts';
import {
  act,
  alive,
  BLIND,
  converge,
  deliver,
  type EventId,
  newWorld,
  type Observation,
  observationAt,
  type Replica,
  serialize,
  type World,
} from '../../support/causal-cluster.ts';

/** Invalid requests that clients may send: their contexts contain events that never existed. */

const HUGE = [1, 2, 1000, 1_000_000, 2 ** 40, MAX_COUNT - 1, MAX_COUNT];

function lie(observation: Observation, entries: readonly VectorEntry[]): Observation {
  return { ...observation, context: [...observation.context, ...entries] };
}

function replica(world: World, at: number): Replica {
  return world.replicas[at] ?? expect.fail(`there is no node ${at}`);
}

/** The version vector of a value at a node. */
function vectorAt(world: World, at: number, value: EventId): VersionVector {
  const version = read(replica(world, at).versions).find((other) => other.value === value);
  return version?.vc ?? expect.fail(`${value} is not there`);
}

/** Contexts with wrong events for n1's first write (0), at different nodes. No later write may be lost. */
describe('a context with events that never existed', () => {
  it.each(HUGE)(
    'with a counter %i too high, sent to the node that owns the actor: is ignored, and later writes survive',
    (ahead) => {
      let world = act(newWorld(2), 'write', 0, BLIND);
      const [[actor, count] = expect.fail('no event')] = vectorAt(world, 0, 0);
      world = act(world, 'write', 0, lie(BLIND, [[actor, Math.min(count + ahead, MAX_COUNT)]]));
      world = act(world, 'write', 0, BLIND);
      for (const node of converge(world).replicas) expect(new Set(alive(node))).toEqual(new Set([0, 1, 2]));
    },
  );

  it.each(HUGE)(
    'with a counter %i too high, sent to another node: the owner stores the affected value under a new event',
    (ahead) => {
      let world = act(newWorld(3), 'write', 0, BLIND);
      const [[actor, count] = expect.fail('no event')] = vectorAt(world, 0, 0);
      world = act(world, 'write', 2, lie(BLIND, [[actor, Math.min(count + ahead, MAX_COUNT)]]));
      // The owner has not received it yet. One of its writes replaces its first, and another is concurrent.
      world = act(world, 'write', 0, observationAt(world, 0));
      world = act(world, 'write', 0, BLIND);
      for (const node of converge(world).replicas) expect(new Set(alive(node))).toEqual(new Set([1, 2, 3]));
    },
  );

  it('removes no value at the owner when another client reads it and sends it back', () => {
    let world = act(newWorld(2), 'write', 0, BLIND);
    const [[actor] = expect.fail('no event')] = vectorAt(world, 0, 0);
    world = act(world, 'write', 1, lie(BLIND, [[actor, MAX_COUNT]]));
    // Written after the invalid context, and never read by the other client.
    world = act(world, 'write', 0, observationAt(world, 0));
    world = act(world, 'write', 0, observationAt(world, 1));
    for (const node of converge(world).replicas) expect(new Set(alive(node))).toEqual(new Set([2, 3]));
  });

  it('is ignored if it names actors outside the cluster, and does not appear in replies', () => {
    const names = [
      'c1',
      '',
      '__proto__',
      'n3@a',
      'n1',
      'n1@',
      'n1@a/1',
      'n1@a/02',
      'n1@a/x',
      'n2@a/*',
      '@a',
      '\ud800',
    ];
    const world = act(
      newWorld(2),
      'write',
      0,
      lie(
        BLIND,
        names.map((name) => [name, 7]),
      ),
    );
    expect(vectorAt(world, 0, 0)).toEqual([['n1@a', 1]]);
    expect(replica(world, 0).versions).toHaveLength(1);
  });

  it('is kept by a single node, whose next event gets a higher number', () => {
    let world = act(newWorld(1), 'write', 0, lie(BLIND, [['c2', 7]]), 'c1');
    expect(vectorAt(world, 0, 0)).toEqual([
      ['c1', 1],
      ['c2', 7],
    ]);
    world = act(world, 'write', 0, BLIND, 'c2');
    expect(vectorAt(world, 0, 1)).toEqual([['c2', 8]]);
    expect(alive(replica(world, 0))).toEqual([0, 1]);
  });

  it.each(['c1', 'c2', 'n1', '__proto__', 'constructor', ''])(
    'at a single node, with the highest number for %j: no later write is lost',
    (name) => {
      let world = act(newWorld(1), 'write', 0, lie(BLIND, [[name, MAX_COUNT]]), 'c1');
      world = act(world, 'write', 0, observationAt(world, 0), 'c2');
      world = act(world, 'write', 0, BLIND, 'c1');
      world = act(world, 'write', 0, lie(BLIND, [[name, MAX_COUNT]]), 'c1');
      expect(new Set(alive(replica(world, 0)))).toEqual(new Set([1, 2, 3]));
    },
  );

  it('adds at most sixteen of a thousand names to a key on a single node', () => {
    const names = Array.from({ length: 1000 }, (_, i): VectorEntry => [`x${i}`, 1]);
    let world = act(newWorld(1), 'write', 0, lie(BLIND, names), 'c1');
    expect(replica(world, 0).versions).toHaveLength(17);
    world = act(world, 'write', 0, lie(BLIND, names), 'c1');
    expect(replica(world, 0).versions).toHaveLength(18);
    expect(alive(replica(world, 0))).toEqual([0, 1]);
  });
});

type Step = {
  readonly f: 'write' | 'delete' | 'hear' | 'lie';
  readonly at: number;
  readonly which: number;
  readonly ahead: number;
};

const STEPS: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    f: fc.constantFrom('write', 'write', 'delete', 'hear', 'hear', 'lie'),
    at: fc.nat(2),
    which: fc.nat(10_000),
    ahead: fc.constantFrom(...HUGE),
  }),
  { minLength: 1, maxLength: 25, size: 'max' },
);

/** The events of every value that exists at any replica. */
function eventsNamed(world: World): ReadonlyMap<EventId, readonly VectorEntry[]> {
  const names = new Map<EventId, VectorEntry[]>();
  for (const { versions } of world.replicas) {
    for (const { actor, count, version } of versions) {
      if (version === null) continue;
      const id = version.value as EventId;
      names.set(id, [...(names.get(id) ?? []), [actor, count]]);
    }
  }
  return names;
}

describe('invalid contexts in random schedules on three nodes', () => {
  it('remove no later write, even if other clients read and send them again', async () => {
    await fc.assert(
      fc.property(STEPS, (steps) => {
        let world = newWorld(3);
        /** All events under which a write was ever stored. */
        const names = new Map<EventId, readonly VectorEntry[]>();
        for (const { f, at, which, ahead } of steps) {
          const observations = world.observations.slice(-6);
          const observation = observations[which % observations.length] ?? BLIND;
          const message = world.messages[which % world.messages.length];
          if (f === 'hear') {
            if (message !== undefined) world = deliver(world, at, message);
          } else if (f === 'lie') {
            const slots = world.replicas.flatMap(({ versions }) => versions);
            const { actor, count } = slots[which % slots.length] ?? { actor: 'n1@elsewhere', count: 0 };
            const claimed = Math.min(count + ahead, MAX_COUNT);
            // The client claims to have seen all these events of the actor, so it may replace them.
            const claim = [...names].flatMap(([id, events]) =>
              events.some(([name, number]) => name === actor && number <= claimed) ? [id] : [],
            );
            const past = new Set([
              ...observation.past,
              ...claim.flatMap((id) => [...(world.pasts[id] ?? [])]),
            ]);
            world = act(world, 'write', at, lie({ ...observation, past }, [[actor, claimed]]));
          } else {
            world = act(world, f, at, observation);
          }
          for (const [id, events] of eventsNamed(world)) names.set(id, [...(names.get(id) ?? []), ...events]);
        }
        const end = converge(world);
        const [first, ...others] = end.replicas.map(({ versions }) => serialize(versions));
        for (const other of others) expect(other).toBe(first);
        const living = new Set(alive(replica(end, 0)));
        const lost = end.pasts.flatMap((_, id) => {
          const isReplaced = end.pasts.some((past, other) => other !== id && past.has(id));
          return end.deletions.has(id) || isReplaced || living.has(id) ? [] : [id];
        });
        expect(lost).toEqual([]);
      }),
      { seed: 4, numRuns: 300 },
    );
  });
});
