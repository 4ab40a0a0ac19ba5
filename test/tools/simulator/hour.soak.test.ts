import { expect, it } from 'vitest';
import { CALM, drawOptions, replayCommand } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';

// Catches a log that is not compacted, or is retained for an absent follower, and a follower that never gets a snapshot.
// Idle virtual time is cheap, so the run has only one write every two or three seconds.
it('the log stays short under sustained writes, and a node that was down throughout catches up from a snapshot', () => {
  const seconds = 3600;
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
  const { failure, stats } = new LogRun(options).run();
  expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
  expect(stats.committed).toBeGreaterThan(seconds / 3.6);
  expect(stats.longestLog).toBeLessThanOrEqual(2 * limits.checkpointEntries + limits.trailingEntries);
  expect(stats.messages['snapshot.request']).toBeGreaterThan(0);
  expect([stats.restarts, stats.restores > 0]).toEqual([options.nodes + 1, true]);
});
