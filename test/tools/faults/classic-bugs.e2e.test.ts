import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { BUGS, CORRECT, plant } from '../../../bench/bugs/corpus.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK, soakOnly } from '../../support/more.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-bugs-'));
mkdirSync(join(folder, 'node_modules'));
symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The result of the campaign's last run. */
async function runCampaign(name: string, runs: number) {
  const file = `${name.replace(/\W+/g, '-')}.mjs`;
  writeFileSync(join(folder, file), plant(BUGS[name] ?? CORRECT[name]!));
  const args = `${file} --seed 1 --test-count ${runs} --jobs 1 --json`.split(' ');
  const { stdout } = await runCommand(simCommand, args, folder);
  return JSON.parse(stdout.trim().split('\n').at(-1)!);
}

it('can plant each bug of the benchmark', () => {
  const charts = Object.values({ ...BUGS, ...CORRECT });
  expect(new Set(charts.map(plant)).size).toBe(charts.length);
});

it.each([
  'Raft: the longest log wins a vote',
  ...soakOnly(
    'Raft: the vote is not durable',
    'Raft: an entry of an old term is committed by counting',
    'Raft: a vote of an old term counts',
    'Raft: the leader reads locally',
    'Multi-Paxos: a candidate keeps the first value',
    'Primary-backup: a transfer is installed twice',
  ),
])('a default campaign from seed 1 finds "%s"', async (name) => {
  expect((await runCampaign(name, 60)).failure).toMatch(/NOT LINEARIZABLE|does not hold/);
});

if (SOAK)
  it.each(Object.keys(CORRECT))('a default campaign from seed 1 passes "%s"', async (name) => {
    const { failure, options } = await runCampaign(name, 40);
    expect(failure, `seed ${options.seed}`).toBeNull();
  });
