import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, it } from 'vitest';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { BUNDLE } from '../../../end-to-end/node-process.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK } from '../../../support/more.ts';
import { withServer } from '../../support/with-server.ts';

/** The commands that take a module of machines, as users run them. */

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const ORDER = join(ROOT, 'examples/order/order.ts');
const cwd = mkdtempSync(join(tmpdir(), 'actorum-scenario-'));
afterAll(() => rmSync(cwd, { recursive: true, force: true }));
const actorum = (...args: string[]) =>
  spawnSync(process.execPath, [BUNDLE, ...args], { cwd, encoding: 'utf8' });

// The seats example with a bug: any booking can release a seat.
symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'));
const seats = readFileSync(join(ROOT, 'examples/seats/seats.ts'), 'utf8');
writeFileSync(
  join(cwd, 'seats.ts'),
  seats.replace("guard: 'isOwner',", '').replace('actorum/testing', join(ROOT, 'dist/testing.js')),
);

it.runIf(SOAK)('check shows the fewest events that book a seat twice', () => {
  const { status, stdout } = actorum('check', 'seats.ts', '--json');
  const { property, trace } = JSON.parse(stdout) as {
    property: string;
    trace: { event: { type: string } }[];
  };
  const ofClients = trace.map(({ event }) => event.type).filter((type) => type !== 'actorum.message');
  expect([status, property, ofClients]).toEqual([1, 'no seat is booked twice', ['HOLD', 'HOLD', 'HOLD']]);
});

it('the output of a guard does not mix with the result of --json', () => {
  const machine = `createMachine({ on: { GO: { guard: () => !console.log('asked'), actions() {} } } })`;
  writeFileSync(
    join(cwd, 'loud.mjs'),
    `import { createMachine } from 'xstate'; export const loud = ${machine};`,
  );
  const { stdout, stderr } = actorum('check', 'loud.mjs', '--json');
  expect([JSON.parse(stdout).complete, stderr]).toEqual([true, expect.stringContaining('asked')]);
});

it('sim finds the bug, and shows the events that led there', async () => {
  const args = 'seats.ts --seed 7 --nodes 1 --time-limit 5 --nemesis none --no-shrink'.split(' ');
  expect(await runCommand(withServer(simCommand), args, cwd)).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/events that led there:.*"no seat is booked twice" does not hold/s),
  });
});

it.runIf(SOAK)('sim finds the same bug in its worker processes, and prints a command that repeats it', () => {
  const { status, stdout } = actorum('sim', 'seats.ts', '--test-count', '50', '--seed', '1', '--jobs', '2');
  const [story = 'no story'] =
    /^The .*events that led there:[\s\S]*"no seat is booked twice" does not hold/m.exec(stdout) ?? [];
  const [, command = ''] = /^replay: npx actorum (.*)/m.exec(stdout) ?? [];
  expect(status).toBe(1);
  expect(actorum(...command.split(' ')).stdout).toContain(story);
});

it('a trace has the chart of the machine, and the steps of its actors', async () => {
  const options = '--seed 1 --nodes 1 --time-limit 2 --nemesis none --trace run.jsonl'.split(' ');
  await runCommand(withServer(simCommand), [ORDER, ...options], cwd);
  const trace = readFileSync(join(cwd, 'run.jsonl'), 'utf8');
  expect(trace).toMatch(/"kind":"chart".*"chart":"order actor".*refunding/);
  expect(trace).toMatch(/"actor":"order order-\d+","chart":"order actor".*"state":"paid"/);
});

it.each([
  [['nothing.ts'], 'there is no file "nothing.ts"'],
  [[ORDER, '--workload', 'lin-kv'], 'order.ts exports no protocol'],
])('wrong usage exits with 2 (%#)', async (args, text) => {
  expect(await runCommand(withServer(simCommand), args, cwd)).toMatchObject({
    status: 2,
    stderr: expect.stringContaining(text),
  });
});
