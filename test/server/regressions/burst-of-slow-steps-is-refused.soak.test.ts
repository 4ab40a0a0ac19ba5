// A window holds more calls to one actor than it can serve in time. The node refused some, or applied them out of order.
// The node must see how long a step blocks the thread, so this file cannot use `ignoreStalls`.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { assign, createMachine } from 'xstate';
import { startNode } from '../../../src/server/index.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';

const slow = createMachine({
  context: { numbers: [] as number[] },
  on: {
    WORK: {
      actions: [
        () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500),
        assign({ numbers: ({ context, event }) => [...context.numbers, event.number] }),
      ],
    },
  },
});

it('an embedded node applies a burst of slow steps to one actor, in order', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'actorum-slow-steps-'));
  const node = await startNode({
    dataDir,
    http: '127.0.0.1:0',
    actors: { slow },
    stepTimeoutMs: STEP_TIMEOUT_MS,
    logLevel: 'silent',
  });
  onTestFinished(async () => {
    await node.stop();
    rmSync(dataDir, { recursive: true, force: true });
  });
  const numbers = Array.from({ length: 20 }, (_, number) => number);
  const snapshots = await Promise.all(
    numbers.map((number) => node.send('slow', 's', { type: 'WORK', number })),
  );
  expect(snapshots.at(-1)!.context).toEqual({ numbers });
});
