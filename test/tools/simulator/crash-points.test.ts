import { describe, expect, it } from 'vitest';
import {
  CALM,
  CRASH_POINT_MS,
  drawOptions,
  replayCommand,
  type SimulationOptions,
} from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { SOAK } from '../../support/more.ts';

/**
 * Runs a cluster once, and then repeats the run for each crash point between two operations of any disk. The node crashes
 * there and restarts, with or without the commit in flight. The points are enumerated, so the soak covers all of them:
 * the first commit of an incarnation, votes, entries, checkpoints, and the truncation after a checkpoint.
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
  const { stats, failure } = new LogRun(RUN).run();
  const points = Object.entries(stats.commits).flatMap(([node, count]) =>
    Array.from({ length: count }, (_, i) => ({ node, commit: i + 1 })),
  );

  it('has more than 40 crash points in a run that passes without a crash', () => {
    expect(failure).toBeNull();
    expect(points.length).toBeGreaterThan(40);
  });

  it.each(['none', 'all'] as const)(
    'loses no data, whether or not the commit in flight reaches the disk (%s)',
    (kept) => {
      for (const point of points.filter((_, at) => SOAK || at % 11 === 0)) {
        const options = { ...RUN, crashAt: { ...point, kept, downMs: CRASH_POINT_MS } };
        const result = new LogRun(options).run();
        expect(result.failure, `replay: ${replayCommand(options)}`).toBeNull();
        expect(result.stats.faults.kill).toBe(1);
      }
    },
  );
});
