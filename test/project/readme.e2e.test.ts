import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { SOAK, soakOnly } from '../support/more.ts';
import { freePorts } from '../support/ports.ts';
import { isInstalled } from '../support/programs.ts';

/** Runs the commands of the README in their order, in a copy of the repository. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');
const TEST_COMMAND = 'npm cit';
const COPIED = [
  'package.json',
  'tsconfig.json',
  'examples',
  // Only Vitest needs these.
  ...soakOnly('package-lock.json', 'vitest.config.ts', 'docs', 'machines', 'scripts', 'src', 'test'),
  'dist',
];

const listBlocks = (language: string) =>
  [...README.matchAll(/^```(\w+)\n(.*?)\n```$/gms)]
    .filter(([, name]) => name === language)
    .map(([, , block = '']) => block);

/** The rows of the table of requirements. */
const REQUIREMENTS = Array.from(
  README.matchAll(/^\| (.+) \| `(npx .+)` \| `(.+)` \|$/gm),
  ([, requirement = '', command = '', test = '']) => ({ requirement, command, test }),
);

const COMMANDS = [
  ...REQUIREMENTS.map(({ command }) => command),
  ...listBlocks('sh')
    .flatMap((block) => (block.includes('<<') ? block : block.split('\n')))
    .filter((line) => !line.startsWith('#')),
];

/** What a command must print, by a part of the command. The others only have to succeed. */
const VERDICTS = {
  'npm start': 'LINEARIZABLE',
  'actorum node': listBlocks('text').find((block) => block.includes('init_ok'))!,
  '-w lin-kv': 'LINEARIZABLE',
  '-w ryw-kv': 'SESSIONS KEPT',
  '--mode lww': 'WRITES LOST',
  '--mode vv': 'NOTHING LOST',
  'lab skew-loss': "Bob's later write is lost",
  '-w broadcast': 'OK: ',
  'charts raft': 'createMachine',
  'vitest run': '0 failed',
  'check raft': SOAK ? 'all properties hold' : 'no violation',
  'etcdctl lock': 'one at a time',
  '/kv/greeting': '"index"',
  '/actors/order': 'charging',
};

describe('the commands of the README', () => {
  let clone = '';
  let address = '';
  let etcdAddress = '';
  const servers: ChildProcess[] = [];

  beforeAll(async () => {
    clone = mkdtempSync(join(tmpdir(), 'readme-'));
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
    etcdAddress = `127.0.0.1:${(await freePorts(1))[0]}`;
    symlinkSync(join(ROOT, 'node_modules'), join(clone, 'node_modules'));
    // The bundle is copied last, so it is newer than its sources and is not built again.
    const filter = (path: string) => !path.endsWith('node_modules');
    for (const name of COPIED) cpSync(join(ROOT, name), join(clone, name), { recursive: true, filter });
  });
  afterAll(async () => {
    await killServers();
    rmSync(clone, { recursive: true, force: true });
  });

  async function killServers(): Promise<void> {
    for (const server of servers.splice(0)) {
      process.kill(-server.pid!, 'SIGKILL');
      await once(server, 'close');
    }
  }

  /**
   * The command on a free port, and without the installation that has already happened. The gate also saves the start of
   * npx, most seeds and searches, and two or three of five nodes.
   * No run gets shorter than 5 s: it may have too few operations for a verdict.
   */
  function adapt(line: string): string {
    const command = line
      .replace(/ +#.*/, '')
      .replace('npm ci && ', '')
      .replace('127.0.0.1:7070', address)
      .replace('127.0.0.1:2379', etcdAddress)
      .replace(/^etcdctl/, `etcdctl --endpoints ${etcdAddress} --command-timeout 60s`)
      .replace('actorum serve', `actorum serve --http ${address}`);
    if (SOAK) return command;
    return command
      .replace('check raft', 'check raft --timeouts 2 --writes 0')
      .replace(/actorum sim \S+\.ts$/, '$& --test-count 2')
      .replace(/--test-count \d+/, '--seed 1 --test-count 2 --jobs 1')
      .replace(/actorum test .*/, `$& --node-count ${/-w (lww-kv|broadcast)/.test(line) ? 2 : 3}`)
      .replace('npm start', 'npm start -- --node-count 3 --rate 50 --time-limit 6')
      .replace('npx actorum', 'dist/actorum.js');
  }

  /** Runs a line until it ends, or until the server that it starts has printed its address. */
  function runLine(line: string): Promise<{ code: number | null; output: string }> {
    return new Promise((resolve, reject) => {
      // The copy of the gate has no tests.
      const cwd = !SOAK && line.includes('vitest') ? ROOT : clone;
      const shell = spawn('bash', ['-c', adapt(line)], { cwd, detached: true });
      let output = '';
      const onText = (text: string) => {
        output += text;
        if (!line.includes('until Ctrl-C') || servers.includes(shell) || !/is ready|Ctrl-C/.test(output))
          return;
        servers.push(shell);
        resolve({ code: 0, output });
      };
      shell.stdout.setEncoding('utf8').on('data', onText);
      shell.stderr.setEncoding('utf8').on('data', onText);
      shell.on('error', reject).on('close', (code) => resolve({ code, output }));
    });
  }

  const isTestRun = (line: string) => line.startsWith(TEST_COMMAND) || line.startsWith('npm run test:all');
  const lacksProgram = (line: string) => line.startsWith('etcdctl') && !isInstalled('etcdctl');

  it.each(COMMANDS.filter((line) => !isTestRun(line) && !lacksProgram(line)))(
    '%s',
    async (line) => {
      if (line.includes('actorum serve')) await killServers();
      const { code, output } = await runLine(line);
      const hasBug = line.startsWith('BUG=1');
      expect(code, output).toBe(hasBug ? 1 : 0);
      if (hasBug) expect(output).toContain(listBlocks('text').at(-1));
      for (const [part, verdict] of Object.entries(VERDICTS)) {
        if (line.includes(part)) expect(output).toContain(verdict);
      }
    },
    600_000,
  );

  it('leave a key and a paid order that survive kill -9', async () => {
    await killServers();
    await runLine(COMMANDS.find((line) => line.includes('actorum serve'))!);
    const read = async (path: string) => (await fetch(`http://${address}${path}`)).json();
    await expect.poll(() => read('/kv/greeting'), { timeout: 60_000 }).toBe('hello');
    await expect
      .poll(() => read('/actors/order/o-17'), { timeout: 60_000 })
      .toMatchObject({ value: 'paid', context: { amount: 5 } });
  });
});

describe('the README', () => {
  it('has a command for each verdict that this file expects', () => {
    expect(Object.keys(VERDICTS).filter((part) => !COMMANDS.some((line) => line.includes(part)))).toEqual([]);
  });

  it('has a command and a test for each of the five specifications and the three uses', () => {
    expect(REQUIREMENTS.map(({ test }) => test.startsWith('test/'))).toEqual(Array(8).fill(true));
  });

  it('names the test command that continuous integration runs', () => {
    expect(COMMANDS.some((line) => line.startsWith(TEST_COMMAND))).toBe(true);
    expect(readFileSync(join(ROOT, '.ci/run'), 'utf8')).toContain(TEST_COMMAND);
  });

  it('installs packages that all support this Node', () => {
    const folder = mkdtempSync(join(tmpdir(), 'readme-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    for (const name of ['package.json', 'package-lock.json']) cpSync(join(ROOT, name), join(folder, name));
    const args = ['ci', '--dry-run', '--offline', '--no-audit', '--ignore-scripts', '--engine-strict'];
    const { status, stderr } = spawnSync('npm', args, { cwd: folder, encoding: 'utf8' });
    expect(status, stderr).toBe(0);
  });

  it('installs no package whose install script npm would warn about', () => {
    const readJson = (name: string) => JSON.parse(readFileSync(join(ROOT, name), 'utf8'));
    const withScripts = Object.entries<{ hasInstallScript?: true }>(readJson('package-lock.json').packages)
      .filter(([, { hasInstallScript }]) => hasInstallScript)
      .map(([path]) => path.split('node_modules/').at(-1));
    expect(Object.keys(readJson('package.json').allowScripts)).toEqual(expect.arrayContaining(withScripts));
  });
});
