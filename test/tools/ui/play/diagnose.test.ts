import { readFileSync } from 'node:fs';
import { afterEach, expect, it, vi } from 'vitest';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { findFailedMs } from '../../../../src/tools/shrink/failure.ts';
import { createRun } from '../../../../src/tools/simulator/task.ts';
import { readLink } from '../../../../src/tools/ui/play/link.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK } from '../../../support/more.ts';
import { PLANTED } from './planted.ts';

const failureOf = (link: string) => createRun(readLink(link).options).run().failure;

afterEach(() => {
  vi.unstubAllEnvs();
});

const simulate = (link: string, ...more: string[]) =>
  runCommand(simCommand, [...link.split('&').map((pair) => `--${pair}`), ...more]);
const listSteps = (stdout: string) => stdout.match(/^ +[\d.]+ s {2}.*/gm) ?? [];

it.each(PLANTED)(
  'the run fails only with $bug, and sim shows the wrong step',
  async ({ bug, link, property, step }) => {
    expect(failureOf(link)).toBeNull();
    const { status, stdout } = await simulate(link, '--bug', bug, '--no-shrink');
    expect(status).toBe(1);
    expect(stdout).toMatch(new RegExp(`^FAILED: .*${property}.*\\. .*\\bn\\d\\b`, 'm'));
    expect(stdout).toMatch(step);
    expect(stdout).not.toMatch(/\{"|would vote for n|events \d/);
  },
);

it.each(PLANTED.slice(SOAK ? 0 : 1, 2))(
  'sim shows a smaller run with $bug, which its command and its URL repeat',
  async ({ bug, link, property }) => {
    vi.stubEnv('ACTORUM_PLAY_URL', 'https://example.org/play/');
    const { stdout } = await simulate(link, '--bug', bug);
    const [, smallest = ''] = /^smallest: npx actorum sim (.*)/m.exec(stdout) ?? [];
    const repeated = await runCommand(simCommand, smallest.replaceAll("'", '').split(' '));
    expect(listSteps(repeated.stdout)).toEqual(listSteps(stdout));
    const [, watched = ''] = /^watch: https:\/\/example.org\/play\/#(\S+)$/m.exec(stdout) ?? [];
    const { options, failureMs } = readLink(watched);
    const run = createRun(options);
    const result = run.run();
    const { failure, faults } = result;
    expect(failureMs).toBeCloseTo(findFailedMs(run, result), 2);
    expect(failure).toContain(property);
    expect(faults.length).toBeLessThan(Number(/shrunk from (\d+) faults/.exec(stdout)?.[1]));
  },
);

it('the command of docs/raft.md names its faults, and prints the lines that the page quotes', async () => {
  const page = readFileSync(new URL('../../../../docs/raft.md', import.meta.url), 'utf8');
  const options = /^npx actorum sim (.*) --trace/m.exec(page)![1]!.split(' ');
  expect(options).toContain('--nemesis');
  const { stdout } = await runCommand(simCommand, [...options, '--bug', 'blind-vote']);
  const quoted = [...listSteps(page), /^FAILED: .*/m.exec(page)![0]];
  expect(stdout.split('\n')).toEqual(expect.arrayContaining(quoted));
});
