import { describe, expect, it } from 'vitest';
import type { QueuedRead } from '../../../../machines/raft/events.ts';
import { accepted, logOfTerms, proposal, READ, rejected, write } from '../../../support/messages.ts';
import {
  effectsOf,
  freshLeader,
  RaftChart,
  restored,
  sent,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { RaftNetwork } from '../../../support/raft-network.ts';

const read = (number: number, node = 'a'): QueuedRead => ({
  origin: { node, incarnation: 1, floor: 1 },
  number,
  op: { type: 'read', key: 'x' },
});

function ask(chart: RaftChart, number: number, from = 'a'): void {
  chart.step(proposal({ from, term: chart.context.term, first: number }, READ));
}

describe('Thesis 6.4: a read is served after a majority has confirmed the leadership since its arrival', () => {
  it('a read starts a round of heartbeats to the most recently responsive majority, and waits for it', () => {
    const chart = servingLeader({ voters: ['a', 'b', 'c', 'd', 'e'] });
    ask(chart, 1);
    const effects = chart.endTurn();
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
    expect(sent(effects, 'append.request').map(({ to, message }) => [to, message.round])).toEqual([
      ['b', 1],
      ['c', 1],
    ]);
    expect(
      effectsOf(chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 })), 'reads.confirmed'),
    ).toEqual([]);
    // c does not respond. A few milliseconds later the leader asks the others, too.
    chart.step({ type: 'batch.timeout' });
    expect(sent(chart.endTurn(), 'append.request').map(({ to, message }) => [to, message.round])).toEqual([
      ['d', 1],
      ['e', 1],
    ]);
    expect(chart.hear(accepted({ from: 'd', term: 1, index: 1, round: 1 }))).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(1)] },
    ]);
  });

  it('two responses of one follower are not a majority of five', () => {
    const chart = servingLeader({ voters: ['a', 'b', 'c', 'd', 'e'] });
    ask(chart, 1);
    chart.endTurn();
    for (let i = 0; i < 4; i += 1) {
      expect(chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 }))).toEqual([]);
    }
  });

  it('acknowledgements of an earlier round do not confirm a read', () => {
    const chart = servingLeader();
    ask(chart, 1);
    chart.endTurn();
    chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 }));
    ask(chart, 2);
    chart.endTurn();
    for (const from of ['b', 'c', 'c']) {
      expect(chart.hear(accepted({ from, term: 1, index: 1, round: 1 }))).toEqual([]);
      expect(chart.hear(accepted({ from, term: 1, index: 1, round: 0 }))).toEqual([]);
    }
    expect(chart.hear(accepted({ from: 'c', term: 1, index: 1, round: 2 }))).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(2)] },
    ]);
  });

  it('an acknowledgement that was sent before the read arrived does not confirm it', () => {
    const chart = servingLeader();
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    chart.endTurn();
    ask(chart, 2);
    chart.endTurn();
    const effects = chart.hear(accepted({ from: 'b', term: 1, index: 2, round: 0 }));
    expect(chart.context.commitIndex).toBe(2);
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
  });

  it('rounds of an earlier leadership do not confirm reads of a later one', () => {
    const chart = servingLeader();
    ask(chart, 1);
    chart.endTurn();
    const late = accepted({ from: 'b', term: 1, index: 1, round: 1 });
    chart.hear(accepted({ from: 'c', term: 2 }));
    chart.step({ type: 'election.timeout' });
    chart.hear({ type: 'prevote.response', from: 'b', term: 2, granted: true });
    chart.hear({ type: 'vote.response', from: 'b', term: 3, granted: true });
    chart.endTurn();
    chart.hear(accepted({ from: 'b', term: 3, index: 2 }));
    expect(chart.state).toBe('leader.serving');
    ask(chart, 2);
    chart.endTurn();
    expect(chart.hear(late)).toEqual([]);
  });

  it('a rejection confirms the leadership like an acceptance, because the follower is in the same term', () => {
    const chart = servingLeader();
    ask(chart, 1);
    chart.endTurn();
    const conflict = { term: 0, index: 1 };
    const effects = chart.hear(rejected({ from: 'b', term: 1, index: 1, round: 1, conflict }));
    expect(effectsOf(effects, 'reads.confirmed')).toHaveLength(1);
  });

  it('reads that arrive together share a round, with one message to each follower', () => {
    const chart = servingLeader();
    chart.step(proposal({ from: 'a', term: 1 }, READ, READ));
    ask(chart, 3);
    expect(sent(chart.endTurn(), 'append.request').map(({ to }) => to)).toEqual(['b']);
    expect(chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 }))).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(1), read(2), read(3)] },
    ]);
  });

  it('in a cluster of three, a read that a follower forwards also confirms the leadership', () => {
    const chart = servingLeader();
    ask(chart, 1);
    ask(chart, 1, 'b');
    ask(chart, 1, 'c');
    const effects = chart.endTurn();
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(1, 'b'), read(1, 'c')] },
    ]);
    // The leader's own read still needs a response.
    expect(chart.hear(accepted({ from: 'c', term: 1, index: 1, round: 1 }))).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(1)] },
    ]);
  });

  it('a forwarded read needs more responses in a cluster of five, or if it comes from a non-voter', () => {
    const chart = servingLeader({ voters: ['a', 'b', 'c', 'd', 'e'] });
    ask(chart, 1, 'b');
    ask(chart, 1, 'x');
    expect(effectsOf(chart.endTurn(), 'reads.confirmed')).toEqual([]);
    const small = servingLeader();
    ask(small, 1, 'x');
    expect(effectsOf(small.endTurn(), 'reads.confirmed')).toEqual([]);
  });

  it('reads that arrive during a round share the next one', () => {
    const chart = servingLeader();
    ask(chart, 1);
    chart.endTurn();
    ask(chart, 2);
    expect(chart.endTurn()).toEqual([]);
    ask(chart, 3);
    expect(chart.endTurn()).toEqual([]);
    chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 }));
    expect(sent(chart.endTurn(), 'append.request').map(({ message }) => message.round)).toEqual([2]);
    expect(chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 2 }))).toEqual([
      { type: 'reads.confirmed', index: 1, reads: [read(2), read(3)] },
    ]);
  });

  it('reads append nothing to the log, and write nothing to disk', () => {
    const chart = servingLeader();
    ask(chart, 1);
    const effects = [...chart.endTurn(), ...chart.hear(accepted({ from: 'b', term: 1, index: 1, round: 1 }))];
    expect(effectsOf(effects, 'persist')).toEqual([]);
    expect(chart.terms).toEqual([1]);
  });

  it('a read is served at the commit index of the start of its round, after these entries are applied', () => {
    const chart = servingLeader();
    chart.step(proposal({ from: 'a', term: 1 }, write(1)));
    chart.endTurn();
    ask(chart, 2);
    chart.endTurn();
    // The acknowledgement commits the write and confirms the read, in this order.
    const effects = chart.hear(accepted({ from: 'b', term: 1, index: 2, round: 1 }));
    expect(effects.map(({ type }) => type)).toEqual(['apply', 'reads.confirmed']);
    expect(effectsOf(effects, 'reads.confirmed')[0]?.index).toBe(1);
  });

  it('a lost round is sent again with the next heartbeat', () => {
    const chart = servingLeader();
    ask(chart, 1);
    chart.endTurn();
    chart.step({ type: 'heartbeat.timeout' });
    expect(sent(chart.endTurn(), 'append.request').map(({ message }) => message.round)).toEqual([1, 1]);
  });

  it('a cluster of one node serves reads at once', () => {
    const chart = new RaftChart({ voters: ['a'] });
    chart.step({ type: 'election.timeout' });
    chart.endTurn();
    ask(chart, 1);
    expect(chart.endTurn()).toEqual([{ type: 'reads.confirmed', index: 1, reads: [read(1)] }]);
  });
});

describe('Thesis 6.4: a new leader does not know what is committed', () => {
  it('it serves no read before it has committed an entry of its own term', () => {
    const chart = freshLeader({ restored: restored(3, logOfTerms(1, 2, 3)) });
    ask(chart, 1);
    const early = chart.endTurn();
    expect(sent(early, 'append.request').map(({ message }) => message.round)).toEqual([0, 0]);
    for (const from of ['b', 'c']) {
      for (const index of [2, 3]) {
        const effects = chart.hear(accepted({ from, term: 4, index, round: 0 }));
        expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
      }
    }
    expect(chart.state).toBe('leader.establishing');
    chart.hear(accepted({ from: 'b', term: 4, index: 4 }));
    expect(chart.state).toBe('leader.serving');
    // The read has waited so far. Its round begins now, at the current commit index.
    expect(sent(chart.endTurn(), 'append.request').map(({ message }) => message.round)).toEqual([1]);
    expect(chart.hear(accepted({ from: 'b', term: 4, index: 4, round: 1 }))).toEqual([
      { type: 'reads.confirmed', index: 4, reads: [read(1)] },
    ]);
  });

  it('a deposed leader in a minority does not confirm reads', () => {
    const network = new RaftNetwork(['a', 'b', 'c', 'd', 'e']);
    network.elect('a');
    const { term } = network.node('a').context;
    const cut = (from: string, to: string) => ['a', 'b'].includes(from) !== ['a', 'b'].includes(to);
    network.elect('c', cut);
    expect(network.node('c').state).toBe('leader.serving');
    expect(network.node('a').state).toBe('leader.serving');
    const effects = [...network.step('a', proposal({ from: 'a', term }, READ))];
    while (network.wire.length > 0) {
      const next = network.wire.shift()!;
      if (!cut(next.message.from, next.to)) effects.push(...network.deliver(next));
    }
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
    expect(network.node('a').context.reads.pending).toHaveLength(1);
  });
});
