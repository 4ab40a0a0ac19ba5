import { EventEmitter, once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine, fromPromise, sendTo, setup } from 'xstate';
import type { Machines } from '../../../../src/client/wire/machine-types.ts';
import { startTestNode, type TestNodeOptions } from '../../../../src/main/testing.ts';
import type { DurableMeta } from '../../../../src/server/index.ts';
import { SOAK } from '../../../support/more.ts';

const START_MS = Date.parse('2030-01-15T09:00Z');
const DAY_MS = 86_400_000;

async function start<A extends Machines>(options: TestNodeOptions<A>) {
  const node = await startTestNode({ now: START_MS, logLevel: 'error', ...options });
  onTestFinished(node.stop);
  return node;
}

/** Notes the time of each day. */
const diary = setup({ types: { context: {} as { days: Date[] } } }).createMachine({
  context: { days: [] },
  initial: 'waiting',
  states: {
    waiting: {
      after: {
        [DAY_MS]: {
          target: 'waiting',
          reenter: true,
          actions: assign({ days: ({ context }) => [...context.days, new Date()] }),
        },
      },
    },
  },
});

/** Runs one promise. */
function createJob(work: (key: string, signal: AbortSignal) => Promise<unknown>, options = {}) {
  return setup({ actors: { work: fromPromise(({ self, signal }) => work(self.id, signal)) } }).createMachine({
    meta: { sources: { work: options }, retention: '30 days' } satisfies DurableMeta,
    initial: 'working',
    states: {
      working: { invoke: { src: 'work', onDone: 'done', onError: 'failed' } },
      done: { type: 'final' },
      failed: {},
    },
  });
}

describe('the clock of a test node', () => {
  it('fires each timer at its millisecond, and only the machine sees that time', async () => {
    const RealDate = Date;
    const node = await start({ actors: { diary } });
    await node.create('diary', 'a');
    await node.advance(DAY_MS - 1);
    expect((await node.get('diary', 'a'))?.context.days).toEqual([]);
    await node.advance(1);
    expect((await node.get('diary', 'a'))?.context.days).toHaveLength(1);
    await node.advance('29 days');
    const days = Array.from({ length: 30 }, (_, day) => new Date(START_MS + (day + 1) * DAY_MS));
    expect((await node.get('diary', 'a'))?.context.days).toEqual(days);
    expect(node.now()).toBe(START_MS + 30 * DAY_MS);
    expect(Date.now()).toBeCloseTo(RealDate.now(), -6);
    await node.stop();
    expect(Date).toBe(RealDate);
  });

  it('applies to the filter olderThan', async () => {
    const node = await start({ actors: { job: createMachine({}) } });
    await node.create('job', 'old');
    await node.advance('3 days');
    await node.create('job', 'new');
    await node.advance('1 day');
    const response = await node.fetch(new Request('http://localhost/actors/job?olderThan=2d'));
    expect(await response.json()).toMatchObject({ items: [{ id: 'old' }] });
  });

  it('waits for real I/O, and drives retry back-offs and retention', async () => {
    const times: number[] = [];
    const work = async () => {
      await readFile(import.meta.filename);
      if (times.push(Date.now() - START_MS) < 3) throw new Error('503');
    };
    const job = createJob(work, { retries: 5, backoffMs: 60_000, maxBackoffMs: 600_000 });
    const node = await start({ actors: { job }, promiseWaitMs: 100_000 });
    await node.create('job', 'a');
    await node.advance(0);
    const retryAt = (await node.get('job', 'a'))?.invocations[0]?.retryAt as number;
    expect(retryAt - START_MS).toBeGreaterThanOrEqual(30_000);
    await node.advance('29 days');
    expect(times).toEqual([0, retryAt - START_MS, expect.any(Number)]);
    expect(await node.get('job', 'a')).toMatchObject({ status: 'done', since: START_MS + Number(times[2]) });
    await node.advance('2 days');
    expect(await node.get('job', 'a')).toBeUndefined();
  });

  it.each([
    ['performance.now', () => performance.now(), sleep],
    ['Date.now', () => Date.now(), (ms: number) => new Promise((done) => setTimeout(done, ms))],
  ])('lets promises pace themselves with %s', async (_name, read, wait) => {
    const times: number[] = [];
    const job = createJob(async (_key, signal) => {
      while (read() < (times.at(-1) ?? 0) + 20 && !signal.aborted) await wait(5);
      times.push(read());
    });
    const node = await start({ actors: { job }, promiseWaitMs: 100_000 });
    for (const id of ['a', 'b', 'c']) await node.create('job', id);
    await node.advance('1 day');
    await node.create('job', 'd');
    await node.advance(0);
    expect([times.length, times[3]! - times[0]!, node.now()]).toEqual([4, DAY_MS, START_MS + DAY_MS]);
  });

  it('stands still for a promise that reads it only after a timer', async () => {
    const times: number[] = [];
    const job = createJob(() => sleep(5).then(() => times.push(Date.now())));
    const node = await start({ actors: { job }, promiseWaitMs: 100_000 });
    await node.create('job', 'a');
    await node.advance(0);
    expect(times).toEqual([START_MS]);
  });

  it('stands still for a mock that records the time of each call, and then takes a while', async () => {
    const times: number[] = [];
    const record = () => {
      times.push(Date.now() - START_MS, Date.now() - START_MS);
      return sleep(5);
    };
    const job = createJob(record, { concurrency: 1, rate: { starts: 2, periodMs: 1000 } });
    const node = await start({ actors: { job }, promiseWaitMs: 100_000 });
    for (const id of ['a', 'b', 'c', 'd']) await node.create('job', id);
    await node.advance(1000);
    expect(times).toEqual([0, 0, 0, 0, 1000, 1000, 1000, 1000]);
  });

  it('shows a promise all waits between two readings, also for the timer of another promise', async () => {
    const ticks = new EventEmitter();
    const waitedMs: number[] = [];
    let ticking: Promise<void> | undefined;
    async function tick(): Promise<void> {
      await once(ticks, 'listening');
      for (let count = 0; count < 3; count++) await sleep(10);
    }
    const job = createJob(async () => {
      const startMs = Date.now();
      if (ticking === undefined) {
        ticking = tick();
        return;
      }
      ticks.emit('listening');
      await ticking;
      waitedMs.push(Date.now() - startMs);
    });
    const node = await start({ actors: { job }, promiseWaitMs: 100_000 });
    for (const id of ['a', 'b']) await node.create('job', id);
    await node.advance(0);
    // A timer of Node.js can fire a millisecond early.
    expect(waitedMs[0]).toBeGreaterThanOrEqual(27);
  });

  it('takes only a number as promiseWaitMs', () =>
    expect(start({ actors: {}, promiseWaitMs: '1s' as never })).rejects.toThrow(
      'options.promiseWaitMs is "1s"; it must be a number of milliseconds',
    ));

  it('advances to the timeout of a promise that never ends', async () => {
    const job = createJob(() => new Promise(() => {}), { timeoutMs: 10_000 });
    const node = await start({ actors: { job }, promiseWaitMs: 1 });
    await node.create('job', 'a');
    await node.advance(9999);
    expect((await node.get('job', 'a'))?.value).toBe('working');
    await node.advance(1);
    expect((await node.get('job', 'a'))?.value).toBe('failed');
  });

  it('belongs to one node, also under fake timers', async () => {
    vi.useFakeTimers({ now: 5 });
    onTestFinished(() => void vi.useRealTimers());
    const nodes = [await start({ actors: { diary } }), await start({ actors: { diary }, now: new Date(0) })];
    const days = nodes.map(async (node) => {
      await node.create('diary', 'a');
      await node.restart();
      await node.advance('1 day');
      expect((await node.fetch(new Request('http://localhost/actors/diary/a'))).status).toBe(200);
      return (await node.get('diary', 'a'))?.context.days.map(Number);
    });
    expect(await Promise.all(days)).toEqual([[START_MS + DAY_MS], [DAY_MS]]);
    expect(Date.now()).toBe(5);
  });
});

describe('the restart of a test node', () => {
  it('aborts a promise, and runs it again with the same idempotency key each time', async () => {
    const attempts: { key: string; signal: AbortSignal; end(value: null): void }[] = [];
    const job = createJob((key, signal) => new Promise((end) => attempts.push({ key, signal, end })));
    const node = await start({ actors: { job }, promiseWaitMs: 1 });
    await node.create('job', 'a');
    for (let count = 0; count < 7; count += 1) await node.restart();
    expect(attempts.map(({ signal }) => signal.aborted)).toEqual([...Array(7).fill(true), false]);
    expect(new Set(attempts.map(({ key }) => key)).size).toBe(1);
    attempts[0]?.end(null);
    expect((await node.get('job', 'a'))?.value).toBe('working');
    attempts[7]?.end(null);
    expect((await node.get('job', 'a'))?.value).toBe('done');
    expect(node.now()).toBe(START_MS);
  });

  it('fires an overdue timer after an outage, once', async () => {
    const node = await start({ actors: { diary } });
    await node.create('diary', 'a');
    await node.restart({ outage: '3 days' });
    expect((await node.get('diary', 'a'))?.context.days).toEqual([new Date(START_MS + 3 * DAY_MS)]);
  });

  it('deploys other machines, and keeps an idempotency key for seven days', async () => {
    const add = { actions: assign({ count: ({ context }) => context.count + 1 }) };
    const first = createMachine({ version: '1', context: { count: 0 }, on: { ADD: add } });
    const migrate: DurableMeta['migrate'] = ({ value, context }) => ({
      value,
      context: { count: 10 * context.count },
    });
    const second = createMachine({ ...first.config, version: '2', meta: { migrate } });
    const node = await start({ actors: { counter: first } });
    await node.send('counter', 'a', { type: 'ADD' }, { idempotencyKey: 'first' });
    await node.restart({ actors: { counter: second } });
    await node.advance('7 days');
    await node.send('counter', 'a', { type: 'ADD' }, { idempotencyKey: 'first' });
    expect((await node.send('counter', 'a', { type: 'ADD' })).context).toEqual({ count: 11 });
    await node.advance('2 minutes');
    const again = await node.send('counter', 'a', { type: 'ADD' }, { idempotencyKey: 'first' });
    expect(again.context).toEqual({ count: 12 });
  });
});

describe('a test node', () => {
  it('has delivered the events between actors when a call resolves', async () => {
    let arrived = 0;
    const pass = sendTo(({ system }) => system.get('target/a'), { type: 'PING' });
    const source = createMachine({ initial: 'a', states: { a: { after: { 0: 'b' } }, b: { entry: pass } } });
    const target = createMachine({ on: { PING: { actions: () => (arrived += 1) } } });
    const node = await start({ actors: { source, target } });
    await node.create('source', 'a');
    expect(arrived).toBe(1);
  });

  it('explains invalid calls in its errors', async () => {
    const actors = { diary };
    await expect(startTestNode({ actors, dataDir: 'x' } as never)).rejects.toThrow(/no option "?dataDir/);
    await expect(startTestNode({ actors: 'diary.ts' } as never)).rejects.toThrow('takes machines');
    await expect(startTestNode({ actors: [diary] } as never)).rejects.toThrow('actors is a list');
    await expect(startTestNode({ actors, now: 'soon' })).rejects.toThrow('now is soon');
    const node = await start({ actors });
    await expect(node.get('dairy' as never, 'a')).rejects.toMatchObject({ status: 404 });
    await expect(node.advance('a fortnight')).rejects.toThrow('"30 days"');
    await expect(node.advance(-1)).rejects.toThrow('the duration is -1');
    await expect(Promise.all([node.advance(1), node.restart()])).rejects.toThrow('during advance()');
    await node.stop();
    await expect(node.advance(1)).rejects.toThrow('has stopped');
    await expect(node.create('diary', 'a')).rejects.toMatchObject({ status: 503 });
    expect((await node.fetch(new Request('http://localhost/actors'))).status).toBe(503);
  });

  it('responds to an event that is in flight during a restart', async () => {
    const lamp = createMachine({ initial: 'off', states: { off: { on: { PRESS: 'lit' } }, lit: {} } });
    const node = await start({ actors: { lamp } });
    await node.create('lamp', 'a');
    const sent = node.send('lamp', 'a', { type: 'PRESS' });
    await new Promise(setImmediate);
    await node.restart();
    expect(await sent).toMatchObject({ value: 'lit' });
  });

  const createLoop = (entry = () => {}) =>
    createMachine({ initial: 'a', states: { a: { entry, after: { 0: 'b' } }, b: { after: { 0: 'a' } } } });

  it.runIf(SOAK)('reports actors that never become idle, in each later call', async () => {
    const node = await start({ actors: { loop: createLoop() } });
    await expect(node.create('loop', 'a')).rejects.toThrow('no time has passed');
    await expect(node.send('loop', 'a', { type: 'ANY' })).rejects.toThrow('no time has passed');
  });

  it.runIf(SOAK)('stops while its actors are in a loop', async () => {
    const entry = vi.fn();
    const node = await start({ actors: { loop: createLoop(entry) } });
    const created = Promise.allSettled([node.create('loop', 'a')]);
    await vi.waitUntil(() => entry.mock.calls.length > 10, 60_000);
    await expect(node.stop()).resolves.toBeUndefined();
    await created;
  });
});
