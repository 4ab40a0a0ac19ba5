import assert from 'node:assert/strict';
import { type LeaseEvent, leaseMachine } from '../../../machines/server/lease.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof leaseMachine;

const TTL_MS = 5000;

const model: Model<Machine> = {
  machine: leaseMachine,
  inputs: [undefined],
  events: ({ context: { dueMs } }): LeaseEvent[] => [
    { type: 'grant', ttlMs: TTL_MS, nowMs: dueMs + 3 },
    { type: 'grant.delayed', nowMs: dueMs + 5 },
    { type: 'renew', nowMs: dueMs + 7 },
    { type: 'keepAlive', nowMs: dueMs },
    { type: 'keepAlive', nowMs: dueMs + 1 },
    { type: 'term.ended', lastLoggedMs: dueMs + 11 },
    { type: 'revoke' },
    { type: 'expire', nowMs: dueMs, leaderDueMs: 0 },
    { type: 'expire', nowMs: dueMs + 1, leaderDueMs: 0 },
    { type: 'expire', nowMs: dueMs + 1, leaderDueMs: dueMs + 1 },
  ],
  serialize: ({ value }) => JSON.stringify(value),
};

/**
 * A lease ends only by a revocation, or by an expiry more than a TTL after its latest renewal. The first end of a term
 * after a renewal in the log counts as one, and only until then may the leader renew it in memory.
 */
const reference: Reference<Machine> = () => {
  let renewedMs: number | null = null;
  let isHeld = false;
  const restart = (type: string, nowMs: number) => {
    renewedMs = nowMs;
    isHeld = true;
    return [{ type, ttlMs: TTL_MS, dueMs: nowMs + TTL_MS }];
  };
  const take = (event: LeaseEvent): unknown[] => {
    if (event.type === 'grant') return renewedMs === null ? restart('store', event.nowMs) : ['leaseExists'];
    if (event.type === 'grant.delayed')
      return renewedMs !== null && isHeld ? restart('remember', event.nowMs) : [];
    if (renewedMs === null)
      return event.type === 'expire' || event.type === 'term.ended' ? [] : ['leaseNotFound'];
    if (event.type === 'renew') return restart('store', event.nowMs);
    if (event.type === 'term.ended') {
      if (isHeld) renewedMs = event.lastLoggedMs;
      isHeld = false;
      return [];
    }
    const isInTime = event.type !== 'revoke' && event.nowMs - renewedMs <= TTL_MS;
    if (event.type === 'keepAlive')
      return isHeld && isInTime ? restart('remember', event.nowMs) : [{ type: 'deferToLog' }];
    if (isInTime || (event.type === 'expire' && isHeld && event.nowMs <= event.leaderDueMs)) return [];
    renewedMs = null;
    return [{ type: 'remove' }];
  };
  return ({ event, after, effects }) => {
    const said = effects.map((effect) =>
      effect.type === 'refuse' && 'reason' in effect.outcome ? effect.outcome.reason : effect,
    );
    assert.deepEqual(said, take(event));
    assert.deepEqual(after.value, renewedMs === null ? 'absent' : { granted: isHeld ? 'held' : 'inherited' });
    if (renewedMs !== null) assert.equal(after.context.dueMs, renewedMs + TTL_MS);
  };
};

export const leaseTests = chartTests<Machine>({
  machine: leaseMachine,
  worlds: [{ model, states: 3 }],
  walks: [{ model, seed: 1, count: 40, steps: 40 }],
  reference,
});
