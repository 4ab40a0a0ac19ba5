import { describe, expect, it } from 'vitest';
import { createMachine, fromCallback, fromPromise, setup } from 'xstate';
import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/executor.machine.ts';
import { InProcessExecutor } from '../../../../src/server/actors/executor/in-process.ts';
import { NO_SANDBOX } from '../../../../src/server/actors/executor/ports.ts';
import { MemoryOwner } from '../memory-owner.ts';

type Job = { readonly size: number; readonly ms: number; readonly isCallback?: boolean };
type Running = { readonly name: string; readonly job: Job; readonly endMs: number; finish(): void };

const CAPACITY = 30;
const ROUND_MS = 250;
const LISTENER: Job = { size: 0, ms: 1e9, isCallback: true };
const FULL_HEAP = { isOutOfMemory: true };

/** Jobs that hold memory while they run. The executor dies in the largest or latest one if they exceed `CAPACITY`. */
function workshop(ending: Partial<ExecutorEnding>) {
  const running = new Set<Running>();
  const counts = { crashes: 0 };
  const begin = (input: unknown, finish: () => void) => {
    const { name, job } = input as Running;
    const one = { name, job, endMs: owner.wallMs + job.ms, finish };
    running.add(one);
    return () => void running.delete(one);
  };
  const promise = fromPromise(
    ({ input, signal }) => new Promise<void>((end) => signal.addEventListener('abort', begin(input, end))),
  );
  const callback = fromCallback(({ input, sendBack }) => begin(input, () => sendBack({ type: 'END' })));
  const machine = createMachine({
    id: 't',
    initial: 'idle',
    states: {
      idle: { on: { CALL: 'calling', LISTEN: 'listening' } },
      calling: { invoke: { src: promise, input: ({ event }) => event, onDone: 'over' } },
      listening: { invoke: { src: callback, input: ({ event }) => event }, on: { END: 'over' } },
      over: { type: 'final' },
    },
  });
  const owner: MemoryOwner = new MemoryOwner([machine]);
  const add = (prefix: string, count: number, job: Job) => {
    for (let number = 0; number < count; number += 1) {
      const name = `t/${prefix}${number}`;
      const event = JSON.stringify({ type: job.isCallback ? 'LISTEN' : 'CALL', name, job });
      owner.begin(name, { type: 'send', event });
    }
  };
  const run = async (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += ROUND_MS) {
      await owner.run(ROUND_MS);
      const all = [...running].sort((a, b) => a.job.size - b.job.size);
      if (all.reduce((sum, { job }) => sum + job.size, 0) > CAPACITY) {
        counts.crashes += 1;
        owner.endExecutor({ suspect: { actor: all.at(-1)?.name as string, id: 0 }, ...ending });
      } else for (const one of all) if (one.endMs <= owner.wallMs && running.delete(one)) one.finish();
    }
  };
  const list = (status: string) =>
    [...owner.rows.keys()].filter((name) => owner.readActor(name)?.status === status);
  return { owner, running, counts, add, run, list };
}

describe('healthy invocations that run out of memory together', () => {
  it.each([
    ['promises that fill the heap', FULL_HEAP, { ms: 10_000 }, 3],
    ['promises that fill it in shared code', { ...FULL_HEAP, suspect: 'module' }, { ms: 10_000 }, 3],
    ['promises that the kernel kills', {}, { ms: 10_000 }, 8],
    ['promises that take minutes', FULL_HEAP, { ms: 150_000 }, 8],
    ['callbacks', FULL_HEAP, { ms: 10_000, isCallback: true }, 5],
  ] as const)(
    'all finish, and the concurrency limit is lifted afterwards: %s',
    async (_, ending, job, maxCrashes) => {
      const { running, counts, add, run, list } = workshop(ending);
      add('listener', 5, LISTENER);
      add('heavy', 80, { size: 1, ...job });
      await run(10 * job.ms);
      expect([list('done').length, list('error')]).toEqual([80, []]);
      expect(counts.crashes).toBeLessThanOrEqual(maxCrashes);
      add('light', 100, { size: 0, ...job });
      await run(ROUND_MS);
      expect(running.size).toBe(105);
    },
  );
});

it.each([
  ['a promise', FULL_HEAP, {}],
  ['a callback', FULL_HEAP, { isCallback: true }],
  ['a listener in shared code', { suspect: 'module' }, { isCallback: true }],
] as const)(
  'suspends only the actor that runs out of memory when it runs alone: %s',
  async (_, ending, kind) => {
    const { running, add, run, list } = workshop(ending);
    add('listener', 10, LISTENER);
    add('healthy', 20, { size: 1, ms: 2000 });
    add('greedy', 1, { size: CAPACITY + 1, ms: 1e9, ...kind });
    await run(90_000);
    expect([list('error'), list('done').length, running.size]).toEqual([['t/greedy0'], 20, 10]);
  },
);

it('blames no actor that happens to run at each kill, and soon runs all work again', async () => {
  const { owner, running, add, run, list } = workshop({});
  add('listener', 10, LISTENER);
  add('long', 40, { size: 0, ms: 1e9 });
  for (let kills = 0; kills < 5; kills += 1) {
    await run(70_000);
    expect(running.size).toBe(50);
    owner.endExecutor({ suspect: { actor: 't/listener0', id: 0 } });
  }
  await run(45_000);
  expect([list('error'), running.size]).toEqual([[], 50]);
});

it('blames no actor for crashes of nodes that have a separate executor process', async () => {
  const { owner, running, add, run, list } = workshop({});
  owner.hasExecutorProcess = true;
  add('listener', 40, LISTENER);
  for (let kills = 0; kills < 8; kills += 1) {
    await run(500);
    expect([list('error'), running.size]).toEqual([[], 40]);
    owner.crash();
  }
});

it.each([
  [100, false],
  [3000, true],
])(
  'an embedded node that loses its actors %i ms after a ping suspects them of causing the crash: %s',
  (silentMs, isSuspected) => {
    const ignore = () => {};
    const link = { send: ignore, ping: ignore, finish: ignore, kill: ignore };
    let nowMs = 0;
    const ports = { timers: { set: ignore, clear: ignore }, defer: ignore, nowMs: () => nowMs };
    const executor = new InProcessExecutor(() => link, ports);
    expect(executor.mayHaveEndedOwner).toBe(true);
    nowMs = silentMs;
    executor.detach();
    expect(executor.mayHaveEndedOwner).toBe(isSuspected);
  },
);

it.each([
  { fate: 'is delivered after one crash', maxCrashes: 1, crashes: 1, kept: [] },
  { fate: 'becomes a dead letter after two crashes', maxCrashes: 9, crashes: 2, kept: [true] },
])('an event from SQL whose schema crashes the executor $fate', async ({ maxCrashes, ...expected }) => {
  let crashes = 0;
  let suspect: ExecutorTask | null = null;
  const validate = (value: unknown) => {
    if (crashes === maxCrashes) return { value };
    crashes += 1;
    owner.endExecutor({ suspect, ...FULL_HEAP });
    return new Promise(() => {});
  };
  const schemas = { events: { NOTE: { '~standard': { version: 1, vendor: 'test', validate } } } };
  const machine = setup({ schemas }).createMachine({ id: 't', on: { NOTE: { actions: () => {} } } });
  const sandbox: typeof NO_SANDBOX = {
    ...NO_SANDBOX,
    as(task, call) {
      suspect = task;
      return call();
    },
  };
  const owner: MemoryOwner = new MemoryOwner([machine], { sandbox });
  owner.outbox.set('m', {
    id: 'm',
    from: 'sql/shop',
    to: 't/a',
    sentMs: 0,
    event: '{"type":"NOTE"}',
    isExternal: true,
  });
  owner.crash();
  await owner.run(5000);
  const kept = [...owner.outbox.values()].map(({ isDeadLetter }) => isDeadLetter);
  expect({ crashes, kept }).toEqual({ crashes: expected.crashes, kept: expected.kept });
});
