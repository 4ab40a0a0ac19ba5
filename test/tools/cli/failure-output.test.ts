import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { format } from 'node:util';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { checkCommand } from '../../../src/tools/cli/check.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { runTask } from '../../../src/tools/simulator/task.ts';
import { runCommand } from '../../support/command.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-output-'));
mkdirSync(join(folder, 'node_modules'));
symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
copyFileSync(new URL('failing-charts.mjs', import.meta.url), join(folder, 'charts.mjs'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Simulates a chart of failing-charts.mjs without faults. */
async function simulate(call: string, options = '') {
  const file = `${call.replace(/\W+/g, '-')}.mjs`;
  writeFileSync(
    join(folder, file),
    `import * as charts from './charts.mjs';\nexport default charts.${call};`,
  );
  const line = `${file} --seed 1 --nemesis none --time-limit 1 --latency 1 ${options}`;
  return (await runCommand(simCommand, line.trim().split(' '), folder)).stdout;
}

const NAIVE = 'examples/protocols/naive';

it.each([
  ['sim', `${NAIVE}/lin-kv.ts --seed 1 --time-limit 1`, /^FAILED: NOT LINEARIZABLE.*\(seed 1\)$/],
  ['sim', `${NAIVE}/echo.ts --seed 1 --test-count 9 --jobs 1`, /^FAILED: .*wrong-echo/],
  ['sim', '-w echo --seed 1 --time-limit 1', /^OK: /],
  ['sim', '-w lww-kv --seed 3 --time-limit 0.5 --test-count 2 --jobs 1', /^OK: /],
  [
    'sim',
    '-w lww-kv --seed 3 --rate 1 --time-limit 0.1 --test-count 2 --jobs 1',
    /^UNKNOWN: none of the 2 runs/,
  ],
  ['check', `${NAIVE}/broadcast.ts --nodes 2`, /^FAILED: .*every node has every message$/],
  ['check', 'examples/protocols/broadcast.ts --nodes 2', /^OK: /],
  ['check', 'session --max-states 5', /^UNKNOWN: session: /],
])('%s %s ends with its verdict, and --quiet prints only that', async (name, line, verdict) => {
  const command = name === 'sim' ? simCommand : checkCommand;
  const withoutTime = (text = '') => text.replace(/\([\d.]+ s\)/, '');
  const last = (await runCommand(command, line.split(' '))).stdout.split('\n').at(-2);
  expect(last).toMatch(verdict);
  const quiet = await runCommand(command, [...line.split(' '), '--quiet']);
  expect(withoutTime(quiet.stdout)).toBe(`${withoutTime(last)}\n`);
});

describe('a failed simulation', () => {
  it.each(['seq-kv', 'lww-kv'])('marks a stale read of %s', async (service) => {
    const text = await simulate(`counter('${service}')`, '--concurrency 1 --test-count 5 --jobs 1');
    const [, seen, latest] =
      /replies (?:read_ok {value: )?(\w+)[^(]*\(STALE:\s+the\s+latest\s+value\s+is\s+(\d+)/.exec(text) ?? [];
    expect(latest, text).toBeDefined();
    expect(seen).not.toBe(latest);
  });

  it('counts a request that was still open', async () => {
    expect(await simulate('unanswered()')).toContain(
      '0 of 1 operation was served, 0 failed without effect, 1 may have been applied',
    );
  });

  it('shows the fields of steps, and calls a client by one name', async () => {
    const text = await simulate("counter('lin-kv')", '--concurrency 6 --rate 1000 --time-limit 0.1');
    expect(text).toMatch(/n\d +error from lin-kv {code: 20.*}\s+writing next=1\s+sends write to lin-kv/);
    const operations = [...text.matchAll(/generate → (\d+) {2}\(client (c\d) at (n\d)/g)];
    expect(operations).toHaveLength(2);
    for (const [, id, client, node] of operations)
      expect(text).toMatch(
        new RegExp(`${node} +write_ok from lin-kv +idle +replies generate_ok to ${client} {id: ${id}}`),
      );
    expect(text).toMatch(/^inspect: npx actorum sim \S+js .* --inspect$/m);
    expect(text).not.toMatch(/STALE|disks/);
  });

  it('shows an early crash of one node, although the failure names another', async () => {
    const text = await simulate('failingAfterRestart()', '--moves 100:kill:n1,200:start:n1');
    expect(text).toMatch(/\nFAILED: ChartError: n2, /);
    expect(text).toMatch(/n1 {2}crashes\n.*n1 {2}restarts.*\n.*\n.*n2 .*FAILS/);
  });

  it('drops the faults that do not matter, after it has printed the verdict', async () => {
    const options = '--moves 100:kill:n1,200:start:n1 --rate 1';
    const text = await simulate('withoutRead()', options);
    expect(text).toMatch(
      /\nSeed 1 FAILED \(before shrinking\): .*\n\nThe steps that led there \(shrunk from/,
    );
    expect(text).not.toContain('n1  crashes');
    expect(await simulate('withoutRead()', `${options} --no-shrink`)).toMatch(
      /0\.100 s {2}n1 {2}crashes.*replay: .* --no-shrink/s,
    );
  });

  it('has a report of the shrunk run, with the command that repeats it', async () => {
    const text = await simulate(
      'failingAfterRestart()',
      '--moves 100:kill:n1,200:start:n1 --report shrunk.html',
    );
    const page = readFileSync(join(folder, 'shrunk.html'), 'utf8');
    expect(page).toContain(`<code>${/^replay: (.*)/m.exec(text)?.[1]}</code>`);
    expect(page).toContain('0.001 s</time><span>n1 · crashes');
  });

  it('is shrunk with --json only if that is requested', async () => {
    expect(await simulate('unanswered()', '--json')).not.toContain('shrunk');
    const [, second = ''] = (await simulate('unanswered()', '--json --shrink')).split('\n');
    expect(JSON.parse(second).shrunk).toMatchObject({ steps: 1 });
  });

  it('names the request that the chart ignores', async () => {
    const text = await simulate('withoutRead()', '--nodes 1');
    expect(text).toMatch(/n1 {2}read from c\d+ +IGNORED/);
    expect(text).toMatch(/no timer runs\n +No message is in flight/);
  });
});

it('sim and check name a misspelt message, and do not blame the network', async () => {
  const simulated = await simulate('misspelt()');
  const { stdout: checked } = await runCommand(checkCommand, ['./misspelt-.mjs'], folder);
  for (const text of [simulated, checked]) {
    expect(text.match(/^No state .*/gm)).toEqual(['No state of its receiver handles "finished".']);
    expect(text).not.toContain('lossy: false');
  }
});

it('the log lines of a run are printed if the simulator throws', () => {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  const run = () => {
    // biome-ignore lint/suspicious/noConsole: stands for a log line of the user's chart
    console.log('the last line');
    throw new Error('planted');
  };
  const task = { options: { protocol: {} }, isStock: false, wanted: {}, shrinks: true };
  expect(() => runTask(task as never, { create: () => ({ run }) as never })).toThrow('planted');
  expect(log.mock.calls).toEqual([['the last line']]);
});

it('a run of a random seed says how to try more', async () => {
  const { stdout } = await runCommand(simCommand, '-w echo --time-limit 0.2 --nemesis none'.split(' '));
  expect(stdout).toContain('add --test-count 100');
});

describe('a store that forgets a reply', () => {
  async function forget(type: string, rate: number) {
    const log = vi.spyOn(console, 'info').mockImplementation(() => {});
    onTestFinished(() => log.mockRestore());
    const text = await simulate(`forgetting('${type}')`, `--nodes 1 --rate ${rate}`);
    const steps = [...text.matchAll(/^ +([\d.]+ s) {2}n1 {2}(\w+)/gm)];
    return { text, steps, logs: log.mock.calls.map((values) => format(...values)) };
  }

  it.each([30, 0])('has two steps, and their log lines, at a rate of %i', async (rate) => {
    const { text, steps, logs } = await forget('cas_ok', rate);
    expect(text).toContain('Seed 1 FAILED (before shrinking): n1 never replied');
    expect(steps.map(([, , type]) => type)).toEqual(['write', 'cas']);
    expect(logs).toEqual(steps.map(([, time, type]) => `[${time} n1] got ${type}`));
    expect(text).toMatch(/^reply\(\) at charts.mjs:\d+.* never ran/m);
  });

  it('does not list each retry of a hang', async () => {
    const text = await simulate('refusing()', '--nodes 1 --rate 0');
    expect(text.match(/n1 {2}generate/g)!.length).toBeLessThan(10);
    expect(text).toMatch(/\d+ steps are like those above/);
  });

  it('keeps its log lines if it passes', async () => {
    expect((await forget('none', 10)).logs).toContainEqual(expect.stringContaining('got cas'));
  });
});
