import assert from 'node:assert/strict';
import { type LeaseEvent, leaseMachine } from '../../../machines/keys/lease.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof leaseMachine;

const TTL_MS = 5000;

const model: Model<Machine> = {
  machine: leaseMachine,
  inputs: [undefined],
  events: ({ context: { dueMs } }): LeaseEvent[] => [
    { type: 'grant', ttlMs: TTL_MS, nowMs: dueMs + 3 },
    { type: 'renew', nowMs: dueMs + 7 },
    { type: 'revoke' },
    { type: 'expire', nowMs: dueMs },
    { type: 'expire', nowMs: dueMs + 1 },
  ],
  serialize: ({ value }) => JSON.stringify(value),
};

/** A lease ends only by a revocation, or by an expiry more than a TTL after its latest renewal. */
const reference: Reference<Machine> = () => {
  let renewedMs: number | null = null;
  const take = (event: LeaseEvent): unknown[] => {
    if (event.type === 'grant' && renewedMs !== null) return ['leaseExists'];
    if ((event.type === 'renew' || event.type === 'revoke') && renewedMs === null) return ['leaseNotFound'];
    if (event.type === 'grant' || event.type === 'renew') {
      renewedMs = event.nowMs;
      return [{ type: 'store', ttlMs: TTL_MS, dueMs: renewedMs + TTL_MS }];
    }
    if (renewedMs === null || (event.type === 'expire' && event.nowMs - renewedMs <= TTL_MS)) return [];
    renewedMs = null;
    return [{ type: 'remove' }];
  };
  return ({ event, after, effects }) => {
    const said = effects.map((effect) =>
      effect.type === 'refuse' && 'reason' in effect.outcome ? effect.outcome.reason : effect,
    );
    assert.deepEqual(said, take(event));
    assert.equal(after.value, renewedMs === null ? 'absent' : 'granted');
  };
};

export const leaseTests = chartTests<Machine>({
  machine: leaseMachine,
  worlds: [{ model, states: 2 }],
  walks: [{ model, seed: 1, count: 40, steps: 40 }],
  reference,
});
