/** A follower that has no disk space for a snapshot beside its old state: see docs/raft.md#snapshots. */

import { describe, expect, it } from 'vitest';
import type { RestoredState } from '../../../machines/raft/context.ts';
import { mayDiscardState } from '../../../machines/raft/snapshot-receiver.ts';
import {
  accepted,
  appendRequest,
  checkpoint,
  chunk,
  logOfTerms,
  preVoteRequest,
  rejected,
  voteRequest,
} from '../../support/messages.ts';
import { effectsOf, freshLeader, RaftChart, restored, sent } from '../../support/raft-chart.ts';

const SNAPSHOT = checkpoint(9, 2);
const FIRST_CHUNK = chunk({ from: 'b', term: 3, checkpoint: SNAPSHOT, next: 'k' });
const INCOMING = { index: 9, term: 2, after: 'k', leaderTerm: 3 };
/** The disk of a node that has discarded its state for the snapshot at index 9 of term 2. */
const DISCARDED: RestoredState = { ...restored(3, []), incoming: INCOMING, discardedFor: SNAPSHOT };

describe('a follower whose disk becomes full during a transfer', () => {
  it.each([
    { name: 'lacks the snapshot', disk: restored(3, logOfTerms(1, 1)), discards: true },
    { name: 'has nothing to discard', disk: restored(3, []), discards: false },
    { name: 'has the snapshot', disk: restored(3, logOfTerms(...Array(9).fill(2))), discards: false },
    { name: 'is in a later term', disk: restored(4, logOfTerms(1)), discards: false },
    {
      name: 'has already discarded it for this snapshot',
      disk: { ...DISCARDED, entries: logOfTerms(1, 1) },
      discards: false,
    },
  ])('discards its state: $discards, if it $name', ({ disk, discards }) => {
    const chart = new RaftChart({ restored: disk });
    chart.hear(FIRST_CHUNK);
    expect(mayDiscardState(chart.context, FIRST_CHUNK)).toBe(discards);
  });

  it('discards again for the same snapshot, if it has installed an earlier one meanwhile', () => {
    const chart = new RaftChart({ restored: DISCARDED });
    chart.hear(chunk({ from: 'c', term: 4, checkpoint: checkpoint(7, 2), next: null }));
    const again = chunk({ from: 'b', term: 5, checkpoint: SNAPSHOT, next: 'k' });
    chart.hear(again);
    expect(mayDiscardState(chart.context, again)).toBe(true);
  });
});

describe('a follower that has discarded its state', () => {
  it.each([
    { lastTerm: 2, lastIndex: 9, granted: true },
    { lastTerm: 3, lastIndex: 4, granted: true },
    { lastTerm: 2, lastIndex: 8, granted: false },
    { lastTerm: 1, lastIndex: 20, granted: false },
    { lastTerm: 0, lastIndex: 0, granted: false },
  ])(
    'votes as if it had the snapshot: $granted for index $lastIndex of term $lastTerm',
    ({ granted, ...log }) => {
      const chart = new RaftChart({ restored: DISCARDED });
      const [preVote] = sent(chart.hear(preVoteRequest({ from: 'c', term: 3, ...log })), 'prevote.response');
      const [vote] = sent(chart.hear(voteRequest({ from: 'c', term: 4, ...log })), 'vote.response');
      expect([preVote?.message.granted, vote?.message.granted]).toEqual([granted, granted]);
    },
  );

  it.each([
    { voters: ['a', 'b', 'c'], event: { type: 'election.timeout' } },
    { voters: ['a'], event: { type: 'election.timeout' } },
    { voters: ['a', 'b', 'c'], event: { type: 'campaign.request', from: 'b', term: 3 } },
  ] as const)('starts no election on $event.type among the voters $voters', ({ voters, event }) => {
    const discardedFor = { ...SNAPSHOT, membership: { ...SNAPSHOT.membership, voters } };
    const chart = new RaftChart({ restored: { ...DISCARDED, discardedFor } });
    chart.step(event);
    expect([chart.state, chart.context.term]).toEqual(['follower.waiting', 3]);
  });

  it.each([
    { name: 'an earlier snapshot', index: 7, state: 'follower.waiting' },
    { name: 'that snapshot', index: 9, state: 'candidate.preVote' },
  ])('is in $state after a timeout, if it has installed $name', ({ index, state }) => {
    const chart = new RaftChart({ restored: DISCARDED });
    chart.hear(chunk({ from: 'c', term: 4, checkpoint: checkpoint(index, 2), next: null }));
    expect(chart.context.log.base.index).toBe(index);
    chart.step({ type: 'election.timeout' });
    chart.step({ type: 'election.timeout' });
    expect(chart.state).toBe(state);
  });

  it('knows the members of its snapshot, and not only the initial ones', () => {
    const membership = { voters: ['a', 'd', 'e'], outgoing: [], learners: [] };
    const chart = new RaftChart({ restored: { ...DISCARDED, discardedFor: { ...SNAPSHOT, membership } } });
    expect(chart.context).toMatchObject({ membership, peers: ['d', 'e'] });
  });

  it.each([
    { match: 8, isLoss: false },
    { match: 9, isLoss: true },
  ])('has lost entries: $isLoss, if it had acknowledged $match', ({ match, isLoss }) => {
    const chart = new RaftChart({ restored: DISCARDED });
    const effects = chart.hear(appendRequest({ from: 'b', term: 3, prevIndex: match, prevTerm: 2, match }));
    expect(sent(effects, 'append.response')[0]?.message).toMatchObject({ success: false, awaited: 9 });
    expect(chart.context.snapshots.recovering !== 0).toBe(isLoss);
  });

  it('gets the entries again that it had acknowledged, and still counts for its leader', () => {
    const leader = freshLeader({ restored: restored(1, logOfTerms(1, 1, 1)) });
    const { term } = leader.context;
    leader.endTurn();
    leader.hear(accepted({ from: 'b', term, index: 3 }));
    leader.hear(rejected({ from: 'b', term, index: 3, conflict: { term: 0, index: 1 }, awaited: 4 }));
    expect(leader.context.progress.b).toMatchObject({ match: 0, next: 1, recovery: null });
  });
});

describe('the chunks of an unfinished snapshot', () => {
  const heartbeat = (term: number, entries = logOfTerms()) => appendRequest({ from: 'b', term, entries });

  it.each([
    { name: 'a new leader starts again', log: [1], message: heartbeat(4), isRemoved: true },
    {
      name: 'the log reaches the snapshot',
      log: [1],
      message: heartbeat(3, logOfTerms(1, ...Array(8).fill(2))),
      isRemoved: true,
    },
    {
      name: 'a late message brings entries',
      log: [1],
      message: heartbeat(3, logOfTerms(1, 2)),
      isRemoved: false,
    },
    { name: 'they are all that the node has', log: [], message: heartbeat(4), isRemoved: false },
  ])('are removed: $isRemoved, if $name', ({ log, message, isRemoved }) => {
    const chart = new RaftChart({ restored: { ...restored(3, logOfTerms(...log)), incoming: INCOMING } });
    chart.hear(message);
    expect(effectsOf(chart.endTurn(), 'snapshot.abandon')).toHaveLength(Number(isRemoved));
    expect(chart.context.snapshots.incoming).toEqual(isRemoved ? null : INCOMING);
  });

  it('keep a node with a lost disk out of a first election', () => {
    const disk = { ...restored(3, []), incoming: INCOMING, recovering: true };
    const request = preVoteRequest({ from: 'b', term: 3, lastIndex: 0, lastTerm: 0 });
    const [response] = sent(new RaftChart({ restored: disk }).hear(request), 'prevote.response');
    expect(response?.message.granted).toBe(false);
  });
});
