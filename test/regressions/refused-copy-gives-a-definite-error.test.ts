import { expect, it } from 'vitest';
import { RequestsDriver, submission } from '../support/requests.ts';

/**
 * Found by the simulator. A node forwarded a write to the leader, which
 * appended it. The reply was late, so the node forwarded the write again. The second copy reached the same
 * leader after it had stepped down, and was refused. The node took the refusal as proof that no log of that
 * term had the write. It returned error 11, which says that the write did not happen. A second later, another
 * client read the value.
 *
 * Cause: a refusal is about one copy of a message, and there may be two. Now a write that was forwarded once
 * never fails with a definite error.
 */
it('a forwarded write never fails with a definite error, however often the leader changes', () => {
  const node = new RequestsDriver();
  node.lead('b', 5, 0);
  node.arrive(10, submission(1, { sinceMs: 10 }));
  node.lead(null, 5, 200);
  node.lead('b', 6, 400);
  node.lead(null, 7, 500);
  node.waitUntil(900);
  expect(node.responses).toMatchObject([{ client: 'c1', msgId: 1, outcome: { type: 'error', code: 0 } }]);
});
