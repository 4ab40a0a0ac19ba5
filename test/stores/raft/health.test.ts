import { getHeapStatistics } from 'node:v8';
import { expect, it } from 'vitest';
import { emptyLog } from '../../../machines/raft/log.ts';
import { isKeyOperation } from '../../../src/protocol/key-shapes.ts';
import { type HealthHost, HealthMonitor } from '../../../src/stores/raft/health.ts';

/** A leader with so much free space, whose log begins after index 100. Its follower has no entry. */
function startLeader(freeBytes: number) {
  const follower = { match: 0 };
  const log = emptyLog({ index: 100, term: 1 });
  const context = { leader: 'n1', peers: ['n2'], progress: { n2: follower }, log };
  const replica = {
    raft: { snapshot: { context } },
    state: { keys: { deleted: { saved: 0 } } },
    readGate: {},
  };
  const disk = { use: { freeBytes, roomBytes: freeBytes, reusableBytes: 0 } };
  const monitor = new HealthMonitor({ id: 'n1', replica, disk } as unknown as HealthHost);
  const hear = (news: { appliedIndex: number; deletionLimit: number }) => {
    const flags = { hasLog: true, isStalled: false, isRecovering: false };
    const text = JSON.stringify({ report: { version: '1', disk: null, followers: [], ...flags, ...news } });
    monitor.takeReports([{ text, bytes: text.length }], 'n2');
  };
  return { monitor, follower, hear };
}

it('the heap limits deletions on a file system that reports 8 EiB, and followers accept that limit', () => {
  const deletionLimit = startLeader(2 ** 63).monitor.findDeletionLimit();
  expect(deletionLimit).toBe(getHeapStatistics().heap_size_limit);
  expect(isKeyOperation({ type: 'delete', key: 'a', deletionLimit })).toBe(true);
});

it('a report from before a snapshot does not limit deletions after it', () => {
  const { monitor, follower, hear } = startLeader(1e9);
  hear({ appliedIndex: 0, deletionLimit: 1 });
  follower.match = 100;
  expect(monitor.findDeletionLimit()).toBe(1e9);
  hear({ appliedIndex: 100, deletionLimit: 2 });
  expect(monitor.findDeletionLimit()).toBe(2);
});
