import { expect, it } from 'vitest';
import { ScriptedCluster } from '../core/maelstrom/golden/cluster.ts';

/**
 * n3 was replaced by another machine with the same name, started with `--join`. Before it was added to the
 * cluster, it answered `ryw_read` with null, also to clients that had written the key through n3. So these
 * clients no longer saw their own writes.
 *
 * Cause: the node served reads from its own state before it had received any. Its new disk showed no earlier
 * start, so it also assumed that it had never answered a client before. Now a node that is not a member
 * refuses these reads. A node that has joined asks the leader first, until it has answered that client once.
 */
it('a node that joins under the name of an earlier one never returns an older state to a client', () => {
  const cluster = new ScriptedCluster({ nodes: ['n1', 'n2', 'n3'] }, () => {});
  cluster.lead('n1');
  const read = (more: object = {}) =>
    cluster.ask('c1', 'n3', { type: 'ryw_read', key: 'x', prefer_follower: true, ...more });
  const change = (body: object) => cluster.ask('c2', 'n1', { type: 'change_members', ...body });
  const write = (key: string, value: string) => cluster.ask('c1', 'n3', { type: 'write', key, value });
  // The log says early that n3 is a member. The write comes later, and does not fit into the same message.
  expect(change({ learners: ['n4'] })).toMatchObject({ type: 'change_members_ok' });
  expect(write('large', 'x'.repeat(250_000))).toMatchObject({ type: 'write_ok' });
  expect(write('x', 'mine'.padEnd(50_000))).toMatchObject({ type: 'write_ok' });
  expect(change({ remove: ['n3'] })).toMatchObject({ type: 'change_members_ok' });
  cluster.replace('n3');
  cluster.advance(100);
  for (const more of [{}, { last_write_index: 0 }]) {
    expect(read(more)).toMatchObject({ type: 'error', code: 11, text: expect.stringContaining('n3') });
  }
  // The node now belongs to the cluster, but gets the log late.
  cluster.lag('n3', 200);
  expect(change({ learners: ['n3'] })).toMatchObject({ type: 'change_members_ok' });
  for (let tries = 0; tries < 20; tries += 1) {
    const reply = read();
    if (reply.type === 'ryw_read_ok') expect(reply).toMatchObject({ value: expect.stringContaining('mine') });
    else expect(reply).toMatchObject({ type: 'error', code: 11 });
    cluster.advance(50);
  }
  expect(read()).toMatchObject({ value: expect.stringContaining('mine'), served_by: 'n3' });
});
