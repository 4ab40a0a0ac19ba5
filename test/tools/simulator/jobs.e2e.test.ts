import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { UsageError } from '../../../src/core/util/usage.ts';
import { NO_SERVER } from '../../../src/tools/cli/server-tools.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { processPool } from '../../../src/tools/cli/worker-pool.ts';
import { replyTo, type SimulationTask, type WorkerReply } from '../../../src/tools/simulator/task.ts';
import { BUNDLE } from '../../end-to-end/node-process.ts';
import { SOAK, soakOnly } from '../../support/more.ts';

/** Runs in processes of the bundle: the output must not depend on their number. */

afterEach(() => vi.restoreAllMocks());

type OpenPool = typeof processPool;
const built: OpenPool = (jobs, actors) =>
  processPool(jobs, actors, new URL('./sim-worker.js', pathToFileURL(BUNDLE)));

async function run(args: readonly string[], openPool = built) {
  let printed = '';
  let warned = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    printed += String(text);
    return true;
  });
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    warned += String(text);
    return true;
  });
  const code = await simCommand(args, NO_SERVER, openPool);
  vi.restoreAllMocks();
  // Progress in a log depends on the speed of the machine.
  return { code, printed, warned: warned.replace(/^\d+ of \d+ seeds\n/gm, '') };
}

/** The nodes of these compare so seldom that they do not agree in time: seeds 27 and 28 pass, and 29 fails. */
const FAILING = [
  '--workload',
  'lww-kv',
  '--gossip-interval-ms',
  '60000',
  '--time-limit',
  '1',
  '--seed',
  '27',
];

const PASSING = ['--seed', '1', '--test-count', '2', '--time-limit', '1'];

/** In-process workers whose responses the test provides. */
function answering(answer: (task: SimulationTask) => WorkerReply): OpenPool {
  return () => ({ run: async (task) => answer(task), close: async () => {} });
}

/** Processes that run this code in place of the simulator. */
function running(code: string): OpenPool {
  const file = join(mkdtempSync(join(tmpdir(), 'sim-jobs-')), 'worker.mjs');
  writeFileSync(file, code);
  return (jobs) => processPool(jobs, '', pathToFileURL(file));
}

describe('actorum sim --jobs', () => {
  const SEEDS = SOAK ? 6 : 3;

  it.each([
    [['--workload', 'lin-kv', '--verbose', '--tail']],
    ...soakOnly(
      [['--workload', 'lin-kv', '--verbose', '--no-accelerate']],
      [['--workload', 'ryw-kv', '--verbose']],
      [['--workload', 'lww-kv', '--json', '--verbose']],
    ),
  ])('prints the same for any number of processes: %j', async (args) => {
    const all = [...args, '--seed', '3', '--test-count', `${SEEDS}`, '--time-limit', '1'];
    const alone = await run([...all, '--jobs', '1']);
    expect(alone.code).toBe(0);
    expect(alone.printed).toContain(
      args.includes('--json') ? `"seed":${SEEDS + 2}` : `runs (seeds 3 to ${SEEDS + 2})`,
    );
    expect(await run([...all, '--jobs', SOAK ? '3' : '2'])).toEqual(alone);
  });

  it.each([...soakOnly([['--verbose', '--tail']]), [['--json']]])(
    'reports the lowest failing seed, and no later one: %j',
    async (args) => {
      const all = [...FAILING, '--test-count', SOAK ? '6' : '4', '--no-shrink', ...args];
      const alone = await run([...all, '--jobs', '1']);
      expect(alone.code).toBe(1);
      expect(alone.printed).toContain(args.includes('--json') ? '"valid":false' : 'replay: npx actorum sim');
      expect(alone.printed).toContain(args.includes('--json') ? '"seed":29' : '--seed 29 ');
      expect(alone.printed).not.toMatch(/seed"?[: ]30/);
      expect(await run([...all, '--jobs', '2'], answering(replyTo))).toEqual(alone);
      if (SOAK) expect(await run([...all, '--jobs', '3'])).toEqual(alone);
    },
  );

  it.runIf(SOAK)('writes trace and report of the run that failed', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'sim-jobs-'));
    const [trace, page] = [join(folder, 'run.jsonl'), join(folder, 'run.html')];
    const { code, printed } = await run(
      [...FAILING, '--test-count', '6', '--jobs', '2', '--trace', trace, '--report', page],
      built,
    );
    expect(code).toBe(1);
    expect(printed).toMatch(
      new RegExp(
        `^report: ${page}\\n[^]*^replay: .*\\ninspect: .*\\nsmallest: .*\\nwatch: file:.*#.*seed=29.*\\n\\nFAILED: .*\\n$`,
        'm',
      ),
    );
    expect(readFileSync(page, 'utf8')).toContain('--seed 29 ');
    const alone = join(folder, 'alone.jsonl');
    await run([...FAILING, '--seed', '29', '--trace', alone]);
    const text = readFileSync(trace, 'utf8');
    expect(text.split('\n').length).toBeGreaterThan(50);
    expect(text).toBe(readFileSync(alone, 'utf8'));
  });

  it('reports before the first run that a trace cannot be written', async () => {
    const answer = vi.fn(replyTo);
    const refused = run(
      ['--test-count', '9', '--jobs', '2', '--trace', '/nowhere/at/all.jsonl'],
      answering(answer),
    );
    await expect(refused).rejects.toThrow(/--trace is "\/nowhere\/at\/all.jsonl", which cannot be written/);
    expect(answer).not.toHaveBeenCalled();
  });

  it.each([[[]], ...soakOnly([['--json']])])(
    'reports the seed at which a process died, and the command to replay it: %j',
    async (args) => {
      const dying = running(`
      import perform from '${new URL('./sim-worker.js', pathToFileURL(BUNDLE))}';
      export default (task) => task.options.seed === 12 ? process.kill(process.pid, 'SIGKILL') : perform(task);`);
      const page = join(mkdtempSync(join(tmpdir(), 'sim-jobs-')), 'run.html');
      const many = [
        '--seed',
        '10',
        '--test-count',
        '50',
        '--jobs',
        '2',
        '--time-limit',
        '1',
        '--report',
        page,
      ];
      const { code, printed, warned } = await run([...many, ...args], dying);
      expect(code).toBe(1);
      expect(warned).toContain('there is no trace and no report');
      if (args.length === 0) {
        expect(printed).toMatch(/^seed 12: /);
        expect(printed).toContain('FAILED: its process ended before the run was over; ');
        expect(printed).toMatch(/^replay: npx actorum sim .*--seed 12 /m);
        return;
      }
      const lines = printed.trimEnd().split('\n');
      expect(lines).toHaveLength(3);
      const told = JSON.parse(lines.at(-1)!);
      expect(told).toMatchObject({ valid: false, failure: expect.stringMatching(/its process ended/) });
      expect([told.options.seed, told.replay]).toEqual([12, expect.stringMatching(/--seed 12 /)]);
    },
  );

  it('reaches no verdict after an internal error, and names the seed', async () => {
    const task = { options: null, isStock: false, wanted: null } as unknown as SimulationTask;
    const reply = replyTo(task);
    expect(reply.outcome).toBe(null);
    expect(reply.error).toMatch(/^TypeError: .*\n {4}at /);
    const refused = run(
      [...PASSING, '--jobs', '2'],
      answering(() => reply),
    );
    await expect(refused).rejects.toThrow(/TypeError/);
    const error = await refused.catch((reason: Error) => reason);
    expect(error).toMatchObject({
      stack: expect.stringMatching(/^the simulator failed at seed 1: TypeError/),
    });
    expect(error).toMatchObject({ stack: expect.stringMatching(/^replay: npx actorum sim .*--seed 1 /m) });
  });

  it('prints the same partial output as a single process for a run without a verdict', async () => {
    const spoilt = (task: SimulationTask): WorkerReply =>
      replyTo({
        ...task,
        wanted: {
          verbose: true,
          tail: false,
          result: 'never',
          // This getter is read after the run has ended.
          get json(): boolean {
            throw new Error('a fault of ours');
          },
        },
      });
    const refused = run([...PASSING, '--jobs', '2', '--verbose'], answering(spoilt));
    const write = vi.mocked(process.stdout.write);
    await expect(refused).rejects.toThrow('a fault of ours');
    const printed = write.mock.calls.map(([text]) => String(text)).join('');
    const alone = await run([...PASSING, '--jobs', '1', '--verbose']);
    expect(printed.length).toBeGreaterThan(100);
    expect(alone.printed.startsWith(printed)).toBe(true);
  });

  it('fails with a warning if a seed gives a different run the second time', async () => {
    const file = join(mkdtempSync(join(tmpdir(), 'sim-jobs-')), 'run.jsonl');
    const args = [...PASSING, '--jobs', '2', '--trace', file];
    const honest = await run(args, answering(replyTo));
    expect([honest.code, honest.warned]).toEqual([0, '']);
    const moody = answering((task) => {
      const { outcome } = replyTo(task);
      return { outcome: { ...outcome!, traceHash: 'another' }, error: null };
    });
    const { code, warned } = await run(args, moody);
    expect(code).toBe(1);
    expect(warned).toContain('seed 2 gave a different run the second time');
  });

  it('does not hang when no process can be started', async () => {
    const refused = run(
      ['--test-count', '3', '--jobs', '2', '--time-limit', '1'],
      running('process.exit(3)'),
    );
    await expect(refused).rejects.toThrow(UsageError);
    await expect(refused).rejects.toThrow(/process ended before its first run/);
  });

  it('does not take an error of its own worker for the end of a process', async () => {
    const failed = run(
      ['--test-count', '3', '--jobs', '2', '--time-limit', '1'],
      running('export default () => { throw new TypeError("a bug of the worker"); }'),
    );
    await expect(failed).rejects.toThrow('a bug of the worker');
  });

  it('starts no process for one run, or for one job', async () => {
    const openPool = vi.fn(built);
    await run(['--seed', '1', '--time-limit', '1', '--jobs', '4'], openPool);
    await run(['--seed', '1', '--time-limit', '1', '--test-count', '3', '--jobs', '1'], openPool);
    expect(openPool).not.toHaveBeenCalled();
  });

  it.each([...soakOnly(2), 1])('shows its progress in a terminal, and erases it: --jobs %i', async (jobs) => {
    const before = process.stderr.isTTY;
    process.stderr.isTTY = true;
    let nowMs = 0;
    vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 1000));
    try {
      const { warned } = await run([...PASSING, '--jobs', `${jobs}`]);
      expect(warned.split('\r\u001b[K')).toEqual(['', '1 of 2 seeds', '2 of 2 seeds', '']);
    } finally {
      process.stderr.isTTY = before;
    }
  });
});
