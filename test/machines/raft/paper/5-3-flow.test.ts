import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { RaftInput } from '../../../../machines/raft/context.ts';
import type { RaftEffect } from '../../../../machines/raft/events.ts';
import { accepted, entry, logOfTerms, proposal, rejected, write } from '../../../support/messages.ts';
import {
  acknowledgeAll,
  freshLeader,
  type RaftChart,
  restored,
  sent,
  servingLeader,
} from '../../../support/raft-chart.ts';
import { partition, RaftNetwork } from '../../../support/raft-network.ts';

/** A leader of three nodes. Every write of these tests takes 100 bytes. */
function leaderWith(settings: NonNullable<RaftInput['settings']>): RaftChart {
  return servingLeader({ settings });
}

function propose(chart: RaftChart, count: number, bytes = 100): void {
  const ops = Array.from({ length: count }, (_, i) => write(i));
  const { term, log } = chart.context;
  chart.step(proposal({ from: 'a', term, first: log.length, bytes }, ...ops));
}

/** The append requests to one follower in this turn: the index before each, and its number of entries. */
function turnFor(chart: RaftChart, peer: string): readonly (readonly [number, number])[] {
  return sent(chart.endTurn(), 'append.request')
    .filter(({ to }) => to === peer)
    .map(({ message }) => [message.prevIndex, message.entries.length]);
}

/** For each append request: the receiver, the commit index and the number of entries. */
function told(effects: readonly RaftEffect[]): readonly (readonly [string, number, number])[] {
  return sent(effects, 'append.request').map(({ to, message }) => [
    to,
    message.commitIndex,
    message.entries.length,
  ]);
}

describe('Paper 5.3, thesis 10.2.1: a pipeline of bounded messages', () => {
  it('does not wait for acknowledgements, and sends nothing twice', () => {
    const chart = leaderWith({});
    for (const start of [1, 3, 5]) {
      propose(chart, 2);
      expect(turnFor(chart, 'b')).toEqual([[start, 2]]);
    }
  });

  it('splits many entries into messages of limited size', () => {
    const chart = leaderWith({ maxMessageBytes: 250 });
    propose(chart, 5);
    expect(turnFor(chart, 'b')).toEqual([
      [1, 2],
      [3, 2],
      [5, 1],
    ]);
  });

  it('sends an entry above the size limit alone', () => {
    const chart = leaderWith({ maxMessageBytes: 250 });
    propose(chart, 2, 1000);
    expect(turnFor(chart, 'b')).toEqual([
      [1, 1],
      [2, 1],
    ]);
  });

  it('limits the number of unacknowledged messages', () => {
    const chart = leaderWith({ maxMessageBytes: 100, maxInflightMessages: 3 });
    propose(chart, 5);
    expect(turnFor(chart, 'b')).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
    ]);
    expect(turnFor(chart, 'b')).toEqual([]);
    chart.hear(accepted({ from: 'b', term: 1, index: 2 }));
    expect(turnFor(chart, 'b')).toContainEqual([4, 1]);
    chart.hear(accepted({ from: 'b', term: 1, index: 5 }));
    expect(turnFor(chart, 'b')).toContainEqual([5, 1]);
  });

  it('limits the number of unacknowledged bytes, apart from the last message', () => {
    const chart = leaderWith({ maxMessageBytes: 200, maxInflightBytes: 300 });
    propose(chart, 8);
    expect(turnFor(chart, 'b')).toEqual([
      [1, 2],
      [3, 2],
    ]);
    expect(turnFor(chart, 'b')).toEqual([]);
    chart.hear(accepted({ from: 'b', term: 1, index: 3 }));
    expect(turnFor(chart, 'b')).toContainEqual([5, 2]);
  });

  it('sends nothing to a follower at the limit of messages or bytes before the next heartbeat', () => {
    for (const limit of [{ maxInflightMessages: 2 }, { maxInflightBytes: 300 }]) {
      const chart = leaderWith({ maxMessageBytes: 200, ...limit });
      propose(chart, 8);
      expect(turnFor(chart, 'b')).toHaveLength(2);
      chart.endTurn();
      chart.step({ type: 'batch.timeout' });
      expect(turnFor(chart, 'b')).toEqual([]);
      chart.step({ type: 'heartbeat.timeout' });
      expect(turnFor(chart, 'b')).toEqual([[5, 0]]);
    }
  });

  it('counts unacknowledged messages and bytes separately for each follower', () => {
    const chart = leaderWith({ maxMessageBytes: 100, maxInflightMessages: 1 });
    propose(chart, 2);
    chart.endTurn();
    chart.hear(accepted({ from: 'c', term: 1, index: 2 }));
    const messages = sent(chart.endTurn(), 'append.request').filter(
      ({ message }) => message.entries.length > 0,
    );
    expect(messages.map(({ to }) => to)).toEqual(['c']);
  });

  it('never exceeds its limits, whatever is proposed, acknowledged, lost or refused', async () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant('propose' as const), bytes: fc.integer({ min: 1, max: 400 }) }),
      fc.record({ type: fc.constant('accept' as const), share: fc.double({ min: 0, max: 1, noNaN: true }) }),
      fc.record({ type: fc.constant('reject' as const) }),
      fc.record({ type: fc.constant('beat' as const) }),
      fc.record({ type: fc.constant('turn' as const) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const chart = leaderWith({ maxMessageBytes: 300, maxInflightMessages: 3, maxInflightBytes: 700 });
        for (const one of steps) {
          const { match, next } = chart.context.progress.b as { match: number; next: number };
          if (one.type === 'propose') propose(chart, 2, one.bytes);
          if (one.type === 'accept') {
            chart.hear(
              accepted({ from: 'b', term: 1, index: match + Math.floor(one.share * (next - 1 - match)) }),
            );
          }
          if (one.type === 'reject') {
            chart.hear(
              rejected({ from: 'b', term: 1, index: next - 1, conflict: { term: 0, index: match + 1 } }),
            );
          }
          if (one.type === 'beat') chart.step({ type: 'heartbeat.timeout' });
          const messages = sent(chart.endTurn(), 'append.request').filter(({ to }) => to === 'b');
          for (const { message } of messages) {
            const bytes = message.entries.reduce((sum, { bytes }) => sum + bytes, 0);
            expect(message.entries.length <= 1 || bytes <= 300).toBe(true);
          }
          const progress = chart.context.progress.b;
          const bytes = progress?.inflight.reduce((sum, message) => sum + message.bytes, 0) ?? 0;
          expect(progress?.inflight.length).toBeLessThanOrEqual(3);
          expect(bytes).toBeLessThan(700 + 400);
          expect(progress?.next).toBeGreaterThan(progress?.match ?? Number.NaN);
          if (progress?.state === 'probing') expect(messages.length).toBeLessThanOrEqual(1);
        }
      }),
      { numRuns: 150 },
    );
  });

  it('the next entries carry the new commit index, and no separate message follows', () => {
    const chart = leaderWith({});
    propose(chart, 1);
    chart.endTurn();
    acknowledgeAll(chart);
    expect(sent(chart.endTurn(), 'append.request')).toEqual([]);
    propose(chart, 1);
    expect(told(chart.endTurn())).toEqual([['b', 2, 1]]);
    // c was not in the last majority, so new entries are sent to it later, too.
    chart.step({ type: 'batch.timeout' });
    expect(told(chart.endTurn())).toEqual([['c', 2, 1]]);
  });

  it('followers without new entries receive the new commit index a few milliseconds later', () => {
    const chart = leaderWith({});
    propose(chart, 1);
    chart.endTurn();
    chart.hear(accepted({ from: 'b', term: 1, index: 2 }));
    expect(chart.endTurn()).toEqual([]);
    expect(chart.timers.get('batch')).toBe(8);
    chart.step({ type: 'batch.timeout' });
    expect(told(chart.endTurn())).toEqual([
      ['b', 2, 0],
      ['c', 2, 1],
    ]);
    expect(chart.endTurn()).toEqual([]);
  });

  it('if a follower of the last majority fails, the leader sends to the others before the next heartbeat', () => {
    const network = new RaftNetwork(['a', 'b', 'c']);
    network.elect('a');
    const onlyC = partition(['a', 'c']);
    const { term } = network.node('a').context;
    network.step('a', proposal({ from: 'a', term, first: 1 }, write(1)));
    expect(network.wire.map(({ to }) => to)).toEqual(['b']);
    network.settle(onlyC);
    expect(network.node('a').context.commitIndex).toBe(2);
    network.step('a', proposal({ from: 'a', term, first: 2 }, write(2)));
    expect(network.wire.map(({ to }) => to)).toEqual(['c']);
  });
});

describe('Paper 5.3: the leader searches for the last common entry with one message at a time', () => {
  it('a new leader sends one probe, and no second one before the response', () => {
    const chart = freshLeader({ restored: restored(1, logOfTerms(1, 1)) });
    // The leader does not know what a follower holds. It probes at the end of its own log, before its no-op.
    expect(turnFor(chart, 'b')).toEqual([[2, 1]]);
    propose(chart, 3);
    expect(turnFor(chart, 'b')).toEqual([]);
  });

  it('a heartbeat probes again, because the probe or its response may be lost', () => {
    const chart = freshLeader();
    chart.endTurn();
    expect(turnFor(chart, 'b')).toEqual([]);
    chart.step({ type: 'heartbeat.timeout' });
    expect(turnFor(chart, 'b')).toHaveLength(1);
    expect(turnFor(chart, 'b')).toEqual([]);
  });

  it('a match ends the probing, and a rejection starts it again', () => {
    const chart = servingLeader();
    expect(chart.context.progress.b).toMatchObject({ state: 'replicating', match: 1 });
    propose(chart, 3);
    chart.endTurn();
    chart.hear(rejected({ from: 'b', term: 1, index: 4, conflict: { term: 0, index: 3 } }));
    expect(chart.context.progress.b).toMatchObject({ state: 'probing', match: 1, next: 3, inflight: [] });
    expect(turnFor(chart, 'b')).toEqual([[2, 2]]);
    chart.hear(accepted({ from: 'b', term: 1, index: 4 }));
    expect(chart.context.progress.b).toMatchObject({ state: 'replicating', match: 4, next: 5 });
  });

  it('a late rejection of an entry that has matched since is ignored', () => {
    const chart = servingLeader();
    propose(chart, 3);
    chart.endTurn();
    chart.hear(accepted({ from: 'b', term: 1, index: 4 }));
    chart.hear(rejected({ from: 'b', term: 1, index: 4, conflict: { term: 0, index: 1 } }));
    chart.hear(rejected({ from: 'b', term: 1, index: 2, conflict: { term: 0, index: 1 } }));
    expect(chart.context.progress.b).toMatchObject({ state: 'replicating', match: 4, next: 5 });
  });

  it('a duplicate rejection of an earlier probe does not change the next index', () => {
    const chart = freshLeader({ restored: restored(4, logOfTerms(1, 1, 2, 2, 4, 4)) });
    chart.endTurn();
    const refusal = rejected({ from: 'b', term: 5, index: 6, conflict: { term: 3, index: 5 } });
    chart.hear(refusal);
    expect(turnFor(chart, 'b')).toEqual([[4, 3]]);
    chart.hear(refusal);
    expect(chart.context.progress.b).toMatchObject({ next: 5, paused: true });
    expect(turnFor(chart, 'b')).toEqual([]);
  });

  it('a late acknowledgement of fewer entries does not lower the match index', () => {
    const chart = servingLeader();
    propose(chart, 3);
    chart.endTurn();
    chart.hear(accepted({ from: 'b', term: 1, index: 4 }));
    chart.hear(accepted({ from: 'b', term: 1, index: 2 }));
    expect(chart.context.progress.b).toMatchObject({ match: 4, next: 5, inflight: [] });
  });

  it('a lost message is sent again after the next heartbeat', () => {
    const network = new RaftNetwork(['a', 'b', 'c']);
    network.elect('a');
    const { term } = network.node('a').context;
    network.step('a', proposal({ from: 'a', term }, write(1)));
    network.wire = [];
    network.step('a', proposal({ from: 'a', term, first: 2 }, write(2)));
    network.wire = network.wire.filter(({ to }) => to === 'c');
    network.settle();
    network.wire = [];
    network.heartbeat('a');
    network.heartbeat('a');
    for (const node of network.nodes.values()) {
      expect(node.applied).toEqual(network.node('a').entries);
      expect(node.applied).toHaveLength(3);
    }
  });

  it("needs at most one rejection per term of the follower's log, not one per entry", async () => {
    // After the common part, the two logs have different terms, because each term has one leader.
    const run = fc.record({ isOwn: fc.boolean(), length: fc.nat(12) });
    let oneByOne = 0;
    let byTerm = 0;
    await fc.assert(
      fc.property(fc.nat(8), fc.array(run, { maxLength: 6 }), (common, runs) => {
        const shared = Array.from({ length: common }, () => 1);
        const tail = (isOwn: boolean) =>
          runs.flatMap((one, i) =>
            one.isOwn === isOwn ? Array.from({ length: one.length }, () => i + 2) : [],
          );
        const [own, other] = [tail(true), tail(false)];
        const network = new RaftNetwork(['a', 'b', 'c'], {
          a: { restored: restored(9, logOfTerms(...shared, ...own)) },
          b: { restored: restored(9, logOfTerms(...shared, ...other)) },
        });
        network.elect('a', (from, to) => from === 'b' || to === 'b');
        expect(network.node('a').state).toBe('leader.serving');
        // From here on only b, which was partitioned so far, is connected to the leader.
        const before = network.delivered.get('append.request') ?? 0;
        network.heartbeat('a', (from, to) => from === 'c' || to === 'c');
        const messages = (network.delivered.get('append.request') ?? 0) - before;
        expect(network.node('b').terms).toEqual(network.node('a').terms);
        // In addition to one rejection per term: the heartbeat, the entries, and the commit index.
        expect(messages).toBeLessThanOrEqual(new Set(other).size + 3);
        byTerm += messages;
        oneByOne += Math.min(own.length, other.length) + 3;
      }),
      { numRuns: 150 },
    );
    expect(byTerm).toBeLessThan(oneByOne);
  });

  it('after a rejection the leader continues after its own last entry of the conflicting term, or before that term', () => {
    const log = logOfTerms(1, 1, 1, 4, 4, 5, 5);
    const next = (conflict: { term: number; index: number }) => {
      const chart = freshLeader({ restored: restored(6, log) });
      chart.endTurn();
      chart.hear(rejected({ from: 'b', term: 7, index: 7, conflict }));
      return turnFor(chart, 'b')[0];
    };
    expect(next({ term: 4, index: 4 })).toEqual([5, 3]);
    expect(next({ term: 2, index: 4 })).toEqual([3, 5]);
    expect(next({ term: 0, index: 3 })).toEqual([2, 6]);
    expect(next({ term: 6, index: 1 })).toEqual([0, 8]);
  });

  it('finds the end of a long divergent tail with one rejection', () => {
    const network = new RaftNetwork(['a', 'b', 'c'], {
      a: { restored: restored(9, [...logOfTerms(1, 1), ...Array.from({ length: 50 }, () => entry(9))]) },
      b: { restored: restored(8, [...logOfTerms(1, 1), ...Array.from({ length: 80 }, () => entry(8))]) },
    });
    network.elect('a');
    expect(network.node('b').terms).toEqual(network.node('a').terms);
    // Each follower gets the probe, the entries after its one rejection, and the commit index.
    expect(network.delivered.get('append.request')).toBe(6);
  });
});
