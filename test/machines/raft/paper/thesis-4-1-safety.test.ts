import { describe, expect, it } from 'vitest';
import {
  ask,
  changeRequest,
  formatMembership,
  memberEntry,
  members,
  network,
  told,
} from '../../../support/memberships.ts';
import { appendRequest, entry, proposal, write } from '../../../support/messages.ts';
import {
  acknowledgeAll,
  follower,
  freshLeader,
  restored,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { partition } from '../../../support/raft-network.ts';

const FIVE = ['a', 'b', 'c', 'd', 'e'];

describe('Thesis 4.1: safety of changing members', () => {
  it('no two disjoint majorities can elect leaders, whichever nodes know of the change (figure 4.2)', () => {
    // From three to five servers at once. A majority is two of the old three, and three of the new five.
    const all = network('abc', 'de');
    ask(all, 'a', { learners: ['d', 'e'] });
    all.settle();
    all.heartbeat('a');
    ask(all, 'a', { add: ['d', 'e'] });
    // Only a, d and e have the change: a majority of the new five, but not of the old three.
    all.settle(partition(['a', 'd', 'e'], ['b', 'c']));
    expect(formatMembership(all.node('d').context.membership)).toBe('abcde<abc');
    const written = all.node('a').context.commitIndex;
    all.heartbeat('a', partition(['a', 'd', 'e'], ['b', 'c']));
    expect(all.node('a').context.commitIndex, 'a majority of the five alone commits nothing').toBe(written);
    // The old servers, which do not have the change, elect a leader. The new ones cannot.
    all.elect('b', partition(['a', 'd', 'e'], ['b', 'c']));
    all.elect('d', partition(['a', 'd', 'e'], ['b', 'c']));
    expect(['b', 'd'].map((id) => all.node(id).state)).toEqual(['leader.serving', 'candidate.preVote']);
    expect(all.node('a').state, 'the old leader does not know of the new one yet').toMatch(/^leader/);
    all.step('a', { type: 'quorum.timeout' });
    all.step('a', { type: 'quorum.timeout' });
    expect(all.node('a').state).toMatch(/^follower/);
  });

  it('a membership counts as soon as it is in the log, committed or not', () => {
    const chart = follower('b');
    const message = { from: 'b', term: 1, entries: [memberEntry(1, members('abcd', { outgoing: 'abc' }))] };
    chart.hear(appendRequest(message));
    expect(chart.context.commitIndex).toBe(0);
    expect(formatMembership(chart.context.membership)).toBe('abcd<abc');
    expect(chart.context.peers).toEqual(['b', 'c', 'd']);
  });

  it('the previous membership applies again when the entry of a later one is truncated', () => {
    const chart = follower('b', {
      restored: restored(1, [entry(1), memberEntry(1, members('ab', { outgoing: 'abc' }))]),
    });
    expect(formatMembership(chart.context.membership)).toBe('ab<abc');
    chart.hear(appendRequest({ from: 'c', term: 2, prevIndex: 1, prevTerm: 1, entries: [entry(2)] }));
    expect(formatMembership(chart.context.membership)).toBe('abc');
    expect(chart.context.peers).toEqual(['b', 'c']);
  });

  it('a restarted node uses the latest membership in its log', () => {
    const log = [
      entry(1),
      memberEntry(1, members('abd', { outgoing: 'abc' })),
      memberEntry(1, members('abd')),
    ];
    const chart = follower('b', { restored: restored(1, log) }).restarted();
    expect(formatMembership(chart.context.membership)).toBe('abd');
  });

  it('one change at a time: another is refused until the first is complete', () => {
    const chart = servingLeader({ voters: FIVE });
    chart.step(changeRequest(chart, { remove: ['e'] }));
    expect(chart.state).toBe('leader.changing');
    expect(told(chart.step(changeRequest(chart, { remove: ['d'] })))).toEqual([
      '11 a change is in progress, from a, b, c, d, e to a, b, c, d (index 2)',
    ]);
    chart.endTurn();
    acknowledgeAll(chart);
    chart.endTurn();
    expect(formatMembership(chart.context.membership)).toBe('abcd');
    expect(told(chart.step(changeRequest(chart, { remove: ['d'] })))).toEqual([
      '11 a change is in progress (index 3)',
    ]);
    acknowledgeAll(chart);
    chart.endTurn();
    expect(chart.state).toBe('leader.serving');
    expect(told(chart.step(changeRequest(chart, { remove: ['d'] })))).toEqual([]);
  });

  it('a change is refused before the leader has committed an entry of its own term (the correction of 2015)', () => {
    const chart = freshLeader();
    chart.endTurn();
    expect(told(chart.step(changeRequest(chart, { learners: ['d'] })))).toEqual([
      '11 a has just become the leader and has not committed an entry of its term yet',
    ]);
    expect(formatMembership(chart.context.membership)).toBe('abc');
  });

  it("the schedule in Ongaro's correction: a new leader knows of any change that an earlier leader could still commit", () => {
    // s1 of {1,2,3,4} adds 5, and only 5 gets the entry. Then s2 is elected by 3 and 4, and removes 1. Only 2
    // and 3 get that entry. If s2 could change single servers before it has committed an entry of its own
    // term, {2,3} of {2,3,4} would commit the removal. Then {1,4,5} of {1,2,3,4,5} could elect s1 again,
    // which would overwrite the committed entry.
    const all = network('1234', '5');
    ask(all, '1', { learners: ['5'] });
    all.settle();
    all.heartbeat('1');
    ask(all, '1', { add: ['5'] });
    all.settle(partition(['1', '5'], ['2', '3', '4']));
    all.elect('2', partition(['1', '5'], ['2', '3', '4']));
    expect(all.node('2').state).toBe('leader.serving');
    // s2 starts the change only after its own entry is on three of the four servers. So every later leader
    // has that entry.
    ask(all, '2', { remove: ['1'] });
    all.settle(partition(['1', '5'], ['2', '3'], ['4']));
    // s1 has stepped down. It campaigns again, connected to 4 and 5.
    for (let i = 0; i < 2; i += 1) all.step('1', { type: 'quorum.timeout' });
    all.elect('1', partition(['1', '4', '5'], ['2', '3']));
    expect(all.node('1').state).not.toMatch(/^leader/);
    // After the partition, all logs agree.
    all.elect('2');
    all.heartbeat('2');
    all.heartbeat('2');
    const logs = ['1', '2', '3', '4'].map((id) =>
      all
        .node(id)
        .applied.map(({ term }) => term)
        .join(),
    );
    for (const log of logs) expect(logs[1]?.startsWith(log)).toBe(true);
  });

  it('a node votes for and accepts entries from servers outside its membership, because it may not have the latest one', () => {
    const all = network('abc', 'd');
    ask(all, 'a', { learners: ['d'] });
    all.settle();
    all.heartbeat('a');
    // c is partitioned while d becomes a voter and the leader.
    ask(all, 'a', { add: ['d'] });
    all.settle(partition(['a', 'b', 'd']));
    all.heartbeat('a', partition(['a', 'b', 'd']));
    expect(formatMembership(all.node('a').context.membership)).toBe('abcd');
    expect(all.node('c').context.peers).toEqual(['a', 'b', 'd']);
    all.step('a', { type: 'transfer.requested', to: 'd' });
    all.settle();
    expect(all.node('d').state).toBe('leader.serving');
    all.step('d', proposal({ from: 'd', term: all.node('d').context.term }, write(1)));
    all.settle();
    expect(all.node('c').context.log.length).toBe(all.node('d').context.log.length);
  });
});

describe("a leader's response to a membership change", () => {
  const cases: [string, Parameters<typeof changeRequest>[1], string][] = [
    [
      'a voter that has not been a learner',
      { add: ['d'] },
      '14 d is not a learner; add it to "learners" first',
    ],
    [
      'a voter as a learner',
      { learners: ['b'] },
      '14 b is a voter; remove it before you add it as a learner',
    ],
    [
      'the removal of every voter',
      { remove: ['a', 'b', 'c'] },
      '14 the change would remove every voter; at least one of a, b, c must stay',
    ],
    [
      'an outdated "if_index"',
      { remove: ['b'], ifIndex: 0 },
      '22 "if_index" is 0, but the members have changed at index 2',
    ],
  ];
  it.each(cases)('%s', (_name, wished, text) => {
    const all = network('abc', 'x');
    ask(all, 'a', { learners: ['x'] });
    all.settle();
    const [response] = told(ask(all, 'a', wished));
    expect(response).toMatch(new RegExp(`^${text}`));
  });

  it('refuses more members than allowed', () => {
    const chart = servingLeader();
    const many = Array.from({ length: 48 }, (_, i) => `m${i}`).sort();
    expect(told(chart.step(changeRequest(chart, { learners: many })))).toEqual([
      '14 the change would make 51 members; a cluster has at most 50',
    ]);
  });

  it('a change without effect is confirmed by a round of reads, and is not logged', () => {
    const all = network('abc');
    const { length } = all.node('a').context.log;
    const effects = ask(all, 'a', { add: ['b'], remove: ['z'] });
    expect(told(effects)).toEqual([]);
    expect(all.node('a').context.reads.pending[0]?.reads).toMatchObject([{ op: { type: 'change_members' } }]);
    all.settle();
    expect(all.node('a').context.reads.pending).toEqual([]);
    expect(all.node('a').context.log.length).toBe(length);
  });

  it('a repeated request gets no second response, whatever the first one was', () => {
    const chart = servingLeader();
    const refused = changeRequest(chart, { add: ['d'] }, { number: 1_000_000 });
    expect(told(chart.step(refused))).toHaveLength(1);
    expect(chart.step(refused)).toEqual([]);
    // d becomes a learner and catches up. Now it could be added, but the client already has a definite
    // refusal.
    chart.step(changeRequest(chart, { learners: ['d'] }, { number: 1_000_001 }));
    chart.endTurn();
    acknowledgeAll(chart);
    chart.endTurn();
    const { log } = chart.context;
    expect(chart.step(refused)).toEqual([]);
    expect(chart.context.log).toBe(log);
    expect(chart.context.dropped.unexpected).toBe(2);
  });

  it('a request addressed to the leader of another term gets no response', () => {
    const chart = servingLeader();
    expect(chart.step(changeRequest(chart, { remove: ['b'] }, { term: 7 }))).toEqual([]);
    expect(formatMembership(chart.context.membership)).toBe('abc');
  });

  it('a leader responds once to a request from each incarnation of a node, and ignores late duplicates', () => {
    const chart = servingLeader();
    const request = changeRequest(chart, { add: ['d'] }, { number: 5 });
    const requestIn = (incarnation: number) => ({ ...request, by: { ...request.by, incarnation } });
    expect(told(chart.step(requestIn(3)))).toHaveLength(1);
    // The clock of the node may have been set back before its restart.
    expect(told(chart.step(requestIn(2)))).toHaveLength(1);
    for (const incarnation of [3, 2]) expect(told(chart.step(requestIn(incarnation)))).toEqual([]);
  });
});
