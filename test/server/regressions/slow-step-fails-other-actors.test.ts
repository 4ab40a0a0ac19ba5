// The node began to load the user's modules only after it had killed a blocked executor. Other actors, and the reason
// for the culprit's caller, then came too late.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { ExecutorProcess } from '../../../src/server/actors/executor/child-process.ts';
import { SpareExecutor } from '../../../src/server/actors/executor/spare.ts';
import { startNode } from '../../../src/server/index.ts';
import { SOAK } from '../../support/more.ts';

const PATIENCE = { timeout: 60_000, interval: 20 };

async function start(stepTimeoutMs: number) {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-spare-'));
  vi.stubEnv('SLOW_START', folder);
  const handOver = vi.spyOn(ExecutorProcess.prototype, 'handOver');
  const node = await startNode({
    actors: 'test/server/support/slow-start.ts',
    dataDir: join(folder, 'data'),
    http: '127.0.0.1:0',
    logLevel: 'silent',
    stepTimeoutMs,
  });
  onTestFinished(async () => {
    await node.stop();
    vi.unstubAllEnvs();
    handOver.mockRestore();
    rmSync(folder, { recursive: true });
  });
  const send = (id: string, type: string) => node.send('report', id, { type });
  return {
    node,
    handOver,
    block: () =>
      connect(node.url, { deadlineMs: 60_000 })
        .actor('report', 'large')
        .send({ type: 'BLOCK' })
        .catch((error) => error),
    readPid: () => vi.waitFor(async () => (await send('other', 'PID')).context.pid, PATIENCE),
    listLoads: () => readFileSync(join(folder, 'loads'), 'utf8').trim().split('\n').map(Number),
    set: (name: string) => writeFileSync(join(folder, name), ''),
    clear: (name: string) => rmSync(join(folder, name)),
  };
}

const expectExit = (pid: number) => vi.waitFor(() => expect(() => process.kill(pid, 0)).toThrow(), PATIENCE);

it('a spare replaces a blocked executor, and callers get the reason while it still loads', async () => {
  const { node, handOver, block, readPid, listLoads, set, clear } = await start(1000);
  expect([await readPid()]).toEqual(listLoads());
  set('hold');
  expect((await block()).message).toContain('its deadline of 1000 ms');
  const init = { method: 'POST', body: '{"type":"PID"}', headers: { 'actorum-timeout-ms': '1000' } };
  const sendOther = async () => (await fetch(`${node.url}/actors/report/other`, init)).text();
  await expect.poll(sendOther, PATIENCE).toContain('the executor had to restart');
  clear('hold');
  expect([await readPid()]).toEqual(listLoads().slice(1));
  expect(handOver).toHaveBeenCalledOnce();
});

it.runIf(SOAK).each(['unused', 'exclusive'])('an %s spare ends, and the executor goes on', async (kind) => {
  const { block, readPid, listLoads, set } = await start(16_000);
  set(kind);
  const blocked = block();
  await expect.poll(listLoads, PATIENCE).toHaveLength(2);
  set('release');
  await blocked;
  await expectExit(listLoads()[1]!);
  expect(await readPid()).toBe(listLoads()[0]);
  expect(listLoads()).toHaveLength(2);
});

it.runIf(SOAK)('a spare does not import changed modules, however long their check takes', async () => {
  const { listLoads } = await start(1000);
  const files = ['test/server/support/slow-start.ts'];
  const settings = {
    files,
    stepTimeoutMs: 1000,
    timeoutMs: 60_000,
    reportsTasks: false,
    forwardsErrors: false,
  };
  await new SpareExecutor(() => setTimeout(4500, true)).prepare(settings, () => {});
  expect(listLoads()).toHaveLength(1);
});
