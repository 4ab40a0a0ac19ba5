// The watchdog terminated a step without its `finally` blocks, and other actors then ran with the state that a library
// had left half changed. It also counted wall time, so that a lack of CPU suspended healthy actors.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type NodeOptions, startNode } from '../../../src/server/index.ts';
import { calculator } from '../support/calculator.ts';

const MODULE = 'test/server/support/calculator.ts';
const PATIENCE = { timeout: 60_000, interval: 100 };

async function start(actors: NodeOptions['actors'], stepTimeoutMs: number) {
  const dataDir = mkdtempSync(join(tmpdir(), 'actorum-interrupted-'));
  const options = { dataDir, http: '127.0.0.1:0', logLevel: 'silent', electionTimeoutMs: 8000 } as const;
  const node = await startNode({ ...options, actors, stepTimeoutMs } as NodeOptions);
  onTestFinished(async () => {
    await node.stop();
    rmSync(dataDir, { recursive: true, force: true });
  });
  const ask = async (path: string, event?: object) => {
    const init = event && { method: 'POST', body: JSON.stringify(event) };
    const response = await fetch(node.url + path, init);
    return { ...JSON.parse(await response.text()), status: response.status };
  };
  const send = (id: string, event: object) => ask(`/actors/calculator/${id}`, event);
  // A step is charged for its CPU time, so on a busy machine the request can time out before the step is stopped.
  const hang = () =>
    expect
      .poll(async () => (await send('a', { type: 'HANG' })).text, PATIENCE)
      .toMatch(/its deadline of 300 ms|may or may not have happened/);
  return { ask, send, hang };
}

it('other actors run in a new executor after a step that does not return', async () => {
  const { send, hang } = await start(MODULE, 300);
  const round = () => vi.waitUntil(async () => (await send('b', { type: 'ROUND' })).context, PATIENCE);
  const before = await round();
  await hang();
  const after = await round();
  expect(after.result).toBe('0.33');
  expect(after.pid).not.toBe(before.pid);
});

it('a node with machine objects runs no actors after a step that does not return', async () => {
  const { ask, send, hang } = await start({ calculator }, 300);
  await hang();
  await expect
    .poll(() => ask('/health'), PATIENCE)
    .toMatchObject({ status: 503, text: expect.stringContaining('calculator a') });
  expect(await send('b', { type: 'ROUND' })).toMatchObject({ status: 503 });
});

it.runIf(process.platform === 'linux')('a step is not late because its process lacks CPU time', async () => {
  const { send } = await start(MODULE, 500);
  const { pid } = (await send('a', { type: 'ROUND' })).context;
  let isDone = false;
  const response = send('a', { type: 'COMPUTE', cpuMs: 100 }).finally(() => {
    isDone = true;
  });
  for (let round = 0; round < 25 && !isDone; round += 1) {
    process.kill(pid, 'SIGSTOP');
    await sleep(96);
    process.kill(pid, 'SIGCONT');
    await sleep(3);
  }
  // A busy machine may not finish it in time, but it must not refuse it.
  expect([200, 504]).toContain((await response).status);
  await expect.poll(() => send('b', { type: 'ROUND' }), PATIENCE).toMatchObject({ context: { pid } });
});
