import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  emit,
  fromCallback,
  fromPromise,
  log,
  sendTo,
} from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { ExecutorTask } from '../../../../machines/server/executor.machine.ts';
import { Executor } from '../../../../src/server/actors/executor/executor.ts';
import { launchInProcess } from '../../../../src/server/actors/executor/in-process.ts';
import { NO_SANDBOX, type Sandbox } from '../../../../src/server/actors/executor/ports.ts';
import type { ExecutorReport } from '../../../../src/server/actors/executor/protocol.ts';
import { Runner } from '../../../../src/server/actors/executor/runner.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { listInvocations, parseDetails } from '../../../../src/server/actors/model/record.ts';
import { MAX_COUNTED_ATTEMPTS } from '../../../../src/server/actors/owner/attempts.ts';
import { CulpritSearch } from '../../../../src/server/actors/owner/culprit-search.ts';
import type { TimeAccount } from '../../../../src/server/actors/step/step-context.ts';
import { Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';
import { SOAK } from '../../../support/more.ts';
import { MemoryOwner, tickingClock } from '../memory-owner.ts';

/** What an owner does when its executor is slow, is held or ends. `hostile-actors.test.ts` has real processes. */

const event = (type: string) => ({ type: 'send', event: JSON.stringify({ type }) });

const FLOOD_EVENTS = SOAK ? 3000 : 1000;

/** An owner of actors whose steps take `clock.stepMs`, and whose calls the test completes. */
function shop() {
  const calls: { readonly key: string; end(): void }[] = [];
  const steps: string[] = [];
  const clock = { nowMs: 0 };
  const work = (ms: number) => ({
    actions: ({ self }: { self: { id: string } }) => {
      steps.push(self.id);
      clock.nowMs += ms;
    },
  });
  const charge = fromPromise(({ self }) => new Promise<void>((end) => calls.push({ key: self.id, end })));
  const flood = fromCallback(({ sendBack }) => {
    for (let count = 0; count < FLOOD_EVENTS; count += 1) sendBack({ type: 'QUICK' });
  });
  const machine = createMachine({
    id: 't',
    meta: { sources: { charge: { retries: 1 } } },
    initial: 'idle',
    on: { QUICK: work(0.1), SLOW: work(400) },
    states: {
      idle: { on: { PAY: 'charging', FLOOD: 'flooding' } },
      charging: { invoke: { id: 'charge', src: charge, onDone: 'paid' } },
      flooding: { invoke: { src: flood } },
      paid: {},
    },
  });
  const owner = new MemoryOwner([machine], { nowMs: () => clock.nowMs });
  const stored = (name: string) => listInvocations(owner.rows.get(name)?.[1] ?? null)[0]?.invocation;
  return { owner, calls, steps, stored };
}

describe('an executor crash', () => {
  it('restarts the promises of other actors at once, with the same idempotency keys, and consumes no retry', async () => {
    const { owner, calls, stored } = shop();
    for (let id = 0; id < 100; id += 1) owner.begin(`t/${id}`, event('PAY'));
    await owner.run(20);
    const keys = calls.map(({ key }) => key);
    for (let ends = 0; ends < 8; ends += 1) {
      calls.length = 0;
      owner.endExecutor({ suspect: { actor: 't/culprit', id: 0 }, isCertain: true });
      await owner.run(20);
      expect(calls.map(({ key }) => key).sort()).toEqual(keys.toSorted());
    }
    expect(stored('t/0')).toEqual({ kind: 'promise', sinceMs: expect.any(Number), epoch: 'e1', attempts: 9 });
  });

  it('suspends the actor that caused it, with the stack trace, and does not restart its promise', async () => {
    const { owner, calls } = shop();
    for (const name of ['t/a', 't/b']) await owner.send(name, { type: 'PAY' });
    owner.endExecutor({
      reason: 'it has exited',
      stack: 'at pay',
      suspect: { actor: 't/a', id: 0 },
      isCertain: true,
    });
    await owner.settle();
    expect(calls.map(({ key }) => key.slice(0, 3))).toEqual(['t/a', 't/b', 't/b']);
    expect(parseDetails(owner.rows.get('t/a')?.[1] as never)).toMatchObject({
      suspended: 't a fails: it has exited',
      stack: 'at pay',
    });
  });

  it('reruns a promise whose result was still in the executor, and loses no request', async () => {
    const { owner, calls, steps } = shop();
    await owner.send('t/a', { type: 'PAY' });
    owner.isExecutorHeld = true;
    calls[0]?.end();
    const answers = owner.begin('t/b', event('QUICK'));
    await owner.run(50);
    owner.endExecutor();
    await owner.run(50);
    calls[1]?.end();
    await owner.run(50);
    expect([owner.readActor('t/a')?.value, calls.length]).toEqual(['paid', 2]);
    expect([answers, steps]).toMatchObject([[{ value: 'idle' }], ['t/b']]);
  });

  /** Actors that store the result of their promise, which is their own name. */
  function echoes() {
    const echo = fromPromise(async ({ input }) => input);
    const machine = createMachine({
      id: 't',
      initial: 'asking',
      states: {
        asking: {
          invoke: {
            src: echo,
            input: ({ self }) => self.id,
            onDone: { target: 'over', actions: assign({ heard: ({ event }) => event.output }) },
          },
        },
        over: {},
      },
    });
    return new MemoryOwner([machine]);
  }

  it('gives each actor its own result, whenever it happens', async () => {
    const names = ['t/a', 't/b', 't/c'];
    for (let moment = 0; moment < 15; moment += 1) {
      const owner = echoes();
      for (const name of names) owner.begin(name, { type: 'create' });
      await owner.run(moment);
      owner.endExecutor();
      await owner.run(50);
      expect(
        names.map((name) => owner.readActor(name)?.context),
        `after ${moment} ms`,
      ).toEqual(names.map((heard) => ({ heard })));
    }
  });
});

describe('a step that crashes the executor while it handles the result of a promise', () => {
  it('suspends its actor, although each attempt is a new step, and consumes no event of another actor', async () => {
    let ends = 0;
    // Each executor holds more events than the one before, so it uses the number of the culprit's event again.
    const listen = fromCallback(({ sendBack }) => {
      for (let count = 0; count <= ends; count += 1) sendBack({ type: 'HEARD', text: 'news' });
    });
    const machine = createMachine({
      id: 't',
      context: { texts: [] as string[] },
      initial: 'idle',
      states: {
        idle: { on: { LISTEN: 'listening', ASK: 'asking' } },
        listening: {
          invoke: { src: listen },
          on: {
            HEARD: { actions: assign({ texts: ({ context, event }) => [...context.texts, event.text] }) },
          },
        },
        asking: { invoke: { src: fromPromise(async () => 1), onDone: { actions: () => endExecutor() } } },
      },
    });
    let running: ExecutorTask;
    const as = <T>(task: ExecutorTask, call: () => T) => {
      running = task;
      return call();
    };
    const owner = new MemoryOwner([machine], { sandbox: { ...NO_SANDBOX, as } });
    const endExecutor = () => {
      ends += 1;
      owner.endExecutor({ suspect: running });
      owner.isExecutorHeld = true;
    };
    const listeners = ['t/a', 't/b', 't/c'];
    for (const name of listeners) owner.begin(name, event('LISTEN'));
    await owner.run(20);
    owner.begin('t/bad', event('ASK'));
    for (let round = 0; round < 5; round += 1) {
      await owner.run(20);
      owner.isExecutorHeld = false;
    }
    expect(owner.readActor('t/bad')).toMatchObject({ status: 'error' });
    expect(owner.notices.filter((text) => text.includes('executor restarts'))).toHaveLength(2);
    const contexts = listeners.map((name) => owner.readActor(name)?.context as { texts: string[] });
    expect(new Set(contexts.flatMap(({ texts }) => texts))).toEqual(new Set(['news']));
  });
});

it.each([
  { timeoutMs: 5000, limitMs: 30_000 },
  { timeoutMs: 60_000, limitMs: 60_000 },
])('fails a call whose promise never settles after $limitMs ms', ({ timeoutMs, limitMs }) => {
  const schedule = new Schedule();
  const timers = simulatedTimers(schedule, (run) => run());
  const ports = { timers, defer: (run: () => void) => void schedule.after(0, run) };
  const calls = { hang: () => new Promise(() => {}) };
  const deps = {
    ...ports,
    types: new ActorTypes([]),
    sandbox: NO_SANDBOX,
    calls,
    nowMs: () => 0,
    wallMs: () => 0,
  };
  const results: unknown[] = [];
  new Executor(launchInProcess(deps), ports, timeoutMs).call('hang', null, (result) => results.push(result));
  while (schedule.runNext(limitMs - 1000));
  expect(results).toEqual([]);
  while (schedule.runNext(limitMs + 1000));
  expect(results).toEqual([{ failure: `it timed out after ${limitMs} ms` }]);
});

describe('while the executor is blocked', () => {
  it('`pause` overtakes the running step of its actor, whose result is then ignored', async () => {
    const { owner } = shop();
    await owner.create('t/a');
    owner.isExecutorHeld = true;
    const sent = owner.begin('t/a', event('PAY'));
    await owner.run(10);
    expect(await owner.ask('t/a', { type: 'pause' })).toMatchObject({ status: 'paused' });
    owner.isExecutorHeld = false;
    await owner.settle();
    expect(sent).toMatchObject([{ text: expect.stringContaining('is paused') }]);
    expect(owner.readActor('t/a')).toMatchObject({ value: 'idle', status: 'paused' });
  });

  it('`pause` also overtakes an earlier `pause` whose precondition fails', async () => {
    const { owner } = shop();
    await owner.create('t/a');
    owner.isExecutorHeld = true;
    owner.begin('t/a', event('PAY'));
    owner.begin('t/a', { type: 'pause', ifIndex: 999 });
    await owner.run(10);
    expect(await owner.ask('t/a', { type: 'pause' })).toMatchObject({ status: 'paused' });
  });

  it('no request starts after its client has stopped waiting', async () => {
    const { owner, steps } = shop();
    owner.isExecutorHeld = true;
    const running = owner.begin('t/a', event('QUICK'), undefined, 1000);
    await owner.run(10);
    const queued = owner.begin('t/b', event('QUICK'), undefined, 1000);
    await owner.run(1500);
    expect(queued).toMatchObject([{ code: ERROR.temporarilyUnavailable }]);
    owner.isExecutorHeld = false;
    await owner.run(50);
    expect([running, steps]).toMatchObject([[{ code: ERROR.temporarilyUnavailable }], []]);
  });
});

describe('fair scheduling of actors', () => {
  it('a slow actor does not starve others, and its excess requests are rejected as too fast', async () => {
    const { owner, steps } = shop();
    await owner.send('t/other', { type: 'QUICK' });
    const flood = Array.from({ length: 40 }, () => owner.begin('t/slow', event('SLOW'), undefined, 4500));
    owner.begin('t/other', event('QUICK'));
    for (let round = 0; round < 100; round += 1) {
      await owner.run(50);
      owner.begin('t/other', event('QUICK'));
    }
    expect(steps.join()).not.toContain('t/slow,t/slow');
    const refused = flood.flat().filter(({ code }) => code !== undefined);
    expect(new Set(refused.map(({ text }) => text))).toEqual(
      new Set(['t slow is receiving events faster than it can process them; reduce the rate']),
    );
    expect(refused.length + steps.filter((name) => name === 't/slow').length).toBe(40);
  });

  it('an actor whose callback sends too many events is suspended before it has processed them', async () => {
    let steps = 0;
    const flood = fromCallback(({ sendBack }) => {
      for (let count = 0; count <= 100_000; count += 1) sendBack({ type: 'NOISE' });
    });
    const machine = createMachine({
      id: 't',
      invoke: { src: flood },
      on: { NOISE: { actions: () => void steps++ } },
    });
    const owner = new MemoryOwner([machine], { nowMs: tickingClock(() => 20) });
    owner.begin('t/a', { type: 'create' });
    await owner.run(1000);
    expect(owner.readActor('t/a')).toMatchObject({
      status: 'error',
      output: expect.stringContaining('must send fewer'),
    });
    expect(steps).toBeLessThan(1000);
  });

  it('the events of a callback delay only their receiver', async () => {
    const { owner, steps } = shop();
    owner.begin('t/flooded', event('FLOOD'));
    while (steps.length === 0) await owner.run(1);
    owner.begin('t/other', event('QUICK'));
    await owner.settle();
    expect(steps).toHaveLength(FLOOD_EVENTS + 1);
    expect(steps.indexOf('t/other')).toBeLessThan(500);
  });

  it('a flood of errors delays no response, hides no `log` line, and is counted in the log', () => {
    const messages: (readonly ExecutorReport[])[] = [];
    const machine = createMachine({ id: 't', entry: log('created') });
    const schedule = new Schedule();
    const runner = new Runner({
      types: new ActorTypes([{ name: 't', machine }]),
      sandbox: NO_SANDBOX,
      timers: simulatedTimers(schedule, (run) => run()),
      defer: (run) => void schedule.after(0, run),
      nowMs: () => 0,
      wallMs: () => 0,
      send: (reports) => messages.push(reports),
    });
    for (let count = 0; count < 5000; count += 1) runner.reportStray('t/a', 'unhandled rejection');
    const create = { id: 1, cause: { type: 'create' }, token: '', startByMs: 0, fault: null } as const;
    const sequence = { name: 't/b', epoch: 'e1', row: null, isInvoking: false, steps: [create] };
    runner.receive([{ type: 'run', sequences: [sequence], showsEvents: false }]);

    const [first = []] = messages;
    expect(first.filter(({ type }) => type === 'steps')).toHaveLength(1);
    const lines = first.flatMap((report) => (report.type === 'notice' ? [report.text] : []));
    expect(lines).toEqual([
      ...Array(1000).fill('t a: unhandled rejection'),
      't b: created',
      'left out 4000 more errors, because actors cause more than 1000 at a time',
    ]);
    while (schedule.runNext(1000));
    expect(messages).toHaveLength(1);
  });
});

describe('a burst of events from an invocation or an action', () => {
  /** An actor that sends itself numbers in one burst: from a callback after `LISTEN`, or from an action after `ACT`. */
  function counter(firstCount: number) {
    let count = firstCount;
    const setCount = (next: number) => {
      count = next;
    };
    const taken: number[] = [];
    const sendNumbers = (send: (event: AnyEventObject) => void) => {
      for (let number = 0; number < count; number += 1) send({ type: 'NUMBER', number });
    };
    const burst = { src: fromCallback(({ sendBack }) => sendNumbers(sendBack)) };
    const machine = createMachine({
      id: 't',
      context: { taken: 0 },
      initial: 'idle',
      on: {
        NUMBER: { actions: assign({ taken: ({ event }) => taken.push(event.number) }) },
        ACT: { actions: ({ self }) => queueMicrotask(() => sendNumbers((event) => self.send(event))) },
        LISTEN: '.listening',
        PAY: '.paying',
      },
      states: {
        idle: {},
        listening: { invoke: burst },
        paying: {
          invoke: [burst, { src: fromPromise(async () => {}), onDone: 'paid' }],
          after: { 8: 'late' },
        },
        paid: {},
        late: {},
      },
    });
    const owner = new MemoryOwner([machine]);
    const start = async (type: string) => {
      owner.begin('t/a', event(type));
      while (taken.length === 0) await owner.run(1);
    };
    return { owner, taken, start, setCount };
  }

  it('keeps the result of a promise ahead of a timer that falls due later', async () => {
    const { owner, taken, start } = counter(1500);
    await start('PAY');
    await owner.run(200);
    expect(taken).toEqual([...Array(1500).keys()]);
    expect(owner.readActor('t/a')).toMatchObject({ value: 'paid' });
  });

  it('loses no event if the actor is paused and resumed', async () => {
    const { owner, taken, start } = counter(1000);
    await start('LISTEN');
    owner.begin('t/a', { type: 'pause' });
    await owner.run(1);
    owner.begin('t/a', { type: 'resume' });
    await owner.settle();
    expect(taken.filter((number, at) => number > (taken[at - 1] ?? -1) + 1)).toEqual([]);
    expect(taken.at(-1)).toBe(999);
  });

  it('does not reach a new actor of the same name', async () => {
    const { owner, start } = counter(1000);
    await start('ACT');
    owner.begin('t/a', { type: 'remove' });
    owner.begin('t/a', { type: 'create' });
    await owner.settle();
    expect(owner.readActor('t/a')).toMatchObject({ context: { taken: 0 } });
  });

  it('does not overtake a request that is still loading its actor', async () => {
    const { owner, taken } = counter(10);
    await owner.create('t/a');
    owner.isStalled = true;
    owner.isExecutorHeld = true;
    owner.begin('t/a', event('ACT'));
    await owner.run(10);
    owner.loadMs = 50;
    owner.begin('t/a', { type: 'pause' });
    owner.isExecutorHeld = false;
    await owner.run(100);
    expect(taken).toEqual([]);
  });

  it('suspends an actor without invocations if it is too large, and is not sent to the node', async () => {
    const { owner, taken } = counter(100_001);
    owner.begin('t/a', event('ACT'));
    await owner.run(20);
    expect(owner.readActor('t/a')).toMatchObject({ status: 'error' });
    expect(owner.notices).toEqual([expect.stringContaining('more than 100000 queued events')]);
    expect(taken).toEqual([]);
  });

  it('is delivered again after an action has flooded the actor and `retry` has resumed it', async () => {
    const { owner, taken, setCount } = counter(100_001);
    await owner.ask('t/a', event('ACT'));
    await owner.ask('t/a', { type: 'retry' });
    setCount(2);
    await owner.ask('t/a', event('ACT'));
    await owner.settle();
    expect(taken).toEqual([0, 1]);
  });

  it('no longer counts as waiting once `pause` has dropped it', async () => {
    const { owner, start } = counter(50_500);
    await start('LISTEN');
    owner.isExecutorHeld = true;
    const answers = owner.begin('t/a', { type: 'pause' });
    while (answers.length === 0) await owner.run(10);
    owner.isExecutorHeld = false;
    owner.begin('t/a', { type: 'resume' });
    await owner.run(20);
    owner.isExecutorHeld = true;
    await owner.run(500);
    expect(owner.readActor('t/a')).toMatchObject({ status: 'active' });
  });
});

describe('a flood from a callback', () => {
  /** An actor with a callback and a promise. The test sends the events of the first attempt, and ends the promise. */
  async function listener() {
    const taken: number[] = [];
    const senders: ((event: AnyEventObject) => void)[] = [];
    const ends: (() => void)[] = [];
    const machine = createMachine({
      id: 't',
      initial: 'idle',
      on: {
        NUMBER: { actions: assign({ taken: ({ event }) => taken.push(event.number) }) },
        LISTEN: '.listening',
        LEAVE: '.idle',
      },
      states: {
        idle: { invoke: { src: fromCallback(() => {}) } },
        listening: {
          invoke: [
            { src: fromCallback(({ sendBack }) => void senders.push(sendBack)) },
            { src: fromPromise(() => new Promise<void>((end) => ends.push(end))), onDone: 'paid' },
          ],
        },
        paid: {},
      },
    });
    const owner = new MemoryOwner([machine]);
    await owner.send('t/a', { type: 'LISTEN' });
    const send = (count: number) => {
      for (let number = 0; number < count; number += 1) senders[0]?.({ type: 'NUMBER', number });
    };
    return { owner, taken, ends, send };
  }

  it.each([
    ['has left the invoking state', [event('LEAVE')]],
    ['is a new one of the same name', [{ type: 'remove' }, { type: 'create' }]],
  ])('does not suspend an actor that %s', async (_, operations) => {
    const { owner, send } = await listener();
    for (const operation of operations) owner.begin('t/a', operation);
    send(100_001);
    await owner.settle();
    expect(owner.readActor('t/a')).toMatchObject({ status: 'active', value: 'idle' });
  });

  it('drops neither the result of a promise that ended before it, nor the events before that', async () => {
    const { owner, taken, ends, send } = await listener();
    send(10);
    ends[0]?.();
    await new Promise(setImmediate);
    send(100_001);
    await owner.settle();
    expect(owner.readActor('t/a')).toMatchObject({ status: 'active', value: 'paid' });
    expect(taken).toHaveLength(10);
  });

  it('stays muted if `retry` arrives before the suspension is committed', async () => {
    const { owner, taken, send } = await listener();
    owner.isStalled = true;
    send(100_001);
    await owner.run(20);
    const answers = owner.begin('t/a', { type: 'retry' });
    await owner.run(20);
    send(3);
    await owner.run(20);
    owner.isStalled = false;
    await owner.settle();
    expect(answers).toMatchObject([{ status: 'active' }]);
    expect(taken).toEqual([]);
  });
});

it('a planned stop lets running promises finish, and leaves new ones to the next owner', async () => {
  const { owner, calls } = shop();
  await owner.send('t/a', { type: 'PAY' });
  expect(owner.windDown()).toBe(true);
  await owner.send('t/b', { type: 'PAY' });
  calls[0]?.end();
  await owner.settle();
  expect([owner.windDown(), calls.length]).toEqual([false, 1]);
  await owner.restart();
  expect(calls.map(({ key }) => key.slice(0, 3))).toEqual(['t/a', 't/b']);
});

it('a planned stop waits until the result of a promise is committed', async () => {
  const { owner, calls } = shop();
  await owner.send('t/a', { type: 'PAY' });
  owner.isExecutorHeld = true;
  calls[0]?.end();
  await owner.run(20);
  expect(owner.windDown()).toBe(true);
  owner.isExecutorHeld = false;
  await owner.settle();
  expect([owner.windDown(), owner.readActor('t/a')?.value]).toEqual([false, 'paid']);
});

describe('a step that crashes every owner that runs it', () => {
  /** Actors whose timer, or whose message, ends the owner if they are named `bad`. */
  function deadly() {
    const world = { runs: 0, isFixed: false };
    const endOwner = ({ self }: { self: { id: string } }) => {
      if (!self.id.endsWith('/bad') || world.isFixed) return;
      world.runs += 1;
      owner.crashAfterThisTurn();
    };
    const hit = { actions: [endOwner, assign({ hits: ({ context }) => context.hits + 1 })] };
    const tell = (id: string) => sendTo(({ system }) => system.get(`t/${id}`), { type: 'HIT' });
    const machine = createMachine({
      id: 't',
      context: { hits: 0 },
      initial: 'idle',
      states: {
        idle: { on: { WAIT: 'waiting', HIT: hit, TELL: { actions: ['a', 'bad', 'z'].map(tell) } } },
        waiting: { after: { 1000: hit } },
      },
    } as never) as AnyStateMachine;
    const owner: MemoryOwner = new MemoryOwner([machine]);
    return { owner, world };
  }

  it.each(['timer', 'message'])(
    'suspends its actor after five attempts of its %s, and no other actor',
    async (cause) => {
      const { owner, world } = deadly();
      for (const id of ['a', 'bad', 'z'])
        await owner.ask(`t/${id}`, cause === 'timer' ? event('WAIT') : { type: 'create' });
      if (cause === 'message') owner.begin('t/sender', event('TELL'));
      await owner.run(5000);
      expect(world.runs).toBe(MAX_COUNTED_ATTEMPTS + 1);
      expect(['a', 'bad', 'z'].map((id) => owner.readActor(`t/${id}`))).toMatchObject([
        { status: 'active', context: { hits: 1 } },
        { status: 'error', output: expect.stringContaining('5 owners started this step') },
        { status: 'active', context: { hits: 1 } },
      ]);
      world.isFixed = true;
      await owner.failover();
      await owner.ask('t/bad', { type: 'retry' });
      expect(owner.readActor('t/bad')).toMatchObject({ status: 'active', context: { hits: 1 } });
    },
  );

  it('is identified among many messages that a new owner inherits for one actor, which otherwise share one attempt', async () => {
    let runs = 0;
    const tell = (_: unknown, number: number) =>
      sendTo(({ system }) => system.get('t/busy'), { type: 'HIT', number } as never);
    const hit = assign(({ context, event }) => {
      if (event.number === 90) {
        runs += 1;
        owner.crashAfterThisTurn();
      }
      return { hits: context.hits + 1 };
    });
    const machine = (count: number) =>
      createMachine({
        id: 't',
        context: { hits: 0 },
        on: { HIT: { actions: hit }, TELL: { actions: Array.from({ length: count }, tell) } },
      } as never) as AnyStateMachine;
    const owner: MemoryOwner = new MemoryOwner([machine(90)]);
    owner.begin('t/sender', event('TELL'));
    while (owner.outbox.size === 0) await owner.run(1);
    await owner.failover();
    expect([owner.readActor('t/busy')?.context, owner.committed.length]).toEqual([{ hits: 90 }, 92]);

    await owner.failover(machine(100));
    owner.begin('t/sender', event('TELL'));
    await owner.run(5000);
    expect(owner.readActor('t/busy')).toMatchObject({ status: 'error', context: { hits: 180 } });
    expect(runs).toBe(MAX_COUNTED_ATTEMPTS + 2);
  });

  it('is not run again if it would create its actor, and its message is kept', async () => {
    const { owner, world } = deadly();
    owner.begin('t/sender', event('TELL'));
    await owner.run(5000);
    await owner.failover();
    expect([world.runs, owner.readActor('t/bad'), owner.outbox.size]).toEqual([
      MAX_COUNTED_ATTEMPTS + 1,
      null,
      1,
    ]);
  });
});

it("bisection finds the invocation that crashes the executor from shared code, and blames none for a module's timer", async () => {
  const property = fc.property(fc.integer({ min: 1, max: 300 }), fc.option(fc.nat()), (count, place) => {
    const names = Array.from({ length: count }, (_, at) => `t/${at}`);
    const guilty = place === null ? undefined : names[place % count];
    const search = new CulpritSearch();
    let step = search.onCrash(new Set(names), 0);
    let rounds = 0;
    do {
      const { heldBack } = step;
      rounds += 1;
      const running = new Set(names.filter((name) => !heldBack.has(name)));
      step =
        guilty === undefined || running.has(guilty)
          ? search.onCrash(running, 1000 * rounds)
          : search.onSurvival();
    } while (step.trialMs !== null);
    expect(step).toEqual({ heldBack: new Set(), trialMs: null, culprit: guilty });
    expect(rounds).toBeLessThanOrEqual(Math.log2(count) + 4);
  });
  await fc.assert(property);
});

it("charges only a machine's own work to the deadline of its step", async () => {
  let account: TimeAccount = 'user';
  const sandbox: Sandbox = {
    ...NO_SANDBOX,
    as(_task, call) {
      account = 'user';
      return call();
    },
    chargeTo(next) {
      const before = account;
      account = next;
      return before;
    },
  };
  const charges = new Set<string>();
  const toJSON = () => void charges.add(`JSON: ${account}`);
  const actions = [log(), emit(({ event }) => event), () => charges.add(`action: ${account}`)];
  const invoke = { src: fromPromise(async () => ({ toJSON })), onDone: { actions } };
  await new MemoryOwner([createMachine({ id: 't', invoke } as never)], { sandbox }).create('t/a');
  expect([...charges].sort()).toEqual(['JSON: runtime', 'action: user']);
});
