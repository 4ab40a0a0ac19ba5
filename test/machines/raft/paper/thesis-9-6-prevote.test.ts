import { describe, expect, it } from 'vitest';
import {
  appendRequest,
  logOfTerms,
  preVoteRequest,
  preVoteResponse,
  voteResponse,
} from '../../../support/messages.ts';
import {
  candidate,
  effectsOf,
  follower,
  preCandidate,
  RaftChart,
  restored,
  sent,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { partition, RaftNetwork } from '../../../support/raft-network.ts';

describe('Thesis 9.6: PreVote', () => {
  it('a pre-vote starts no term: the candidate persists nothing, and can still vote for another node', () => {
    const chart = new RaftChart({ restored: restored(3, logOfTerms(1, 3)) });
    const effects = chart.step({ type: 'election.timeout' });
    expect(chart.state).toBe('candidate.preVote');
    expect(chart.context).toMatchObject({ term: 3, votedFor: null, votes: { a: true } });
    expect(effectsOf(effects, 'persist')).toEqual([]);
    expect(sent(effects, 'prevote.request').map(({ to, message }) => [to, message])).toEqual(
      ['b', 'c'].map((to) => [to, { type: 'prevote.request', term: 3, lastIndex: 2, lastTerm: 3 }]),
    );
  });

  it.each([
    ['waits', () => new RaftChart({ restored: restored(3, logOfTerms(1, 3), 'c') })],
    ['is a candidate itself', () => candidate({ restored: restored(2, logOfTerms(1, 2)) })],
    ['follows a leader', () => follower('b', { restored: restored(3, logOfTerms(1, 3)) })],
    ['leads', () => servingLeader({ restored: restored(2, logOfTerms(1, 2)) })],
  ])('changes no term, vote or timer of a receiver that %s', (_name, make) => {
    const chart = make();
    const before = { ...chart.context };
    const state = chart.state;
    for (const lastIndex of [0, 99]) {
      const effects = chart.hear(preVoteRequest({ from: 'c', term: 3, lastIndex, lastTerm: lastIndex }));
      expect(effects.map(({ type }) => type)).toEqual(['send']);
      expect(chart.context).toEqual(before);
      expect(chart.state).toBe(state);
    }
  });

  // With delays of 150 ms, votes were split again and again: a cluster was once without a leader for 11 s.
  it('breaks the tie between two simultaneous candidates, to avoid a split vote', () => {
    const network = new RaftNetwork(['a', 'b', 'c']);
    network.step('b', { type: 'election.timeout' });
    network.step('a', { type: 'election.timeout' });
    network.settle(partition(['a', 'b']));
    expect(network.node('a').state).toBe('leader.serving');
    expect(network.node('a').context.term).toBe(1);
    expect(network.node('b').state).toBe('follower.following');
  });

  it('a node defers to another candidate only once in a term, because that candidate may never win', () => {
    const chart = preCandidate({ restored: restored(3, logOfTerms(1, 3)) });
    const request = preVoteRequest({ from: 'c', term: 3, lastIndex: 99, lastTerm: 3 });
    const effects = chart.hear(request);
    expect(sent(effects, 'prevote.response')[0]?.message).toMatchObject({ granted: true });
    expect(effectsOf(effects, 'timer.set')).toMatchObject([{ timer: 'election' }]);
    expect(chart.state).toBe('follower.waiting');
    chart.step({ type: 'election.timeout' });
    chart.hear(request);
    expect(chart.state).toBe('candidate.preVote');
  });

  it('a pre-vote may be granted to several candidates, because it is not binding', () => {
    const chart = new RaftChart();
    for (const from of ['b', 'c', 'b']) {
      const [response] = sent(chart.hear(preVoteRequest({ from, term: 0 })), 'prevote.response');
      expect(response?.message).toEqual({ type: 'prevote.response', term: 0, granted: true });
    }
  });

  it.each([
    ['a follower with a live leader', () => follower('b', { term: 3 })],
    ['a leader', () => servingLeader({ restored: restored(2, []) })],
  ])("is refused by %s, however up to date the candidate's log is", (_name, make) => {
    const effects = make().hear(preVoteRequest({ from: 'c', term: 3, lastIndex: 99, lastTerm: 3 }));
    expect(sent(effects, 'prevote.response')[0]?.message.granted).toBe(false);
  });

  it('a majority of pre-votes starts the election, and one fewer does not', () => {
    const chart = preCandidate({ voters: ['a', 'b', 'c', 'd', 'e'] });
    chart.hear(preVoteResponse({ from: 'b', term: 0 }));
    chart.hear(preVoteResponse({ from: 'b', term: 0 }));
    chart.hear(preVoteResponse({ from: 'c', term: 0, granted: false }));
    expect(chart.state).toBe('candidate.preVote');
    chart.hear(preVoteResponse({ from: 'd', term: 0 }));
    expect(chart.state).toBe('candidate.vote');
    expect(chart.context).toMatchObject({ term: 1, votedFor: 'a', votes: { a: true } });
  });

  it('votes do not count as pre-votes, nor pre-votes as votes', () => {
    const asking = preCandidate({ restored: restored(1, []) });
    asking.hear(voteResponse({ from: 'b', term: 1 }));
    expect(asking.state).toBe('candidate.preVote');
    const standing = candidate();
    standing.hear(preVoteResponse({ from: 'b', term: 1 }));
    expect(standing.state).toBe('candidate.vote');
  });

  it('a majority of refusals ends the campaign in the same term', () => {
    const chart = preCandidate({ restored: restored(3, []) });
    for (const from of ['b', 'c']) chart.hear(preVoteResponse({ from, term: 3, granted: false }));
    expect(chart.state).toBe('follower.waiting');
    expect(chart.context).toMatchObject({ term: 3, votedFor: null });
    expect(chart.timers.has('election')).toBe(true);
  });

  it('a message of the leader ends the campaign', () => {
    const chart = preCandidate({ restored: restored(3, []) });
    chart.hear(appendRequest({ from: 'b', term: 3 }));
    expect(chart.state).toBe('follower.following');
    chart.hear(preVoteResponse({ from: 'c', term: 3 }));
    expect(chart.state).toBe('follower.following');
  });

  it('a partitioned node starts no new terms, and does not disrupt the cluster when it returns', () => {
    const network = new RaftNetwork(['a', 'b', 'c']);
    network.elect('a');
    const { term } = network.node('a').context;
    const cut = partition(['a', 'b'], ['c']);
    for (let i = 0; i < 20; i += 1) {
      network.step('c', { type: 'election.timeout' });
      network.heartbeat('a', cut);
    }
    expect(network.node('c').context.term).toBe(term);
    network.step('c', { type: 'election.timeout' });
    network.settle();
    network.heartbeat('a');
    expect(network.node('a').state).toBe('leader.serving');
    for (const node of network.nodes.values()) expect(node.context).toMatchObject({ term, leader: 'a' });
  });
});
