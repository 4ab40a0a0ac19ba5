import { describe, expect, it } from 'vitest';
import type { RaftEffect } from '../../../../machines/raft/events.ts';
import { accepted, proposal, READ, voteRequest, write } from '../../../support/messages.ts';
import {
  acknowledgeAll,
  effectsOf,
  follower,
  freshLeader,
  position,
  type RaftChart,
  sent,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { RaftNetwork } from '../../../support/raft-network.ts';

function transferring(to = 'b'): RaftChart {
  const chart = servingLeader();
  chart.step({ type: 'transfer.requested', to });
  return chart;
}

describe('Thesis 3.10: leadership transfer', () => {
  it('asks an up-to-date successor to campaign, at the end of the turn', () => {
    const chart = transferring('c');
    expect(chart.state).toBe('leader.transferring');
    expect(chart.timers.get('transfer')).toBe(400);
    expect(sent(chart.endTurn(), 'campaign.request')).toEqual([
      { type: 'send', to: 'c', message: { type: 'campaign.request', term: 1 } },
    ]);
  });

  it('sends missing entries to the successor first', () => {
    const chart = servingLeader();
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    chart.step({ type: 'transfer.requested', to: 'b' });
    const effects = chart.endTurn();
    expect(sent(effects, 'campaign.request')).toEqual([]);
    expect(sent(effects, 'append.request').map(({ to }) => to)).toEqual(['b']);
    chart.hear(accepted({ from: 'c', term: 1, index: 2 }));
    expect(sent(chart.endTurn(), 'campaign.request')).toEqual([]);
    chart.hear(accepted({ from: 'b', term: 1, index: 2 }));
    expect(sent(chart.endTurn(), 'campaign.request').map(({ to }) => to)).toEqual(['b']);
  });

  it('ignores new requests during the transfer, and still commits and confirms earlier ones', () => {
    const chart = servingLeader();
    chart.step(proposal({ from: 'a', term: 1 }, write(1), READ));
    chart.endTurn();
    chart.step({ type: 'transfer.requested', to: 'b' });
    chart.step(proposal({ from: 'a', term: 1, first: 3 }, write(2), READ));
    expect(chart.context.dropped.unexpected).toBe(1);
    const effects = chart.hear(accepted({ from: 'c', term: 1, index: 2, round: 1 }));
    expect(chart.context.commitIndex).toBe(2);
    expect(effectsOf(effects, 'reads.confirmed')).toHaveLength(1);
  });

  it('a transfer that takes longer than an election timeout is aborted, and requests are accepted again', () => {
    const chart = transferring();
    const effects = chart.step({ type: 'transfer.timeout' });
    expect(chart.state).toBe('leader.serving');
    expect(chart.context.transferee).toBe(null);
    expect(effectsOf(effects, 'timer.clear')).toEqual([{ type: 'timer.clear', timer: 'transfer' }]);
    expect(sent(chart.endTurn(), 'campaign.request')).toEqual([]);
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    expect(chart.terms).toEqual([1, 1]);
  });

  it.each(['a', 'z'])('a leader does not transfer its leadership to %s, which is not its peer', (to) => {
    expect(transferring(to).state).toBe('leader.serving');
  });

  it('a leader that has not committed its no-op ignores a request to transfer', () => {
    const chart = freshLeader();
    chart.step({ type: 'transfer.requested', to: 'b' });
    chart.endTurn();
    acknowledgeAll(chart);
    expect(chart.state).toBe('leader.serving');
    expect(chart.context.dropped.unexpected).toBe(1);
  });

  it('the successor campaigns at once, without asking for pre-votes', () => {
    const chart = follower('b', { term: 3 });
    const effects = chart.hear({ type: 'campaign.request', from: 'b', term: 3 });
    expect(chart.state).toBe('candidate.vote');
    expect(chart.context).toMatchObject({ term: 4, votedFor: 'a', leader: null });
    expect(sent(effects, 'vote.request').map(({ to, message }) => [to, message.transfer])).toEqual([
      ['b', true],
      ['c', true],
    ]);
    expect(position(effects, 'persist')).toBeLessThan(position(effects, 'send'));
  });

  it('a follower with a live leader votes in a campaign that this leader asked for', () => {
    const chart = follower('b', { term: 3 });
    const effects = chart.hear(voteRequest({ from: 'c', term: 4, transfer: true }));
    expect(sent(effects, 'vote.response')[0]).toMatchObject({ to: 'c', message: { granted: true, term: 4 } });
  });

  it('the leader itself votes for the successor, steps down and clears its timers', () => {
    const chart = transferring();
    const { log } = chart.context;
    const effects = chart.hear(
      voteRequest({ from: 'b', term: 2, lastIndex: log.length, lastTerm: 1, transfer: true }),
    );
    expect(sent(effects, 'vote.response')[0]?.message.granted).toBe(true);
    expect(chart.state).toBe('follower.waiting');
    expect([...chart.timers.keys()]).toEqual(['election']);
    expect(chart.context.transferee).toBe(null);
  });

  it('the successor leads the next term, and all nodes follow it', () => {
    const network = new RaftNetwork(['a', 'b', 'c']);
    network.elect('a');
    const { term } = network.node('a').context;
    network.step('a', proposal({ from: 'a', term }, write(1)));
    network.step('a', { type: 'transfer.requested', to: 'c' });
    network.settle();
    expect(network.node('c').state).toBe('leader.serving');
    for (const id of ['a', 'b'])
      expect(network.node(id).context).toMatchObject({ leader: 'c', term: term + 1 });
    expect(network.delivered.get('prevote.request')).toBe(2);
  });
});

describe('A leader whose disk is much slower than the others (not in the thesis)', () => {
  /** A leader of five whose disk has not confirmed its latest entry. These followers have the entry. */
  function stalled(followers: readonly string[]): RaftChart {
    const chart = servingLeader({ voters: ['a', 'b', 'c', 'd', 'e'] });
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    chart.step({ type: 'turn.ended' });
    acknowledgeAll(chart, followers);
    return chart;
  }

  /** Runs the next check of the quorum. These followers respond before it. */
  function check(chart: RaftChart, active = chart.context.peers): readonly RaftEffect[] {
    for (const from of active) {
      chart.hear(accepted({ from, term: 1, index: chart.context.progress[from]?.match ?? 0 }));
    }
    return chart.step({ type: 'quorum.timeout' });
  }

  it('transfers its leadership to the follower with the longest log after one election timeout', () => {
    const chart = stalled(['b', 'c', 'd']);
    check(chart);
    expect(chart.state).toBe('leader.serving');
    chart.step(proposal({ from: 'a', term: 1, first: 2 }, write(2)));
    chart.step({ type: 'turn.ended' });
    acknowledgeAll(chart, ['c']);
    expect(effectsOf(check(chart), 'timer.set').map(({ timer }) => timer)).toEqual(['quorum', 'transfer']);
    expect([chart.state, chart.context.transferee]).toEqual(['leader.transferring', 'c']);
    expect(sent(chart.step({ type: 'turn.ended' }), 'campaign.request').map(({ to }) => to)).toEqual(['c']);
  });

  it('remains the leader if its disk has confirmed any write since the last check', () => {
    const chart = stalled(['b', 'c', 'd']);
    check(chart);
    chart.sync();
    chart.step(proposal({ from: 'a', term: 1, first: 2 }, write(2)));
    chart.step({ type: 'turn.ended' });
    acknowledgeAll(chart);
    check(chart);
    expect(chart.state).toBe('leader.serving');
  });

  it('remains the leader if a majority stored the entry only after the last check, because their disks are slow too', () => {
    const chart = stalled(['b', 'c']);
    check(chart);
    acknowledgeAll(chart, ['d']);
    check(chart);
    expect(chart.state).toBe('leader.serving');
  });

  it('remains the leader if a majority lacks entries that it had written by the last check', () => {
    const chart = stalled(['b', 'c', 'd']);
    chart.step(proposal({ from: 'a', term: 1, first: 2 }, write(2)));
    chart.step({ type: 'turn.ended' });
    for (let i = 0; i < 3; i += 1) check(chart);
    expect(chart.state).toBe('leader.serving');
  });

  it('remains the leader if the others cannot elect a successor without its slow disk', () => {
    const chart = stalled(['b', 'c', 'd']);
    for (let i = 0; i < 3; i += 1) check(chart, ['b', 'c']);
    expect(chart.state).toBe('leader.serving');
  });
});
