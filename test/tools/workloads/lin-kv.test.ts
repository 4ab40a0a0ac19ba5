import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { hasDefiniteResult } from '../../../src/tools/histories/index.ts';
import { linKv, outcomeOf } from '../../../src/tools/workloads/lin-kv.ts';
import { replyProblem } from '../../../src/tools/workloads/replies.ts';
import { rywKv } from '../../../src/tools/workloads/ryw-kv.ts';
import type { Clients, Reply, Workload } from '../../../src/tools/workloads/workload.ts';
import { Script } from '../report/history.ts';

const NODES = ['n1', 'n2', 'n3'];

function clientsOf(workload: Workload, seed: number, more = {}): Clients {
  const prng = new Prng(seed);
  return workload.clients({ prng, count: 6, nodes: () => NODES, ...more });
}

const outcome = (f: string, reply: Reply) => outcomeOf({ f }, reply);

describe('the outcome that a reply implies', () => {
  const error = (code: number) => ({ type: 'error', code, text: 'why' });

  test.each([1, 10, 11, 12, 14, 21, 30])('error %i: a write did not happen', (code) => {
    expect(outcome('write', error(code))).toEqual({ type: 'fail', error: `code ${code}: why` });
  });

  test.each([0, 13, 15, 999, 1000])('error %i: the outcome of a write is unknown', (code) => {
    expect(outcome('write', error(code))).toEqual({ type: 'info', error: `code ${code}: why` });
    expect(outcome('cas', error(code)).type).toBe('info');
  });

  test.each([0, 11, 13, 999])('error %i: a read changed nothing, so it failed', (code) => {
    expect(outcome('read', error(code)).type).toBe('fail');
  });

  test('a missing or malformed reply is an unknown outcome for a write or cas, and a failure for a read', () => {
    for (const reply of ['no reply', 'malformed reply'] as const) {
      expect(outcome('write', reply)).toEqual({ type: 'info', error: reply });
      expect(outcome('cas', reply)).toEqual({ type: 'info', error: reply });
      expect(outcome('read', reply)).toEqual({ type: 'fail', error: reply });
    }
  });

  test('a cas or read that the register refused is an observation, and counts as served', () => {
    const missing = outcome('cas', error(20));
    const other = outcome('cas', error(22));
    expect(missing).toEqual({ type: 'fail', error: 'key-does-not-exist' });
    expect(outcome('read', error(20))).toEqual(missing);
    expect(other).toEqual({ type: 'fail', error: 'precondition-failed' });
    expect([missing, other].map(hasDefiniteResult)).toEqual([true, true]);
    expect(hasDefiniteResult(outcome('cas', error(11)))).toBe(false);
    // Only a cas can meet another value than it asks for.
    expect(outcome('write', error(22))).toEqual({ type: 'fail', error: 'code 22: why' });
  });

  test('a read records its value, even null, and ryw-kv replies add further fields', () => {
    expect(outcome('read', { type: 'read_ok', value: null })).toEqual({ type: 'ok', value: null });
    expect(outcome('write', { type: 'write_ok' })).toEqual({ type: 'ok' });
    expect(outcome('write', { type: 'write_ok', commit_index: 4 })).toEqual({ type: 'ok', shownIndex: 4 });
    const own = { value: 1, served_by: 'n2', follower_applied_index: 3, waited_ms: 0.25 };
    expect(outcome('ryw_read', { type: 'ryw_read_ok', ...own })).toEqual({
      type: 'ok',
      value: 1,
      shownIndex: 3,
      servedBy: 'n2',
      waitedMs: 0.25,
    });
  });
});

describe('the validation of replies', () => {
  const problem = (request: string, reply: { type: string; [field: string]: unknown }) =>
    replyProblem(linKv.replies, request, reply, 'n1');

  test.each([
    ['read', { type: 'read_ok', value: null, in_reply_to: 1, msg_id: 2 }],
    ['read', { type: 'read_ok', value: { a: 1 }, in_reply_to: 1 }],
    ['write', { type: 'write_ok', in_reply_to: 1 }],
    ['cas', { type: 'cas_ok', in_reply_to: 1 }],
    ['init', { type: 'init_ok', in_reply_to: 1 }],
    ['echo', { type: 'echo_ok', echo: 'x', in_reply_to: 1 }],
    ['cas', { type: 'error', code: 22, in_reply_to: 1 }],
    ['cas', { type: 'error', code: 22, text: 'no', more: true, in_reply_to: 1 }],
  ])('accepts a valid reply to %s', (request, reply) => {
    expect(problem(request, reply)).toBeUndefined();
  });

  test.each([
    ['read', { type: 'read_ok', in_reply_to: 1 }, 'without the field "value"'],
    ['read', { type: 'read_ok', value: 1, ts: 1, in_reply_to: 1 }, 'with the field "ts"'],
    ['read', { type: 'write_ok', in_reply_to: 1 }, 'with type "write_ok" instead of "read_ok"'],
    ['write', { type: 'write_ok', msg_id: null, in_reply_to: 1 }, '"msg_id" that is not an integer'],
  ])('rejects an invalid reply to %s', (request, reply, text) => {
    expect(problem(request, reply)).toContain(text);
  });
});

describe('the validation of ryw-kv replies', () => {
  const own = { type: 'ryw_read_ok', value: 1, served_by: 'n2', follower_applied_index: 3, waited_ms: 0.25 };
  const passed = {
    type: 'ryw_read_ok',
    value: null,
    served_by: 'n1',
    reason: 'follower_behind_redirected_to_leader',
    commit_index: 3,
  };
  const problem = (request: string, reply: { type: string; [field: string]: unknown }) =>
    replyProblem(rywKv.replies, request, reply, 'n2');

  test.each([
    ['write', { type: 'write_ok', commit_index: 1 }],
    ['cas', { type: 'cas_ok', commit_index: 1 }],
    ['read', { type: 'read_ok', value: null, commit_index: 0 }],
    ['ryw_read', own],
    ['ryw_read', passed],
    ['ryw_read', { ...passed, reason: 'leader_preferred' }],
    ['ryw_read', { type: 'error', code: 11, text: 'no' }],
  ])('accepts a valid reply to %s', (request, reply) => {
    expect(problem(request, reply)).toBeUndefined();
  });

  test.each([
    ['write', { type: 'write_ok' }, 'without the field "commit_index"'],
    ['read', { type: 'read_ok', value: 1, commit_index: -1 }, 'that is not a non-negative integer'],
    ['cas', { type: 'cas_ok', commit_index: 1.5 }, 'that is not a non-negative integer'],
    ['ryw_read', { ...own, waited_ms: -1 }, 'that is not a non-negative number'],
    ['ryw_read', { ...own, commit_index: 3 }, 'with the field "commit_index"'],
    ['ryw_read', { ...own, served_by: 'n1' }, 'its own, yet served by another'],
    ['ryw_read', { ...passed, served_by: 'n2' }, 'redirected value, yet served by itself'],
    ['ryw_read', { ...passed, reason: 'because' }, '"leader_preferred"'],
    ['ryw_read', { ...passed, waited_ms: 3 }, 'with the field "waited_ms"'],
    ['ryw_read', { ...passed, served_by: '' }, 'that is not the name of a node'],
  ])('rejects an invalid reply to %s', (request, reply, text) => {
    expect(problem(request, reply)).toContain(text);
  });
});

describe('the clients of registers', () => {
  test('mostly use their own node, and share keys that are retired after a fixed number of operations', () => {
    const clients = clientsOf(linKv, 1, { keys: 2 });
    const calls = Array.from({ length: 128 }, () => clients.next(3));
    const atFirst = calls.filter(({ node }) => node === 'n1').length;
    expect(atFirst).toBeGreaterThan(90);
    expect(atFirst).toBeLessThan(128);
    expect(new Set(calls.map(({ operation }) => operation.key))).toEqual(new Set([1]));
    expect(clients.next(3).operation.key).toBe(2);
    expect(clients.next(4).operation.key).toBe(0);
    // The final reads include retired keys. Otherwise a store that loses them would pass as linearizable.
    expect([...clients.finalCalls('n2')].map(({ operation }) => operation.key)).toEqual([0, 2, 1]);
  });

  test('retire a key after many operations with an unknown outcome, to keep it checkable', () => {
    const clients = clientsOf(linKv, 1, { keys: 1, mix: { write: 1 } });
    for (let turn = 0; turn < 20; turn += 1) {
      const call = clients.next(0);
      expect(call.operation.key).toBe(0);
      expect(clients.ended(0, call, 'no reply').type).toBe('info');
    }
    expect(clients.next(0).operation.key).toBe(1);
  });

  test('follow the operation mix, deterministically for a seed', () => {
    const drawn = (seed: number) => {
      const clients = clientsOf(linKv, seed, { mix: { read: 6, write: 3, cas: 1 } });
      return Array.from({ length: 2000 }, (_, turn) => clients.next(turn % 4).operation);
    };
    const share = (f: string) => drawn(5).filter((operation) => operation.f === f).length / 2000;
    expect([share('read'), share('write'), share('cas')]).toEqual([
      expect.closeTo(0.6, 1),
      expect.closeTo(0.3, 1),
      expect.closeTo(0.1, 1),
    ]);
    expect(drawn(5)).toEqual(drawn(5));
    expect(drawn(5)).not.toEqual(drawn(6));
  });

  test.each([linKv, rywKv])(
    'write no value twice, and mostly compare with what was seen last',
    (workload) => {
      const clients = clientsOf(workload, 1);
      const last = new Map<unknown, unknown>();
      const written: unknown[] = [];
      const matches: boolean[] = [];
      for (let turn = 0; turn < 2000; turn += 1) {
        const call = clients.next(turn % 4);
        const { f, key, value } = call.operation;
        const [from, to] = f === 'cas' ? (value as [number, number]) : [undefined, value];
        if (f === 'cas') matches.push(from === (last.get(key) ?? 0));
        const isWrite = f === 'cas' || f === 'write';
        if (isWrite) written.push(to);
        if (isWrite) last.set(key, to);
        clients.ended(turn % 4, call, isWrite ? { type: `${f}_ok` } : 'no reply');
      }
      expect(matches.filter(Boolean).length / matches.length).toBeGreaterThan(0.7);
      expect(written.length).toBeGreaterThan(500);
      expect(new Set(written).size).toBe(written.length);
    },
  );
});

test('a session omits its token only if all its earlier operations went to the same node', () => {
  const clients = clientsOf(rywKv, 3);
  const seen = new Map<string, { node: string; index: number; isOnlyOne: boolean }>();
  let withoutToken = 0;
  for (let turn = 1; turn < 3000; turn += 1) {
    const call = clients.next(0);
    const { session = '', f, token } = call.operation;
    const before = seen.get(session) ?? { node: call.node, index: 0, isOnlyOne: true };
    const isOnlyOne = before.isOnlyOne && before.node === call.node;
    if (f === 'ryw_read' && token === undefined) {
      expect(isOnlyOne).toBe(true);
      withoutToken += 1;
    } else if (f === 'ryw_read') expect(token).toBeGreaterThanOrEqual(before.index);
    const reply = { type: `${f}_ok`, value: null, commit_index: turn };
    clients.ended(0, call, reply);
    seen.set(session, { node: call.node, index: turn, isOnlyOne });
  }
  expect(withoutToken).toBeGreaterThan(10);
  expect(seen.size).toBeGreaterThan(10);
});

test('error 22 for a missing key is a note, but an anomaly in strict mode', () => {
  const refused = { type: 'fail', error: 'precondition-failed' } as const;
  const history = new Script().op(0, { f: 'cas', key: 1, value: [0, 1] }, [1, 2], refused).history();
  const context = { isCancelled: () => false, circumstances: {} };
  expect(linKv.check(history, context)).toMatchObject({
    valid: true,
    notes: [expect.stringContaining('reply with 20')],
  });
  expect(linKv.check(history, { ...context, isStrict: true })).toMatchObject({ valid: false, notes: [] });
});
