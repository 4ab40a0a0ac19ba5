import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { count, formatCpuTimes } from '../support/closing-line.ts';
import { readCpuSeconds } from '../support/cpu-time.ts';

const CI = fileURLToPath(new URL('../../.ci/run', import.meta.url));

describe('.ci/run', () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'ci-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function standIn(name: string, commands: string): void {
    writeFileSync(join(folder, name), `#!/bin/bash\n${commands}\n`, { mode: 0o755 });
  }

  /** Runs it with a fake npm, which executes `commands`, and a fake apt-get, so that nothing is installed. */
  function run(commands: string, more: NodeJS.ProcessEnv = {}) {
    standIn('npm', commands);
    standIn('apt-get', `echo "$@" >> ${join(folder, 'installed')}; exit $APT_STATUS`);
    const env = { ...process.env, APT_STATUS: '0', PATH: `${folder}:${process.env.PATH}`, ...more };
    const { status, stdout } = spawnSync(CI, { env, encoding: 'utf8' });
    return [stdout.trimEnd().split('\n').at(-1), status];
  }

  /** A PATH with only the tools that the script needs, and no browser. */
  function bareMachine(): NodeJS.ProcessEnv {
    for (const tool of ['bash', 'env', 'dirname', 'mktemp', 'rm', 'tee', 'grep', 'tail']) {
      const [file] = spawnSync('which', [tool], { encoding: 'utf8' }).stdout.split('\n');
      symlinkSync(file as string, join(folder, tool));
    }
    return { PATH: folder, CHROMIUM: '' };
  }

  const installed = () =>
    readFileSync(join(folder, 'installed'), { encoding: 'utf8', flag: 'a+' }).trim().split('\n');
  const WELL = '[ "$1" = run ] || echo "12 passed, 0 failed"';

  const INSTALLS = [
    'update',
    'install -y --no-install-recommends chromium-headless-shell',
    'install -y --no-install-recommends openssl',
    'install -y --no-install-recommends python3',
    'install -y --no-install-recommends prometheus',
    'install -y --no-install-recommends ruby',
  ];

  it('installs what the tests need and the machine lacks', () => {
    expect(run(WELL, bareMachine())).toEqual(['12 passed, 0 failed', 0]);
    expect(installed()).toEqual(INSTALLS);
  });

  it('continues if nothing can be installed', () => {
    expect(run(WELL, { ...bareMachine(), APT_STATUS: '100' })).toEqual(['12 passed, 0 failed', 0]);
    expect(installed()).toEqual(INSTALLS);
  });

  it('installs nothing if all is there, and CHROMIUM names a browser', () => {
    for (const program of ['initdb', 'pgbouncer', 'openssl', 'python3', 'promtool', 'ruby'])
      standIn(program, '');
    expect(run(WELL, { ...bareMachine(), CHROMIUM: '/somewhere/chrome' })).toEqual([
      '12 passed, 0 failed',
      0,
    ]);
    expect(installed()).toEqual(['']);
  });

  it.each([
    ['all tests pass', WELL, '12 passed, 0 failed', 0],
    [
      'npm prints more lines after the tests',
      '[ "$1" = run ] || { echo "12 passed, 3 failed"; echo "npm error"; exit 1; }',
      '12 passed, 3 failed',
      1,
    ],
    [
      'the packages cannot be installed',
      '[ "$1" = cit ] && exit 4; echo "12 passed, 0 failed"',
      '0 passed, 1 failed',
      4,
    ],
    [
      'lint fails after the tests',
      '[ "$2" = lint ] && exit 3; echo "12 passed, 0 failed"',
      '12 passed, 1 failed',
      3,
    ],
    [
      'the type check fails after the tests',
      '[ "$2" = typecheck ] && exit 5; echo "12 passed, 0 failed"',
      '12 passed, 1 failed',
      5,
    ],
    ['no test has run', 'exit 0', '0 passed, 1 failed', 1],
    [
      'tests fail but npm exits with 0',
      '[ "$1" = run ] || echo "12 passed, 2 failed"',
      '12 passed, 2 failed',
      1,
    ],
  ])(
    'ends with the numbers of passed and failed tests, and with the right exit code, when %s',
    (_, commands, line, status) => {
      expect(run(commands)).toEqual([line, status]);
    },
  );
});

describe('the last line of the tests', () => {
  type Counted = Parameters<typeof count>[0][number];

  /**
   * A test file with tests in these states, and with this number of own errors and of errors in its suites.
   */
  function file(states: readonly string[], own = 0, ofSuites = 0): Counted {
    const tests = states.map((state) => ({ result: () => ({ state }) }));
    const suites = [{ errors: () => Array(ofSuites).fill({}) }];
    const children = { allTests: () => tests, allSuites: () => suites };
    return { errors: () => Array(own).fill({}), children } as unknown as Counted;
  }

  it('counts passed and failed tests, without skipped ones', () => {
    expect(count([file(['passed', 'failed', 'skipped']), file(['passed'])], 0)).toEqual({
      passed: 2,
      failed: 1,
    });
  });

  it('counts errors outside of tests as failures', () => {
    expect(count([file(['passed'], 1, 2)], 3)).toEqual({ passed: 1, failed: 6 });
  });
});

describe('the CPU times', () => {
  it('are listed from the most expensive file, with their sum', () => {
    const modules = Object.entries({ cheap: 0.25, broken: undefined, costly: 12 }).map(
      ([path, cpuSeconds]) => ({
        relativeModuleId: path,
        meta: () => (cpuSeconds === undefined ? {} : { cpuSeconds }),
      }),
    );
    const [, ...rows] = formatCpuTimes(modules).trimEnd().split('\n');
    expect(rows).toEqual(['   12.0  costly', '    0.3  cheap', '    0.0  broken', '   12.3  all files']);
  });

  it.runIf(process.platform === 'linux')(
    'include a child process, while it runs and after its end',
    async () => {
      const before = readCpuSeconds();
      // Each call of cpuUsage takes system time, so the inner loop makes the calls rare.
      const work = 'while (process.cpuUsage().user < 300_000) for (let i = 0; i < 1e6; i += 1);';
      const script = `${work} console.log(); process.stdin.resume()`;
      const child = spawn(process.execPath, ['-e', script]);
      await once(child.stdout, 'data');
      const whileRunning = readCpuSeconds();
      child.stdin.end();
      await once(child, 'exit');
      expect(whileRunning - before).toBeGreaterThan(0.25);
      expect(readCpuSeconds() - before).toBeGreaterThan(0.25);
    },
  );
});
