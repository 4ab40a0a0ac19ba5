import { expect, it } from 'vitest';
import { ONLY_IN_SIM, ONLY_IN_TEST } from '../../src/cli/other-command.ts';
import { simCommand } from '../../src/cli/sim.ts';
import { testCommand } from '../../src/cli/test.ts';
import { runCommand } from '../support/command.ts';

const sim = (line: string) => runCommand(simCommand, line.split(' '));
const test = (line: string) => runCommand(testCommand, line.split(' '));
const simulate = async (line: string) => JSON.parse((await sim(`--time-limit 0.5 --json ${line}`)).stdout);

it('has advice for exactly those options that only one of sim and test has', async () => {
  const optionsOf = async (run: typeof sim) =>
    (await run('--help-all')).stdout.match(/(?<=^ {2}(-\w, )?)--?[\w-]+/gm) ?? ([] as string[]);
  const [ofSim, ofTest] = [await optionsOf(sim), await optionsOf(test)];
  expect(Object.keys(ONLY_IN_SIM).sort()).toEqual(ofSim.filter((name) => !ofTest.includes(name)).sort());
  expect(Object.keys(ONLY_IN_TEST).sort()).toEqual(ofTest.filter((name) => !ofSim.includes(name)).sort());
});

it.each([
  [sim, '--nemesis-interval=3', '--nemesis partition@0.1'],
  [sim, '--nodes a,b', 'write --nodes 2'],
  [sim, '--latency-dist uniform', 'add --latency MS'],
  [sim, '--latency 5 --latency-dist exponential', 'uniform'],
  [test, '--max-delay-ms 5', 'write --latency MS'],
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
  const line = '--protocol examples/protocols/g-counter.ts --seed 1 --nemesis none';
  const replaced = await simulate(`${line} -w pn-counter`);
  expect(replaced.traceHash).not.toBe((await simulate(line)).traceHash);
  expect((await simulate(replaced.replay.replace('npx actorum sim ', ''))).traceHash).toBe(
    replaced.traceHash,
  );
});
