import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WallClocks } from '../../../src/tools/processes/wall-clocks.ts';
import { isInstalled } from '../../support/programs.ts';

const DAY_S = 86_400;

test.for([
  ['node', '-p', '[Date.now() / 1000, new Date() / 1000].join(" ")'],
  [
    'python3',
    '-c',
    'import time, datetime as d; time.sleep(0.01); print(time.time(), d.datetime.now().timestamp())',
  ],
  ['ruby', '-e', 'puts Time.now.to_f'],
])('the wall clock of %s is shifted', ([program = '', ...args], { skip, onTestFinished }) => {
  if (!isInstalled(program)) skip(`${program} is not installed`);
  const directory = mkdtempSync(join(tmpdir(), 'actorum clocks '));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const clocks = new WallClocks(directory, ['n1', 'n2']);
  clocks.set('n1', -3 * DAY_S * 1000);
  const env = { ...process.env, ...clocks.variablesOf('n1') };
  for (const seconds of execFileSync(program, args, { env, encoding: 'utf8' }).split(' '))
    expect(Math.round((Number(seconds) - Date.now() / 1000) / DAY_S)).toBe(-3);
  expect([clocks.isHooked('n1'), clocks.isHooked('n2')]).toEqual([true, false]);
});
