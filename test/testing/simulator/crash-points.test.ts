import { describe, expect, it } from 'vitest';
import { simulate } from '../../../src/testing/simulator/log-run.ts';
import {
  CALM,
  CRASH_POINT_MS,
  drawOptions,
  replayCommand,
  type SimulationOptions,
} from '../../../src/testing/simulator/options.ts';
import { SOAK } from '../../support/more.ts';

/**
 * One run of a cluster, and then the same run once for every moment between two operations of any disk: there its node
 * crashes, and finds its commit on the disk or not, and starts again. Found by program, so the soak leaves none out: the
 * first commit of an incarnation, votes, entries, checkpoints, and the removal of what a checkpoint has made superfluous.
 */
const RUN: SimulationOptions = {
  ...drawOptions(11, 'lin-kv'),
  nodes: 3,
  seconds: 1.2,
  opsPerSecond: 30,
  concurrency: 3,
  keys: 2,
  ...CALM,
  syncMs: 3,
  checkpointEntries: 4,
  trailingEntries: 1,
};

describe('a crash between any two operations of any disk', () => {
  const { stats, failure } = simulate(RUN);
  const points = Object.entries(stats.commits).flatMap(([node, count]) =>
    Array.from({ length: count }, (_, i) => ({ node, commit: i + 1 })),
  );

  it('is one of many', () => {
    expect(failure).toBeNull();
    expect(points.length).toBeGreaterThan(40);
  });

  it.each(['none', 'all'] as const)('loses nothing, whether its commit is on the disk (%s)', (kept) => {
    for (const point of points.filter((_, at) => SOAK || at % 7 === 0)) {
      const options = { ...RUN, crashAt: { ...point, kept, downMs: CRASH_POINT_MS } };
      const result = simulate(options);
      expect(result.failure, `replay: ${replayCommand(options)}`).toBeNull();
      expect(result.stats.faults.kill).toBe(1);
    }
  });
});
