/** Followers whose disks have no room for a snapshot beside their old state, and minorities that fail for good. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { raftStepper } from '../../../src/core/replica/raft/raft-core.ts';
import { EPOCH_MS, SimulatedHost } from '../../../src/tools/simulator/host.ts';
import {
  CRASH_POINT_MS,
  replayCommand,
  type SimulationOptions,
} from '../../../src/tools/simulator/options.ts';
import { optionsFor, readFixed } from '../../../src/tools/simulator/read-options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { MORE, SOAK } from '../../support/more.ts';

function optionsOf(seed: number, nemesis: string): SimulationOptions {
  return optionsFor({ fixed: readFixed({ nemesis, nodes: seed % 2 === 1 ? '3' : '5' }) }, seed);
}

it.each([
  'no-space@2,kill-minority',
  'no-space@2,kill-minority,membership@2',
  'no-space@2,kill-minority,transfer@0.3,kill@0.3,partition@0.3,late,duplicate',
])('the remaining majority serves under %s', (nemesis) => {
  let bothCount = 0;
  for (let seed = 1; seed <= (SOAK ? 100 * MORE : 6); seed += 1) {
    const options = optionsOf(seed, nemesis);
    const { failure, stats } = new LogRun(options).run();
    expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
    if (stats.discards > 0 && 'kill-minority' in stats.faults) bothCount += 1;
  }
  expect(bothCount).toBeGreaterThan(0);
});

it('finds the planted bug that a discard costs the node its vote', () => {
  const { start } = raftStepper;
  const spy = vi.spyOn(raftStepper, 'start').mockImplementation((input) => {
    const { restored } = input;
    const isDiscarded = restored?.discardedFor !== undefined && restored.checkpoint === null;
    return start(isDiscarded ? { ...input, restored: { ...restored, recovering: true } } : input);
  });
  onTestFinished(() => spy.mockRestore());
  const failures = [1, 2, 3, 4, 5, 6].map(
    (seed) => new LogRun(optionsOf(seed, 'no-space@2,kill-minority')).run().failure,
  );
  expect(failures).toContainEqual(expect.stringContaining('every node responds within 10000 ms'));
});

/** Returns the node of a discard in the first four seconds of a run, and the number of its commits until then. */
function findDiscard(options: SimulationOptions) {
  const discards: { readonly node: string; readonly commit: number }[] = [];
  const { restartAfterDiscard } = SimulatedHost.prototype;
  const spy = vi.spyOn(SimulatedHost.prototype, 'restartAfterDiscard').mockImplementation(function (
    this: SimulatedHost,
  ) {
    if (this.wallMs() < EPOCH_MS + 4000) discards.push({ node: this.name, commit: this.drive.commits });
    restartAfterDiscard.call(this);
  });
  new LogRun(options).run();
  spy.mockRestore();
  return discards[0];
}

it('a crash in any commit around a discard loses no data', () => {
  const runs = Array.from({ length: 20 }, (_, seed) => ({ ...optionsOf(seed + 1, 'no-space'), seconds: 10 }));
  const options = runs.find(findDiscard)!;
  const { node, commit: discardCommit } = findDiscard(options)!;
  const [before, after] = SOAK ? [10, 60] : [1, 1];
  for (let commit = Math.max(1, discardCommit - before); commit <= discardCommit + after; commit += 1)
    for (const kept of ['none', 'all'] as const) {
      const crashAt = { node, commit, kept, downMs: CRASH_POINT_MS };
      expect(new LogRun({ ...options, crashAt }).run().failure, JSON.stringify(crashAt)).toBeNull();
    }
});
