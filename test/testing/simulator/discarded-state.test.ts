/** Followers whose disks have no room for a snapshot beside their old state: see decision 0018. */

import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { Fault } from '../../../src/testing/faults/fault.ts';
import { ALL_FAULTS, FAULTS } from '../../../src/testing/faults/index.ts';
import { SimulatedHost } from '../../../src/testing/simulator/host.ts';
import { CRASH_POINT_MS, type SimulationOptions } from '../../../src/testing/simulator/options.ts';
import { optionsFor, readFixed } from '../../../src/testing/simulator/read-options.ts';
import { simulate } from '../../../src/testing/simulator/stores/log-run.ts';
import { MORE, SOAK } from '../../support/more.ts';

/** Any number of nodes may have this fault at once. Only the leader's permission keeps a majority able to vote. */
const noRoom: Fault = {
  name: 'no-room',
  colour: '#8a6d1f',
  stops: 'down',
  help: 'a node is down for a while, and then has no room for a snapshot beside its state',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: null,
  needsLog: true,
  needsSimulator: true,
  needsSmallMessages: true,
  perSecond: 0.6,
  drawn: { share: 0, as: [''] },
  inject(cluster) {
    const node = cluster.draw();
    if (node === null || cluster.nodes.some(({ isDown }) => isDown)) return null;
    node.isShortOfSpace = true;
    cluster.crash(node, 'lost');
    return { nodes: [node.name], lastsMs: [1200, 2000], end: () => cluster.start(node) };
  },
};

const REGISTRIES = [FAULTS, ALL_FAULTS] as Fault[][];
beforeAll(() => {
  for (const faults of REGISTRIES) faults.push(noRoom);
});
afterAll(() => {
  for (const faults of REGISTRIES) faults.pop();
});

function optionsOf(seed: number, nemesis: string, seconds: number): SimulationOptions {
  const given = readFixed({ workload: 'lin-kv', nemesis });
  const sizes = {
    opsPerSecond: 60,
    concurrency: 10,
    keys: 4,
    valueBytes: 400,
    checkpointEntries: 5,
    trailingEntries: 0,
  };
  return optionsFor({ fixed: { ...given, ...sizes, seconds, nodes: 3 + 2 * Number(seed % 3 === 0) } }, seed);
}

/** Returns the result of a run, and for each discard the node and the number of its commits until then. */
function run(options: SimulationOptions) {
  const discards: { readonly node: string; readonly commit: number }[] = [];
  const { crash } = SimulatedHost.prototype;
  const spy = vi.spyOn(SimulatedHost.prototype, 'crash').mockImplementation(function (
    this: SimulatedHost,
    outcome,
  ) {
    if (this.node?.raftReplica?.hasDiscardedState)
      discards.push({ node: this.name, commit: this.drive.commits });
    return crash.call(this, outcome);
  });
  const { failure } = simulate(options);
  spy.mockRestore();
  return { failure, discards };
}

it.each(['no-room', 'no-room,membership@1,kill@0.3,partition@0.3,late,duplicate'])(
  'every property holds under %s',
  (nemesis) => {
    let discardCount = 0;
    for (let seed = 1; seed <= (SOAK ? 25 * MORE : 3); seed += 1) {
      const { failure, discards } = run(optionsOf(seed, nemesis, 8));
      expect(failure, `seed ${seed}`).toBeNull();
      discardCount += discards.length;
    }
    expect(discardCount).toBeGreaterThan(0);
  },
);

it('a crash in any commit around a discard loses no data', () => {
  const runs = Array.from({ length: 20 }, (_, seed) => optionsOf(seed + 1, 'no-room', 10));
  const options = runs.find((one) => run(one).discards.length > 0)!;
  const { node, commit: discardCommit } = run(options).discards[0]!;
  const [before, after] = SOAK ? [10, 60] : [1, 1];
  for (let commit = discardCommit - before; commit <= discardCommit + after; commit += 1)
    for (const kept of ['none', 'all'] as const) {
      const crashAt = { node, commit, kept, downMs: CRASH_POINT_MS };
      expect(simulate({ ...options, crashAt }).failure, JSON.stringify(crashAt)).toBeNull();
    }
});
