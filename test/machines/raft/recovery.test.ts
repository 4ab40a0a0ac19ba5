import { describe, expect, it } from 'vitest';
import { accepted, appendRequest } from '../../support/messages.ts';
import { effectsOf, follower, position, servingLeader } from '../../support/raft-chart.ts';

/** Nodes that have lost entries: see docs/raft.md#recovering-nodes. The model of the chart has no such nodes. */

describe('a follower that has lost entries', () => {
  /** The leader says that this follower once had five entries. Its log is empty. */
  const proofOfLoss = appendRequest({ from: 'b', term: 1, prevIndex: 5, prevTerm: 1, match: 5 });

  it('persists its recovering state before it responds, and keeps it after a restart', () => {
    const chart = follower('b');
    const effects = chart.hear(proofOfLoss);
    expect(effectsOf(effects, 'recovery')).toEqual([{ type: 'recovery', node: 'a', isOver: false }]);
    expect(effectsOf(effects, 'persist')).toMatchObject([{ hardState: { recovering: true } }]);
    expect(position(effects, 'persist')).toBeLessThan(position(effects, 'send'));
    expect(chart.restarted().context.snapshots.recovering).not.toBe(0);
  });

  it('persists the end of its recovery, and marks its vote in this term as used', () => {
    const chart = follower('b');
    chart.hear(proofOfLoss);
    const readmits = chart.context.snapshots.recovering;
    const effects = chart.hear(appendRequest({ from: 'b', term: 1, readmits }));
    expect(effectsOf(effects, 'recovery')).toEqual([{ type: 'recovery', node: 'a', isOver: true }]);
    expect(chart.restarted().context).toMatchObject({ votedFor: 'b', snapshots: { recovering: 0 } });
  });
});

describe("a leader reports a follower's loss of entries once", () => {
  const header = { from: 'b', term: 1, round: 0, recovering: 2 };
  const chunk = { index: 0, snapshotTerm: 0, next: null, done: false };

  it.each([accepted(header), { type: 'snapshot.response', ...header, ...chunk } as const])(
    'when it learns of the loss from $type',
    (response) => {
      const chart = servingLeader();
      const report = () => effectsOf(chart.hear(response), 'recovery');
      expect(report()).toEqual([{ type: 'recovery', node: 'b', isOver: false }]);
      expect(report()).toEqual([]);
    },
  );
});
