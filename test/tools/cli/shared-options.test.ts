import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { commandLine } from '../../../src/core/util/shell.ts';
import { checkCommand } from '../../../src/tools/cli/check.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../src/tools/cli/test.ts';
import { runCommand } from '../../support/command.ts';

const sim = (line: string) => runCommand(simCommand, line.split(' '));
const test = (line: string) => runCommand(testCommand, line.split(' '));
const simulate = async (line: string) => JSON.parse((await sim(`--time-limit 0.5 --json ${line}`)).stdout);

const ECHO = 'examples/protocols/echo.ts';

it.each([`${ECHO} --nodes 2`, `--nodes n1,n2 ${ECHO}`])('check and sim take %s', async (line) => {
  expect((await runCommand(checkCommand, line.split(' '))).stdout).toContain('2 nodes');
  expect((await simulate(`${line} --seed 1`)).replay).toContain(`sim ${ECHO} --seed 1 --nodes 2`);
});

it('a shell reads a printed command as the same words', () => {
  const words = ['lab(1).mjs', "it's", 'a b', '$HOME', '`id`', '*', '~', '', '{"a":1}', 'a\\b', '#', 'a\nb'];
  const script = `npx() { printf '%s\\0' "$@"; }; ${commandLine('sim', words)}`;
  expect(execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(2, -1)).toEqual(words);
});

it.each([
  [sim, `${ECHO} other.ts`, 'name only one file'],
  [sim, `${ECHO} --bug blind-vote`, 'leave it out'],
  [sim, '--nodes a,b', 'a whole number'],
  [sim, '--latency-dist uniform', 'add --latency MS'],
  [sim, '--latency 5 --latency-dist exponential', 'uniform'],
  [test, 'examples/templates/node.py', 'write --bin examples/templates/node.py'],
])('refuses an option with the spelling that works (%#)', async (run, line, advice) => {
  expect(await run(line)).toMatchObject({ status: 2, stderr: expect.stringContaining(advice) });
});

it.each([
  ['--latency 20', { minDelayMs: 20, maxDelayMs: 20 }],
  ['--latency 20 --latency-dist uniform', { minDelayMs: 0, maxDelayMs: 40 }],
  ['--nemesis kill --nemesis pause', { nemesis: [{ fault: 'kill' }, { fault: 'pause' }] }],
  ['--topology line', { settings: { topology: 'line' } }],
])('sim takes %s as test does', async (line, options) => {
  expect(await simulate(`-w broadcast --seed 1 ${line}`)).toMatchObject({ options });
});

it('--workload replaces the workload of a protocol, also in the replay', async () => {
  const line = 'examples/protocols/g-counter.ts --seed 1 --nemesis none';
  const replaced = await simulate(`${line} -w pn-counter`);
  expect(replaced.traceHash).not.toBe((await simulate(line)).traceHash);
  expect((await simulate(replaced.replay.replace('npx actorum sim ', ''))).traceHash).toBe(
    replaced.traceHash,
  );
});
