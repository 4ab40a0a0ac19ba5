import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { UsageError } from '../../../src/core/util/usage.ts';
import { labCommand } from '../../../src/tools/cli/lab.ts';
import { EXPERIMENTS } from '../../../src/tools/lab/experiments/index.ts';
import { runLab, surprises } from '../../../src/tools/lab/lab.ts';
import { STRATEGIES } from '../../../src/tools/lab/strategies/index.ts';

const DIST = fileURLToPath(new URL('../../../dist', import.meta.url));
const QUICK = ['skew-loss', '--strategy', 'wall,dotted'];

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'lab-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

/** Runs the command and returns its stdout. Its stderr must be empty. */
async function run(...args: string[]): Promise<string> {
  let text = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((piece) => {
    text += String(piece);
    return true;
  });
  const complaints = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const code = await labCommand(args);
  expect(complaints).not.toHaveBeenCalled();
  expect(code).toBe(0);
  vi.restoreAllMocks();
  return text;
}

describe('actorum lab', () => {
  it('explains in plain language which write is lost, and how to see it', async () => {
    const text = await run(...QUICK);
    expect(text).toMatch(/^Two concurrent writes and clock skew \(skew-loss\)\n\nAlice writes the value w1/);
    expect(text).toMatch(/\n {2}Wall clock, last writer wins +Bob's later write is lost\n/);
    expect(text).toMatch(/\n {2}Dotted version vectors +both writes are kept side by side\n/);
    expect(text).toContain('belongs to the fastest clock, not to the latest write.');
    expect(text).toContain(`npx actorum lab ${QUICK.join(' ')} --out lab.html`);
    expect(text).not.toContain('Lamport');
  });

  it('prints for skew-loss the dropped write with its acknowledgement, and the concurrent siblings', async () => {
    const text = await run('skew-loss');
    expect(text).toMatch(
      /Wall clock.*Dotted version vectors.*the fastest clock.*other strategies:\n {2}Lamport/s,
    );
    expect(text).toMatch(
      /last writer wins .*\n +dropped write: w2 by bob at n\d, at \d+ ms .*\n +its acknowledgement: write_ok to bob/,
    );
    expect(text).toMatch(
      /one entry per client .*\n +concurrent: both siblings are returned: w1 \{alice:1\}, w2 \{bob:1\}\n/,
    );
  });

  it('prints for tombstone every suppressed write, and the delete as a concurrent version', async () => {
    const text = await run('tombstone', '--strategy', 'wall,lamport,client-vectors,dotted');
    expect(text).toContain("Bob's 2 later writes are lost");
    expect(text.match(/dropped write: \w+/g)).toEqual(['dropped write: w2', 'dropped write: w3']);
    expect(text.match(/its acknowledgement: write_ok to bob/g)).toHaveLength(2);
    expect(text).toContain('concurrent: the delete d1 {alice:2} and w3 {alice:1, bob:2}');
    expect(text).toMatch(
      /Dotted version vectors +the delete is a concurrent version.*\n +concurrent: the delete d1/,
    );
    expect(text).toMatch(/Lamport clock +the latest write is kept\n +every replica/);
  });

  it('prints for metadata the entries and bytes at each size of the cluster', async () => {
    const text = await run('metadata', '--strategy', 'server-vectors');
    const rows = (name: string) =>
      [...text.matchAll(new RegExp(`${name}((?: +\\d+){6})`, 'g'))].map((row) =>
        row[1]?.trim().split(/ +/).map(Number),
      );
    expect(rows('nodes')[0]).toEqual([3, 5, 10, 20, 35, 50]);
    const [all, few] = rows('entries');
    expect(all?.at(-1)).toBeGreaterThan(40);
    expect(few).toEqual([3, 3, 3, 3, 3, 3]);
    expect(rows('bytes')).toHaveLength(2);
  });

  it('lets commit-wait wait for twice --epsilon-ms, and lose the order beyond it', async () => {
    const args = ['commit-wait', 'skew-loss', '--strategy', 'commit-wait', '--epsilon-ms', '7'];
    const [within, beyond] = [await run(...args, '--skew-ms', '5'), await run(...args)];
    expect(within).toMatch(/ 0 of 300 writes out of order, 1[45] ms to wait/);
    expect(beyond).toMatch(/ [1-9]\d* of 300 writes out of order, 1[45] ms to wait/);
    expect(beyond).toContain("Bob's later write is lost");
  });

  it('prints the evidence of other experiments only with --details', async () => {
    expect(await run('causal-skew')).not.toContain('dropped write');
    expect(await run('causal-skew', '--details')).toContain('dropped write');
  });

  it('runs only the named experiments, and prints only JSON with --json', async () => {
    const data = JSON.parse(
      await run('tombstone', 'skew-loss', '--json', '--seed', '7', '--skew-ms', '90', '--nodes', '4'),
    );
    expect(data).toMatchObject({
      format: 'actorum-lab',
      version: 1,
      options: { seed: 7, skewMs: 90, nodes: 4 },
    });
    expect(data.experiments.map(({ name }: { name: string }) => name)).toEqual(['skew-loss', 'tombstone']);
    expect(data.experiments[0].stories[0].script.nodes).toEqual(['n1', 'n2', 'n3', 'n4']);
  });

  it('writes the same bytes for the same options, and others for another seed', async () => {
    const file = join(folder, 'not', 'there', 'yet.html');
    const write = async (seed: string) => {
      expect(await run(...QUICK, '--seed', seed, '--out', file)).toContain(`report: ${file}\n`);
      return readFileSync(file, 'utf8');
    };
    const first = await write('3');
    expect(await write('3')).toBe(first);
    expect(await write('4')).not.toBe(first);
  });

  it('lists every option, experiment and strategy in its help', async () => {
    const help = await run('--help');
    for (const { name } of [...EXPERIMENTS, ...STRATEGIES]) expect(help).toContain(`  ${name} `);
    for (const option of [
      'strategy',
      'skew-ms',
      'epsilon-ms',
      'nodes',
      'seed',
      'details',
      'json',
      'out',
      'figures',
      'help',
    ]) {
      expect(help).toContain(`--${option}`);
    }
  });

  it.each([
    [
      ['skew'],
      'there is no experiment "skew"',
      `the experiments are ${EXPERIMENTS.map(({ name }) => name).join(', ')}`,
    ],
    [['--strategy', 'wall,dots'], '--strategy is "dots"', /^it takes wall, .* or commit-wait$/],
    [['--nodes', '1'], '--nodes is "1"', 'it takes a whole number from 2 to 20'],
    [['--skew-ms', '-5'], /--skew-ms/, /./],
    [['--seed', 'x'], '--seed is "x"', 'it takes a whole number from 0 to 4294967295'],
    [['--colour'], 'there is no option --colour', 'try: npx actorum lab --help'],
  ])('explains a usage error: %s', async (args, message, hint) => {
    const error = await labCommand(args).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(UsageError);
    expect((error as UsageError).message).toMatch(message);
    expect((error as UsageError).hint).toMatch(hint);
  });

  it.each(['--out', '--figures'])('explains a path that cannot be written: %s', async (option) => {
    const file = join(folder, 'file');
    writeFileSync(file, '');
    vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    await expect(labCommand([...QUICK, option, join(file, 'x')])).rejects.toThrow(
      new RegExp(`^${option} is ".*", which cannot be written: `),
    );
  });

  it('fails with one line for each verdict that contradicts the theory', () => {
    const results = runLab({ strategies: STRATEGIES, skewMs: 500, nodes: 3, seed: 1 }, ['skew-loss']);
    const found = results.found.map(({ experiment, finding }) => ({
      experiment,
      finding: {
        ...finding,
        verdicts: finding.verdicts.map((verdict) => ({ ...verdict, expected: ['kept' as const] })),
      },
    }));
    expect(surprises(results)).toEqual([]);
    expect(surprises({ ...results, found })[0]).toBe('skew-loss: wall is "lost" (w2 lost), expected kept');
    expect(surprises({ ...results, found })).toHaveLength(STRATEGIES.length);
  });
});

describe('the bundle of the lab', () => {
  it('is a separate file beside the executable', () => {
    expect(readFileSync(join(DIST, 'actorum.js'), 'utf8')).not.toContain(EXPERIMENTS[0]?.title);
  });

  it('is loaded by the executable, which reports its usage errors', () => {
    const run = (...args: string[]) =>
      spawnSync(process.execPath, [join(DIST, 'actorum.js'), 'lab', ...args], { encoding: 'utf8' });
    expect(run(...QUICK)).toMatchObject({ status: 0, stderr: '' });
    expect(run('skew')).toMatchObject({ status: 2, stdout: '' });
  });
});
