import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openProject } from './progress/project.ts';

/**
 * For each example, the events that its nodes begin to ignore, and the options of `check`. With a workload, that is a
 * kind of request which has succeeded before, while all other kinds go on.
 */
const HANGS: { readonly [example: string]: readonly [events: string, bounds?: string] } = {
  broadcast: ['broadcast', '--nodes 2'],
  echo: ['echo'],
  'g-counter': ['add', '--nodes 2'],
  'g-set': ['add', '--nodes 2'],
  kafka: ['send', '--nodes 2'],
  lww: ['write', '--nodes 2'],
  paxos: ['write', '--nodes 2'],
  'pn-counter': ['add', '--nodes 2'],
  'primary-backup': ['write', '--timeouts 1 --crashes 0'],
  queue: ['push'],
  raft: ['write', '--timeouts 1 --crashes 0'],
  'read-your-writes': ['write'],
  'sharded-kv': ['write', '--timeouts 1 --crashes 0'],
  'txn-list-append': ['txn', '--nodes 2'],
  'txn-read-committed': ['txn', '--nodes 2'],
  'txn-rw-register': ['txn', '--nodes 2'],
  'unique-ids': ['generate'],
  'version-vectors': ['vv_write', '--nodes 2'],
};

/** The examples without a workload do their work at once, so their nodes ignore these messages from the start. */
const DEAF: typeof HANGS = {
  maekawa: ['release'],
  termination: ['token'],
  'three-phase-commit': ['commit abort xstate.after'],
  'two-phase-commit': ['commit abort'],
};

const run = openProject('hang.mjs');
const PROGRESS =
  /served no|never replied|replied to no|did not complete|never happen|did not stay|missing-echo/;

it('every example that claims progress has a hang', () => {
  const examples = readdirSync('examples/protocols').flatMap((file) => /(.*)\.ts$/.exec(file)?.[1] ?? []);
  expect([...Object.keys(HANGS), ...Object.keys(DEAF), 'synod'].sort()).toEqual(examples.sort());
});

describe.each(Object.entries({ ...HANGS, ...DEAF }))('a hang in %s', (name, [events, bounds = '']) => {
  it.each([
    ['check', `${bounds} --max-states 300000`],
    ['sim', '--test-count 20'],
    ['test', '--nodes n1,n2,n3 --time-limit 3 --rate 30 --settle-time 2 --recovery-timeout 3'],
  ] as const)('fails %s', async (command, options) => {
    const imports = `import example from '${resolve(`examples/protocols/${name}.ts`)}';\n`;
    // Its timers fire in order, and pings use up `--timeouts`, so the search never gets as far as two seconds.
    const afterMs = name === 'primary-backup' && command === 'check' ? 100 : 2000;
    const call = `withHang(example, ${JSON.stringify(events.split(' '))}, ${name in DEAF ? 0 : afterMs})`;
    const { status, text } = await run(command, call, options, imports);
    expect(status, text).toBe(1);
    expect(text).toMatch(PROGRESS);
  });
});
