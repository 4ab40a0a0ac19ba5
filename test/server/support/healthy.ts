import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import v8 from 'node:v8';
import { createMachine, fromPromise } from 'xstate';

/** A machine without a bug, whose promises depend on what a shutdown or a small heap takes away. */

let isPoolOpen = true;
let isThrashing = false;
process.on('SIGTERM', () => {
  isPoolOpen = false;
  process.stdout.write(`the pool is closed in ${process.pid}\n`);
});

const WORK = {
  /** Uses the pool once the file `gate` exists. */
  async query(gate: string) {
    process.stdout.write(`query in ${process.pid}\n`);
    while (!existsSync(gate)) await sleep(20);
    if (!isPoolOpen) throw new Error('the pool is closed');
    process.stdout.write('the query has ended\n');
  },
  /** Waits for a program, unless the file `gate` exists. */
  async convert(gate: string) {
    const ended = promisify(execFile)('sleep', [existsSync(gate) ? '0' : '600']);
    process.stdout.write(`convert in ${process.pid}\n`);
    await ended.finally(() => process.stdout.write('the program has ended\n'));
  },
  /** Imitates a heap that is so full that garbage collection stalls the later steps of this process. */
  async thrash() {
    const heap = v8.getHeapStatistics();
    v8.getHeapStatistics = () => ({ ...heap, used_heap_size: heap.heap_size_limit });
    syncBuiltinESMExports();
    isThrashing = true;
    await sleep(300);
  },
  /** Holds 16 MB until the file `gate` exists, and then for a second. */
  async render(gate: string) {
    const rows = new Array(2_000_000).fill(1);
    while (!existsSync(gate)) await sleep(20);
    await sleep(1000);
    return rows.at(-1);
  },
};

function allocate(): void {
  while (isThrashing);
}

export const healthy = createMachine({
  id: 'healthy',
  initial: 'idle',
  states: {
    idle: { on: { WORK: 'working', FINISH: { target: 'succeeded', actions: allocate } } },
    working: {
      invoke: {
        src: fromPromise(async ({ input }) => WORK[input.work as keyof typeof WORK](input.gate)),
        input: ({ event }) => event,
        onDone: 'succeeded',
        onError: 'failed',
      },
    },
    succeeded: {},
    failed: {},
  },
});
