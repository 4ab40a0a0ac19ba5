import { describe, expect, it } from 'vitest';
import {
  CONSISTENCY_MODELS,
  type ConsistencyModel,
  checkTransactions,
  type HistoryEvent,
  type MicroOperation,
} from '../../../../src/tools/histories/index.ts';
import { SOAK } from '../../../support/more.ts';
import { Recorder } from '../recorder.ts';
import { simulateTransactions } from './database.ts';

/**
 * A history in which transactions run one after the other. After `|` a new client runs the next one, after `;` the same.
 * `x+1` appends, `x=1` writes, and `x?[1]` reads. A last word `fail` or `info` is the outcome.
 */
function historyOf(text: string): HistoryEvent[] {
  const recorder = new Recorder();
  for (const [process, own] of text.split('|').entries()) {
    for (const one of own.split(';')) {
      const steps = [...one.matchAll(/(\w+)([+=?])(\S*)/g)].map(
        ([, key = '', sign, value]): MicroOperation => [
          sign === '?' ? 'r' : sign === '=' ? 'w' : 'append',
          key,
          JSON.parse(value || 'null'),
        ],
      );
      recorder.begin(process, 'txn', null, {
        value: steps.map(([f, key, value]) => [f, key, f === 'r' ? null : value]),
      });
      recorder.end(process, one.includes('fail') ? 'fail' : one.includes('info') ? 'info' : 'ok', {
        value: steps,
      });
    }
  }
  return recorder.events;
}

const check = (text: string, model: ConsistencyModel) =>
  checkTransactions(historyOf(text), { consistencyModels: [model] });

const RU = 'read-uncommitted';
const RC = 'read-committed';
const SI = 'snapshot-isolation';
const SESSION = 'strong-session-serializable';
const STRICT = 'strict-serializable';

it.each<[type: string, history: string, forbidding: ConsistencyModel, allowing: ConsistencyModel | null]>([
  ['G0', 'x+1 y+1 | x+2 y+2 | x?[1,2] y?[2,1]', RU, null],
  ['G0', 'x?2 x=1 | x?1 x=2', RU, null],
  ['G0', 'x+1 x+3 | x+2 | x?[1,2,3]', RU, null],
  ['G1a', 'x+1 fail | x+2 | x?[1,2]', RC, RU],
  ['G1a', 'x=1 fail | x?1', RC, RU],
  ['G1b', 'x+1 x+2 | x?[1]', RC, RU],
  ['G1b', 'x=1 x=2 | x?1', RC, RU],
  ['G1c', 'x+1 y?[1] | y+1 x?[1]', RC, RU],
  ['G1c', 'x=1 y?1 | y=1 x?1', RC, RU],
  ['G-single', 'x+1 y+1 | x?[1] y?', SI, RC],
  ['G-single', 'x+1 y+1 info | x?[1] y?', SI, RC],
  ['G-single', 'x=1 | x?1 x=2 y=1 | x?1 y?1', SI, RC],
  ['G-nonadjacent', 'x+1 | y+1 | x?[1] y? | x? y?[1]', SI, RC],
  ['G2', 'x? y+1 | y? x+1', 'serializable', SI],
  ['G2', 'x? y=1 | y? x=1', 'repeatable-read', SI],
  ['G0-process', 'x+1 ; x+2 | x?[2,1]', 'strong-session-read-uncommitted', 'serializable'],
  ['G1c-process', 'x?[1] ; x+1', 'strong-session-read-committed', 'serializable'],
  ['G-single-process', 'x+1 ; y+1 fail ; x?', 'strong-session-snapshot-isolation', 'serializable'],
  ['G-nonadjacent-process', 'x+1 ; y? | y+1 ; x?', SESSION, 'serializable'],
  ['G2-process', 'x+1 ; y? | y+1 x?', SESSION, 'strong-session-snapshot-isolation'],
  ['G0-realtime', 'x+1 | x+2 | x?[2,1]', 'strong-read-uncommitted', SESSION],
  ['G1c-realtime', 'x?1 | x=1', 'strong-read-committed', SESSION],
  ['G-single-realtime', 'x=1 | x?', STRICT, SESSION],
  ['G-single-realtime', 'x=1 | x=2 | x?1', 'strong-snapshot-isolation', 'strong-read-committed'],
  ['G-single-realtime', 'x=1 | x=2 | x?1 x=3', STRICT, SESSION],
  ['G-single-realtime', 'x=1 | x=2 info | x?2 | x?1', STRICT, SESSION],
  ['G-single-process', 'x=1 ; x=2 ; x?1', SESSION, 'strong-session-read-committed'],
  ['G-single-process', 'x=1 | x=2 | x?2 ; x?1 ; x?2', SESSION, 'serializable'],
  ['G0-process', 'x=1 | x=2 | x?1 ; x?2 | x?2 ; x?1', SESSION, 'strong-session-read-committed'],
  ['lost-update', 'x? x=1 | x? x=2', 'cursor-stability', RC],
  ['lost-update', 'x? x+1 | x? x+2', SI, RC],
  ['internal', 'x=1 x?', 'read-atomic', RC],
  ['internal', 'x+1 | x? x?[1]', 'read-atomic', RC],
  ['internal', 'x+1 x+2 | x+3 | x?[2,1,3]', 'read-atomic', RC],
  ['future-read', 'x?[1] x+1', RC, RU],
  ['cyclic-versions', 'x?1 x=1', RU, null],
  ['incompatible-order', 'x+1 | x+2 | x?[1] | x?[2]', RC, RU],
  ['duplicate-elements', 'x+1 | x?[1,1]', RU, null],
  ['garbage-element', 'x?[7]', RU, null],
  ['garbage-read', 'x=1 | x?7', 'serializable', RC],
])('%s: %s', (type, history, forbidding, allowing) => {
  expect(Object.keys(check(history, forbidding).counts)).toEqual([type]);
  expect(check(history, STRICT).verdict).toBe('illegal');
  if (allowing !== null) expect(check(history, allowing).verdict).toBe('ok');
});

it('G2-realtime: a long transaction misses a write, and a later read misses its write', () => {
  const { events } = new Recorder()
    .begin(0, 'txn', null, {
      value: [
        ['r', 'x', null],
        ['w', 'y', 1],
      ],
    })
    .begin(1, 'txn', null, { value: [['w', 'x', 1]] })
    .end(1, 'ok', { value: [['w', 'x', 1]] })
    .begin(2, 'txn', null, { value: [['r', 'y', null]] })
    .end(2, 'ok', { value: [['r', 'y', null]] })
    .end(0, 'ok', {
      value: [
        ['r', 'x', null],
        ['w', 'y', 1],
      ],
    });
  expect(checkTransactions(events).counts).toEqual({ 'G2-realtime': 1 });
  expect(
    checkTransactions(events, { consistencyModels: ['strong-snapshot-isolation', SESSION] }).verdict,
  ).toBe('ok');
});

it.each(['x+1 info | x? | x?[1]', 'x+1 fail | x?[]', 'x?0 | x=1 | x?1', 'x? | x? x=1 | x=2 | x=3'])(
  'accepts %s',
  (history) => {
    expect(check(history, STRICT).verdict).toBe('ok');
  },
);

describe('the cycle', () => {
  it('is the shortest, with a reason for each dependency', () => {
    const [{ text = '' } = {}] = check(
      'a+1 c?[1] | b+1 a?[1] | c+1 b?[1] | x+1 y?[4] | y+4 x+2 | x?[1,2]',
      RC,
    ).problems;
    expect(text).toContain('these 2 transactions');
    expect(text).toContain('T1  append("x", 1); r("y") → [4]');
    expect(text).toContain(`T1 ─ww→ T2: T2's 2 follows T1's 1 in key "x"`);
    expect(text).toContain(`T2 ─wr→ T1: T1 read T2's 4 from key "y"`);
  });

  it('explains why one version of a register follows another', () => {
    expect(check('x=1 | x=2 | x?1', STRICT).problems[0]?.cycle?.map(({ reason }) => reason)).toEqual([
      'T1 ended before T2 began',
      `T2 read key "x", and missed T1's 2; the write of 1 (event 0) ended before the write of 2 (event 2) began`,
    ]);
  });

  it('leaves out the transactions that only lie between two others in time', () => {
    const [{ operations = [] } = {}] = check('x+1 | a+1 | b+1 | c+1 | x?[1] | x?', STRICT).problems;
    expect(operations.map(({ process }) => process)).toEqual([0, 5]);
  });

  it('contains no transaction twice', () => {
    // The first transaction is only on a loop whose ends are adjacent rw dependencies, at the third one.
    expect(check('a+1 b+1 | b?[1] c? | c+1 a? d+1 e?[1] | d?[1] e+1', SI).counts).toEqual({ G1c: 1 });
  });

  it('may be longer than the call stack is deep', () => {
    const length = 20_000;
    const ring = Array.from({ length }, (_, i) => `k${i}=1 k${(i + 1) % length}?1`).join('|');
    expect(check(ring, RC).problems[0]?.cycle).toHaveLength(length);
  });
});

it('finds a stale read among a thousand concurrent writers', () => {
  const recorder = new Recorder();
  const processes = Array.from({ length: 1000 }, (_, i) => i + 1);
  const write = (value: number) => ({ value: [['w', 'x', value]] });
  recorder.begin(0, 'txn', null, write(-1)).end(0, 'ok', write(-1));
  for (const process of processes) recorder.begin(process, 'txn', null, write(process));
  recorder.end(700, 'ok', write(700));
  recorder.begin(0, 'txn', null, { value: [['r', 'x', null]] }).end(0, 'ok', { value: [['r', 'x', -1]] });
  for (const process of processes) if (process !== 700) recorder.end(process, 'ok', write(process));
  expect(checkTransactions(recorder.events).counts).toEqual({ 'G-single-realtime': 1 });
});

it('shows any JSON value as it was in the history', () => {
  const values = ['"1"', '1', '1.5', '-3', '4294967296', '{"a":[1]}', '[[2],null]', 'false'];
  const history = `${values.map((value) => `x+${value}`).join(' ')} fail | x?[${values.slice(0, 6)}] | x?[${values}]`;
  const { counts, problems } = check(history, RC);
  expect(counts).toEqual({ G1a: 14 });
  expect(problems[0]?.operations.map(({ completion }) => completion?.value)).toEqual(
    [1, 3].map((index) => historyOf(history)[index]?.value),
  );
});

it('a reply must contain the operations of its request', () => {
  const { events } = new Recorder()
    .begin(0, 'txn', null, { value: [['w', 1, 1]] })
    .end(0, 'ok', { value: [['w', 1, 2]] });
  expect(checkTransactions(events).counts).toEqual({ 'changed-transaction': 1 });
});

it('refuses what it cannot check', () => {
  expect(check('x+1 info', STRICT).verdict).toBe('unknown');
  expect(() => check('x+1 | x+1', STRICT)).toThrow('writes 1 to key "x" again');
  expect(() => check('x+1 | x?1', STRICT)).toThrow('must be a list or null');
  expect(() => check('x+1', 'acid' as ConsistencyModel)).toThrow(
    '["acid"]; it takes some of read-uncommitted',
  );
});

describe.each(['w', 'append'] as const)('large histories with %s', (write) => {
  it('of a serial database satisfy every model', () => {
    const events = simulateTransactions({ seed: 1, count: SOAK ? 20_000 : 2000, write, isolation: 'serial' });
    expect(checkTransactions(events, { consistencyModels: CONSISTENCY_MODELS })).toMatchObject({
      verdict: 'ok',
      notes: [],
    });
  });

  it('with snapshot isolation satisfy that, and have write skew', () => {
    const events = simulateTransactions({
      seed: 1,
      count: 10_000,
      write,
      isolation: 'snapshot',
    });
    expect(checkTransactions(events, { consistencyModels: ['strong-snapshot-isolation'] }).verdict).toBe(
      'ok',
    );
    expect(checkTransactions(events, { consistencyModels: ['serializable'] }).counts).toEqual({ G2: 1 });
  });

  it('need no edge for each pair when all reads miss all writes', () => {
    const pairs = Array.from({ length: 20_000 }, (_, i) => `x${write === 'w' ? '=' : '+'}${i + 1} | x?`);
    expect(check(pairs.join('|'), STRICT).counts).toEqual({ 'G-single-realtime': 1 });
  });
});

describe('the text of an anomaly shows the place in a long list', () => {
  const rest = Array.from({ length: 30 }, (_, index) => 103 + index);
  const appends = (key: string) => rest.map((element) => `${key}+${element}`).join(' ');
  const end = '…,127,128,129,130,131,132]';
  it.each([
    [
      'incompatible-order',
      `x+101 | x+102 | ${appends('x')} | x?[101,102,${rest}] | x?[102,101,${rest}]`,
      [`→ [101,102,103,${end}`, `→ [102,101,103,${end}`],
    ],
    ['garbage-element', `x+1 x+2 ${appends('x')} | x?[1,2,7,${rest}]`, [`→ […,2,7,103,${end}`]],
    ['duplicate-elements', `x+1 x+2 ${appends('x')} | x?[1,2,1,${rest}]`, [`→ [1,2,1,103,${end}`]],
    ['G1a', `x+1 fail | ${appends('x')} | x?[1,${rest}]`, [`→ [1,103,${end}`]],
    [
      'internal',
      `${appends('x')} | x?[${rest}] x+1 x?[${rest}]`,
      [`read [${end} from key "x", but its own earlier steps require […,128,129,130,131,132,1]`],
    ],
  ])('%s', (type, history, parts) => {
    const { text } = check(history, SI).problems.find((one) => one.type === type)!;
    for (const part of parts) expect(text).toContain(part);
  });
});
