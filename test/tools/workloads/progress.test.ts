import { describe, expect, it, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { protocol, reply } from '../../../src/core/maelstrom/protocol/index.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import { type CalmCluster, CalmLoad } from '../../../src/tools/workloads/calm-load.ts';
import { RECOVERY_RULE } from '../../../src/tools/workloads/progress.ts';
import { Recorder } from '../../../src/tools/workloads/recorder.ts';
import { workloadOf } from '../../../src/tools/workloads/user-protocol.ts';
import type { Doubt } from '../../../src/tools/workloads/workload.ts';

/** Judges one node that refuses every request. */
function judgeRefusals(mustWait: (nowMs: number) => boolean | Doubt) {
  let nowMs = 0;
  const call = { node: 'n1', request: { type: 'add' }, operation: { f: 'add', value: null } };
  const cluster = {
    workload: { needs: 'majority', mustWait: () => mustWait(nowMs) },
    servers: ['n1'],
    away: [],
    limitMs: 30_000,
    bursts: { count: 1, ticks: 1, shares: [1], gapsMs: [0], clients: 1 },
    prng: new Prng(1),
    listIdle: () => [0],
    drawCall: () => call,
    nowMs: () => nowMs,
    isOver: () => false,
    begin: () => ({ name: 'c1', outcome: () => ({ type: 'fail', error: 'code 11' }) }),
    listOpen: () => [],
    history: () => [],
  } as unknown as CalmCluster;
  const waiting = new CalmLoad(cluster).judge(RECOVERY_RULE);
  for (let step = waiting.next(); ; step = waiting.next()) {
    if (step.done) return step.value;
    nowMs += step.value.ms;
  }
}

it('searches the history for an excuse only after the first burst, and at the deadline', () => {
  const mustWait = vi.fn(() => false);
  expect(judgeRefusals(mustWait)).toMatchObject({ problem: expect.stringContaining('served no "add"') });
  expect(mustWait).toHaveBeenCalledTimes(2);
});

it('accepts an excuse that arises after the first burst', () => {
  expect(judgeRefusals((nowMs) => nowMs > 5000)).toMatchObject([{ status: 'held' }]);
});

it.each([
  ['unknown outcome', 'a request of unknown outcome'],
  ['search limit', 'too many operations overlap'],
] as const)('does not count an excuse as held if it has the doubt "%s"', (doubt, reason) => {
  expect(judgeRefusals(() => doubt)).toMatchObject([
    { status: 'limited', text: expect.stringContaining(reason) },
  ]);
});

describe('a read that blocks while a sum is 0', () => {
  const model = createMachine({
    context: { sum: 0 },
    on: {
      add: {
        actions: [assign({ sum: ({ context, event }) => context.sum + event.by }), reply({ type: 'add_ok' })],
      },
      read: {
        guard: ({ context }: { context: { sum: number } }) => context.sum !== 0,
        actions: reply({ type: 'read_ok' }),
      },
    },
  } as object);
  const workload = workloadOf(protocol({ node: model, workload: { model, operations: [{ type: 'read' }] } }));

  /** The operations of `unanswered` begin first, and those of `served` follow in sequence. */
  function mustWait(
    unanswered: readonly number[],
    served: readonly (number | 'read')[],
    mayTakeEffect = true,
  ) {
    const recorder = new Recorder(() => 0);
    for (const [process, by] of [...unanswered, ...served].entries()) {
      const operation = by === 'read' ? { f: 'read', value: {} } : { f: 'add', value: { by } };
      const call = { node: 'n1', request: { type: operation.f }, operation };
      recorder.began(process, call, `c${process + 2}`);
      if (process >= unanswered.length)
        recorder.ended(process, call, { type: 'ok', value: { type: `${operation.f}_ok` } });
    }
    const read = { client: 'c1', node: 'n1', request: { type: 'read' } };
    return workload.mustWait!([read], recorder.events, () => mayTakeEffect);
  }

  it('must wait, or must not, if no unanswered request changes that', () => {
    expect(mustWait([0], [1, -1])).toBe(true);
    expect(mustWait([1], [1])).toBe(false);
    expect(mustWait([-1], [1], false)).toBe(false);
  });

  it('is in doubt if an unanswered request decides it', () => {
    expect(mustWait([-1], [1])).toBe('unknown outcome');
    expect(mustWait([1], [])).toBe('unknown outcome');
  });

  it('is not excused by a request that has taken effect and hangs', () => {
    expect(mustWait([1], ['read'], false)).toBe(false);
  });

  it('is in doubt if the search gives up', () => {
    const unanswered = Array.from({ length: 18 }, (_, index) => index + 1);
    expect(mustWait(unanswered, [1])).toBe('search limit');
  });
});
