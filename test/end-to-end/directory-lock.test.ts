import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { findLockHolder, lockDirectory } from '../../src/core/storage/files/data-directory.ts';

const INIT = { src: 'c0', dest: 'n1', body: { type: 'init', msg_id: 1, node_id: 'n1', node_ids: ['n1'] } };
/** Runs a program as process 1 of a namespace of its own, as a container does. */
const CONTAINER = ['unshare', '--pid', '--fork', '--mount-proc', '--kill-child'];
const hasContainers = spawnSync(CONTAINER[0]!, [...CONTAINER.slice(1), 'true']).status === 0;

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'actorum-lock-'));
  return () => rmSync(directory, { recursive: true, force: true });
});

/** Starts a node on the directory. `outcome` is its first output: a reply, or the reason for a refusal. */
async function start(prefix: readonly string[] = []) {
  const [program, ...args] = [
    ...prefix,
    process.execPath,
    'dist/actorum.js',
    'node',
    '--data-dir',
    directory,
  ];
  const child = spawn(program!, args);
  const closed = once(child, 'close');
  const kill = async () => {
    child.kill('SIGKILL');
    await closed;
  };
  onTestFinished(kill);
  let log = '';
  child.stderr.on('data', (text) => (log += text));
  child.stdin.on('error', () => {}).write(`${JSON.stringify(INIT)}\n`);
  const outcome = await Promise.race([once(child.stdout, 'data').then(String), closed.then(() => log)]);
  return { outcome, kill };
}

it.skipIf(!hasContainers)('holds between containers, and ends with its process', async () => {
  const first = await start(CONTAINER);
  expect(first.outcome).toContain('init_ok');
  expect((await start(CONTAINER)).outcome).toContain('in use by process 1;');
  expect(await findLockHolder(directory)).toBe(1);
  await first.kill();
  expect((await start(CONTAINER)).outcome).toContain('init_ok');
});

it('still holds after its own process has asked for it again', async () => {
  const release = await lockDirectory(directory);
  await expect(lockDirectory(`${directory}/.`)).rejects.toThrow(`in use by process ${process.pid}`);
  expect(await findLockHolder(directory)).toBe(process.pid);
  expect((await start()).outcome).toContain(`in use by process ${process.pid};`);
  await release();
  expect(await findLockHolder(directory)).toBeNull();
  expect((await start()).outcome).toContain('init_ok');
});

it('goes to one of several calls at once', async () => {
  const results = await Promise.allSettled([1, 2, 3].map(() => lockDirectory(directory)));
  const releases = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  for (const release of releases) await release();
  expect(releases).toHaveLength(1);
});

it.each([0, 100, 8192])(
  'works after a power failure has left %i damaged bytes in its files',
  async (bytes) => {
    for (const name of ['.lock-holder', '.lock-holder-lock'])
      writeFileSync(join(directory, name), Buffer.alloc(bytes, 7));
    const release = await lockDirectory(directory);
    onTestFinished(release);
    expect((await start()).outcome).toContain('in use by process');
  },
);

it.runIf(process.platform === 'linux')(
  'excludes a running node of format 24, and is visible to one',
  async () => {
    const began = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ')[19];
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const mark = (fields: object) =>
      writeFileSync(
        join(directory, 'holder.1'),
        JSON.stringify({ pid: process.pid, boot, began, ...fields }),
      );
    mark({});
    await expect(lockDirectory(directory)).rejects.toThrow(`in use by process ${process.pid}`);
    for (const fields of [{ began: '0' }, { boot: 'earlier' }]) {
      mark(fields);
      const release = await lockDirectory(directory);
      const written = JSON.parse(readFileSync(join(directory, 'holder.1'), 'utf8'));
      await release();
      expect(written).toMatchObject({ pid: process.pid, boot, began });
      expect(existsSync(join(directory, 'holder.1'))).toBe(false);
    }
  },
);
