import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  enqueueActions,
  fromCallback,
  fromPromise,
  fromTransition,
  raise,
  sendTo,
  setup,
  stopChild,
} from 'xstate';
import { NO_SANDBOX, type Sandbox } from '../../../../src/server/actors/executor/ports.ts';
import { decodeView, encodeView, parseDetails } from '../../../../src/server/actors/model/record.ts';
import { Codec } from '../../../../src/server/actors/model/values.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** What a step loads and stores of an actor with many children or a large context. */

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Args = any;
const machineOf = (config: object, actors: object = {}) =>
  setup({ actors: actors as never }).createMachine({
    id: 't',
    ...config,
  } as never) as unknown as AnyStateMachine;
const range = (length: number) => [...Array(length).keys()];
const spawnMany = (src: string, count: number) =>
  enqueueActions(({ enqueue }: Args) => {
    for (const input of range(count)) enqueue.spawnChild(src, { id: `c${input}`, input });
  });
const rowOf = (owner: MemoryOwner) => owner.rows.get('t/a')?.[1] as Args;

/** A stored class that records whose data the runtime decodes. */
function createProbe() {
  class Probe {
    owner: unknown;
  }
  const probe = { decoded: new Set<unknown>(), broken: null as unknown };
  const create = (owner: unknown) => Object.assign(new Probe(), { owner });
  const decode = ([owner]: [unknown]) => {
    if (owner === probe.broken) throw new Error('a broken codec');
    probe.decoded.add(owner);
    return create(owner);
  };
  const meta = { classes: { Probe: { class: Probe, encode: ({ owner }: Probe) => [owner], decode } } };
  return Object.assign(probe, { create, meta });
}

describe('a child', () => {
  async function createList() {
    const probe = createProbe();
    const item = machineOf({
      id: 'item',
      context: ({ input }: Args) => ({ probe: probe.create(input), n: 0 }),
      entry: raise({ type: 'ADD' }, { delay: ({ context }: Args) => 1000 * (1 + context.probe.owner) }),
      on: { ADD: { actions: assign({ n: ({ context }: Args) => context.n + 1 }) } },
    });
    const readSafely = ({ context, event }: Args) => {
      try {
        return context.items[event.at].getSnapshot().context.n;
      } catch {
        return 'caught';
      }
    };
    const list = machineOf(
      {
        meta: probe.meta,
        context: ({ spawn }: Args) => ({
          items: range(40).map((input) => spawn('item', { id: `c${input}`, systemId: `s${input}`, input })),
        }),
        on: {
          BY_REF: { actions: sendTo(({ context }: Args) => context.items[7], { type: 'ADD' }) },
          BY_ID: { actions: sendTo('c7', { type: 'ADD' }) },
          BY_SYSTEM_ID: { actions: sendTo(({ system }) => system.get('s7'), { type: 'ADD' }) },
          READ: { actions: assign({ read: readSafely }) },
          STOP: { actions: stopChild('c7') },
          FORGET: { actions: assign({ items: [] }) },
        },
      },
      { item },
    );
    const owner = new MemoryOwner([list]);
    await owner.create('t/a');
    probe.decoded.clear();
    return { owner, probe };
  }

  it('is decoded only if the step uses it', async () => {
    const { owner, probe } = await createList();
    for (const type of ['BY_REF', 'BY_ID', 'BY_SYSTEM_ID', 'STOP']) await owner.send('t/a', { type });
    await owner.advance(1000);
    expect((await owner.send('t/a', { type: 'READ', at: 7 })).context).toMatchObject({ read: 3 });
    expect([...probe.decoded]).toEqual([7, 0]);
  });

  it('that has stopped is stored until its last ref is gone', async () => {
    const { owner } = await createList();
    await owner.send('t/a', { type: 'STOP' });
    expect(parseDetails(rowOf(owner)).children).toHaveLength(40);
    await owner.send('t/a', { type: 'FORGET' });
    expect(parseDetails(rowOf(owner)).children).toHaveLength(39);
  });

  it.each(['BY_REF', 'READ', 'STOP'])('that cannot be decoded fails %s, and loses nothing', async (type) => {
    const { owner, probe } = await createList();
    const before = rowOf(owner);
    probe.broken = 7;
    expect((await owner.send('t/a', { type, at: 7 })).text).toContain(
      'cannot be read by this code: a broken codec',
    );
    expect(rowOf(owner)).toBe(before);
  });
});

it('an invocation decodes neither the root nor its siblings', async () => {
  const probe = createProbe();
  const seen: unknown[][] = [];
  const call = fromCallback(() => {
    seen.push([...probe.decoded]);
    probe.decoded.clear();
  });
  const invoke = range(3).map((n) => ({ src: 'call', input: () => probe.create(n) }));
  const context = () => ({ probe: probe.create('root') });
  await new MemoryOwner([machineOf({ meta: probe.meta, context, invoke }, { call })]).create('t/a');
  expect(seen.slice(1)).toEqual([[1], [2]]);
});

it('an invocation can read a child that only a sibling has referred to', async () => {
  const seen: unknown[] = [];
  const call = fromCallback(({ input, receive }: Args) => {
    input.send({ type: 'HELLO' });
    receive(({ ref }: Args) => seen.push(ref.getSnapshot().context));
  });
  const holder = machineOf({ id: 'holder', context: ({ input }: Args) => ({ input }) });
  const context = ({ spawn }: Args) => {
    const inner = spawn('holder', { input: 1 });
    return { inner, outer: spawn('holder', { input: inner }), idle: spawn('idle') };
  };
  const show = sendTo('call', ({ context }: Args) => ({ type: 'SHOW', ref: context.inner }));
  const invoke = { id: 'call', src: 'call', input: ({ context }: Args) => context.outer };
  const states = { idle: { on: { NEXT: 'calling' } }, calling: { invoke, on: { NEXT: { actions: show } } } };
  const idle = fromCallback(() => {});
  const owner = new MemoryOwner([machineOf({ context, initial: 'idle', states }, { call, holder, idle })]);
  await owner.create('t/a');
  for (const type of ['NEXT', 'NEXT']) await owner.send('t/a', { type });
  expect([seen, owner.notices]).toEqual([[{ input: 1 }], []]);
});

it('a reducer that a deploy turns into a callback starts with the next step', async () => {
  const seen: unknown[] = [];
  const invoke = ['audit', 'idle'].map((src) => ({ id: src, src }));
  const on = { NOTE: { actions: sendTo('audit', { type: 'NOTE' }) } };
  const withAudit = (audit: object) => machineOf({ invoke, on }, { audit, idle: fromCallback(() => {}) });
  const owner = new MemoryOwner([withAudit(fromTransition((state) => state, {}))]);
  await owner.create('t/a');
  await owner.restart(withAudit(fromCallback(({ receive }) => receive((event) => seen.push(event)))));
  await owner.send('t/a', { type: 'NOTE' });
  expect(seen).toEqual([{ type: 'NOTE' }]);
});

it('a machine that finishes stops all of its many children, and keeps their refs', async () => {
  const stopped: number[] = [];
  const call = fromCallback(
    ({ input }: Args) =>
      () =>
        void stopped.push(input),
  );
  const states = { open: { entry: spawnMany('call', 30), on: { END: 'done' } }, done: { type: 'final' } };
  const batch = machineOf({ id: 'batch', initial: 'open', states }, { call });
  const count = ({ context }: Args) => Object.keys(context.batch.getSnapshot().children).length;
  const on = {
    END: { actions: sendTo('batch', { type: 'END' }) },
    'xstate.done.actor.batch': { actions: assign({ count }) },
  };
  const context = ({ spawn }: Args) => ({ batch: spawn('batch', { id: 'batch' }) });
  const owner = new MemoryOwner([machineOf({ context, on }, { batch })]);
  await owner.create('t/a');
  expect((await owner.send('t/a', { type: 'END' })).context).toMatchObject({ count: 30 });
  expect(stopped).toEqual(range(30));
});

it('a delayed event shares its objects with the context of its sender', async () => {
  const machine = machineOf({
    context: () => ({ items: [{ at: new Date(1) }, { at: new Date(2) }] }),
    entry: raise(({ context }: Args) => ({ type: 'DROP', item: context.items[0], at: new Date(3) }), {
      delay: 10,
    }),
    on: {
      DROP: {
        actions: assign(({ context, event }: Args) => ({
          items: context.items.filter((item: unknown) => item !== event.item).map(({ at }: Args) => +at),
          at: +event.at,
        })),
      },
    },
  });
  const owner = new MemoryOwner([machine]);
  await owner.create('t/a');
  await owner.advance(10);
  expect(owner.readActor('t/a')?.context).toEqual({ items: [2], at: 3 });
});

describe('results that wait for a large actor', () => {
  /** Resolves ten promises at once. `onResult` may enqueue further actions. */
  async function collect(onResult: (item: number, enqueue: Args) => void, runner = {}) {
    const actions = enqueueActions(({ context, event, enqueue }: Args) => {
      enqueue.assign({ items: [...context.items, event.output] });
      onResult(event.output, enqueue);
    });
    const config = {
      context: { items: [], padding: 'x'.repeat(50_000) },
      entry: spawnMany('call', 10),
      on: { 'xstate.done.actor.*': { actions } },
      initial: 'early',
      states: { early: { on: { MOVE: 'late' } }, late: {} },
    };
    const owner = new MemoryOwner(
      [machineOf(config, { call: fromPromise(async ({ input }) => input) })],
      runner,
    );
    await owner.create('t/a');
    const history = owner.committed
      .flatMap(({ name, step }) => (name === 't/a' && step ? JSON.parse(step.cause) : []))
      .slice(1);
    const { context, status } = owner.readActor('t/a') as Args;
    const outputs = (steps: Args[]) => steps.map(({ event }) => event?.output);
    return {
      status,
      items: context.items,
      history: history
        .flatMap(({ earlierEvents = [], event }) => [...earlierEvents, event])
        .map((e) => e?.output),
      saved: outputs(history),
    };
  }

  it('share a save until one changes the state, emits or sends, and all appear in the history', async () => {
    const result = await collect((item, enqueue) => {
      if (item === 2) enqueue.raise({ type: 'MOVE' });
      if (item === 4) enqueue.emit({ type: 'half' });
      if (item === 6) enqueue.sendTo(({ system }: Args) => system.get('t/b'), { type: 'MOVE' });
    });
    expect(result).toMatchObject({ items: range(10), history: range(10), saved: [2, 4, 6, 9] });
  });

  it('can cancel and start other promises', async () => {
    const { items } = await collect((item, enqueue) => {
      if (item === 1) enqueue.spawnChild('call', { id: 'more', input: 10 });
      if (item === 2) enqueue.stopChild('c9');
    });
    expect(items).toEqual([...range(9), 10]);
  });

  it.each<[string, (enqueue: Args) => void]>([
    ['throws', () => JSON.parse('{')],
    ['leaves a value that cannot be stored', (enqueue) => enqueue.assign({ bad: Symbol('bad') })],
  ])('are kept if a later result %s', async (_, fail) => {
    const result = await collect((item, enqueue) => (item === 5 ? fail(enqueue) : undefined));
    expect(result).toEqual({ status: 'error', items: range(5), history: range(6), saved: range(6) });
  });

  it('are not saved if the step of a later result is interrupted, and the actor is suspended', async () => {
    let isLate = false;
    const sandbox: Sandbox = {
      ...NO_SANDBOX,
      as(_task, call) {
        const result = call();
        if (isLate) throw new Error('interrupted');
        return result;
      },
      limit(run) {
        try {
          return NO_SANDBOX.limit(run);
        } catch {
          isLate = false;
          return { reason: 'too late' };
        }
      },
    };
    const result = await collect(
      (item) => {
        isLate = item === 5;
      },
      { sandbox },
    );
    expect(result).toMatchObject({ status: 'error', items: [] });
  });
});

describe('a context', () => {
  const codec = new Codec();
  const refs = { refOf: () => undefined, addressOf: () => undefined };
  const encode = (context: unknown) =>
    encodeView(codec, { value: 'a', status: 'active', context }, undefined, String);

  it('is encoded only once, even if it contains non-JSON values', () => {
    const now = new Date();
    const rich = {
      createdAt: now,
      updatedAt: now,
      unset: undefined,
      error: new Error('no'),
      ids: new Set([1n]),
    };
    expect(
      JSON.stringify(encode({ lines: [{ title: 'a marker' }], ...rich })).match(/a marker/g),
    ).toHaveLength(1);
  });

  it('is restored with its values, the order of its keys, and its shared objects', async () => {
    const key = fc.constantFrom('a', 'b', '0', '__proto__', '$types', 'toJSON');
    const value = fc.anything({
      key,
      withDate: true,
      withMap: true,
      withSet: true,
      withBigInt: true,
      maxKeys: 4,
    });
    const show = (one: unknown) => inspect(one, { depth: null });
    await fc.assert(
      fc.property(value, value, (own, inner) => {
        const shared = { inner };
        const context = { own, list: [shared], unset: undefined, byId: new Map([[1, shared]]) };
        const { view, ...details } = JSON.parse(JSON.stringify(encode(context)));
        const copy = decodeView(codec, view, details, refs).context as typeof context;
        expect(show(copy)).toBe(show(context));
        expect(copy.byId.get(1)).toBe(copy.list[0]);
      }),
      { seed: 1, numRuns: 300 * MORE },
    );
  });
});

describe('an actor reaches the documented limit of', () => {
  it.runIf(SOAK)('10,000 children', async () => {
    const leaf = machineOf({ id: 'leaf' });
    const group = machineOf({ id: 'group', entry: spawnMany('leaf', 99) }, { leaf });
    const on = { MORE: { actions: raise({ type: 'END' }, { delay: 1 }) }, END: 'done' };
    const states = { open: { entry: spawnMany('group', 100), on }, done: { type: 'final' } };
    const owner = new MemoryOwner([machineOf({ initial: 'open', states }, { group })]);
    await owner.create('t/a');
    expect(parseDetails(rowOf(owner)).children).toHaveLength(10_000);
    expect((await owner.send('t/a', { type: 'MORE' })).text).toContain('more than 10000 timers and children');
    expect((await owner.send('t/a', { type: 'END' })).status).toBe('done');
  });

  it('10,000 timers', async () => {
    const entry = enqueueActions(({ enqueue }: Args) => {
      for (const n of range(10_000)) enqueue.raise({ type: 'DUE', n }, { delay: n + 1 });
    });
    const on = { DUE: { actions: assign({ n: ({ event }: Args) => event.n }) } };
    const owner = new MemoryOwner([machineOf({ context: {}, entry, on })]);
    await owner.create('t/a');
    await owner.advance(3);
    expect(owner.readActor('t/a')?.context).toEqual({ n: 2 });
    expect(parseDetails(rowOf(owner)).timers).toHaveLength(9997);
  });

  it('100,000 microsteps', async () => {
    const always = {
      guard: ({ context }: Args) => context.n < 100_000,
      actions: assign({ n: ({ context }: Args) => context.n + 1 }),
    };
    const owner = new MemoryOwner([machineOf({ context: { n: 0 }, always })]);
    expect((await owner.create('t/a')).context).toEqual({ n: 100_000 });
  });

  it.runIf(SOAK)('2,000 promises that start in one step', async () => {
    const on = { 'xstate.done.actor.*': { actions: assign({ n: ({ context }: Args) => context.n + 1 }) } };
    const call = fromPromise(async () => 1);
    const owner = new MemoryOwner([
      machineOf({ context: { n: 0 }, entry: spawnMany('call', 2000), on }, { call }),
    ]);
    await owner.create('t/a');
    expect(owner.readActor('t/a')?.context).toEqual({ n: 2000 });
  });
});
