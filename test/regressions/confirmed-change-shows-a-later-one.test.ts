import { expect, it } from 'vitest';
import type { Membership } from '../../machines/raft/types.ts';
import { RegisterStore } from '../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../src/core/replica/raft/replicated-state.ts';
import { changeRequest, formatMembership } from '../support/memberships.ts';
import { accepted } from '../support/messages.ts';
import { effectsOf, servingLeader } from '../support/raft-chart.ts';

/**
 * A client may ask for a membership that is already in force. The leader then replies after a majority has
 * confirmed that it still leads. If another change had begun meanwhile, the reply showed that uncommitted
 * change, with an index at which nothing was committed. So a client that wanted `b` to vote got
 * "change_members_ok" with a membership that `b` was leaving.
 *
 * Cause: the reply was made from the latest membership in the log at the time of the confirmation, committed
 * or not.
 */
it('a change without effect is confirmed with the committed membership, not with a later one', () => {
  const chart = servingLeader();
  const committed = chart.context.commitIndex;
  chart.step(changeRequest(chart, { add: ['b'] }));
  chart.step(changeRequest(chart, { remove: ['b'] }));
  chart.endTurn();
  expect(formatMembership(chart.context.membership)).toBe('ac<abc');
  // The followers confirm the leader, but do not have the entry of that change.
  const round = chart.context.reads.round;
  const effects = ['b', 'c'].flatMap((from) =>
    chart.hear(accepted({ from, term: 1, index: committed, round })),
  );
  expect(chart.context.commitIndex).toBe(committed);

  const registers = new ReplicatedState(new RegisterStore());
  registers.apply(1, chart.entries.slice(0, committed));
  const [confirmed] = effectsOf(effects, 'reads.confirmed');
  const answers = registers.read(confirmed?.index ?? 0, confirmed?.reads ?? [], chart.context);
  const outcomes = answers.map(({ outcome }) =>
    outcome.type === 'change_members_ok'
      ? [formatMembership(outcome.membership as Membership), outcome.index]
      : outcome,
  );
  expect(outcomes).toEqual([['abc', 0]]);
});
