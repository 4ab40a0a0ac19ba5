import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { chartsCommand } from '../../../../src/tools/cli/charts.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../../src/tools/cli/test.ts';
import { runCommand } from '../../../support/command.ts';
import { MORE, SOAK } from '../../../support/more.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-roles-'));
mkdirSync(join(folder, 'node_modules'));
symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
copyFileSync(new URL('role-charts.mjs', import.meta.url), join(folder, 'charts.mjs'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** @param call of a function in role-charts.mjs. @returns the name of a module with that protocol */
function writeModule(call: string): string {
  const file = `${call.replace(/\W+/g, '-')}.mjs`;
  writeFileSync(
    join(folder, file),
    `import { protocol, reply } from 'actorum/protocol';
    import * as charts from './charts.mjs';
    export default protocol(charts.${call});`,
  );
  return file;
}

type Case = readonly [call: string, options: string, status: number, output: string | RegExp];

async function expectRun(
  command: typeof simCommand | typeof testCommand,
  [call, options, status, output]: Case,
) {
  const args = `${writeModule(call)} --seed 1 ${options}`.split(' ');
  const result = await runCommand(command, args, folder);
  expect(result.stdout + result.stderr).toMatch(output);
  expect(result.status, result.stdout + result.stderr).toBe(status);
}

const CALM = '--nemesis none --time-limit 2';
const FEW = `--test-count ${5 * MORE} --time-limit 2`;
const UNTIL_FOUND = '--test-count 50 --time-limit 2';

const SIMULATED: { readonly [subject: string]: readonly Case[] } = {
  roles: [
    [
      "masterAndProxies('none')",
      `${FEW} --nemesis kill@5,kill:sender@5`,
      0,
      'none for master, crash-stop for proxy',
    ],
    ["masterAndProxies('none')", `${FEW} --nemesis kill-all@2,io-error@2`, 0, 'OK'],
    ["masterAndProxies('crash-recovery')", `${UNTIL_FOUND} --nemesis kill@5`, 1, 'NOT LINEARIZABLE'],
    // No request goes to the master, which would ignore it.
    ["masterAndProxies('none')", CALM, 0, / (\d+) of \1 operations were served/],
    [
      "masterAndProxies('none')",
      '--nodes 1',
      2,
      'needs at least 2 nodes, and with n1 the role "proxy" has none',
    ],
    // Some of these seeds draw `kill:sender` for other protocols.
    ['senderAndReceiver()', '--test-count 8 --jobs 1', 0, 'OK'],
  ],
  'named faults': [
    ["masterAndProxies('crash-recovery')", `${FEW} --nemesis kill:proxy@5`, 0, 'OK'],
    ["masterAndProxies('crash-recovery')", '--time-limit 5 --nemesis kill:master@1', 1, 'NOT LINEARIZABLE'],
    [
      "masterAndProxies('none')",
      '--time-limit 2 --nemesis kill:n3@5 --verbose',
      0,
      /^ +[\d.]+ s {2}kill n3: stays down$/m,
    ],
    [
      "masterAndProxies('none')",
      '--time-limit 2 --nemesis partition:n2+master@5 --verbose',
      0,
      /partition (n1 n2|n2 n1) \|/,
    ],
    ["masterAndProxies('none')", '--nemesis kill:master', 2, "n1 has failures: 'none'"],
    [
      "masterAndProxies('none')",
      '--nemesis pause:n5 --test-count 2',
      2,
      'pause takes leader, master, proxy, n1, n2, n3 or n4',
    ],
  ],
  'requests beside a workload': [
    ['movingShard({ takesData: true })', `${FEW} --nemesis none`, 0, /^(?!.*"root[^"]*: move").*OK/s],
    [
      'movingShard({ takesData: false })',
      `${UNTIL_FOUND} --nemesis none`,
      1,
      /n1 [^\n]*move from c.*NOT LINEARIZABLE/s,
    ],
    ["movingShard({ takesData: true, receiver: 'n2' })", `${CALM} --node-count 2`, 2, 'names the node "n2"'],
    [
      "movingShard({ takesData: true, requests: [[['n1', { type: 'move' }], ['n2', () => ({ type: 'write', key: 0, value: -1 })]]] })",
      `${FEW} --nemesis none`,
      0,
      'OK',
    ],
  ],
  'client charts': [
    ['blockingLock()', FEW, 0, 'OK'],
    ["blockingLock({ bug: 'ignores-release' })", CALM, 1, /c\d did not complete its "release" within 30 s/],
    ["blockingLock({ bug: 'never-retries' })", `${UNTIL_FOUND} --nemesis loss:0.3`, 1, 'a client must retry'],
    [
      "blockingLock({ bug: 'starts-late' })",
      CALM,
      1,
      /c\d, in state "connecting" on event "operation": the chart ignores/,
    ],
    ["blockingLock({ bug: 'completes-twice' })", '--nemesis duplicate:1', 1, 'but none is open'],
  ],
  models: [
    [
      'boundedQueue()',
      '--nemesis none --time-limit 100 --concurrency 20 --rate 20',
      0,
      'LINEARIZABLE: 8 operations',
    ],
    ['queueWithoutNull()', FEW, 0, 'OK'],
    ['queueWithoutNull(42)', FEW, 1, /returned get_ok {"value":42}, but .* the model replies get_ok\./],
    ['leastRecentlyUsed()', '--nemesis none --time-limit 5 --rate 50', 0, 'LINEARIZABLE'],
    [
      "blockingLock({ bug: 'forgets-holder' })",
      `${UNTIL_FOUND} --nemesis kill@2`,
      1,
      /but with the state holder="c\d" the model/,
    ],
    [
      "blockingLock({ operations: [{ type: 'aquire' }] })",
      CALM,
      1,
      'the model has no transition for "aquire"',
    ],
    [
      'blockingLock({ operations: [() => null] })',
      CALM,
      1,
      'every item of "workload.operations" returns null',
    ],
    ['blockingLock({ model: { entry: () => Date.now() } })', CALM, 1, 'reads Date.now()'],
    ['blockingLock({ model: { after: { 5: {} } } })', CALM, 1, 'the model has a timer'],
    [
      "blockingLock({ model: { on: { '*': { actions: reply({ type: 'error', code: 11 }) } } } })",
      CALM,
      1,
      'error code 11',
    ],
  ],
};

describe.each(Object.entries(SIMULATED))('sim with %s', (_, cases) => {
  it.each(cases)('%s, %s', (call, options, ...expected) =>
    expectRun(simCommand, [call, `--jobs 1 ${SOAK ? '--shrink' : '--no-shrink'} ${options}`, ...expected]),
  );
});

const LOAD = '--time-limit 2 --rate 100 --no-report';

describe('test with real processes', () => {
  it.each<Case>([
    ["masterAndProxies('none')", `${LOAD} --node-count 4 --nemesis kill:n2`, 0, 'kill: n2: stays down'],
    [
      'movingShard({ takesData: false })',
      `${LOAD} --node-count 2 --concurrency 5 --key-count 5`,
      1,
      'NOT LINEARIZABLE',
    ],
    [
      'blockingLock()',
      `${LOAD} --node-count 1 --concurrency 3 --nemesis loss:0.1,duplicate`,
      0,
      'LINEARIZABLE',
    ],
    [
      "blockingLock({ bug: 'ignores-release' })",
      `${LOAD} --node-count 1 --recovery-timeout 1`,
      1,
      'did not complete its "release"',
    ],
    [
      'blockingLock({ operations: [() => null] })',
      `${LOAD} --node-count 1`,
      2,
      'every item of "workload.operations" returns null',
    ],
    [
      "masterAndProxies('none')",
      '--nemesis kill:backup',
      2,
      'kill takes leader, sender, torn, master, proxy, n1',
    ],
  ])('%s, %s', (...one) => expectRun(testCommand, one));
});

it('sim traces the steps of client charts, and charts draws them beside the roles and the model', async () => {
  const file = writeModule('blockingLock()');
  await runCommand(simCommand, `${file} --seed 1 ${CALM} --trace trace.jsonl`.split(' '), folder);
  expect(readFileSync(join(folder, 'trace.jsonl'), 'utf8')).toMatch(/"node":"c1".*"type":"operation"/);
  await runCommand(chartsCommand, [`./${file}`, '--format', 'mermaid', '--out', 'drawn'], folder);
  expect(readdirSync(join(folder, 'drawn')).sort()).toEqual(['client.mmd', 'lock.mmd', 'server.mmd']);
});
