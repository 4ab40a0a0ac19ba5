import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { lwwKv } from '../../../src/tools/workloads/lww-kv.ts';
import { replyProblem } from '../../../src/tools/workloads/replies.ts';
import { toBasic } from '../../../src/tools/workloads/workload.ts';
import { Script } from '../report/history.ts';

const problem = (request: string, reply: object): string | undefined =>
  replyProblem(lwwKv('vv').replies, request, { type: `${request}_ok`, ...reply }, 'n1');

test.each([
  ['write', { ts: 1.5 }],
  ['write', { vc: { n1: 1 } }],
  ['kv_read', { key: 'x', value: null, ts: 0 }],
  ['kv_read', { key: 'x', values: [{ value: 1, vc: { a: 1 } }], conflict: false }],
  ['kv_delete', { vc: {} }],
  ['kv_merge', { updated: 0 }],
  ['set_mode', {}],
  ['vv_read', { values: [], conflict: false }],
])('%s accepts the reply %j', (request, reply) => {
  expect(problem(request, reply)).toBeUndefined();
});

test.each([
  ['write', {}, 'without the field "ts"'],
  ['write', { ts: 1, vc: {} }, 'which write_ok does not have'],
  ['write', { ts: '1' }, 'a field "ts" that is not a number from 0 to 8.64e12'],
  ['write', { vc: { n1: -1 } }, 'a field "vc" that is not an object of actors'],
  ['vv_write', { vc: [1] }, 'a field "vc" that is not an object of actors'],
  ['kv_read', { value: 1, ts: 1 }, 'without the field "key"'],
  [
    'vv_read',
    { key: 'x', values: [], conflict: false },
    'with the field "key", which vv_read_ok does not have',
  ],
  ['vv_read', { values: [{ value: 1 }], conflict: false }, 'a field "values" that is not a list of values'],
  ['vv_read', { values: [], conflict: 0 }, 'a field "conflict" that is not true or false'],
  ['set_mode', { mode: 'vv' }, 'with the field "mode", which set_mode_ok does not have'],
])('%s rejects the reply %j', (request, reply, text) => {
  expect(problem(request, reply)).toContain(text);
});

describe("the clients of a user's version vectors", () => {
  const createClients = () =>
    toBasic(lwwKv('vv')).clients({
      prng: new Prng(1),
      count: 1,
      keys: 1,
      nodes: () => ['n1'],
      mix: { write: 1 },
    });

  test('always send a context that covers their own writes', () => {
    const clients = createClients();
    for (let count = 0; count < 20; count += 1) {
      const call = clients.next(0);
      expect(call.request).toEqual({
        type: 'vv_write',
        key: 'k0',
        value: count + 1,
        context: count ? { c1: count } : {},
      });
      clients.ended(0, call, { type: 'vv_write_ok', vc: { c1: count + 1 } });
    }
  });

  test('leave a key after a write of unknown outcome, and still read it in the end', () => {
    const clients = createClients();
    clients.ended(0, clients.next(0), 'no reply');
    expect(clients.next(0).request.key).toBe('k1');
    expect([...clients.finalCalls('n1')].map(({ request }) => request.key)).toEqual(['k0', 'k1']);
  });
});

describe('the evidence for a verdict', () => {
  /** The values of each contradiction, after three writes and one final read for each of these results. */
  function listEvidence(mode: 'lww' | 'vv', saw: number[], ...finals: number[][]) {
    const script = new Script();
    for (const value of [1, 2, 3]) {
      const write = { f: 'write', value, saw: value === 3 ? saw : [] };
      script.op(value, write, [2 * value, 2 * value + 1], { ts: value });
    }
    for (const [index, value] of finals.entries())
      script.op(10 + index, { f: 'final_read', node: `n${index + 1}` }, [20, 21], { value });
    const context = { isCancelled: () => false, circumstances: {} };
    const { valid, contradictions } = lwwKv(mode).check(script.history(), context);
    const values = contradictions.map(({ operations }) => operations.map((one) => one.completion?.value));
    return { valid, values };
  }

  test('is the later write that should have won, and not a loss that lww allows', () => {
    expect(listEvidence('lww', [], [2])).toEqual({ valid: false, values: [[2, 3]] });
  });

  test('is the pair of reads that differ', () => {
    expect(listEvidence('lww', [], [3], [2]).values[0]).toEqual([[3], [2]]);
  });

  test('is the write that had replaced a sibling', () => {
    expect(listEvidence('vv', [1], [1, 2, 3])).toEqual({ valid: false, values: [[1, 3]] });
  });

  test('is the lost writes if lww is correct', () => {
    expect(listEvidence('lww', [], [3])).toMatchObject({ valid: true, values: { length: 2 } });
  });
});
