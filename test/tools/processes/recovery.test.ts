import { expect, test } from 'vitest';
import { awaitAllReplies } from '../../../src/tools/processes/recovery.ts';
import type { Call, Clients } from '../../../src/tools/workloads/workload.ts';

test.each([
  [['ok', 'ok', 'fail', 'ok'], true],
  [['fail', 'ok', 'fail', 'ok', 'ok'], false],
] as const)('only failed calls count towards the recovery timeout: %j', async (types, recovers) => {
  const call: Call = { node: 'n1', operation: { f: 'final_poll' }, request: { type: 'poll' } };
  let calls = 0;
  const options = {
    workload: 'kafka',
    clients: { finalCalls: (_) => [call, call, call] as Iterable<Call> } as Clients,
    nowMs: () => calls * 4000,
    limitMs: 5000,
    abandoned: new AbortController().signal,
    onLate: () => {},
    onUnsupported: () => {},
  };
  const perform = async () => ({ type: types[calls++] ?? 'fail' });
  expect(await awaitAllReplies(options, ['n1'], () => perform)).toEqual([recovers]);
});
