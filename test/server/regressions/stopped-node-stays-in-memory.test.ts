import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import type { NodeOptions } from '../../../src/server/index.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';

// The observer of prom-client's default metrics kept every node of a process in memory, with all its caches.

/** Only the node refers to the machine. The first node is left out, because shared objects may remember it. */
const PROGRAM = `
  import { setTimeout } from 'node:timers/promises';
  import { startNode } from 'actorum/node';
  import { createMachine } from 'xstate';
  async function runNode() {
    const lamp = createMachine({ initial: 'off', states: { off: { on: { SWITCH: 'on' } }, on: { on: { SWITCH: 'off' } } } });
    const options = { ...JSON.parse(process.argv[1]), stepTimeoutMs: 30_000 };
    const node = await startNode({ ...options, actors: { lamp }, http: '127.0.0.1:0', logLevel: 'silent' });
    await node.send('lamp', 'a', { type: 'SWITCH' });
    await node.stop();
    return new WeakRef(lamp);
  }
  await runNode();
  const machine = await runNode();
  await runNode();
  for (let round = 0; round < 100 && machine.deref() !== undefined; round += 1) {
    await setTimeout(100);
    gc();
  }
  console.log(machine.deref() === undefined ? 'freed' : 'kept');`;

async function runNodes(options: NodeOptions): Promise<string> {
  const args = ['--expose-gc', '--input-type=module', '-e', PROGRAM, JSON.stringify(options)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return stdout.trim();
}

it('a stopped Raft node is freed', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'actorum-freed-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  expect(await runNodes({ dataDir })).toBe('freed');
});

it.skipIf(!hasPostgres)('a stopped PostgreSQL worker is freed', async () => {
  const { store, storeSchema } = await newSchema();
  expect(await runNodes({ store, storeSchema, leaseMs: 20_000 })).toBe('freed');
});
