// Converts files in parallel, with one child machine for each. See examples/fan-out/README.md.
import { setTimeout as sleep } from 'node:timers/promises';
import type { DurableMeta } from 'actorum/node';
import { assign, enqueueActions, fromPromise, sendParent, setup } from 'xstate';

type Task = { file: string };
type Result = Task & { ok: boolean };
type Progress = Task & { type: 'progress'; percent: number };

const convert = fromPromise<void, Task, Progress>(async ({ input, emit, signal }) => {
  if (!input.file.endsWith('.png')) throw new Error(`${input.file} is not an image`);
  for (const percent of [50, 100]) {
    await sleep(500, undefined, { signal }); // your real work goes here
    emit({ type: 'progress', file: input.file, percent });
  }
});

const task = setup({
  types: { context: {} as Task, input: {} as Task },
  actors: { convert },
  actions: {
    report: sendParent(({ context }, ok: boolean) => ({ type: 'FINISHED', result: { ...context, ok } })),
  },
}).createMachine({
  meta: { sources: { convert: { concurrency: 2, retries: 1 } } } satisfies DurableMeta,
  context: ({ input }) => input,
  initial: 'converting',
  states: {
    converting: {
      invoke: { src: 'convert', input: ({ context }) => context, onDone: 'converted', onError: 'failed' },
    },
    converted: { type: 'final', entry: { type: 'report', params: true } },
    failed: { type: 'final', entry: { type: 'report', params: false } },
  },
});

export const batch = setup({
  types: {
    context: {} as { total: number; results: Result[] },
    events: {} as { type: 'START'; files: string[] } | { type: 'FINISHED'; result: Result },
    emitted: {} as Progress,
    output: {} as Result[],
  },
  actors: { task },
}).createMachine({
  id: 'batch',
  context: { total: 0, results: [] },
  initial: 'idle',
  states: {
    idle: {
      on: {
        START: {
          target: 'running',
          actions: enqueueActions(({ event, enqueue }) => {
            enqueue.assign({ total: event.files.length });
            for (const [index, file] of event.files.entries()) {
              enqueue.spawnChild('task', { id: `task-${index}`, input: { file } });
            }
          }),
        },
      },
    },
    running: {
      on: {
        FINISHED: {
          actions: assign({ results: ({ context, event }) => [...context.results, event.result] }),
        },
      },
      always: { guard: ({ context }) => context.results.length === context.total, target: 'done' },
    },
    done: { type: 'final' },
  },
  output: ({ context }) => context.results,
});
