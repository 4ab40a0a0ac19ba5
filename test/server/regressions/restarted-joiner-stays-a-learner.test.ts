import { expect, it, onTestFinished, vi } from 'vitest';
import { ERROR } from '../../../machines/error-codes.ts';
import { NetworkNode } from '../../../src/server/stores/raft/network-node.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * A node with `--join` never became a voter if it restarted between its addition as a learner and its promotion.
 *
 * Cause: it resumed joining only if its log did not name it as a member.
 */

const PATIENT = { timeout: 60_000 };

it('a learner that restarts with --join becomes a voter', async () => {
  const { request } = NetworkNode.prototype;
  const refusal = { type: 'error', code: ERROR.temporarilyUnavailable, text: 'not yet' } as const;
  const spy = vi.spyOn(NetworkNode.prototype, 'request').mockImplementation(async function (
    this: NetworkNode,
    op,
    bytes,
  ) {
    const isPromotion = op.type === 'change_members' && op.add.length > 0;
    return isPromotion ? { outcome: refusal, index: null } : request.call(this, op, bytes);
  });
  onTestFinished(() => spy.mockRestore());
  const cluster = await EmbeddedCluster.start(['n1']);
  const readMembers = async () => (await cluster.ask('n2', 'GET', '/members?local=true')).body;
  await cluster.join('n2', 'n1');
  await expect.poll(readMembers, PATIENT).toMatchObject({ learners: ['n2'] });
  await cluster.stop('n2');
  await cluster.join('n2', 'n1');
  spy.mockRestore();
  await expect.poll(readMembers, PATIENT).toMatchObject({ voters: ['n1', 'n2'] });
});
