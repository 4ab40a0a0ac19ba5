import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { SOAK } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';

/** Follows the tutorials as a reader would: it saves the files that they show, and types their commands. */

type Program = { readonly child: ChildProcess; readonly ended: Promise<unknown>; output: string };

/** @param edits shorten the waits of the page's programs */
async function openTutorial(page: string, edits: Record<string, string> = {}) {
  const ports = await freePorts(6);
  const text = Object.entries(edits)
    .reduce((text, [from, to]) => text.replaceAll(from, to), readFileSync(`docs/${page}`, 'utf8'))
    .replace(/:707(\d)/g, (_, digit) => `:${ports[digit]}`);
  const project = mkdtempSync(join(tmpdir(), 'tutorial-'));
  for (const name of ['package.json', 'dist', 'node_modules', 'examples'])
    symlinkSync(resolve(name), join(project, name));
  for (const [, code, name] of text.matchAll(/^```js\n(\/\/ (\S+)\n.*?)^```$/gms))
    writeFileSync(join(project, name!), code!);

  const programs: Program[] = [];
  onTestFinished(async () => {
    await Promise.all(programs.map(kill));
    rmSync(project, { recursive: true });
  });
  function start(command: string): Program {
    const line = command.replace('npx actorum', 'node dist/actorum.js');
    const env = { ...process.env, ACTORUM_HTTP: `127.0.0.1:${ports[0]}` };
    const child = spawn('bash', ['-c', line], { cwd: project, env, detached: true });
    const program = { child, ended: once(child, 'close'), output: '' };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (part) => (program.output += part));
    programs.push(program);
    return program;
  }
  async function run(command: string): Promise<string> {
    const program = start(command);
    expect(await program.ended, program.output).toEqual([0, null]);
    return program.output;
  }
  /** The first line of the page that begins with a command, and contains `part`. */
  const lineWith = (part: string) =>
    text.split('\n').find((line) => /^(npx|curl|node) /.test(line) && line.includes(part))!;
  return { start, run, lineWith };
}

async function kill({ child, ended }: Program): Promise<void> {
  if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL');
  await ended;
}

const untilReady = (node: Program) => expect.poll(() => node.output).toContain('is ready');

it('getting started: the reminder survives a kill, and the form follows its machine', async () => {
  const edits = { '30000': '1500', "from 'vitest'": "from 'node:test'" };
  const { start, run, lineWith } = await openTutorial('getting-started.md', edits);
  const node = start(lineWith('--actors reminder.js'));
  await untilReady(node);
  expect(await run(lineWith('"SET"'))).toContain('"value":"waiting"');
  await kill(node);
  await untilReady(start(lineWith('--actors reminder.js')));
  await expect.poll(() => run(lineWith('"SET"').split(' -d')[0]!)).toMatch(/"value":"due".*Tea is ready/);
  await run('node form.test.js');
});

it.runIf(SOAK)('when an actor fails: the trial is suspended, and the repair ends it', async () => {
  const { start, run, lineWith } = await openTutorial('actors/failures.md', { '1209600000': '10' });
  await untilReady(start('npx actorum serve --actors trial.js'));
  await run(`curl -X PUT $ACTORUM_HTTP/actors/trial/t-1 -d '{"input": {"customer": {}}}'`);
  await expect.poll(() => run(lineWith('actors list'))).toContain('t-1');
  expect(await run(lineWith('actors show'))).toContain('toLowerCase');
  await run(lineWith('actors retry').replace('retry', 'replace --value ended'));
  expect(await run(lineWith('actors show'))).toContain('is ended');
});

it.runIf(SOAK)(
  'the first store: two workers count to 40 under a lock while the leader is killed',
  async () => {
    const { start, run, lineWith } = await openTutorial('first-store.md', {
      'setTimeout(500)': 'setTimeout(50)',
    });
    const nodes = new Map(['n1', 'n2', 'n3'].map((id) => [id, start(lineWith(`serve --id ${id}`))]));
    await Promise.all(nodes.values().map(untilReady));
    expect(await run('node write.js')).toMatch(/^hello \d+/);
    const watch = start('node watch.js');
    await expect.poll(() => watch.output).toContain('count is undefined');
    const [, leader = ''] = /(n\d) +voter, leads/.exec(await run(lineWith('admin members'))) ?? [];
    const workers = Promise.all([run('node work.js'), run('node work.js')]);
    await expect.poll(() => watch.output).toContain('count is 3');
    await kill(nodes.get(leader)!);
    await workers;
    const counts = Array.from({ length: 40 }, (_, index) => String(index + 1));
    await expect.poll(() => watch.output.match(/\d+/g)).toEqual(counts);
  },
);
