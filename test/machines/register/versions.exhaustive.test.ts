import { describe, expect, it } from 'vitest';
import {
  act,
  BLIND,
  deliver,
  newWorld,
  problems,
  restart,
  serialize,
  type World,
} from '../../support/causal-cluster.ts';
import { SOAK } from '../../support/more.ts';

/** A state of the cluster, and the events that led to it. */
type Branch = { readonly world: World; readonly story: readonly string[] };

/**
 * All possible next events: writes and deletions with every possible context, messages to any node, and
 * restarts.
 */
function* next(world: World): Generator<readonly [world: World, event: string]> {
  for (const [at, { owner, versions }] of world.replicas.entries()) {
    for (const observation of world.observations) {
      const context = serialize(observation.context);
      yield [act(world, 'write', at, observation), `write at ${owner.node} with ${context}`];
      yield [act(world, 'delete', at, observation), `delete at ${owner.node} with ${context}`];
    }
    for (const message of world.messages) {
      yield [deliver(world, at, message), `${owner.node} hears ${serialize(message.versions)}`];
    }
    if (versions.length > 0) yield [restart(world, at), `${owner.node} begins again`];
  }
}

/** Identifies a state by everything that can influence later ones. */
function nameOf({ replicas, pasts, deletions, observations, messages }: World): string {
  const numbers = (set: ReadonlySet<number>) => [...set].sort((a, b) => a - b);
  return JSON.stringify([
    replicas.map(({ owner, versions, known }) => [
      owner.incarnationId,
      owner.floor,
      versions,
      numbers(known),
    ]),
    pasts.map(numbers),
    numbers(deletions),
    observations.map(({ context, past }) => JSON.stringify([context, numbers(past)])).sort(),
    messages.map(({ versions }) => JSON.stringify(versions)).sort(),
  ]);
}

/** Checks all states up to a depth. @returns the number of different states at each depth */
function explore(start: World, depth: number): number[] {
  const seen = new Set<string>();
  let layer: readonly Branch[] = [{ world: start, story: [] }];
  return Array.from({ length: depth }, () => {
    const found: Branch[] = [];
    for (const { world, story } of layer) {
      for (const [after, event] of next(world)) {
        const name = nameOf(after);
        if (seen.has(name)) continue;
        seen.add(name);
        const branch = { world: after, story: [...story, event] };
        const wrong = problems(after);
        if (wrong.length > 0) expect.fail([...branch.story, ...wrong].join('\n'));
        found.push(branch);
      }
    }
    layer = found;
    return found.length;
  });
}

describe('the versions of a key, in every schedule of a few events', () => {
  if (SOAK)
    it('are exactly the ones that no write has replaced: two nodes, four events', () => {
      expect(explore(newWorld(2), 4)).toEqual([4, 40, 540, 9656]);
    });

  it('are exactly the ones that no write has replaced: three nodes, three events', () => {
    expect(explore(newWorld(3), 3)).toEqual([6, 90, 1806]);
  });
});

describe('contexts with wildcards, in every schedule of a few events', () => {
  const writeSiblings = (count: number) =>
    Array.from({ length: count }).reduce<World>((world) => act(world, 'write', 0, BLIND), newWorld(2, true));

  if (SOAK)
    it('cover exactly what their client has seen: two siblings, and three more events', () => {
      expect(explore(writeSiblings(2), 3)).toEqual([20, 447, 13544]);
    });

  it('cover exactly what their client has seen, also at a node that knows a sibling only from a context', () => {
    const world = writeSiblings(3);
    const last = world.observations.find(({ past }) => past.size === 1 && past.has(2))!;
    expect(explore(act(world, 'write', 1, last), 2)).toEqual([35, 1319]);
  });
});
