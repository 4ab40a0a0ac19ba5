import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, fromCallback, fromPromise, setup } from 'xstate';
import type { RunnerDependencies } from '../../../../src/server/actors/executor/ports.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { listInvocations } from '../../../../src/server/actors/model/record.ts';
import type { SourceOptions } from '../../../../src/server/actors/model/sources.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { MemoryOwner, tickingClock } from '../memory-owner.ts';

type Call = {
  readonly key: string;
  readonly source: string;
  readonly id: string;
  readonly tenant: unknown;
  readonly signal: AbortSignal;
  readonly atMs: number;
  isOpen: boolean;
  end(error?: unknown): void;
};

/** An owner of actors that call the services `a`, `b` and `c`, or listen. The test completes each call. */
function services(
  sources: { [name: string]: SourceOptions } = {},
  maxPromises?: number,
  runner: Partial<RunnerDependencies> = {},
) {
  const calls: Call[] = [];
  const listeners: string[] = [];
  const service = (source: string) =>
    fromPromise(
      ({ self, signal, input }) =>
        new Promise((resolve, reject) => {
          const end = (error?: unknown) => {
            call.isOpen = false;
            return error === undefined ? resolve(null) : reject(error);
          };
          const id = self.id.split('/')[1]!;
          const { tenant } = input as { tenant?: unknown };
          const call = { key: self.id, source, id, tenant, signal, atMs: owner.wallMs, isOpen: true, end };
          signal.addEventListener('abort', () => end(signal.reason));
          calls.push(call);
        }),
    );
  const listen = fromCallback(({ self, receive }) => {
    listeners.push(self.sessionId);
    receive(({ type }) => listeners.push(type));
  });
  const actors = { a: service('a'), b: service('b'), c: service('c'), listen };
  const names = Object.keys(actors);
  const keep = assign({ error: ({ event }) => `${event.error.name}: ${event.error.message}` });
  const calling = (src: string) => ({
    invoke: {
      id: 'work',
      src,
      input: ({ event }: { event: object }) => event,
      onDone: 'ok',
      onError: { target: 'failed', actions: keep },
    },
    on: { STOP: 'idle', TELL: { actions: ({ self }: never) => tell(self) } },
  });
  const machine = setup({ actors }).createMachine({
    id: 't',
    meta: { sources },
    context: {},
    initial: 'idle',
    states: {
      idle: { on: Object.fromEntries(names.map((name) => [name, name])) },
      ...Object.fromEntries(names.map((name) => [name, calling(name)])),
      ok: {},
      failed: {},
    },
  } as never) as unknown as AnyStateMachine;
  const owner = new MemoryOwner([machine], runner, { maxPromises });
  let count = 0;
  return {
    owner,
    calls,
    listeners,
    open: (source?: string) => calls.filter((one) => one.isOpen && (source ?? one.source) === one.source),
    stored: (id: number | string) => listInvocations(owner.rows.get(`t/${id}`)?.[1] ?? null)[0]?.invocation,
    /** Lets further actors invoke a source. Their ids count up from 0. */
    async invoke(type: string, actors = 1, tenant?: unknown) {
      for (let i = 0; i < actors; i += 1)
        owner.begin(`t/${count++}`, { type: 'send', event: JSON.stringify({ type, tenant }) });
      await owner.run(20);
    },
  };
}

// biome-ignore lint/suspicious/noExplicitAny: the machine has no types.
const tell = (self: any) => self.getSnapshot().children.work.send({ type: 'told' });

describe('concurrency slots', () => {
  it('are limited to 512 per source by default, so a slow source does not block another', async () => {
    const { owner, open, invoke, stored } = services();
    await invoke('a', 600);
    await invoke('b');
    expect([open('a').length, open('b').length]).toEqual([512, 1]);
    expect([stored(0), stored(599)]).toMatchObject([{ attempts: 1 }, { attempts: 0, isWaiting: true }]);
    open('b')[0]?.end();
    await owner.run(20);
    expect(owner.readActor('t/600')?.value).toBe('ok');
  });

  it('a promise that starts at once needs no commit of its own', async () => {
    const { owner, open, invoke } = services({ a: { timeoutMs: 1000, retries: 3 } });
    await invoke('a');
    open()[0]?.end();
    await owner.run(20_000);
    expect(owner.committed).toHaveLength(2);
  });

  it('are given to waiting promises in order, but not to one whose state was exited', async () => {
    const { owner, calls, open, invoke } = services({ a: { concurrency: 1 } });
    await invoke('a', 4);
    for (const id of [0, 2]) await owner.send(`t/${id}`, { type: 'STOP' });
    open()[0]?.end();
    await invoke('a');
    open()[0]?.end();
    await owner.run(20);
    expect(calls.map(({ id }) => id)).toEqual(['0', '1', '3', '4']);
  });

  it('are given to the source that holds the fewest, when all are taken', async () => {
    const { owner, open, invoke } = services({ a: { concurrency: 9 }, b: { concurrency: 9 } }, 4);
    await invoke('a', 20);
    await invoke('b', 20);
    for (const expected of [1, 2, 2]) {
      open('a')[0]?.end();
      await owner.run(20);
      expect([open().length, open('b').length]).toEqual([4, expected]);
    }
  });

  it('are not taken by callbacks', async () => {
    const { open, listeners, invoke } = services({}, 2);
    await invoke('listen', 10);
    await invoke('a');
    expect([listeners.length, open().length]).toEqual([10, 1]);
  });

  it("of a child machine with inline logic follow that machine's own options", async () => {
    let calls = 0;
    const src = fromPromise(() => new Promise(() => void calls++));
    const child = createMachine({
      meta: { sources: { send: { concurrency: 2 } } },
      invoke: { id: 'send', src },
    });
    const owner = new MemoryOwner([createMachine({ id: 't', invoke: { src: child } })]);
    for (const id of 'abcde') await owner.create(`t/${id}`);
    expect(calls).toBe(2);
  });

  it('never exceed their limits and never leak under random operations', async () => {
    const place = fc.nat(30);
    const action = fc.oneof(
      { weight: 3, arbitrary: fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.nat(5)) },
      {
        weight: 4,
        arbitrary: fc.tuple(fc.constantFrom('resolve', 'reject', 'STOP', 'remove', 'crash'), place),
      },
    );
    const property = fc.property(
      fc.array(fc.tuple(action, fc.nat(40)), { size: 'medium' }),
      async (steps) => {
        const sources = {
          a: { concurrency: 2, retries: 2, backoffMs: 20 },
          b: { concurrency: 9, timeoutMs: 70 },
          c: {
            concurrency: 1,
            retries: 1,
            backoffMs: () => 15,
            concurrencyKey: ({ tenant }: Call) => `${tenant}`,
          },
        };
        const { owner, calls, open, invoke } = services(sources, 5);
        let crashes = 0;
        for (const [[what, n], ms] of steps) {
          if (what === 'resolve' || what === 'reject')
            open()
              .at(n % 5)
              ?.end(what === 'reject' ? 'no' : undefined);
          else if (what === 'STOP') owner.begin(`t/${n}`, { type: 'send', event: '{"type":"STOP"}' });
          else if (what === 'remove') owner.begin(`t/${n}`, { type: 'remove' });
          else if (what !== 'crash') await invoke(what, n, ms % 3);
          else if (++crashes < 5) owner.crash();
          await owner.run(ms % 2 === 0 ? ms : ms % 3);
          expect(open().length).toBeLessThanOrEqual(5);
          expect(open('a').length).toBeLessThanOrEqual(2);
          expect(new Set(open('c').map(({ tenant }) => tenant)).size).toBe(open('c').length);
          expect(new Set(open().map(({ key }) => key)).size).toBe(open().length);
        }
        const unfinished = () => [...owner.rows.values()].flatMap(([, row]) => listInvocations(row));
        await owner.run(100);
        for (const { key, invocation } of unfinished())
          expect(invocation.attempts).toBeGreaterThanOrEqual(calls.filter((one) => one.key === key).length);
        for (let rounds = 0; rounds < 1000 && unfinished().length > 0; rounds += 1) {
          for (const call of open()) call.end();
          await owner.run(50);
        }
        expect(unfinished()).toEqual([]);
        await invoke('b', 6);
        expect(open()).toHaveLength(5);
      },
    );
    await fc.assert(property, { numRuns: SOAK ? 8 * MORE : 3 });
  });
});

describe('concurrency keys', () => {
  const concurrencyKey = ({ tenant }: { tenant: string }) => tenant;
  const tenantsOf = (calls: readonly Call[]) => calls.map(({ tenant }) => tenant).join('');

  it('have a limit each, also after a failover and a crash of the executor', async () => {
    const { owner, open, invoke } = services({ a: { concurrency: 2, concurrencyKey } });
    for (const [tenant, actors] of [
      ['L', 40],
      ['s', 1],
      [7, 3],
      ['', 1],
    ] as const)
      await invoke('a', actors, tenant);
    const countOpen = () =>
      ['L', 's', 7, ''].map((tenant) => open().filter((one) => one.tenant === tenant).length);
    expect(countOpen()).toEqual([2, 1, 2, 1]);
    await owner.failover();
    expect(countOpen()).toEqual([2, 1, 2, 1]);
    owner.endExecutor();
    await owner.run(5000);
    expect(countOpen()).toEqual([2, 1, 2, 1]);
  });

  it.each([2, undefined])("take turns for the source's slots, with concurrency %s", async (concurrency) => {
    const { owner, calls, open, invoke } = services(
      { a: { ...(concurrency && { concurrency }), concurrencyKey } },
      4,
    );
    for (const [tenant, actors] of [
      ['x', 6],
      ['y', 3],
      ['z', 1],
    ] as const)
      await invoke('a', actors, tenant);
    await invoke('b', 1, '-');
    expect(tenantsOf(open())).toBe('xx-');
    open('b')[0]?.end();
    while (open().length > 0) {
      open()[0]?.end();
      await owner.run(20);
    }
    expect(tenantsOf(calls)).toBe(concurrency === undefined ? 'xx-xyzxyxyx' : 'xx-yzxyxyxx');
  });

  it('apply to the invocations that wait when a deploy adds them', async () => {
    const sources: { a: SourceOptions } = { a: { concurrency: 1 } };
    const { owner, open, invoke } = services(sources);
    for (const tenant of 'xxyy') await invoke('a', 1, tenant);
    sources.a = { concurrency: 1, concurrencyKey };
    await owner.failover(owner.types.get('t')!.machine);
    expect(tenantsOf(open())).toBe('xy');
  });

  let throws = 0;
  it.each([
    ['throws', () => JSON.parse(''), 'SyntaxError: Unexpected end of JSON input'],
    ['throws once', () => (throws++ === 0 ? JSON.parse('') : 'x'), 'Unexpected end of JSON input'],
    [
      'returns nothing',
      () => {},
      'TypeError: concurrencyKey of t/a returned undefined; it must return a string',
    ],
    ['is async', async () => JSON.parse(''), 'concurrencyKey of t/a returned a promise'],
  ])('fail only their own invocation, without a retry, if the function %s', async (_, bad, error) => {
    const keyOrFail = ({ tenant }: { tenant: string }) => (tenant === 'bad' ? bad() : tenant);
    const { owner, calls, invoke } = services({
      a: { concurrency: 1, retries: Infinity, concurrencyKey: keyOrFail },
    });
    for (const tenant of ['x', 'bad', 'y']) await invoke('a', 1, tenant);
    expect(owner.readActor('t/1')).toMatchObject({
      value: 'failed',
      context: { error: expect.stringContaining(error) },
    });
    expect(tenantsOf(calls)).toBe('xy');
  });
});

describe('a new owner', () => {
  it('starts promises and callbacks gradually, and new work at once', async () => {
    const { owner, open, listeners, invoke } = services();
    await invoke('a', 300);
    await invoke('listen', 300);
    listeners.length = 0;
    owner.crash();
    await owner.run(110);
    owner.begin('t/599', { type: 'send', event: '{"type":"TELL"}' });
    await invoke('b');
    expect(open('b')).toHaveLength(1);
    expect(open('a').length + listeners.length).toBeLessThanOrEqual(150);
    expect(listeners.length).toBeGreaterThan(0);
    await owner.run(600);
    expect([open('a').length, listeners.length, listeners.includes('told')]).toEqual([300, 301, true]);
  });

  it('responds to a request before it has read all actors, even if reading is slow', async () => {
    let isSlow = false;
    const nowMs = tickingClock(() => (isSlow ? 30 : 0));
    const { owner, invoke } = services({ a: { concurrency: 1 } }, undefined, { nowMs });
    await invoke('a', 600);
    // Each batch now has one step, and takes a millisecond.
    isSlow = true;
    owner.crash();
    await owner.run(200);
    const answers = owner.begin('t/new', { type: 'create' });
    await owner.run(120);
    expect(answers).toHaveLength(1);
  });

  it('submits no more attempts while the store commits none', async () => {
    const { owner, open, invoke } = services();
    await invoke('a', 100);
    owner.isStalled = true;
    owner.crash();
    await owner.run(1000);
    owner.isStalled = false;
    while (open().length === 0) await owner.run(1);
    expect(open()).toHaveLength(25);
  });

  it('counts no attempt, suspends no actor and writes nothing for an invocation that is waiting for a slot', async () => {
    const { owner, invoke, stored } = services({ a: { concurrency: 1 } });
    await invoke('a', 20);
    const before = owner.rows.get('t/19');
    for (let kills = 0; kills < 12; kills += 1) await owner.failover();
    expect(owner.rows.get('t/19')).toBe(before);
    expect(stored(19)).toMatchObject({ attempts: 0 });
    expect(owner.notices).toEqual([]);
  });
});

describe('retries', () => {
  const options = { retries: 3, backoffMs: 1000, maxBackoffMs: 3000 };

  it('keep the key, back off, and give the machine the last error', async () => {
    const { owner, calls, open, invoke } = services({ a: options });
    await invoke('a');
    for (const longestMs of [1000, 2000, 3000]) {
      const failedMs = owner.wallMs;
      open()[0]?.end(new Error('busy'));
      await owner.run(5000);
      expect((calls.at(-1)?.atMs ?? 0) - failedMs).toSatisfy(
        (ms) => ms >= longestMs / 2 && ms < longestMs + 20,
      );
    }
    open()[0]?.end(new Error('down'));
    await owner.run(60_000);
    expect(owner.readActor('t/0')).toMatchObject({ value: 'failed', context: { error: 'Error: down' } });
    expect(calls.map(({ key }) => key)).toEqual(Array(4).fill(calls[0]?.key));
  });

  it('and their back-off survive failovers, which consume no retry', async () => {
    const { owner, calls, open, invoke, stored } = services({ a: { retries: 1, backoffMs: 10_000 } });
    await invoke('a');
    await owner.failover();
    open()[0]?.end(new Error('busy'));
    for (let kills = 0; kills < 8; kills += 1) {
      await owner.run(500);
      owner.crash();
    }
    expect(stored(0)).toMatchObject({ attempts: 2, failures: 1, error: 'busy', isWaiting: true });
    await owner.run(6100);
    expect([calls.length, stored(0)?.attempts]).toEqual([3, 3]);
    open()[0]?.end(new Error('down'));
    await owner.run(20);
    expect(owner.readActor('t/0')?.value).toBe('failed');
  });

  it('follow a timeout, which aborts the signal, frees the slot and does not count the wait', async () => {
    const { owner, calls, invoke } = services({ a: { concurrency: 1, timeoutMs: 100, retries: 1 } });
    await invoke('a', 2);
    await owner.run(150);
    expect(calls.map(({ id, signal }) => [id, signal.aborted])).toEqual([
      ['0', true],
      ['1', false],
    ]);
    await owner.run(2000);
    expect(calls).toHaveLength(4);
    expect(owner.readActor('t/1')?.context).toEqual({
      error: 'TimeoutError: t/a timed out after 100 ms',
    });
  });

  it('ignore the late result of an attempt that has timed out, and cover a call that throws at once', async () => {
    const ends: ((output: string) => void)[] = [];
    const src = fromPromise(() =>
      ends.push(() => {}) === 1 ? JSON.parse('{') : new Promise((end) => ends.push(end)),
    );
    const meta = { sources: { work: { timeoutMs: 1000, retries: 2, backoffMs: 10 } } };
    const onDone = { actions: assign({ output: ({ event }) => event.output }) };
    const owner = new MemoryOwner([
      createMachine({ id: 't', meta, context: {}, invoke: { id: 'work', src, onDone } }),
    ]);
    owner.begin('t/a', { type: 'create' });
    await owner.run(1500);
    ends[2]?.('late');
    await owner.run(20);
    ends[4]?.('third');
    await owner.run(20);
    expect(owner.readActor('t/a')?.context).toEqual({ output: 'third' });
  });

  it.each([
    ['refuses', () => false, 'Error: declined'],
    ['throws', () => JSON.parse(''), 'SyntaxError: Unexpected end of JSON input'],
  ])('end when retryIf %s', async (_, retryIf, error) => {
    const { owner, calls, invoke } = services({ a: { ...options, retryIf } });
    await invoke('a');
    calls[0]?.end(new Error('declined'));
    await owner.run(5000);
    expect([calls.length, owner.readActor('t/0')?.context]).toEqual([1, { error }]);
  });

  it('wait exactly as long as a function says, or else as usual', async () => {
    const attempts: number[] = [];
    const backoffMs = (error: { ms?: number }, attempt: number) => attempts.push(attempt) && error.ms;
    const { owner, calls, open, invoke } = services({ a: { retries: 4, maxBackoffMs: 5000, backoffMs } });
    await invoke('a');
    for (const [ms, leastMs, mostMs] of [
      [3000, 3000, 3000],
      [0, 0, 0],
      [undefined, 2000, 4000],
      [9000.5, 9000.5, 9001],
    ] as const) {
      const failedMs = owner.wallMs;
      open()[0]?.end(Object.assign(new Error('busy'), { ms }));
      await owner.run(10_000);
      expect(calls.at(-1)!.atMs - failedMs).toSatisfy((gapMs) => gapMs >= leastMs && gapMs < mostMs + 20);
    }
    open()[0]?.end(new Error('down'));
    await owner.run(20);
    expect([attempts, owner.readActor('t/0')?.value, owner.notices]).toEqual([[1, 2, 3, 4], 'failed', []]);
  });

  it.each(['a failover', 'a shutdown'])('keep a named delay through %s', async (change) => {
    const { owner, calls, invoke } = services({ a: { retries: 1, backoffMs: () => 200_000 } });
    await invoke('a');
    owner.executor.isDraining = change === 'a shutdown';
    calls[0]?.end(new Error('busy'));
    await owner.run(1000);
    owner.crash();
    await owner.run(198_990);
    expect(calls).toHaveLength(1);
    await owner.run(100);
    expect(calls).toHaveLength(2);
  });

  it.each([
    [() => JSON.parse(''), 'Unexpected end of JSON input'],
    [() => -1, 'it returned -1; it must return a number of milliseconds from 0'],
    [() => Number.NaN, 'it returned NaN'],
    [() => Infinity, 'it returned Infinity'],
    [() => null, 'it returned null'],
    // These are what `error.isThrottled && error.waitMs` and `header && 1000 * Number(header)` can return.
    [() => false, 'it returned false'],
    [() => '', 'it returned ""'],
  ])('use the usual back-off, and log why, if backoffMs is %s', async (backoffMs, reason) => {
    const { owner, calls, invoke } = services({ a: { retries: 1, backoffMs: backoffMs as never } });
    await invoke('a');
    calls[0]?.end(new Error('busy'));
    await owner.run(490);
    expect(calls).toHaveLength(1);
    await owner.run(530);
    expect([calls.length, owner.notices]).toEqual([2, [expect.stringContaining(reason)]]);
    expect(owner.notices[0]).toContain('t 0 uses the usual backoff, because backoffMs of t/a fails');
  });

  it.each([
    [() => Temporal.Duration.from('PT1H'), "convert it with duration.total('milliseconds')"],
    [() => '3', 'backoffMs of t/a returned the string "3", but it must return a number'],
    [async () => JSON.parse(''), 'returned a Promise'],
  ])('do not follow if backoffMs is %s', async (backoffMs, reason) => {
    const { owner, calls, invoke } = services({ a: { retries: 1, backoffMs: backoffMs as never } });
    await invoke('a');
    calls[0]?.end(new Error('busy'));
    await owner.run(2000);
    expect([calls.length, owner.readActor('t/0')?.value]).toEqual([1, 'failed']);
    expect(owner.notices).toEqual([expect.stringContaining(reason)]);
  });

  it('end when the state is left', async () => {
    const { owner, calls, invoke } = services({ a: { retries: Infinity, backoffMs: 10_000 } });
    await invoke('a');
    calls[0]?.end(new Error('busy'));
    await owner.send('t/0', { type: 'STOP' });
    await owner.run(60_000);
    expect(calls).toHaveLength(1);
  });
});

it.each([
  [{ chrage: {} }, 'meta.sources of t has "chrage", which is not a promise', 'it has charge'],
  [{ listen: {} }, '"listen", which is not a promise', 'name a fromPromise'],
  [{ charge: { timeout: 5 } }, 'meta.sources.charge of t has the unknown option "timeout"', 'timeoutMs'],
  [{ charge: { concurrency: 0 } }, 'meta.sources.charge.concurrency of t is 0', 'a whole number from 1'],
  [{ charge: { timeoutMs: '5s' } }, 'timeoutMs of t is "5s"', 'milliseconds'],
  [{ charge: { timeoutMs: new Temporal.Duration(1) } }, 'is a Temporal.Duration', 'a number of milliseconds'],
  [{ charge: { limitName: '' } }, 'limitName of t is ""', 'a name'],
  [{ charge: { backoffMs: 2 ** 31 } }, 'backoffMs of t is 2147483648', 'to 2147483647'],
  [{ charge: { retries: 1.5 } }, 'retries of t is 1.5', 'or Infinity'],
  [{ charge: { concurrencyKey: 'tenant' } }, 'concurrencyKey of t is "tenant"', 'a function'],
  [{ charge: 3 }, 'meta.sources.charge of t is 3', 'options'],
  [['charge'], 'meta.sources of t is a list', 'options by name'],
])('meta.sources refuses %o', (sources, message, hint) => {
  const actors = { charge: fromPromise(async () => {}), listen: fromCallback(() => {}) };
  const machine = setup({ actors }).createMachine({ id: 't', meta: { sources } });
  expect(() => new ActorTypes([{ name: 't', machine }])).toThrow(
    expect.objectContaining({
      message: expect.stringContaining(message),
      hint: expect.stringContaining(hint),
    }),
  );
});
