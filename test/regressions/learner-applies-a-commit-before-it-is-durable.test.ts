import { expect, it } from 'vitest';
import type { RaftEffect, RaftEvent } from '../../machines/raft/events.ts';
import { raftMachine } from '../../machines/raft/raft.machine.ts';
import { createStepper } from '../../src/core/runtime/step.ts';
import { restored } from '../support/raft-chart.ts';

/**
 * Found by the simulator (ryw-kv, seed 1, with changes of membership and failing syncs). The leader was the
 * only voter, and had a learner. It may send a write to the learner before the write is on its own disk. But
 * the same message said that the write was committed, because the leader alone is a majority of one. The
 * learner applied the write and showed it to a client. Then the leader's sync failed, and the write was lost
 * in the restart.
 *
 * Cause: the leader counted its own copy as soon as it had emitted the write. Now it counts the copy when the
 * write is durable (`log.durable`).
 */
it('a leader that is the only voter announces a commit only after its own write is durable', () => {
  const stepper = createStepper(raftMachine);
  const members = { voters: ['n1'], outgoing: [], learners: ['n2'] };
  const log = [
    { term: 1, op: { type: 'members', membership: members }, origin: null, number: 0, bytes: 10 },
  ] as const;
  let { snapshot } = stepper.start({ id: 'n1', voters: ['n1'], seed: 1, restored: restored(1, log) });
  const write = { type: 'write', key: 'x', value: 1 } as const;
  const events: RaftEvent[] = [
    { type: 'election.timeout' },
    { type: 'turn.ended' },
    { type: 'log.durable', index: 2, term: 2 },
    { type: 'append.response', from: 'n2', term: 2, success: true, index: 2, conflict: null, round: 0 },
    {
      type: 'requests.proposed',
      from: 'n1',
      term: 2,
      entries: [
        { term: 2, op: write, origin: { node: 'n1', incarnation: 1, floor: 1 }, number: 1, bytes: 20 },
      ],
      reads: [],
    },
    { type: 'turn.ended' },
    // The learner acknowledges the write before the leader's own disk does. A learner does not vote.
    { type: 'append.response', from: 'n2', term: 2, success: true, index: 3, conflict: null, round: 0 },
    { type: 'turn.ended' },
    { type: 'log.durable', index: 3, term: 2 },
    { type: 'batch.timeout' },
    { type: 'turn.ended' },
  ];
  let durable = 1;
  const told: number[] = [];
  for (const event of events) {
    if (event.type === 'log.durable') durable = event.index;
    const step = stepper.step(snapshot, event);
    snapshot = step.snapshot;
    expect(snapshot.context.commitIndex).toBeLessThanOrEqual(durable);
    for (const effect of step.effects as readonly RaftEffect[]) {
      if (effect.type !== 'send' || effect.message.type !== 'append.request') continue;
      told.push(effect.message.commitIndex);
      expect(effect.message.commitIndex).toBeLessThanOrEqual(durable);
    }
  }
  // The learner does receive the write, and learns of the commit once the write is durable.
  expect([snapshot.context.commitIndex, Math.max(...told)]).toEqual([3, 3]);
});
