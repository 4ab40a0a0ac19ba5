import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { verifyCommand } from '../../../src/tools/cli/verify.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK } from '../../support/more.ts';
import { simulateTransactions } from '../histories/transactions/database.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-verify-'));
afterAll(() => rmSync(folder, { recursive: true }));

function verify(text: string, ...args: string[]) {
  writeFileSync(join(folder, 'h.edn'), text);
  return runCommand(verifyCommand, ['h.edn', ...args], folder);
}

/** One operation of Jepsen, from its invocation to its completion. */
function op(
  f: string,
  asked: string,
  answered = asked,
  { type = 'ok', process = 0, more = '' } = {},
): string {
  const event = (kind: string, value: string) =>
    `{:type :${kind}, :process ${process}, :f :${f}, :value ${value}${more}}\n`;
  return event('invoke', asked) + event(type, answered);
}

const FINAL = { more: ', :final? true' };
const STALE = op('txn', '[[:w :x 1]]') + op('txn', '[[:w :x 2]]') + op('txn', '[[:r :x nil]]', '[[:r :x 1]]');
const sends = [0, 1, 2].map((i) => op('send', `[[:send "k" ${i}]]`, `[[:send "k" [${i} ${i}]]]`)).join('');
const poll = (result: string) => op('poll', '[[:poll]]', `[[:poll ${result}]]`);
const rewind = op('assign', '["k"]', '["k"]', { more: ', :seek-to-beginning? true' });

describe("checks Jepsen's histories of", () => {
  it.each<[workload: string, about: string, history: string, valid: true | 'unknown' | string]>([
    [
      'txn-list-append',
      'a missed append',
      op('txn', '[[:append 1 1]]') + op('txn', '[[:r 1 nil]]', undefined, { process: 1 }),
      'G-single-realtime',
    ],
    ['txn-rw-register', 'a stale read', STALE, 'G-single-realtime'],
    ['txn-read-committed', 'a stale read', STALE, true],
    ['txn-rw-register', 'an empty file', '', 'unknown'],
    [
      'lin-kv',
      'one register',
      op('cas', '[1 2]', '[1 2]', { type: 'fail' }) + op('write', '1') + op('read', 'nil', '2'),
      'not-linearizable',
    ],
    [
      'lin-kv',
      'independent keys',
      op('write', '[0 1]') + op('write', '[1 2]') + op('cas', '[0 [1 3]]') + op('read', '[0 nil]', '[0 3]'),
      true,
    ],
    [
      'lin-kv',
      'a failure that is no observation',
      op('write', '1') + op('cas', '[1 2]', '[1 2]', { type: 'fail', more: ' :error :precondition-failed' }),
      true,
    ],
    ['echo', 'whole replies', op('echo', '"a"', '{:type "echo_ok", :echo "a"}'), true],
    [
      'unique-ids',
      'ids beyond 2^53',
      op('generate', 'nil', '9007199254740992') + op('generate', 'nil', '9007199254740993'),
      true,
    ],
    [
      'g-set',
      'a stale read before the last',
      op('add', '1') + op('read', 'nil', '[]') + op('read', 'nil', '#{1}'),
      true,
    ],
    [
      'g-set',
      'a loss in the last read',
      op('add', '1') + op('add', '2') + op('read', 'nil', '[1]'),
      'lost-element',
    ],
    [
      'broadcast',
      'marked final reads',
      op('broadcast', '1') + op('read', 'nil', '[]', FINAL) + op('read', 'nil', '[1]', FINAL),
      'lost-message',
    ],
    ['pn-counter', 'a wrong sum', op('add', '2') + op('read', 'nil', '1', FINAL), 'wrong-count'],
    ['pn-counter', 'no read after the last add', op('read', 'nil', '0') + op('add', '2'), 'unknown'],
    [
      'kafka',
      'a skip between polls',
      sends + poll('{"k" [[0 0]]}') + poll('{"k" [[2 2]]}') + rewind + poll('{"k" [[0 0] [1 1]]}'),
      'poll-skip',
    ],
    ['kafka', 'a message that the final poll lacks', sends + rewind + poll('{"k" [[0 0] [1 1]]}'), 'unseen'],
    ['kafka', 'final polls without results', sends + poll('{"k" [[0 0]]}') + rewind + poll(''), true],
  ])('%s: %s', async (workload, _, history, expected) => {
    const { status, stdout, stderr } = await verify(history, '-w', workload, '--json');
    const valid = expected === true || expected === 'unknown' ? expected : false;
    expect([status, stderr]).toEqual([valid === 'unknown' ? 2 : valid ? 0 : 1, '']);
    expect(JSON.parse(stdout)).toMatchObject({
      valid,
      workload,
      anomalies: valid === false ? [{ type: expected }] : [],
    });
  });
});

describe('says who has not answered a final read of', () => {
  const FAILED = { process: 1, type: 'info' };
  const finalReads = (value: string) =>
    op('read', 'nil', value, FINAL) + op('read', 'nil', 'nil', { ...FINAL, ...FAILED });
  const rewindOther = op('assign', '["k"]', '["k"]', { process: 1, more: ', :seek-to-beginning? true' });
  const finalPolls =
    rewind + poll('{"k" [[0 0] [1 1] [2 2]]}') + rewindOther + op('poll', '[[:poll]]', '[[:poll]]', FAILED);

  it.each([
    ['g-counter', op('add', '5') + finalReads('5')],
    ['pn-counter', op('add', '5') + op('add', '1', '1', { process: 2, type: 'info' }) + finalReads('6')],
    ['g-set', op('add', '5') + finalReads('[5]')],
    ['broadcast', op('broadcast', '5') + finalReads('[5]')],
    ['kafka', sends + finalPolls],
  ])('%s', async (workload, history) => {
    const { stdout } = await verify(history, '-w', workload);
    expect(stdout).toMatch(/^VALID: .*; 1 of 2 clients got no answer to the final (read|poll)\.$/m);
    expect(stdout).not.toContain('every node');
  });

  it('a history that names its nodes, in which a retry counts', async () => {
    const call = (node: string, f: string, type: string, value: unknown) =>
      ['invoke', type].map((one) => ({ process: 0, type: one, f, node, key: 0, value, ts: 1 }));
    const history = [
      ...call('n1', 'write', 'ok', 5),
      ...['n1', 'n2', 'n3'].flatMap((node) => call(node, 'final_read', 'fail', null)),
      ...['n1', 'n2'].flatMap((node) => call(node, 'final_read', 'ok', [5])),
    ].map((event, index) => JSON.stringify({ index, timeMs: index, ...event }));
    const { stdout } = await verify(history.join('\n'), '-w', 'lww-kv');
    expect(stdout).toContain('acknowledged writes; 1 of 3 nodes did not answer the final read.');
  });
});

it("ends a kill at Jepsen's start and a pause at its resume, also while a partition lasts", async () => {
  const nemesis = (f: string, ms: number, result = ':ok') =>
    [':all', result]
      .map((value) => `{:type :info, :process :nemesis, :f :${f}, :value ${value}, :time ${ms}000000}\n`)
      .join('');
  const history = [
    STALE,
    nemesis('kill', 10, '{"n1" :killed}'),
    nemesis('kill', 15, '{"n2" :killed}'),
    nemesis('start-partition', 20),
    nemesis('pause', 30),
    nemesis('stop-partition', 40),
    nemesis('start', 50),
    nemesis('resume', 60),
    nemesis('start', 70),
  ];
  await verify(history.join(''), '-w', 'txn-rw-register', '--out', 'faults.html');
  const rows = readFileSync(join(folder, 'faults.html'), 'utf8').matchAll(
    /<tr data-from="(\d+)" data-to="(\d+)"/g,
  );
  expect([...rows].map(([, from, to]) => `${from}-${to}`)).toEqual(['10-50', '15-50', '20-40', '30-60']);
  expect(readFileSync(join(folder, 'faults.html'), 'utf8')).toContain('>n1: killed<');
});

it('counts the operations of the load, and refuses a malformed record of its period', async () => {
  const write = (timeMs: number) =>
    ['invoke', 'ok'].map((type) => ({ timeMs, process: 0, type, f: 'write', key: 0, value: timeMs }));
  const historyOf = (load: object) =>
    [
      ...write(1),
      ...write(2),
      ...write(3),
      { timeMs: 3, process: 'nemesis', type: 'info', f: 'checker', value: { load, faults: [] } },
    ]
      .map((event, index) => JSON.stringify({ index, ...event }))
      .join('\n');
  expect((await verify(historyOf({ fromMs: 0, toMs: 2 }), '-w', 'lin-kv')).stdout).toContain(
    '2 operations, 2 ok; 1 more after the load\n',
  );
  expect(await verify(historyOf({ fromMs: 0 }), '-w', 'lin-kv')).toMatchObject({
    status: 2,
    stderr: expect.stringMatching(/line 7: .*"load" and "faults" must be/),
  });
});

it('recognises a history of lin-kv, and mentions no final reads if it has none', async () => {
  const { status, stdout } = await verify(
    op('write', '[0 1]') + op('cas', '[0 [1 3]]') + op('read', '[0 nil]', '[0 3]'),
  );
  expect(status).toBe(0);
  expect(stdout).toContain('LINEARIZABLE: 3 operations, not counting failed operations');
  expect((await verify(op('write', '[0 1]') + op('read', '[0 nil]', '[0 2]'))).stdout).toContain(
    'NOT LINEARIZABLE',
  );
});

it('takes consistency models, and writes a report with the cycle and the faults', async () => {
  const nemesis = (f: string) => `{:type :info, :process :nemesis, :f :${f}, :value "<n1>"}\n`.repeat(2);
  const history = nemesis('start-partition') + STALE + nemesis('stop-partition');
  expect(
    (await verify(history, '-w', 'txn-rw-register', '--consistency-models', 'serializable')).status,
  ).toBe(0);
  const { status, stdout } = await verify(history, '-w', 'txn-rw-register', '--out', 'new/report.html');
  expect(status).toBe(1);
  expect(stdout).toMatch(
    /^h.edn: 3 operations, 3 ok\nreport: new\/report.html\n[\s\S]*─rw→[\s\S]*\nNOT VALID: .*\n$/,
  );
  const page = readFileSync(join(folder, 'new/report.html'), 'utf8');
  expect(page).toContain('<h1>No order fits these 2 transactions');
  expect(page.match(/<tr data-from="0" data-to="8"/g)).toHaveLength(1);
  expect(page).not.toMatch(/<n1>|seed 0|<dt>messages|data-panel="messages"/);
});

it.each([
  [`${STALE}{:type :ok, :value [}`, ['-w', 'txn-rw-register'], 'h.edn line 7: has a "}"'],
  [
    `${STALE}\n{:type :ok, :process 4, :value []}`,
    ['-w', 'txn-rw-register'],
    'h.edn line 8: event 6 (process 4, ok txn): field "process"',
  ],
  [
    STALE + op('txn', '[[:w :x 1]]'),
    ['-w', 'txn-rw-register'],
    'h.edn line 7: event 6 (process 0, invoke txn): field "value" writes 1',
  ],
  [STALE, ['-w', 'g-set'], 'h.edn line 1: field "f" is "txn"; -w g-set has add'],
  [STALE, ['-w', 'rw-register'], 'write -w txn-rw-register'],
  [op('add', '1'), [], '-w is missing'],
  [op('transfer', '{:amount 1}'), [], 'whose operations are transfer; verify has checkers for echo, '],
  [op('transfer', '{:amount 1}'), ['-w', 'bank'], '"bank", which has no checker; verify has checkers for'],
  ['0\t:invoke\t:read\tnil\n0\t:ok\t:read\t3\n', ['-w', 'lin-kv'], 'text form (history.txt, or a log)'],
  ['INFO  jepsen.core - Running\nINFO  jepsen.util - 3\t:invoke\t:read\tnil\n', [], 'Use the history.edn'],
  ['time,op\n1,read\n', [], 'A history is EDN, JSON or JSON lines'],
  [STALE, ['--initial-value', 'nil'], '--initial-value is "nil"; it takes JSON'],
  [
    STALE,
    ['--initial-value', '2'],
    'line 3: event 2 (process 0, invoke txn): field "value" writes 2, the initial',
  ],
  [op('add', '1'), ['-w', 'g-set', '--initial-value', '0'], 'does not work with -w g-set'],
  ['\n{:type :ok]', [], 'h.edn line 2: has a "]"'],
  [STALE, ['-w', 'txn-rw-register', '--out', 'h.edn/report.html'], '--out is "h.edn/report.html"'],
  [STALE, ['-w', 'txn-rw-register', '--out', './h.edn'], 'which is the history'],
])('exits with 2 for malformed input and wrong usage (%#)', async (history, args, message) => {
  const { status, stdout, stderr } = await verify(history, ...args, '--json');
  expect([status, stdout]).toEqual([2, '']);
  expect(stderr).toContain(message);
});

it.each([
  ['txn-list-append', op('txn', '[[:r 1 nil]]') + op('txn', '[[:append 1 1]]') + op('txn', '[[:r 1 nil]]')],
  ['txn-rw-register', STALE],
  ['kafka', sends + rewind + poll('{"k" [[0 0] [1 1]]}')],
])('recognizes %s without -w', async (workload, history) => {
  expect(JSON.parse((await verify(history, '--json')).stdout)).toMatchObject({ valid: false, workload });
});

describe.each([
  ['lin-kv', (value: string) => op('read', 'nil', value), op('write', '1')],
  ['lin-kv', (value: string) => op('cas', `[${value} ${value}]`), op('write', '1')],
  [
    'txn-rw-register',
    (value: string) => op('txn', '[[:r :x nil]]', `[[:r :x ${value}]]`),
    op('txn', '[[:w :x 1]]'),
  ],
])('registers of %s that start with a value (%#)', (workload, read, write) => {
  it.each([
    ['the initial value', read('7') + write + read('1'), 0],
    ['another first value', read('0') + write, 1],
    ['an empty register', read('nil') + write, 1],
    ['the initial value after a write', read('7') + write + read('7'), 1],
  ])('are checked with --initial-value: %s', async (_, history, expected) => {
    const args = ['-w', workload, '--initial-value', '7', '--out', 'initial.html'];
    expect(await verify(history, ...args)).toMatchObject({ status: expected, stderr: '' });
  });

  it('get a hint to use --initial-value, unless the unwritten value is read after a write', async () => {
    const early = await verify(read('7') + write, '-w', workload);
    expect(early.status).toBe(1);
    expect(early.stdout).toContain(`verify h.edn -w ${workload} --initial-value 7\n`);
    const late = await verify(write + read('7'), '-w', workload);
    expect([late.status, late.stdout.includes('--initial-value')]).toEqual([1, false]);
  });
});

it('never writes the report over the history, also through a link', async () => {
  symlinkSync(folder, join(folder, 'link'));
  expect((await verify(STALE, '-w', 'txn-rw-register', '--out', 'link/h.edn')).status).toBe(2);
  expect(readFileSync(join(folder, 'h.edn'), 'utf8')).toBe(STALE);
});

it.runIf(SOAK)(
  'shows progress on a large file, and states which part the report shows',
  async () => {
    const events = simulateTransactions({ seed: 1, count: 61_000, write: 'w', isolation: 'serial' });
    const text = events.map((event) => JSON.stringify(event)).join('\n');
    const { status, stdout, stderr } = await verify(
      text,
      '-w',
      'txn-rw-register',
      '--json',
      '--out',
      'large.html',
    );
    expect([status, JSON.parse(stdout).operations.all.total]).toEqual([0, 61_000]);
    expect(stderr).toMatch(/^read 4 MiB \(\d+ %\)\n[\s\S]*checking 61,000 operations\n$/);
    expect(readFileSync(join(folder, 'large.html'), 'utf8')).toContain(
      'The verdict covers all 61,000 operations',
    );
  },
  60_000,
);
