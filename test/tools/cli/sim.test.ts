import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { UsageError } from '../../../src/core/util/usage.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { drawOptions, simulatedNodes, spareNodes } from '../../../src/tools/simulator/options.ts';
import { SOAK } from '../../support/more.ts';

afterEach(() => vi.restoreAllMocks());

async function run(...args: string[]): Promise<{ code: number; printed: string }> {
  let printed = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    printed += String(text);
    return true;
  });
  const code = await simCommand(args);
  vi.restoreAllMocks();
  return { code, printed };
}

describe('actorum sim', () => {
  it('prints what the seed chose, the hash of the trace, and the verdict last', async () => {
    const { code, printed } = await run('--seed', '7', '--time-limit', '2');
    expect(code).toBe(0);
    expect(printed).toMatch(/^seed 7: \S+, \d nodes?, .*, 2 virtual seconds, faults /);
    expect(printed).toMatch(/^ {2}trace .* hash [0-9a-f]{16}$/m);
    expect(printed).toMatch(/\nLINEARIZABLE: \d+ operations, .*\.\nOK: no violation in this run\.\n$/);
  });

  it('replays a run exactly with the command that it prints', async () => {
    const first = JSON.parse((await run('--seed', '9', '--time-limit', SOAK ? '2' : '1', '--json')).printed);
    const args = (first.replay as string)
      .split(' ')
      .slice(3)
      .filter((arg) => arg !== '--verbose');
    const again = JSON.parse((await run(...args, '--json')).printed);
    expect(again.traceHash).toBe(first.traceHash);
    expect(first.failure).toBeNull();
  });

  it.each(['', '--json', '--test-count 2 --jobs 1', '--test-count 2 --jobs 1 --json'])(
    'exits with 2 if it could judge no run: %s',
    async (options) => {
      const line = `--seed 1 -w ryw-kv --time-limit 0.1 --rate 0 ${options}`;
      const { code, printed } = await run(...line.trim().split(' '));
      expect(printed).toMatch(options.includes('--json') ? /^{"valid":"unknown"/ : /UNKNOWN: .*\n$/);
      expect(code).toBe(2);
    },
  );

  it('replays one crash between two operations of a disk', async () => {
    const args = [
      '--seed',
      '7',
      '--time-limit',
      '1',
      '--nodes',
      '3',
      '--nemesis',
      'none',
      '--crash-at',
      'n2:4:all:300',
      '--json',
    ];
    const first = JSON.parse((await run(...args)).printed);
    expect(first.options.crashAt).toEqual({ node: 'n2', commit: 4, kept: 'all', downMs: 300 });
    expect(first.stats.faults.kill).toBeGreaterThan(0);
    const again = (first.replay as string).split(' ').slice(3, -1);
    expect(JSON.parse((await run(...again, '--json')).printed).traceHash).toBe(first.traceHash);
  });

  it("uses Maelstrom's option names", async () => {
    const load = '-w lin-kv --seed 7 --time-limit 1 --rate 30 --key-count 2 --concurrency 2n --json'.split(
      ' ',
    );
    const first = JSON.parse((await run(...load, '--node-count', '4')).printed);
    expect(first.options).toMatchObject({ nodes: 4, seconds: 1, opsPerSecond: 30, keys: 2, concurrency: 8 });
    for (const old of ['--seconds', '--ops', '--keys', '--runs'])
      await expect(run(old, '2')).rejects.toThrow(`there is no option ${old}`);
  });

  // The count is the one that the seed draws. A replay command omits such a value, but must keep the names.
  it.each([
    ['--nodes', 'n1,n2,n3,n4'],
    ['--node-count', 'n0,n1,n2,n3'],
  ])('names the nodes and spares of %s as %s, in a replay, too', async (option, names) => {
    const line = `--seed 7 ${option} ${drawOptions(7).nodes} --time-limit 1 --nemesis membership@1 --json`;
    const first = JSON.parse((await run(...line.split(' '))).printed);
    const all = [...simulatedNodes(first.options), ...spareNodes(first.options)];
    expect(all.slice(0, 4).join()).toBe(names);
    expect(new Set(all).size).toBe(all.length);
    expect(first.failure).toBeNull();
    const again = (first.replay as string).split(' ').slice(3, -1);
    expect(JSON.parse((await run(...again, '--json')).printed)).toEqual(first);
  });

  it('uses the given options, and chooses the others at random', async () => {
    const { printed } = await run(
      '--seed',
      '7',
      '--nodes',
      '4',
      '--nemesis',
      'loss:0.5',
      '--time-limit',
      '1',
      '--json',
    );
    const { options } = JSON.parse(printed);
    expect(options.nodes).toBe(4);
    expect(options.nemesis).toEqual([{ fault: 'loss', parameter: 0.5, perSecond: null }]);
  });

  it('replays a run with sessions, and reports their outcome', async () => {
    const args = [
      '--workload',
      'ryw-kv',
      '--seed',
      '5',
      '--rate',
      '60',
      '--time-limit',
      SOAK ? '4' : '2',
      '--nodes',
      '3',
      '--nemesis',
      'none',
    ];
    const { code, printed } = await run(...args);
    expect(code).toBe(0);
    expect(printed).toMatch(/^SESSIONS KEPT: every guarantee that could be checked held in \d+ sessions/m);
    expect(printed).toMatch(/^ {2}indices +the indices in \d+ replies/m);
    const first = JSON.parse((await run(...args, '--json')).printed);
    expect(first).toMatchObject({ sessions: { verdict: 'ok' }, indices: { verdict: 'ok' } });
    const replay = (first.replay as string).split(' ').slice(3, -1);
    const again = JSON.parse((await run(...replay, '--json')).printed);
    expect(again.traceHash).toBe(first.traceHash);
  });

  it('runs many seeds, and prints their range', async () => {
    const { code, printed } = await run(
      '--seed',
      '100',
      '--test-count',
      '3',
      '--jobs',
      '1',
      '--time-limit',
      '1',
    );
    expect(code).toBe(0);
    expect(printed).toMatch(/^OK: no violation in 3 runs \(seeds 100 to 102\)/m);
  });

  it.each([
    [['--node-count', '0'], /--node-count is "0"/],
    [['--nodes', 'three'], /--nodes is "three"/],
    [['--node-count', '2.5'], /--node-count is "2.5"/],
    [['--nemesis', 'loss:1.5'], /--nemesis loss: is "1.5"/],
    [['--seed', '-1'], /--seed/],
    [['--min-delay-ms', '9', '--max-delay-ms', '3'], /above --max-delay-ms 3/],
    [['--workload', 'lww'], /--workload is "lww"/],
    [['--ryw-wait-ms', '900'], /--ryw-wait-ms is "900"/],
    [['--crash-at', 'n2:0:all'], /--crash-at is "n2:0:all"/],
    [
      ['--nodes', '3', '--nemesis', 'none', '--crash-at', 'n9:1:all'],
      /--crash-at names the node "n9", and this run has n1, n2, n3/,
    ],
    [['--checkpoint-entries', '0'], /--checkpoint-entries is "0"/],
    [['--jobs', '0'], /--jobs is "0"/],
    [['--jobs', '1.5'], /--jobs is "1.5"/],
    [['--jobs', 'all'], /--jobs is "all"/],
    [['--test-count', '2', '--jobs', '2', '--inspect'], /--test-count is "2", but --inspect/],
    [['--mode', 'lww'], /--mode has no effect without --workload/],
    [['--speed'], /--speed/],
    [['extra'], /extra/],
  ])('refuses %j', async (args, message) => {
    const refused = run(...args);
    await expect(refused).rejects.toThrow(UsageError);
    await expect(refused).rejects.toThrow(message);
  });

  it('writes an HTML report of the last run, and prints its path', async () => {
    const file = join(mkdtempSync(join(tmpdir(), 'sim-')), 'deep', 'page.html');
    const many = ['--seed', '100', '--test-count', '2', '--jobs', '1', '--time-limit', '1'];
    const one = await run(...many, '--report', file);
    expect(one.printed).toContain(`report: ${file}\n`);
    expect(readFileSync(file, 'utf8')).toContain('--seed 101 ');
    const store = ['--workload', 'lww-kv', '--seed', '5', '--time-limit', '1', '--json', '--report', file];
    const { printed } = await run(...store);
    expect(JSON.parse(printed).valid).toBe(true);
    expect(readFileSync(file, 'utf8')).toContain('lww-kv, simulated');
    await expect(run('--report', join(file, 'x.html'))).rejects.toThrow(/--report is .*cannot be written/);
  });

  it('shows the faults and the options of our own stores only in its full help', async () => {
    const { printed } = await run('--help');
    expect(printed.split('\n').length).toBeLessThan(55);
    expect(printed).toMatch(/^Usage: actorum sim \[file\]/);
    for (const option of [
      '--workload',
      '--seed',
      '--test-count',
      '--jobs',
      '--nemesis',
      '--report',
      '--json',
    ])
      expect(printed).toContain(option);
    const full = (await run('--help-all')).printed;
    for (const name of ['bit-flip', '--ryw-wait-ms', '--bug']) {
      expect(printed).not.toContain(name);
      expect(full).toContain(`\n  ${name} `);
    }
  });
});
