import { expect, it } from 'vitest';
import { simulate } from '../../../src/testing/simulator/log-run.ts';
import { CALM, drawOptions, replayCommand } from '../../../src/testing/simulator/options.ts';

// Catches a log that is not compacted, or is kept for a follower that is not there; and a follower that nobody sends
// what is not in the log any more. Virtual time is cheap where little happens: a write every two or three seconds is enough.
it('an hour of writes leaves a short log, and who was absent for all of it catches up by a snapshot', () => {
  const limits = { checkpointEntries: 50, trailingEntries: 10 };
  const options = {
    ...drawOptions(5, 'lin-kv'),
    ...CALM,
    ...limits,
    nodes: 3,
    seconds: 3600,
    opsPerSecond: 1,
    concurrency: 2,
    keys: 5,
    // With a journal, the second commit comes before the node has started.
    journalBytes: 0,
    crashAt: { node: 'n3', commit: 2, kept: 'all' as const, downMs: 3_600_000 },
  };
  const { failure, stats } = simulate(options);
  expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
  expect(stats.committed).toBeGreaterThan(1000);
  expect(stats.longestLog).toBeLessThanOrEqual(2 * limits.checkpointEntries + limits.trailingEntries);
  expect(stats.messages['snapshot.request']).toBeGreaterThan(0);
  expect([stats.restarts, stats.restores > 0]).toEqual([options.nodes + 1, true]);
});
