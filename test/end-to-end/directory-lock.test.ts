import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { findLockHolder, lockDirectory } from '../../src/core/storage/files/data-directory.ts';
import { openDirectory } from '../../src/core/storage/files/durable-directory.ts';
import { tryLockRange } from '../../src/core/storage/files/range-lock.ts';
import { SOAK } from '../support/more.ts';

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
function start(prefix: readonly string[] = []) {
  return run([...prefix, process.execPath, 'dist/actorum.js', 'node', '--data-dir', directory]);
}

async function run([program, ...args]: readonly string[]) {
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
  return { outcome, kill, pid: child.pid, readLog: () => log };
}

it.skipIf(!hasContainers)('holds between containers, and ends with its process', async () => {
  const first = await start(CONTAINER);
  expect(first.outcome).toContain('init_ok');
  expect((await start(CONTAINER)).outcome).toContain('in use by process 1;');
  expect(findLockHolder(directory)).toBe(1);
  await first.kill();
  expect((await start(CONTAINER)).outcome).toContain('init_ok');
});

it('still holds after its own process has asked for it again', async () => {
  const release = lockDirectory(directory);
  expect(() => lockDirectory(`${directory}/.`)).toThrow(`in use by process ${process.pid}`);
  expect(findLockHolder(directory)).toBe(process.pid);
  expect((await start()).outcome).toContain(`in use by process ${process.pid};`);
  release();
  expect(findLockHolder(directory)).toBeNull();
  const next = await start();
  expect([next.outcome, next.readLog()]).toEqual([
    expect.stringContaining('init_ok'),
    expect.not.stringContaining('Warning'),
  ]);
});

// A classic lock of fcntl(2) ends when its process closes any descriptor of the file.
it('still holds after its own process has read and copied the directory', async () => {
  onTestFinished(lockDirectory(directory));
  for (const name of readdirSync(directory)) readFileSync(join(directory, name));
  const copy = `${directory}-copy`;
  onTestFinished(() => rmSync(copy, { recursive: true }));
  cpSync(directory, copy, { recursive: true });
  expect((await start()).outcome).toContain(`in use by process ${process.pid};`);
  expect(findLockHolder(copy)).toBeNull();
});

// Operators delete files that look like stale locks. The kernel locks the inode, so a new file of that name was free.
it('still holds after all files with "lock" in their names are deleted', async () => {
  const first = await start();
  for (const name of readdirSync(directory)) if (name.includes('lock')) rmSync(join(directory, name));
  expect(findLockHolder(directory)).toBe(first.pid);
  expect((await start()).outcome).toContain(`in use by process ${first.pid};`);
  await first.kill();
  expect((await start()).outcome).toContain('init_ok');
});

it('excludes a node of format 26, which locks only a file, and is refused while one runs', () => {
  const lockAsFormat26 = () => {
    const file = openSync(join(directory, '.lock-holder-lock'), 'a');
    onTestFinished(() => closeSync(file));
    return tryLockRange(file, { first: 1, last: 2 ** 32 + 26 }, 'exclusive');
  };
  const release = lockDirectory(directory);
  expect(lockAsFormat26()).toBe(false);
  release();
  expect(lockAsFormat26()).toBe(true);
  expect(findLockHolder(directory)).toBe(26);
  expect(() => lockDirectory(directory)).toThrow('in use by process 26;');
});

it('holds between threads, and ends with its thread', async () => {
  const module = new URL('../../src/core/storage/files/data-directory.ts', import.meta.url);
  const code = `require(${JSON.stringify(module.pathname)}).lockDirectory(${JSON.stringify(directory)});
    require('node:worker_threads').parentPort.on('message', () => {}).postMessage('locked')`;
  const thread = new Worker(code, { eval: true, execArgv: [] });
  onTestFinished(async () => void (await thread.terminate()));
  await once(thread, 'message');
  expect(() => lockDirectory(directory)).toThrow('in use');
  await thread.terminate();
  expect(findLockHolder(directory)).toBeNull();
});

it('is not inherited by a child process', async () => {
  const release = lockDirectory(directory);
  await run([process.execPath, '-e', 'console.log(); setInterval(() => {}, 1000)']);
  release();
  expect(findLockHolder(directory)).toBeNull();
});

// LMDB leaves its descriptor of data.mdb to child processes, also that of the copy that a defragmentation makes.
it.runIf(process.platform === 'linux')('leaves no file of the directory to a child process', async () => {
  const opened = await openDirectory(directory);
  onTestFinished(opened.close);
  const listChildsFiles = () => String(spawnSync('ls', ['-l', '/proc/self/fd']).stdout);
  expect(listChildsFiles()).toContain('0 -> ');
  expect(listChildsFiles()).not.toContain(directory);
  await opened.shrink();
  expect(listChildsFiles()).not.toContain(directory);
});

it('works beside the files that a crash of an earlier release has left', async () => {
  for (const name of ['.lock-holder', '.lock-holder-lock', 'holder.1'])
    writeFileSync(join(directory, name), Buffer.alloc(100, 7));
  onTestFinished(lockDirectory(directory));
  expect((await start()).outcome).toContain('in use by process');
});

it('says what it needs on a Node.js without node:ffi', async () => {
  const { outcome } = await start(['env', 'NODE_OPTIONS=--no-experimental-ffi']);
  expect(outcome).toContain('use Node.js 26.9 or later');
});

it("says that it does not work under Node's permission model", async () => {
  const { outcome } = await start([
    'env',
    'NODE_OPTIONS=--permission --allow-fs-read=* --allow-fs-write=* --allow-ffi',
  ]);
  expect(outcome).toContain('start Node.js without --permission');
});

/** Takes the lock as a release of format 25 does, with a reader slot of LMDB. */
function startFormat25() {
  const options = { path: join(directory, '.lock-holder'), noSubdir: true, noSync: true, maxReaders: 1 };
  const code = `globalThis.held = require('lmdb').open(${JSON.stringify(options)}).useReadTransaction();
    console.log('locked'); setInterval(() => {}, 1000)`;
  return run([process.execPath, '-e', code]);
}

it('is refused while a node of format 25 runs', async () => {
  const { outcome, pid, kill } = await startFormat25();
  expect(outcome).toContain('locked');
  expect(() => lockDirectory(directory)).toThrow(`in use by process ${pid}`);
  await kill();
  lockDirectory(directory)();
});

// LMDB tries for ten seconds.
it.runIf(SOAK)('excludes a node of format 25, also after a read of its file', async () => {
  const release = lockDirectory(directory);
  readFileSync(join(directory, '.lock-holder-lock'));
  expect((await startFormat25()).outcome).not.toMatch(/^locked/);
  release();
  expect((await startFormat25()).outcome).toMatch(/^locked/);
});
