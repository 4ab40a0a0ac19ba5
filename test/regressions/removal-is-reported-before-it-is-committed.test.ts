import { expect, it } from 'vitest';
import type { AdminOperation } from '../../machines/raft/admin.ts';
import { membersReply } from '../../machines/raft/members-reply.ts';
import { formatMembership, memberEntry, members } from '../support/memberships.ts';
import { entry } from '../support/messages.ts';
import { RaftChart, restored } from '../support/raft-chart.ts';

/**
 * `actorum admin` ends when a node reports the wanted membership in its reply to `members`. A node replied
 * with the latest membership of its log, even if that was not committed or not yet on disk. So a learner was
 * reported as removed, although the next leader, whose log did not have that entry, kept it.
 *
 * Cause: the membership that counts for quorums (the latest in the log, thesis section 4.1) was also reported
 * to operators.
 */
const LOCAL: AdminOperation = { type: 'members', local: true };

function told(chart: RaftChart, appliedIndex: number): unknown {
  const outcome = membersReply(chart.context, LOCAL, appliedIndex);
  return outcome.type === 'members_ok' ? [formatMembership(outcome.membership), outcome.index] : outcome;
}

it('a node reports a membership that could still be undone only after it has applied it', () => {
  const log = [entry(1), memberEntry(1, members('abc', { learners: 'd' })), memberEntry(1, members('abc'))];
  const chart = new RaftChart({ id: 'b', restored: restored(1, log) });
  expect(told(chart, 2)).toEqual(['abc+d', 2]);
  expect(told(chart, 3)).toEqual(['abc', 3]);
});

it('a removed node reports the membership after a joint one at once, because it gets no more entries', () => {
  const joint = memberEntry(1, members('ab', { outgoing: 'abc' }));
  const chart = new RaftChart({ id: 'c', restored: restored(1, [entry(1), joint]) });
  expect(told(chart, 1)).toEqual(['abc', 0]);
  const left = new RaftChart({
    id: 'c',
    restored: restored(1, [entry(1), joint, memberEntry(1, members('ab'))]),
  });
  expect(told(left, 1)).toEqual(['ab', 3]);
});
