import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import type { HistoryEvent, MicroOperation } from '../../../src/tools/histories/index.ts';
import { broadcast } from '../../../src/tools/workloads/broadcast.ts';
import { gCounter, pnCounter } from '../../../src/tools/workloads/counters.ts';
import { echo } from '../../../src/tools/workloads/echo.ts';
import { kafka } from '../../../src/tools/workloads/kafka.ts';
import { txnListAppend } from '../../../src/tools/workloads/transactions.ts';
import type { ClientsOptions, Workload } from '../../../src/tools/workloads/workload.ts';
import { Recorder } from '../histories/recorder.ts';

const CONTEXT = { isCancelled: () => false, circumstances: {} };

function clientsOf(workload: Workload, more: Partial<ClientsOptions> = {}) {
  return workload.clients({ prng: new Prng(1), count: 1, nodes: () => ['n1'], ...more });
}

function requestsOf(workload: Workload, more: Partial<ClientsOptions> = {}) {
  const clients = clientsOf(workload, more);
  return Array.from({ length: 500 }, () => clients.next(0).request);
}

const distinct = (values: readonly unknown[]) => [...new Set(values as number[])].sort((a, b) => a - b);

test.each([
  [undefined, 'db eca b ae bd'],
  ['line', 'b ac bd ce d'],
  ['total', 'bcde acde abde abce abcd'],
  ['tree', 'bc ade a b b'],
  ['tree3', 'bcd ae a a b'],
  ['tree4', 'bcde a a a a'],
] as const)('the topology %s of the nodes a to e', (topology, neighbours) => {
  const request = broadcast.setup?.([...'abcde'], { topology });
  expect(Object.values(request?.topology ?? {})).toEqual(neighbours.split(' ').map((names) => [...names]));
});

test('only pn-counter subtracts', () => {
  const deltasOf = (workload: Workload) => distinct(requestsOf(workload).flatMap(({ delta }) => delta ?? []));
  expect(deltasOf(gCounter)).toEqual([0, 1, 2, 3, 4]);
  expect(deltasOf(pnCounter)).toEqual([-5, -4, -3, -2, -1, 0, 1, 2, 3, 4]);
});

test('transactions respect their settings', () => {
  const settings = { maxTxnLength: 2, maxWritesPerKey: 3 };
  const all = requestsOf(txnListAppend, { keys: 1, settings }).map(({ txn }) => txn as MicroOperation[]);
  expect(distinct(all.map(({ length }) => length))).toEqual([1, 2]);
  const appends = all.flat().filter(([f]) => f === 'append');
  expect(appends).toEqual(appends.map((_, i) => ['append', Math.floor(i / 3), (i % 3) + 1]));
});

test('messages per operation count every operation that began', () => {
  const { events } = new Recorder()
    .whole(0, 'broadcast', null, 'info', { value: 1 })
    .whole(1, 'read', null, 'ok', { value: [1] });
  expect(broadcast.check(events, { ...CONTEXT, messages: 9 }).messagesPerOperation).toBe(4.5);
});

test.each([
  ['partition', false],
  ['kill', 'unknown'],
])('with a missing echo under %s, valid is %s', (f, valid) => {
  const { events } = new Recorder().whole(0, 'echo', null, 'fail', { value: 'a' });
  const fault: HistoryEvent = { index: 2, timeMs: 2, process: 'nemesis', type: 'info', f };
  expect(echo.check([...events, fault], CONTEXT).valid).toBe(valid);
});

describe('the final polls of kafka', () => {
  /** The number of polls after 100 sends at offsets with this step, if the node replies to each with these offsets. */
  function pollsWith(step: number, answer: (from: number) => number[]): number {
    const clients = clientsOf(kafka, { mix: { send: 1 }, keys: 1, settings: { maxWritesPerKey: 100 } });
    for (let i = 0; i < 100; i += 1) clients.ended(0, clients.next(0), { type: 'send_ok', offset: i * step });
    let polls = 0;
    for (const call of clients.finalCalls('n1')) {
      if (call.request.type !== 'poll') break;
      polls += 1;
      const { 0: from } = call.request.offsets as { 0: number };
      clients.ended(-1, call, { type: 'poll_ok', msgs: { 0: answer(from).map((offset) => [offset, 1]) } });
    }
    return polls;
  }

  test('continue while they return messages', () => expect(pollsWith(1, (from) => [from])).toBe(100));
  test('end if a node returns nothing', () => expect(pollsWith(1, () => [])).toBe(50));
  test('end if a node returns new messages forever', () => expect(pollsWith(1e9, (from) => [from])).toBe(51));
});
