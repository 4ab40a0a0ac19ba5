import assert from 'node:assert/strict';
import { type LeaseEvent, leaseMachine, RETRY_MS } from '../../../machines/keys/lease.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof leaseMachine;

const TTL_MS = 5000;

const model: Model<Machine> = {
  machine: leaseMachine,
  inputs: [undefined],
  events: ({ context: { renewed, dueMs } }): LeaseEvent[] => [
    { type: 'grant', ttlMs: TTL_MS, index: renewed + 1 },
    { type: 'renew', index: renewed + 1 },
    { type: 'revoke' },
    { type: 'expire', renewed, proposedTerm: 2, term: 2 },
    { type: 'expire', renewed: renewed - 1, proposedTerm: 2, term: 2 },
    { type: 'expire', renewed, proposedTerm: 1, term: 2 },
    { type: 'countdown.started', nowMs: dueMs + 7 },
    { type: 'leadership.lost' },
    { type: 'time.passed', nowMs: dueMs - 1 },
    { type: 'time.passed', nowMs: dueMs },
  ],
  serialize: ({ value }) => JSON.stringify(value),
};

/** A lease ends only by a revocation, or by the expiry that its latest renewal has caused under the same leader. */
const reference: Reference<Machine> = () => {
  let lease: { renewed: number; dueMs: number | null; isProposed: boolean } | null = null;
  const take = (event: LeaseEvent): unknown[] => {
    if (event.type === 'grant' && lease !== null) return ['leaseExists'];
    if ((event.type === 'renew' || event.type === 'revoke') && lease === null) return ['leaseNotFound'];
    if (event.type === 'grant' || event.type === 'renew') {
      lease = { renewed: event.index, dueMs: null, isProposed: false };
      return [{ type: 'store' }];
    }
    if (lease === null) return [];
    const { renewed, dueMs } = lease;
    const expires = event.type === 'expire' && event.renewed === renewed && event.proposedTerm === event.term;
    if (expires || event.type === 'revoke') {
      lease = null;
      return [{ type: 'remove' }];
    }
    if (event.type === 'countdown.started') lease.dueMs ??= event.nowMs + TTL_MS;
    if (event.type === 'leadership.lost') lease = { renewed, dueMs: null, isProposed: false };
    if (event.type !== 'time.passed' || dueMs === null || event.nowMs < dueMs) return [];
    lease = { renewed, dueMs: event.nowMs + RETRY_MS, isProposed: true };
    return [{ type: 'propose.expiry', renewed }];
  };
  return ({ event, after, effects }) => {
    const said = effects.map((effect) =>
      effect.type === 'refuse' && 'reason' in effect.outcome ? effect.outcome.reason : effect,
    );
    assert.deepEqual(said, take(event));
    if (lease === null) return assert.equal(after.value, 'absent');
    const { renewed, dueMs, isProposed } = lease;
    const timed = isProposed ? 'expiring' : 'counting';
    assert.deepEqual(after.value, { granted: dueMs === null ? 'untimed' : timed });
    assert.deepEqual(after.context, { ttlMs: TTL_MS, renewed, dueMs: dueMs ?? after.context.dueMs });
  };
};

export const leaseTests = chartTests<Machine>({
  machine: leaseMachine,
  worlds: [{ model, states: 4 }],
  walks: [{ model, seed: 1, count: 40, steps: 40 }],
  reference,
});
