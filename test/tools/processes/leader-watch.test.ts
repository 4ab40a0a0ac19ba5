import { expect, test } from 'vitest';
import { LeaderWatch } from '../../../src/tools/processes/leader-watch.ts';

test('a restarted leader does not count as the leader until it wins a later term', () => {
  let nowMs = 0;
  const leaders = new LeaderWatch(
    () => nowMs,
    () => {},
  );
  const append = (src: string, term: number) =>
    leaders.watch({ src, dest: 'n9', body: { type: 'append.request', term } });
  append('n1', 1);
  leaders.started('n2');
  expect(leaders.leader).toBe('n1');
  nowMs = 10;
  leaders.started('n1');
  // Written before it was killed, and delivered late.
  append('n1', 1);
  expect([leaders.leader, leaders.seen.map(({ node }) => node)]).toEqual([undefined, ['n1']]);
  append('n1', 2);
  expect(leaders.leader).toBe('n1');
});

test('the leader of a third-party Raft is detected, and a follower that replies is not mistaken for it', () => {
  const leaders = new LeaderWatch(
    () => 0,
    () => {},
  );
  // The messages of Maelstrom's demo/python/raft.py.
  leaders.watch({ src: 'n1', dest: 'n2', body: { type: 'request_vote', term: 3 } });
  leaders.watch({ src: 'n2', dest: 'n1', body: { type: 'append_entries_res', term: 3 } });
  expect(leaders.leader).toBeUndefined();
  leaders.watch({ src: 'n1', dest: 'n2', body: { type: 'append_entries', term: 3, msg_id: 4 } });
  leaders.watch({ src: 'n2', dest: 'n1', body: { type: 'append_entries', term: 4, in_reply_to: 4 } });
  expect(leaders.leader).toBe('n1');
});
