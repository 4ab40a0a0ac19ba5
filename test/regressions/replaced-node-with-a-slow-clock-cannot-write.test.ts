import { beforeEach, describe, expect, it } from 'vitest';
import { ScriptedCluster } from '../core/maelstrom/golden/cluster.ts';

/**
 * n3 was replaced by another machine with the same name, whose clock was an hour behind. For an hour, every
 * write through n3 was answered with error 0.
 *
 * Cause: requests carried the time at which their node had started. The log ignored requests from before the
 * latest known start, so it took the requests of the new machine for late copies. Now each incarnation of a
 * node names the one before it, and clocks do not matter.
 */
describe('a replaced node whose clock is behind', () => {
  const lines: string[] = [];
  let cluster: ScriptedCluster;
  const write = (value: string) => cluster.ask('c1', 'n3', { type: 'write', key: 'x', value });
  const change = (body: object) => {
    expect(cluster.ask('c2', 'n1', { type: 'change_members', ...body })).toMatchObject({
      type: 'change_members_ok',
    });
    cluster.advance(100);
  };

  beforeEach(() => {
    lines.length = 0;
    cluster = new ScriptedCluster({ nodes: ['n1', 'n2', 'n3'], workload: 'lin-kv' }, (line) =>
      lines.push(line),
    );
    cluster.lead('n1');
    expect(write('before')).toMatchObject({ type: 'write_ok' });
    cluster.skew('n3', -3_600_000);
    change({ remove: ['n3'] });
    cluster.replace('n3');
  });

  it('can write at once', () => {
    change({ learners: ['n3'] });
    change({ add: ['n3'] });
    const sinceMs = cluster.nowMs;
    expect(write('after')).toMatchObject({ type: 'write_ok' });
    // The first write takes as long as any other: a message to the leader and back, and a commit.
    expect(cluster.nowMs - sinceMs).toBeLessThan(20);
    expect(cluster.ask('c1', 'n1', { type: 'read', key: 'x' })).toMatchObject({ value: 'after' });
  });

  it('can write before it has received the log', () => {
    cluster.lag('n3', 150);
    change({ learners: ['n3'] });
    cluster.advance(100);
    expect(write('after')).toMatchObject({ type: 'write_ok' });
    expect(lines.join('\n')).toMatch(/n1 -> n3 {2}forward.refusal/);
  });
});
