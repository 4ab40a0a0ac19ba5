import { describe, expect, it } from 'vitest';
import {
  always,
  type ClusterStatus,
  eventually,
  eventuallyAlways,
  type NodeSnapshots,
  sometimes,
} from '../../../../src/maelstrom/protocol/index.ts';
import { check } from '../../../../src/testing/model-check/check.ts';
import {
  CalmRun,
  classifyForCalmRun,
  isTransient,
} from '../../../../src/testing/model-check/protocol/calm-run.ts';
import {
  ProtocolCheck,
  type ProtocolCheckOptions,
} from '../../../../src/testing/model-check/protocol/check.ts';
import type { ProtocolModel, World } from '../../../../src/testing/model-check/protocol/model.ts';
import { CutOff } from '../../../../src/testing/model-check/protocol/reactions.ts';
import { replay } from '../../../../src/testing/model-check/replay.ts';
import type { ProtocolProperty } from '../../../../src/testing/workloads/user-protocol.ts';
import { MORE } from '../../../support/more.ts';
import { listReachableViews } from './brute-force.ts';
import { generateProtocol, viewOf } from './random-protocol.ts';

const MAX_STATES = 2500;
/** The fixed seeds are the first that notice some of the bugs in scripts/mutants.list.ts. */
const SEEDS = [...new Set([...Array(20 * MORE + 1).keys(), 21, 66, 74, 139, 240])];

function viewAll(nodes: NodeSnapshots, { down }: ClusterStatus): string {
  return Object.entries(nodes)
    .map(([id, snapshot]) => viewOf(snapshot) + down.includes(id))
    .join(' ');
}

/** Tests for one view. It reads a field only if all earlier ones match, so the checker learns of some fields late. */
function isView(view: string) {
  const wanted = view.split(' ').map((part) => JSON.parse(part.replace(/\w+$/, '')));
  return (nodes: NodeSnapshots, status: ClusterStatus) =>
    Object.values(nodes).every(({ value }, i) => JSON.stringify(value) === JSON.stringify(wanted[i][0])) &&
    Object.values(nodes).every(({ context }, i) => context.x === wanted[i][1]) &&
    viewAll(nodes, status) === view;
}

/** Plays a calm run from every single state of the cluster. Null if there are too many. */
function missesGoal(model: ProtocolModel, goal: ProtocolProperty): boolean | null {
  const stopsAtGoal = isTransient(model, goal);
  const worlds = new Map<string, World>([...model.listBeginnings()].map(({ world }, i) => [`${i}`, world]));
  for (const world of worlds.values()) {
    if (worlds.size > MAX_STATES) return null;
    const run = new CalmRun(model, goal, world.locals, null);
    if (stopsAtGoal && run.holds) continue;
    if (world.locals.every((local) => classifyForCalmRun(model, local) !== null) && run.play() !== null)
      return true;
    for (const [index, local] of world.locals.entries()) {
      const inbox = [...world.duplicable].filter(({ dest }) => model.indexOf(dest) === index);
      for (const next of model
        .listTransitions(local, inbox)
        .flatMap((one) => model.apply(world, one) ?? [])) {
        const messages = [...next.duplicable].map(({ id }) => id).sort();
        worlds.set(`${next.locals.map(({ id }) => id)} ${next.shared.id} ${messages}`, next);
      }
    }
  }
  return false;
}

function unlessCutOff<T>(search: () => T): T | null {
  try {
    return search();
  } catch (error) {
    if (error instanceof CutOff) return null;
    throw error;
  }
}

describe.each(SEEDS)('the random protocol of seed %i', (seed) => {
  const generated = generateProtocol(seed);
  const { definition, bounds, prng } = generated;
  const having = (...properties: ProtocolProperty[]) => ({ ...definition, properties });
  // Small protocols would otherwise end in the first batch, before decoupling begins.
  const options: ProtocolCheckOptions = { ...bounds, batch: seed % 4 === 0 ? 1_000_000 : 1 };

  it('reaches the same states as a search without reductions, and gives minimal counterexamples', ({
    skip,
  }) => {
    const expected = listReachableViews(generated, MAX_STATES) ?? skip('too large for the reference');
    const reached = new Set<string>();
    const collect: ProtocolProperty = always(
      'collect',
      (nodes, status) => reached.add(viewAll(nodes, status)) !== null,
    );
    expect(check(having(collect), options).verdict).toBe('holds');
    expect([...reached].sort()).toEqual([...expected].sort());
    expect(check(having(sometimes('some view', isView(prng.pick([...expected])))), options).verdict).toBe(
      'holds',
    );

    const isLast = isView([...expected].at(-1) as string);
    const unsafe = having(always('not the last view', (nodes, status) => !isLast(nodes, status)));
    const { trace } = check(unsafe, options);
    expect(replay(unsafe, trace, bounds)).toBe('not the last view');
    for (const index of trace.keys()) expect(replay(unsafe, trace.toSpliced(index, 1), bounds)).toBeNull();
  });

  it('has the same verdict on liveness as without reductions', ({ skip }) => {
    const [field, sum] = [seed % 3 === 0 ? 'x' : 'y', Math.floor(seed / 6) % 3];
    const goal: ProtocolProperty = (seed % 2 === 0 ? eventually : eventuallyAlways)(
      'the goal',
      (nodes) => Object.values(nodes).filter(({ context }) => context[field] === 1).length !== sum,
    );
    // Some random protocols have endless states, or multiply their messages.
    const { verdict } = check(having(goal), { ...options, maxStates: MAX_STATES });
    if (verdict === 'unknown') skip('cut off');
    const misses =
      unlessCutOff(() => missesGoal(new ProtocolCheck(having(goal), bounds).model, goal)) ??
      skip('too large for the reference');
    expect(verdict).toBe(misses ? 'violated' : 'holds');
  });
});
