/**
 * For a moment after its start, a node's `/status` advised removing the other members.
 * Cause: a member without a report counted as silent, although reports are sent only once a second.
 */

import { expect, it } from 'vitest';
import { emptyLog } from '../../../machines/raft/log.ts';
import { type HealthDependencies, HealthMonitor } from '../../../src/server/stores/raft/health.ts';

it('advises removing a member only after it has been silent for five seconds', () => {
  const context = {
    leader: 'n1',
    term: 1,
    membership: { voters: ['n1', 'n2'], outgoing: [], learners: [] },
    peers: ['n2'],
    log: emptyLog(),
    snapshots: { recovering: 0, incoming: null },
  };
  const replica = { raft: { snapshot: { context } }, state: { appliedIndex: 0 } };
  let nowMs = 60_000;
  const deps = { id: 'n1', replica, disk: null, scrubber: {}, deletions: {}, nowMs: () => nowMs };
  const monitor = new HealthMonitor(deps as unknown as HealthDependencies);

  nowMs += 4999;
  expect(monitor.describe().warnings).toEqual(['n1 has just started, and has no report from n2 yet']);
  nowMs += 1;
  expect(monitor.describe().warnings).toEqual([
    'n2 is not responding; start it, or remove it from the cluster',
  ]);
});
