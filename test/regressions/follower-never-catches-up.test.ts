import { expect, it } from 'vitest';
import { simulate } from '../../src/testing/simulator/log-run.ts';
import { drawOptions } from '../../src/testing/simulator/options.ts';

/**
 * Found by the simulator. A follower refused the last chunk of a snapshot for ever.
 *
 * Cause: the chunk waited for the follower's own checkpoint. The checkpoint waited for the sync of an earlier write.
 * That write was the identity of the cluster, for which no sync is requested, and no other write followed.
 */
it('the identity of the cluster does not block a checkpoint', () => {
  expect(simulate(drawOptions(120732753, 'lin-kv')).failure).toBeNull();
});

/**
 * Found by the simulator. A follower with an old copy of its disk rejected the leader's entries for ever.
 *
 * Cause: the follower noticed a loss only if its log was shorter than what it had acknowledged. This copy was long
 * enough, with uncommitted entries of an earlier term. The leader took the rejections for late answers.
 */
it('a follower notices an old copy whose log is long enough, but of an earlier term', () => {
  expect(simulate(drawOptions(122008375, 'ryw-kv')).failure).toBeNull();
});
