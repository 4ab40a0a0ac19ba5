import { expect, it } from 'vitest';
import { simulate } from '../../../src/testing/simulator/log-run.ts';
import { CALM, drawOptions, replayCommand } from '../../../src/testing/simulator/options.ts';
import { SOAK } from '../../support/more.ts';

// Catches a log that is not compacted, or is kept for a follower that is not there; and a follower that nobody sends
// what is not in the log any more. Virtual time is cheap where little happens: a write every two or three seconds is enough.
it.runIf(SOAK)(
  'long writing leaves a short log, and a node that was absent all the time catches up by a snapshot',
  () => {
    const seconds = SOAK ? 3600 : 600;
    const limits = { checkpointEntries: 50, trailingEntries: 10 };
    const options = {
      ...drawOptions(5, 'lin-kv'),
      ...CALM,
      ...limits,
      nodes: 3,
      seconds,
      opsPerSecond: 1,
      concurrency: 2,
      keys: 5,
      // With a journal, the second commit comes before the node has started.
      journalBytes: 0,
      crashAt: { node: 'n3', commit: 2, kept: 'all' as const, downMs: seconds * 1000 },
    };
    const { failure, stats } = simulate(options);
    expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
    expect(stats.committed).toBeGreaterThan(seconds / 3.6);
    expect(stats.longestLog).toBeLessThanOrEqual(2 * limits.checkpointEntries + limits.trailingEntries);
    expect(stats.messages['snapshot.request']).toBeGreaterThan(0);
    expect([stats.restarts, stats.restores > 0]).toEqual([options.nodes + 1, true]);
  },
);
