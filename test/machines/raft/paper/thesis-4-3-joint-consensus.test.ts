import { describe, expect, it } from 'vitest';
import { isMembershipOperation } from '../../../../machines/raft/membership.ts';
import {
  ask,
  changeRequest,
  formatMembership,
  memberEntry,
  members,
  network,
} from '../../../support/memberships.ts';
import {
  accepted,
  entry,
  preVoteResponse,
  proposal,
  READ,
  voteResponse,
  write,
} from '../../../support/messages.ts';
import {
  acknowledgeAll,
  candidate,
  effectsOf,
  type RaftChart,
  restored,
  sent,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { partition } from '../../../support/raft-network.ts';

/**
 * A leader of `abc` that has appended the joint membership `ade<abc`. The learners d and e have caught up.
 */
function joint(): RaftChart {
  const chart = servingLeader();
  chart.step(changeRequest(chart, { learners: ['d', 'e'] }));
  chart.endTurn();
  acknowledgeAll(chart);
  chart.endTurn();
  chart.step(changeRequest(chart, { add: ['d', 'e'], remove: ['b', 'c'] }));
  chart.endTurn();
  return chart;
}

/** A candidate with that joint membership in its log. */
function jointCandidate(): RaftChart {
  const log = [entry(1), memberEntry(1, members('ade', { outgoing: 'abc' }))];
  return candidate({ restored: restored(1, log) });
}

describe('Thesis 4.3: joint consensus', () => {
  it('commits only with a majority of the old voters and a majority of the new ones', () => {
    const chart = joint();
    expect([chart.state, formatMembership(chart.context.membership)]).toEqual(['leader.changing', 'ade<abc']);
    chart.hear(accepted({ from: 'b', term: 1, index: 3 }));
    chart.hear(accepted({ from: 'c', term: 1, index: 3 }));
    expect(chart.context.commitIndex, 'all old voters').toBe(2);
    chart.hear(accepted({ from: 'd', term: 1, index: 3 }));
    expect(chart.context.commitIndex, 'all old voters and a majority of the new ones').toBe(3);
  });

  it('a majority of the new voters alone does not commit', () => {
    const chart = joint();
    chart.hear(accepted({ from: 'd', term: 1, index: 3 }));
    chart.hear(accepted({ from: 'e', term: 1, index: 3 }));
    expect(chart.context.commitIndex).toBe(2);
  });

  it('elects a leader only with both majorities', () => {
    const chart = jointCandidate();
    expect(chart.state).toBe('candidate.vote');
    const { term } = chart.context;
    chart.hear(voteResponse({ from: 'd', term }));
    chart.hear(voteResponse({ from: 'e', term }));
    expect(chart.state, 'all new voters').toBe('candidate.vote');
    chart.hear(voteResponse({ from: 'b', term }));
    expect(chart.state).toBe('leader.establishing');
  });

  it('a candidate asks all old and new voters, and loses if a majority of either refuses', () => {
    const log = [entry(1), memberEntry(1, members('ade', { outgoing: 'abc' }))];
    const chart = candidate({ restored: restored(1, log) });
    const { term } = chart.context;
    chart.hear(voteResponse({ from: 'b', term, granted: false }));
    expect(chart.state).toBe('candidate.vote');
    chart.hear(voteResponse({ from: 'c', term, granted: false }));
    expect(chart.state).toBe('follower.waiting');
    const asked = sent(chart.step({ type: 'election.timeout' }), 'prevote.request');
    expect(asked.map(({ to }) => to)).toEqual(['b', 'c', 'd', 'e']);
    for (const from of ['d', 'e', 'b']) {
      expect(chart.state).toBe('candidate.preVote');
      chart.hear(preVoteResponse({ from, term }));
    }
    expect(chart.state).toBe('candidate.vote');
  });

  it('confirms reads only with both majorities (6.4)', () => {
    const chart = joint();
    chart.step(proposal({ from: 'a', term: 1 }, READ));
    chart.endTurn();
    const round = chart.context.reads.round;
    const hear = (from: string) =>
      effectsOf(chart.hear(accepted({ from, term: 1, index: 2, round })), 'reads.confirmed').length;
    expect([hear('b'), hear('c'), hear('d')]).toEqual([0, 0, 1]);
  });

  it('keeps a leader from stepping down only with both majorities (6.2)', () => {
    const chart = joint();
    chart.step({ type: 'quorum.timeout' });
    for (const from of ['d', 'e']) chart.hear(accepted({ from, term: 1, index: 2 }));
    chart.step({ type: 'quorum.timeout' });
    expect(chart.state).toBe('follower.waiting');
  });

  it('the leader accepts requests during the change', () => {
    const chart = joint();
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    chart.endTurn();
    expect(chart.context.log.length).toBe(4);
  });

  it('ends when it is committed, and the old voters get the new membership', () => {
    const chart = joint();
    for (const from of ['b', 'd']) chart.hear(accepted({ from, term: 1, index: 3 }));
    expect(
      formatMembership(chart.context.membership),
      'the joint membership lasts until the end of the turn',
    ).toBe('ade<abc');
    const effects = chart.endTurn();
    expect(formatMembership(chart.context.membership)).toBe('ade');
    expect(chart.context.peers).toEqual(['d', 'e']);
    const farewell = sent(effects, 'append.request').filter(({ message }) =>
      message.entries.some(({ op }) => isMembershipOperation(op) && op.membership.outgoing.length === 0),
    );
    expect(farewell.map(({ to }) => to)).toEqual(['b', 'c', 'd', 'e']);
    // Only the new voters count from here on.
    chart.hear(accepted({ from: 'b', term: 1, index: 4 }));
    chart.hear(accepted({ from: 'c', term: 1, index: 4 }));
    expect(chart.context.commitIndex).toBe(3);
    chart.hear(accepted({ from: 'e', term: 1, index: 4 }));
    expect([chart.context.commitIndex, chart.state]).toEqual([4, 'leader.serving']);
  });

  it('ends at once if the leader is the only voter afterwards', () => {
    const all = network('ab');
    ask(all, 'a', { remove: ['b'] });
    all.settle();
    expect([all.node('a').state, formatMembership(all.node('a').context.membership)]).toEqual([
      'leader.serving',
      'a',
    ]);
    all.step('a', proposal({ from: 'a', term: 1 }, write(1)));
    expect(all.node('a').context.commitIndex).toBe(all.node('a').context.log.length);
  });

  it('is ended by the next leader when the one that started it has failed', () => {
    const all = network('abc', 'de');
    ask(all, 'a', { learners: ['d', 'e'] });
    all.settle();
    all.heartbeat('a');
    all.step('a', changeRequest(all.node('a'), { add: ['d', 'e'], remove: ['a', 'c'] }));
    // All nodes have the joint membership. Their responses do not reach a.
    all.settle((_from, to) => to === 'a');
    expect(formatMembership(all.node('d').context.membership)).toBe('bde<abc');
    const withoutA = partition(['b', 'c', 'd', 'e'], ['a']);
    all.elect('d', withoutA);
    expect(all.node('d').state).toBe('leader.serving');
    for (const id of ['b', 'd', 'e']) expect(formatMembership(all.node(id).context.membership)).toBe('bde');
    expect(all.node('c').context.peers, 'c has the new membership').toEqual(['b', 'd', 'e']);
  });

  it('cannot be ended by a leader whose joint entry never reached both majorities', () => {
    const all = network('abc', 'd');
    ask(all, 'a', { learners: ['d'] });
    all.settle();
    all.heartbeat('a');
    ask(all, 'a', { add: ['d'], remove: ['b', 'c'] });
    all.settle(partition(['a', 'd'], ['b', 'c']));
    all.heartbeat('a', partition(['a', 'd'], ['b', 'c']));
    expect(formatMembership(all.node('a').context.membership)).toBe('ad<abc');
    // The old voters elect another leader, and a truncates its joint entry.
    all.elect('b', partition(['a', 'd'], ['b', 'c']));
    all.heartbeat('b');
    for (const id of ['a', 'b', 'c', 'd']) {
      expect(formatMembership(all.node(id).context.membership)).toBe('abc+d');
    }
  });
});
