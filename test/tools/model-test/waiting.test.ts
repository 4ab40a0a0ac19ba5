import { scrypt } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, createMachine, fromPromise } from 'xstate';
import { sleepReally } from '../../../src/core/platform/real-time.ts';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { failingSteps, pastedOptions } from './support.ts';

const create = (config: object): AnyStateMachine =>
  createMachine(config as never, { actors: { charge: fromPromise(async () => null) } });
const failureOf = (test: Promise<unknown>) => test.catch((error) => error) as Promise<Error>;
const flipping = { off: { on: { flip: 'on', drop: 'broken' } }, on: { on: { flip: 'off', drop: 'fused' } } };
const lamp = create({ initial: 'off', states: { ...flipping, broken: {}, fused: {} } });
const nextOf = (status: string, type: string): string => Object(flipping)[status]?.on[type] ?? status;

const spoil = (app: { status: string }) => Object.assign(app, { status: 'spoilt' });

/** Tests a lamp that calls a function after each change. */
const testLamp = (onChange: (app: { status: string }) => unknown, options: object = {}) =>
  testModel({
    machine: lamp,
    start: () => ({ status: 'off' }),
    send(app, { type }) {
      const before = app.status;
      app.status = nextOf(before, type);
      if (app.status !== before) onChange(app);
    },
    read: ({ status }) => status,
    ...options,
  });

describe("the implementation's own timers", () => {
  it('fire, even if the next step would cancel them', async () => {
    let timer: NodeJS.Timeout | undefined;
    const dim = (app: { status: string }) => {
      clearTimeout(timer);
      if (app.status === 'on') timer = setTimeout(() => (app.status = 'off'), 5000);
    };
    const failure = await failureOf(testLamp(dim));
    expect(failingSteps(failure)).toBe('flip, wait 5 s');
    await expect(testLamp(dim, pastedOptions(failure))).rejects.toThrow('They differ');
  });

  it('fire in a later state, after another timer, and at a later tick', async () => {
    const inLaterState = (app: { status: string }) =>
      app.status === 'on' && setTimeout(() => app.status === 'fused' && spoil(app), 100);
    const afterAnother = (app: { status: string }) =>
      sleep(10).then(() => sleep(9000).then(() => spoil(app)));
    const atLaterTick = (app: { status: string }, ticks = 0) =>
      setInterval(() => ++ticks > 30 && spoil(app), 1000);
    for (const onChange of [inLaterState, afterAnother, atLaterTick])
      expect(failingSteps(await failureOf(testLamp(onChange)))).toMatch(/wait [^,]*$/);
  });

  it('cost steps in proportion to the length of a chart', async () => {
    const countSteps = async (count: number) => {
      const pages = Array.from({ length: count }, (_, page) => [
        page,
        { on: { next: `${(page + 1) % count}` } },
      ]);
      const { steps } = await testModel({
        machine: create({ initial: '0', states: Object.fromEntries(pages) }),
        start: () => ({ page: 0 }),
        send(app) {
          app.page = (app.page + 1) % count;
          setTimeout(() => {}, 100);
        },
        read: ({ page }) => `${page}`,
      });
      return steps;
    };
    expect(await countSteps(100)).toBeLessThan(15 * (await countSteps(10)));
  });

  it.for<[string, (delayMs: number) => unknown]>([
    ['an interval', (delayMs) => setInterval(() => {}, delayMs)],
    [
      'a timeout that starts again',
      function repeat(delayMs) {
        setTimeout(repeat, delayMs, delayMs);
      },
    ],
  ])('are listed as uncovered if %s would fire millions of times during the wait', async ([, repeat]) => {
    const start = () => {
      setTimeout(() => {}, 20 * 86_400_000);
      setInterval(() => {}, 60_000);
      repeat(16);
      return { status: 'off' };
    };
    const { uncovered } = await testLamp(() => {}, { start });
    expect(uncovered).toEqual([expect.stringMatching(/in off, because .* would fire 108,000,000 times/)]);
  });

  it('fire after a long wait beside an interval', async () => {
    const start = () => {
      const app = { status: 'off' };
      setInterval(() => {}, 1000);
      setTimeout(spoil, 4 * 3_600_000, app);
      return app;
    };
    expect(failingSteps(await failureOf(testLamp(() => {}, { start })))).toBe('wait 4 h');
  });

  it('are listed if they are pending after `stop`, and pass if they do no harm', async () => {
    const { uncovered, report } = await testLamp(() => setInterval(() => {}, 2000), { stop() {} });
    expect([uncovered, report]).toEqual([
      [],
      expect.stringContaining('pending after `stop`: an interval of 2 s.'),
    ]);
    const timers: NodeJS.Timeout[] = [];
    const stop = () => timers.splice(0).map(clearInterval);
    const tidy = await testLamp(() => timers.push(setInterval(() => {}, 2000)), { stop });
    expect(tidy.report).not.toMatch('pending');
  });

  it('are mentioned if they throw after the last path', async () => {
    const fail = () => {
      throw new Error('the lamp is gone');
    };
    const { report } = await testLamp(() => {}, { stop: () => void setTimeout(fail, 500) });
    expect(report).toContain('has thrown, which is no failure: the lamp is gone');
  });

  it('all fire during a long wait, each after the promises of the one before', async () => {
    let [ticks, settled] = [0, 0];
    const tick = async () => {
      if (ticks++ !== settled) return;
      await Promise.resolve().then(
        () => ticks % 777 || new Promise((resolve) => process.nextTick(process.nextTick, resolve)),
      );
      settled += 1;
    };
    const steps = [{ kind: 'wait', waitMs: 5_000_000 }] as const;
    const read = () => (settled === ticks ? 'off' : 'late');
    await testModel({
      machine: lamp,
      start: () => setInterval(tick, 1000),
      read,
      stop: clearInterval,
      steps,
    });
    expect(settled).toBe(5000);
  });
});

describe('what a path leaves', () => {
  it('does not freeze a module that all paths share, nor its later use', async () => {
    const jobs: (() => void)[] = [];
    const flush = () => jobs.splice(0).map((job) => job());
    const schedule = (job: () => void) => jobs.push(job) === 1 && setTimeout(flush, 50);
    const machine = create({
      initial: 'idle',
      states: { idle: { on: { go: 'busy' } }, busy: { after: { 50: 'done' } }, done: {} },
      context: ({ input }: never) => ({ input }),
    });
    const test = (steps: object) =>
      testModel({
        machine,
        inputs: [1, 2],
        start: () => ({ status: 'idle' }),
        send(app) {
          app.status = 'busy';
          schedule(() => (app.status = 'done'));
        },
        read: ({ status }) => status,
        stop: () => schedule(() => {}),
        ...steps,
      });
    await test({
      steps: [
        { kind: 'event', event: { type: 'go' } },
        { kind: 'wait', waitMs: 50 },
      ],
    });
    await new Promise<void>(schedule);
  });

  it('keeps the interval of a shared server running', async () => {
    let [seat, sweeper] = [{ status: 'open' }, undefined as NodeJS.Timeout | undefined];
    const { uncovered } = await testModel({
      machine: create({
        initial: 'open',
        context: ({ input }: never) => ({ input }),
        states: { open: { after: { 60000: 'closed' } }, closed: {} },
      }),
      inputs: [1, 2],
      start() {
        sweeper ??= setInterval(() => (seat.status = 'closed'), 60_000);
        seat = { status: 'open' };
      },
      read: () => seat.status,
    });
    clearInterval(sweeper);
    expect(uncovered).toEqual([]);
  });

  it('does not block a queue that all paths share with a call that stays open', async () => {
    let queue: Promise<unknown> = Promise.resolve();
    const { paths } = await testModel({
      machine: create({ context: ({ input }: never) => ({ input }), invoke: { src: 'charge' } }),
      inputs: [1, 2],
      steps: [{ kind: 'wait', waitMs: 1 }],
      start({ stubs }) {
        queue = queue.then(() => stubs.charge!());
      },
      read: () => ({}),
    });
    await queue;
    expect(paths).toBe(2);
  });

  it('does not fire into the next path', async () => {
    let [drafts, paths] = [0, 0];
    const start = () => ({ status: drafts === 0 ? 'off' : 'dirty', number: paths++ });
    const result = await testLamp(() => setTimeout(() => drafts++, 100), { start, stop: () => (drafts = 0) });
    expect(paths).toBe(result.paths);
  });
});

describe('a step', () => {
  it.for<[string, () => Promise<unknown>]>([
    ['a file', () => readFile(import.meta.filename)],
    ['scrypt', () => promisify(scrypt)('password', 'salt', 8)],
    ['gzip', () => promisify(gzip)(new Uint8Array(1e6))],
    ['Web Crypto', () => crypto.subtle.digest('SHA-256', new Uint8Array(1e6))],
  ])('waits for %s, even if `send` does not', async ([, work]) => {
    const send = (app: { status: string }, { type }: { type: string }) =>
      void work().then(() => (app.status = nextOf(app.status, type)));
    expect((await testLamp(() => {}, { send, maxSteps: 3 })).steps).toBeGreaterThan(0);
  });

  it('says that a real timer may explain a difference', async () => {
    const controller = new AbortController();
    const send = (app: { status: string }) =>
      void sleepReally(600_000, controller.signal).then(() => (app.status = 'on'));
    const failure = await failureOf(testLamp(() => {}, { send }));
    const { report } = await testLamp(() => sleepReally(600_000, controller.signal));
    controller.abort();
    expect(report).toMatch('has started a real timer of 10 min');
    expect(failure.message).toMatch('has started a real timer of 10 min');
  });

  it('lets `read` sleep, while the simulated clock stands', async () => {
    const read = async ({ status }: { status: string }) => {
      await sleep(2);
      return performance.now() === 0 ? status : 'moved';
    };
    expect((await testLamp(() => {}, { read })).uncovered).toEqual([]);
  });

  it('fails if nothing catches the failure of a stub', async () => {
    const test = (handle: (call: Promise<unknown>) => unknown) =>
      testModel({
        machine: create({ invoke: { src: 'charge', onError: {} } }),
        start: ({ stubs }) => void handle(stubs.charge!()),
        read: () => ({}),
      });
    await test((call) => call.catch(() => {}));
    await expect(test(() => {})).rejects.toThrow('nothing catches it: simulated failure of charge');
  });
});

it('a method may pass on the failure of a stub as a cause, but no other error', async () => {
  const test = (wrap: (cause: unknown) => Error) =>
    testModel({
      machine: create({
        initial: 'idle',
        states: { idle: { on: { pay: 'paying' } }, paying: { invoke: { src: 'charge', onError: {} } } },
      }),
      steps: [
        { kind: 'event', event: { type: 'pay' } },
        { kind: 'failure', actor: 'charge' },
      ],
      start: ({ stubs }) => stubs,
      send: (stubs) => stubs.charge!().catch((cause) => Promise.reject(wrap(cause))),
      read: () => null,
      expected: () => null,
    });
  await test((cause) => new Error('unpaid', { cause: new Error('offline', { cause }) }));
  await expect(test(() => new TypeError('a slip'))).rejects.toThrow('The implementation throws: a slip');
});

describe.concurrent('every wait ends', () => {
  const dialog = create({
    initial: 'idle',
    states: { idle: { on: { remove: 'asking' } }, asking: { on: { yes: 'removed' } }, removed: {} },
  });
  const testDialog = (question: string) =>
    testModel({
      machine: dialog,
      start: () => ({ status: 'idle', answer() {} }),
      async send(list, { type }) {
        if (type === 'yes') return list.answer();
        if (list.status !== 'idle') return;
        list.status = question;
        await new Promise<void>((resolve) => (list.answer = resolve));
        list.status = 'removed';
      },
      read: ({ status }) => status,
    });

  it('a method may await a later event', async () => {
    expect((await testDialog('asking')).uncovered).toEqual([]);
  });

  it('a difference names the `send` that has not returned', async () => {
    await expect(testDialog('idle')).rejects.toThrow(
      '`send` has returned for the step "remove" has not settled',
    );
  });

  it('a difference names the `send` that waits for a simulated timer', async () => {
    const steps = [{ kind: 'event', event: { type: 'flip' } }];
    await expect(testLamp(() => {}, { send: () => sleep(5), steps })).rejects.toThrow(
      'A timer that `send` starts fires only when the path waits',
    );
  });

  it('`stop` may wait for the open calls, as a server does for its requests', async () => {
    const { paths } = await testModel({
      machine: create({ invoke: { src: 'charge' } }),
      steps: [{ kind: 'wait', waitMs: 1 }],
      start: ({ stubs }) => ({ drained: stubs.charge!().then(() => stubs.charge!()) }),
      read: () => ({}),
      stop: ({ drained }) => drained,
    });
    expect(paths).toBe(1);
  });

  it('an error names a `read` that is stuck, and its step', async () => {
    const read = ({ status }: { status: string }) => (status === 'on' ? new Promise(() => {}) : status);
    await expect(
      testLamp(() => {}, { read, steps: [{ kind: 'event', event: { type: 'flip' } }] }),
    ).rejects.toThrow(/^`read` does not return[\s\S]*at step 1 of the path: flip/);
  });
});
