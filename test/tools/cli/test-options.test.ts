import { describe, expect, test, vi } from 'vitest';
import { loadProtocol } from '../../../src/core/maelstrom/protocol/load.ts';
import { UsageError } from '../../../src/core/util/usage.ts';
import {
  PROCESS_FAULTS,
  readArguments,
  readOptions,
  type TestOptions,
} from '../../../src/tools/cli/test-options.ts';

function read(...args: string[]): TestOptions {
  const given = readArguments(args);
  if (given === null) throw new Error('no options were read');
  return readOptions(given, () => 1);
}
const runOf = (...args: string[]) => read(...args).runs[0];

test.each([
  ['queue', 1],
  ['primary-backup', 5],
  ['g-set', 5],
])('the default cluster of %s has the size %i', async (name, size) => {
  const file = `examples/protocols/${name}.ts`;
  const { runs } = readOptions(readArguments([file])!, () => 1, await loadProtocol(file));
  expect(runs[0]!.nodes).toHaveLength(size);
});

describe('options of Maelstrom', () => {
  test('have the same defaults as in Maelstrom', () => {
    expect(runOf()).toMatchObject({
      nodes: ['n1', 'n2', 'n3', 'n4', 'n5'],
      concurrency: 5,
      rate: 5,
      timeMs: 60_000,
      latency: { kind: 'constant', meanMs: 0 },
      nemesis: [],
      nemesisIntervalMs: 10_000,
    });
  });

  // Together these lines have every option and every word in the tutorial of Maelstrom (doc/, commit cb7f072).
  test.each([
    '-w echo --nodes n1 --time-limit 10 --log-stderr',
    '-w broadcast --rate 100 --node-count 25 --topology grid --latency 100 --latency-dist exponential',
    ...['line', 'total', 'tree4'].map((name) => `-w broadcast --topology ${name} --nemesis partition`),
    ...['g-set', 'g-counter', 'pn-counter'].map((name) => `-w ${name} --rate 10`),
    '-w txn-list-append --node-count 2 --consistency-models serializable',
    '-w lin-kv --concurrency 2n --rate 0 --log-stderr',
    '-w lin-kv --concurrency 10n --nemesis partition --nemesis-interval 3 --test-count 5',
  ])('all have an effect in %s', (line) => {
    expect(read(...line.split(' '), '--bin', process.execPath).ignored).toEqual([]);
  });

  test('have the same meaning as in Maelstrom', () => {
    expect(runOf('--node-count', '3')?.nodes).toEqual(['n0', 'n1', 'n2']);
    expect(runOf('--nodes', '2')?.nodes).toEqual(['n1', 'n2']);
    expect(runOf('--nodes', 'a,b')?.nodes).toEqual(['a', 'b']);
    expect(runOf('--node-count', '3', '--concurrency', '4n')?.concurrency).toBe(12);
    expect(runOf('--nodes', 'a,b', '--node-count', '1')?.nodes).toEqual(['n0']);
    expect(runOf('-n', 'c', '--nodes', 'a, b', '--node', 'd')?.nodes).toEqual(['a', 'b', 'c', 'd']);
    expect(runOf('--bin', process.execPath, 'x', '--rate', '1', '--', '-y')?.program.args).toEqual([
      'x',
      '-y',
    ]);
    expect(runOf('--concurrency', '7')?.concurrency).toBe(7);
    expect(runOf('-w', 'ryw-kv')?.workload.name).toBe('ryw-kv');
    expect(read('--availability', 'total').availability).toBe(1);
    expect(read('--max-txn-length', '4', '--no-ssh').ignored).toEqual(['--max-txn-length', '--no-ssh']);
  });
});

test('--availability total chooses our transactions on gossip, and keeps the checker', () => {
  const served = (...args: string[]) => runOf('-w', ...args)?.program.args.at(-1);
  expect(served('txn-rw-register', '--availability', 'total')).toBe('txn-read-committed');
  expect(served('txn-rw-register', '--availability', '0.5')).toBe('txn-rw-register');
  expect(served('txn-list-append', '--availability', 'total')).toBe('txn-list-append');
  expect(runOf('-w', 'txn-rw-register', '--availability', 'total')?.workload.name).toBe('txn-rw-register');
});

test('--availability total names the models that our transactions on gossip do not provide', () => {
  const beyond = (...args: string[]) =>
    read('-w', 'txn-rw-register', '--availability', 'total', ...args).modelsOutOfReach;
  expect(beyond()).toEqual(['strict-serializable']);
  expect(beyond('--consistency-models', 'read-uncommitted,read-committed,serializable')).toEqual([
    'serializable',
  ]);
  expect(beyond('--bin', process.execPath)).toEqual([]);
});

test.each([
  [['--nodes', '0'], '--nodes is "0"'],
  [['--nodes', 'n1,n1'], '--nodes is "n1,n1"'],
  [['--nodes', 'c1,n1'], '--nodes is "c1,n1"'],
  [['--node-count', '0'], '--node-count is "0"'],
  [['--nodes', 'a,b', '-n', 'a'], 'the nodes are "a,b,a"'],
  [['--nodes-file', '/does/not/exist'], '--nodes-file is "/does/not/exist", which cannot be read: ENOENT'],
  [['--test-count', '0'], '--test-count is "0"'],
  [['--test-count', '2', '--inspect'], 'show one run'],
  [['p.ts', 'stray'], 'unexpected argument "stray"'],
  [['--bin', process.execPath, '\u2013-nemesis', 'partition'], 'has an en dash (U+2013)'],
  [['-\u2013nemesis', 'partition'], 'has an en dash'],
  [['\u2014rate', '5'], 'has an em dash'],
  [['--time\u2011limit', '5'], 'has a non-breaking hyphen'],
  [['--nemesis', 'kill,none'], '--nemesis has "none" beside other faults'],
  [['--concurrency', 'n'], '--concurrency is "n"'],
  [['-w', 'lww'], '--workload is "lww"'],
  [['--mode', 'vv'], 'only lww-kv has modes'],
  [['-w', 'lww-kv', '--mode', 'neither'], '--mode is "neither"'],
  [['-w', 'lww-kv', '--inspect'], '--trace, --inspect and --inspect-url show one run'],
  [['--clock-offset-ms', '500'], '--clock-offset-ms is "500"'],
  [['--clock-offset-ms', 'n9=1'], '--clock-offset-ms is "n9=1"'],
  [['--clock-offset-ms', 'n1='], '--clock-offset-ms is "n1="'],
  [['--node-count', '2', '--nemesis', 'membership'], 'there are 2 nodes'],
  [['-w', 'broadcast', '--topology', 'ring'], '--topology is "ring"'],
  [['-w', 'txn-rw-register', '--consistency-models', 'serializable,acid'], '"acid"'],
  [['-w', 'txn-list-append', '--max-txn-length', '0'], '--max-txn-length is "0"'],
  [['--nodes', 'n1,seq-kv'], '--nodes is'],
  [['--nemesis', 'quake'], '--nemesis contains "quake"'],
  [['-w', 'lww-kv', '--nemesis', 'membership'], '--nemesis contains "membership"'],
  [['--bin', '/does/not/exist'], 'which does not exist'],
  [['--durable-args', 'x'], '--durable-args is "x"'],
  [['--nonsense'], '--nonsense'],
])('%j is refused', (args, message) => {
  expect(() => read(...args)).toThrow(UsageError);
  expect(() => read(...args)).toThrow(message);
});

describe('node options that faults require', () => {
  const theirs = ['--bin', process.execPath];

  test('built-in nodes get a data directory and allow fault injection', () => {
    expect(runOf('--nemesis', 'partition,pause,loss')?.durableArgs).toBeNull();
    expect(runOf('--nemesis', 'kill-all')?.durableArgs).toEqual(['--data-dir', '{dir}']);
    expect(runOf('--data-dir', '/x')?.durableArgs).toEqual(['--data-dir', '{dir}']);
    expect(runOf('--nemesis', 'clock-skew')?.program.args).toContain('--allow-faults');
    expect(runOf('--nemesis', 'membership')?.spares).toEqual(['n6', 'n7']);
  });

  test('other nodes are killed without further options, and get a directory only on request', () => {
    expect(runOf(...theirs, '--nemesis', 'kill')?.durableArgs).toBeNull();
    expect(() => read(...theirs, '--data-dir', '/x')).toThrow(
      '--data-dir is "/x", but without --durable-args',
    );
    const durable = runOf(...theirs, '--nemesis', 'kill', '--durable-args', '--db  {dir}/db');
    expect(durable?.durableArgs).toEqual(['--db', '{dir}/db']);
    expect(() => read(...theirs, '--nemesis', 'slow-disk')).toThrow("works only with Actorum's own nodes");
  });
});

test('the full help names every fault, and the brief one fits on two screens', () => {
  const [full = '', brief = ''] = ['--help-all', '--help'].map((flag) => {
    const written = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    readArguments([flag]);
    const text = written.mock.calls.map(([piece]) => String(piece)).join('');
    written.mockRestore();
    return text;
  });
  for (const { name } of PROCESS_FAULTS) expect(full).toMatch(new RegExp(`^ {2}${name}(:| )`, 'm'));
  const [withoutFaults = ''] = full.split('\nFaults:');
  for (const name of withoutFaults.match(/(?<=^ {2})[\w-]{3,}/gm) ?? []) expect(brief).toContain(name);
  expect(brief).not.toContain('Faults:');
  const lines = brief.split('\n');
  expect(lines.filter((line) => line.length > 130)).toEqual([]);
  expect(lines.length).toBeLessThan(55);
});
