import { expect, it, vi } from 'vitest';
import { type ProbedCluster, ProgressCheck, RECOVERY_RULE } from '../../../src/testing/workloads/progress.ts';

/** Judges one node that refuses every request. */
function judgeRefusals(mustWait: (nowMs: number) => boolean) {
  let nowMs = 0;
  const probe = { request: { type: 'add' }, operation: { f: 'add', value: null } };
  const cluster = {
    workload: { needs: 'majority', mustWait: () => mustWait(nowMs) },
    clients: { listProbes: () => [probe] },
    servers: ['n1'],
    away: [],
    limitMs: 30_000,
    extraProbes: [],
    nowMs: () => nowMs,
    isOver: () => false,
    reserveClient: () => 0,
    begin: () => ({ name: 'c1', outcome: () => ({ type: 'fail', error: 11 }) }),
    listOpen: () => [],
    history: () => [],
  } as unknown as ProbedCluster;
  const waiting = new ProgressCheck(cluster).judge(RECOVERY_RULE);
  for (let step = waiting.next(); ; step = waiting.next()) {
    if (step.done) return step.value;
    nowMs += step.value.ms;
  }
}

it('searches the history for an excuse only after the first round, and at the deadline', () => {
  const mustWait = vi.fn(() => false);
  expect(judgeRefusals(mustWait)).toMatchObject({ problem: expect.stringContaining('served no "add"') });
  expect(mustWait).toHaveBeenCalledTimes(2);
});

it('accepts an excuse that arises after the first round', () => {
  expect(judgeRefusals((nowMs) => nowMs > 5000)).toMatchObject({ status: 'held' });
});
