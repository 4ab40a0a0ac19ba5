import { expect, it } from 'vitest';
import { createRequestContext } from '../../machines/requests/context.ts';
import { LeaderLink } from '../../src/core/replica/raft/leader-link.ts';
import { submission } from '../support/requests.ts';

function write(first: number, bytes: number, forwardedMs: number | null) {
  const request = submission(first, { bytes });
  return { ...createRequestContext({ input: { first, requests: [request] } }), forwardedMs };
}

/**
 * Found by reading. A link failed for less than two seconds, and large requests were lost. Their clients got
 * an error, so the node did not forward them again, and the leader never answered them.
 *
 * Cause: a node limits the bytes that it has forwarded and that are not answered yet. Lost requests counted
 * towards that limit until the leader had been silent for two seconds. As long as the leader answered small
 * requests, the node forwarded no large one.
 */
it('lost large requests no longer count towards the limit once the leader responds to later requests', () => {
  const link = new LeaderLink({ retryMs: 300, maxWaitMs: 700, maxForwardedBytes: 500_000 });
  link.resetForNewLeader(0);
  expect(link.reserveBytes(write(1, 400_000, null), 10)).toBe(true);
  expect(link.reserveBytes(write(2, 400_000, null), 20)).toBe(false);
  // The leader answers small writes that were forwarded before the large one, so it may still be working on
  // the large one.
  link.recordResponse([], 1000);
  link.recordCompletion(write(3, 100, 5));
  expect(link.reserveBytes(write(2, 400_000, null), 1000)).toBe(false);
  link.recordResponse([], 1100);
  link.recordCompletion(write(4, 100, 1050));
  expect(link.reserveBytes(write(2, 400_000, null), 1100)).toBe(true);
});

it('a lost large write stops counting after ten seconds in which the leader responds only to reads', () => {
  const link = new LeaderLink({ retryMs: 300, maxWaitMs: 700, maxForwardedBytes: 500_000 });
  link.resetForNewLeader(0);
  expect(link.reserveBytes(write(1, 400_000, null), 0)).toBe(true);
  link.recordResponse([], 9000);
  expect(link.reserveBytes(write(2, 400_000, null), 9000)).toBe(false);
  link.recordResponse([], 10_000);
  expect(link.reserveBytes(write(3, 400_000, null), 10_000)).toBe(true);
});
