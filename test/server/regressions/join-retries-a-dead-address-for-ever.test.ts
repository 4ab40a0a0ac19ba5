import { expect, it } from 'vitest';
import type { AdminBody } from '../../../src/core/replica/membership-changes.ts';
import { joinCluster, NoResponse } from '../../../src/server/stores/raft/joining.ts';

/**
 * A node with `--join` asked a member that was gone for ever. It never became ready, never exited, and logged no error.
 *
 * Cause: the check for a removal had no deadline, and the change of members had only the day that a learner may need.
 */

/** Joins in virtual time. @returns the error, if any, and the seconds that have passed */
async function join(
  wasAdded: boolean,
  answer: (ms: number, body: AdminBody) => AdminBody | null,
  stop = new AbortController(),
) {
  let nowMs = 0;
  const transport = {
    nowMs: () => nowMs,
    async sleep(ms: number) {
      nowMs += ms;
      if (nowMs > 1e6) throw new Error('it does not give up');
    },
    request: async (_: unknown, body: AdminBody) => answer(nowMs, body),
  };
  const options = { id: 'n2', wasAdded, tell() {}, signal: stop.signal };
  const error = await joinCluster('http://n1', transport, options).catch((thrown) => thrown);
  return [error, Math.round(nowMs / 1000)];
}

const members = (...voters: string[]) => ({ type: 'members_ok', voters, outgoing: [], learners: ['n2'] });
const NOT_NOW = { type: 'error', code: 11, text: 'n2 has not caught up' };

it.each([true, false])(
  'a joining node stops retrying an unreachable address (added before: %s)',
  async (wasAdded) => {
    expect(await join(wasAdded, () => null)).toEqual([expect.any(NoResponse), 30]);
  },
);

it('a joining node stops retrying a member that can serve only its local membership', async () => {
  const answer = (_: number, { local }: AdminBody) => (local ? members('n1') : NOT_NOW);
  expect(await join(false, answer)).toEqual([expect.any(NoResponse), 30]);
});

it('a joining learner may exceed the join timeout while it catches up', async () => {
  const answer = (ms: number, { type }: AdminBody) =>
    type !== 'members' ? NOT_NOW : ms < 100_000 ? members('n1') : members('n1', 'n2');
  expect(await join(false, answer)).toEqual([undefined, 100]);
});

it('a joining node stops retrying when it shuts down', async () => {
  const stop = new AbortController();
  const answer = () => {
    stop.abort();
    return null;
  };
  expect(await join(true, answer, stop)).toEqual([stop.signal.reason, 1]);
});
