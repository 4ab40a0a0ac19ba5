import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, fromPromise, raise, setup, spawnChild } from 'xstate';
import { MODULE_MACHINES } from '../../../../src/core/runtime/introspection/machines.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { isLaterVersion } from '../../../../src/server/actors/model/migration.ts';
import { parseDetails } from '../../../../src/server/actors/model/record.ts';
import { show } from '../../../../src/server/actors/step/show.ts';
import { STILL } from '../../../../src/server/testing/scenario/world.ts';
import { MemoryOwner } from '../memory-owner.ts';

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Args = any;
const machineOf = (config: object, actors: object = {}) =>
  setup({ actors: actors as never }).createMachine({
    id: 't',
    ...config,
  } as never) as unknown as AnyStateMachine;

const on = {
  ADD: { actions: assign({ amount: ({ context, event }: Args) => context.amount + event.amount }) },
};
const wallet = (version?: string, migrate?: unknown) =>
  machineOf({ version, context: { amount: 0 }, on, meta: { migrate } });
const toCents = ({ value, context }: Args) => ({
  value,
  context: { ...context, amount: context.amount * 100 },
});
const withTip = ({ value, context }: Args) => ({ value, context: { ...context, tip: 0 } });
const [v1, v2, v3] = [wallet('1'), wallet('2', toCents), wallet('3', withTip)];

async function ownerWith(machine: AnyStateMachine, event: object = { type: 'ADD', amount: 5 }) {
  const owner = new MemoryOwner([machine]);
  await owner.send('t/a', event);
  return owner;
}

/** The actor stays untouched and shows the reason, and works again under the first code. */
async function expectUnreadable(owner: MemoryOwner, code: AnyStateMachine[], reason: string) {
  const [before, view, first] = [
    owner.rows.get('t/a'),
    owner.readActor('t/a'),
    owner.types.get('t')?.machine,
  ];
  await owner.failover(...code);
  await owner.advance(0);
  expect(owner.readActor('t/a')).toEqual({
    ...view,
    status: 'error',
    output: expect.stringContaining(reason),
  });
  expect(await owner.send('t/a', { type: 'ADD', amount: 1 })).toMatchObject({
    code: 14,
    text: expect.stringContaining(reason),
  });
  expect([owner.rows.get('t/a'), owner.notices]).toEqual([before, [expect.stringContaining(reason)]]);
  await owner.failover(first!);
  expect(owner.readActor('t/a')).toEqual(view);
}

describe('migrations', () => {
  it.each([
    ['all versions', [v3, v1, v2]],
    ['the versions after the stored one', [v2, v3]],
    ['one version with all of them', [wallet('3', { 1: toCents, 2: withTip })]],
    ['versions that are no numbers', [wallet('1'), wallet('2026-05', toCents), wallet('2026-12', withTip)]],
  ])('run as a chain for an idle actor, from %s', async (_, code) => {
    const owner = await ownerWith(v1);
    await owner.failover(...code);
    expect(owner.readActor('t/a')).toMatchObject({ status: 'active', context: { amount: 500, tip: 0 } });
    await owner.send('t/a', { type: 'ADD', amount: 1 });
    await owner.failover();
    expect(owner.readActor('t/a')?.context).toEqual({ amount: 501, tip: 0 });
  });

  it.each([
    [undefined, '2'],
    ['9', '10'],
    ['1.2.7', '1.3.0'],
    ['v1', 'v2'],
  ])('need no earlier machine from version %s to %s', async (from, to) => {
    const owner = await ownerWith(wallet(from));
    await owner.failover(wallet(to, toCents));
    expect(owner.readActor('t/a')?.context).toEqual({ amount: 500 });
  });

  it.each([
    ['a missing version', [v3], 'it has version 1, and the migration from there to version 3 is missing'],
    ['a gap between two versions', [v1, v3], 'the migration from there to version 3 is missing'],
    [
      'an earlier version',
      [wallet()],
      'it has version 1, and this code has no version: deploy the later code',
    ],
    ['a migration that throws', [wallet('2', () => JSON.parse(''))], 'Unexpected end of JSON input'],
    ['a migration without a result', [wallet('2', () => {})], 'must return { value, context }'],
  ])('leave an actor untouched under %s', async (_, code, reason) => {
    await expectUnreadable(await ownerWith(v1), code, reason);
  });

  it('run for a child machine, too', async () => {
    const parent = (child: AnyStateMachine) =>
      machineOf(
        {
          invoke: { id: 'c', src: 'child' },
          on: {
            ADD: {
              actions: [
                ({ self, event }: Args) => self.getSnapshot().children.c.send(event),
                assign(({ self }: Args) => self.getSnapshot().children.c.getSnapshot().context),
              ],
            },
          },
        },
        { child },
      );
    const owner = await ownerWith(parent(v1));
    await owner.failover(parent(v2));
    expect((await owner.send('t/a', { type: 'ADD', amount: 1 })).context).toEqual({ amount: 501 });
  });

  it('are validated at startup', () => {
    const typesOf = (...all: AnyStateMachine[]) =>
      new ActorTypes(all.map((machine) => ({ name: 't', machine })));
    expect(() => typesOf(wallet('2', { 3: toCents }))).toThrow(
      'meta.migrate of t does not match its version 2',
    );
    for (const [version, migrate, missing] of [
      ['3', { 1: toCents }, 2],
      ['4', { 1: toCents, 3: withTip }, 2],
      ['3', { '': toCents }, 2],
    ] as const)
      expect(() => typesOf(wallet(version, migrate))).toThrow(`lacks the migration from version ${missing}`);
    expect(typesOf(wallet('20261224', { 20260501: toCents })).names).toEqual(['t']);
    expect(() => typesOf(machineOf({ version: '2', meta: { migrations: { 1: toCents } } }))).toThrow(
      't has meta.migrations, which would never run',
    );
    expect(() => typesOf(v1, wallet('1'))).toThrow('there are two machines "t"');
  });

  it('order versions by their numbers', () => {
    const ordered = ['', '1', '2', 'v9', '10', '10.1', '10.1.2'];
    for (const [i, version] of ordered.entries())
      expect(ordered.filter((other) => isLaterVersion(version, other))).toEqual(ordered.slice(0, i));
  });
});

describe('a deploy', () => {
  const keys: string[] = [];
  const hang = fromPromise(({ self }) => new Promise(() => keys.push(self.id)));
  const end = fromPromise(async ({ self }) => keys.push(self.id));
  /** A machine whose second state has this name and this config. With a version, it moves actors there. */
  const waiting = (name: string, state: object, version?: string, work: unknown = hang) =>
    machineOf(
      {
        version,
        meta: { migrate: ({ context }: Args) => ({ value: name, context }) },
        initial: 'idle',
        states: { idle: { on: { GO: name } }, [name]: state, done: {} },
      },
      { work },
    );
  const GO = { type: 'GO' };

  it('of a changed guard changes nothing that was acknowledged', async () => {
    const limited = (limit: number) =>
      machineOf({
        context: { amount: 0 },
        on: { ADD: { ...on.ADD, guard: ({ event }: Args) => event.amount <= limit } },
      });
    const owner = await ownerWith(limited(1000), { type: 'ADD', amount: 900 });
    await owner.failover(limited(500));
    expect(owner.readActor('t/a')).toMatchObject({ status: 'active', context: { amount: 900 } });
  });

  it.each([
    ['its delay', waiting('a', { after: { 5: 'done' } })],
    ['the name of its state', waiting('b', { after: { 100: 'done' } }, '1')],
  ])('keeps the time of a timer when %s changes', async (_, next) => {
    const owner = await ownerWith(waiting('a', { after: { 100: 'done' } }), GO);
    await owner.failover(next);
    await owner.advance(99);
    expect(owner.readActor('t/a')?.value).not.toBe('done');
    await owner.advance(1);
    expect(owner.readActor('t/a')?.value).toBe('done');
  });

  it('keeps the idempotency key of a pending promise when its state is renamed', async () => {
    const state = { invoke: { src: 'work', onDone: 'done' } };
    const owner = await ownerWith(waiting('a', state), GO);
    await owner.failover(waiting('b', state, '1', end));
    expect([owner.readActor('t/a')?.value, keys.length, new Set(keys.splice(0)).size]).toEqual([
      'done',
      2,
      1,
    ]);
  });

  it('starts the timers and invocations of a state that a migration enters', async () => {
    const owner = await ownerWith(waiting('a', { invoke: { src: hang } }), GO);
    await owner.failover(waiting('b', { invoke: { src: 'work' }, after: { 10: 'done' } }, '1'));
    await owner.advance(10);
    expect([owner.readActor('t/a')?.value, new Set(keys.splice(0)).size]).toEqual(['done', 2]);
  });

  it.each([
    ['a renamed state', waiting('b', {}), 'it is in the state "a", which the machine t lacks'],
    ['a removed invoke', waiting('a', {}), 'the code no longer has its running invocation "0.t.a"'],
    ['an invoke that may be the same', waiting('b', { invoke: { src: end } }, '1'), 'it is unclear whether'],
  ])('leaves an actor untouched under %s', async (_, next, reason) => {
    await expectUnreadable(await ownerWith(waiting('a', { invoke: { src: hang } }), GO), [next], reason);
    expect([keys.length, new Set(keys.splice(0)).size]).toEqual([2, 1]);
  });

  it('keeps a due timer until code is deployed that can read its actor', async () => {
    const first = waiting('a', { after: { 100: 'done' } });
    const owner = await ownerWith(first, GO);
    await owner.failover(waiting('b', {}));
    await owner.advance(100);
    await owner.failover(first);
    expect(owner.readActor('t/a')?.value).toBe('done');
  });

  it('leaves an actor untouched whose class is no longer registered', async () => {
    class Money {}
    const holding = (classes: object) =>
      machineOf({ meta: { classes }, context: { money: new Money(), amount: 0 }, on });
    await expectUnreadable(
      await ownerWith(holding({ Money })),
      [holding({})],
      'an instance of Money, which meta.classes lacks',
    );
  });
});

describe('running work (timers and invocations)', () => {
  const calls: string[] = [];
  const service = (name: string) =>
    fromPromise(({ self }) => new Promise(() => calls.push(`${name} ${self.id}`)));
  const actors = { http: service('http'), other: service('other') };
  const code = (a: object, migrate?: (old: Args) => object, states: object = { x: {}, y: {} }) =>
    machineOf(
      {
        ...(migrate && { version: '1', meta: { migrate } }),
        initial: 'a',
        on,
        context: { amount: 0 },
        states: { a, ...states },
      },
      actors,
    );
  const read = (owner: MemoryOwner) => show(owner.types, 't/a', owner.rows.get('t/a')?.[1] as never, STILL);
  /** The ids of the timers and the children that a read shows after a deploy, or why the actor waits. */
  async function deploy(before: AnyStateMachine, after: AnyStateMachine, elapsedMs = 0) {
    const owner = await ownerWith(before);
    await owner.advance(elapsedMs);
    owner.crash(after);
    const { row, fault } = read(owner);
    const { timers = [], children = [] } = parseDetails(row);
    return fault ?? [...timers, ...children].map(({ id }) => id?.replace('xstate.after.', '')).join(' ');
  }
  const [remind, warn] = [{ actions: () => 'remind' }, { actions: () => 'warn' }];
  const UNCLEAR = expect.stringContaining('it is unclear whether');

  const [mail2, mail3] = ['Still there?', 'Last call'];
  const [second, third] = [{ actions: () => String(mail2) }, { actions: () => String(mail3) }];

  it.each([
    ['delays that swap', { 1: 'x', 2: 'y' }, { 1: 'y', 2: 'x' }, '2.t.a 1.t.a'],
    ['delays that shift', { 1: remind, 2: warn }, { 2: remind, 3: warn }, '2.t.a 3.t.a'],
    ['delays that shift between numbered names', { 1: second, 2: third }, { 2: second, 3: third }, UNCLEAR],
    [
      'equal reminders',
      { 1: { actions: 'r' }, 2: { actions: 'r' } },
      { 3: { actions: 'r' }, 4: { actions: 'r' } },
      '3.t.a 4.t.a',
    ],
    ['a further action', { 1: { actions: 'r' } }, { 1: { actions: ['r', 's'] } }, '1.t.a'],
    ['a deadline in place of a reminder', { 1: remind }, { 2: 'x' }, ''],
    ['another target', { 1: 'x' }, { 1: 'y' }, UNCLEAR],
    ['another action', { 1: { actions: 'r' } }, { 1: { actions: 's' } }, UNCLEAR],
    ['another delay and another body', { 1: remind }, { 2: warn }, UNCLEAR],
    [
      'two heirs',
      { 1: 'x' },
      { 2: { target: 'x', guard: () => 1 }, 3: { target: 'x', guard: () => 2 } },
      UNCLEAR,
    ],
  ])('keeps its timers across %s', async (_, before, after, expected) => {
    expect(await deploy(code({ after: before }), code({ after }))).toEqual(expected);
  });

  it('does not reassign a pending timer to a delayed transition that has already fired', async () => {
    expect(await deploy(code({ after: { 1: remind, 9: warn } }), code({ after: { 1: remind } }), 5)).toBe('');
  });

  it('includes a delayed event that the code no longer knows', async () => {
    const entry = ['KEPT', 'GONE'].map((type) => raise({ type }, { delay: 9 }));
    const owner = await ownerWith(code({ entry, on: { KEPT: 'x', GONE: 'y' } }));
    owner.crash(code({ on: { KEPT: 'x' } }));
    expect(read(owner)).toMatchObject({ dropped: [], unknown: ['GONE'] });
  });

  it('follows a target that the migration renames, and no other', async () => {
    const rename = ({ value, context }: Args) => {
      context.amount *= 100;
      return { value: value === 'x' ? 'z' : value, context };
    };
    const before = code({ after: { 9: 'x' } });
    expect(await deploy(before, code({ after: { 9: 'y' } }, rename, { y: {}, z: {} }))).toEqual(UNCLEAR);
    const owner = await ownerWith(before);
    await owner.failover(code({ after: { 9: 'z' } }, rename, { y: {}, z: {} }));
    await owner.advance(9);
    expect(owner.readActor('t/a')).toMatchObject({ value: 'z', context: { amount: 500 } });
  });

  const [charge, audit] = [{ src: service('charge') }, { src: service('audit') }];
  it.each([
    ['a new onError', [charge], [{ ...charge, onError: 'y' }], '0.t.a'],
    ['a new id', [charge], [{ ...charge, id: 'pay' }], 'pay'],
    [
      'a new target of named logic',
      [{ src: 'http', onDone: 'x' }],
      [{ src: 'other' }, { src: 'http', onDone: 'y' }],
      '1.t.a',
    ],
    [
      'one logic with two inputs',
      [{ src: 'http', input: 1 }],
      [
        { src: 'http', input: 2 },
        { src: 'http', input: 1 },
      ],
      '1.t.a',
    ],
    ['other logic under its id', [{ id: 'pay', src: 'http' }], [{ id: 'pay', src: 'other' }], UNCLEAR],
    ['a twin in front', [charge], [audit, charge], UNCLEAR],
    ['a new step in front', [{ ...charge, onDone: 'x' }], [{ ...audit, onDone: 'y' }], UNCLEAR],
  ])('keeps its invocations across %s', async (_, before, after, expected) => {
    expect(await deploy(code({ invoke: before }), code({ invoke: after }))).toEqual(expected);
  });

  it('includes a spawned child with inline logic', async () => {
    const [first, second] = ['first', 'second'].map((id) => spawnChild(service(id), { id }));
    const owner = await ownerWith(code({ entry: [first] }));
    await owner.failover(code({ entry: [second, first] }));
    expect(calls.slice(-2)).toEqual([expect.stringMatching(/^first /), calls.at(-2)]);
  });

  it('continues, stops and starts as a migration specifies', async () => {
    const before = code({ after: { 10: 'x' }, invoke: [{ id: 'pay', src: 'http' }, charge] });
    const next = {
      after: { 99: 'y' },
      invoke: [
        { id: 'settle', src: 'other' },
        { id: 'audit', ...audit, onDone: 'x' },
      ],
    };
    const running = { 'xstate.after.10.t.a': 'xstate.after.99.t.a', pay: 'settle', '1.t.a': null };
    const settling = (more: object) => code(next, (old) => ({ ...old, ...more }));
    expect(await deploy(before, settling({ running: { ...running, pay: 'gone' } }))).toContain(
      'gives its invocation "pay" (http) to "gone"',
    );
    expect(await deploy(before, settling({ running: ['pay'] }))).toContain(
      '"running" of the migration to version 1 must be',
    );
    calls.length = 0;
    const owner = await ownerWith(before);
    await owner.failover(settling({ running, start: ['audit'] }));
    const [pay, , ...later] = calls;
    expect(later.sort()).toEqual([
      expect.stringMatching(/^audit t\/a\/audit\//),
      pay?.replace('http', 'other'),
    ]);
    expect(owner.notices).toEqual([expect.stringContaining('its invocation "1.t.a" has stopped')]);
    await owner.advance(10);
    expect(owner.readActor('t/a')?.value).toBe('y');
  });

  it('appears in a read only after it has started, and is started in the background at a limited rate', async () => {
    const owner = new MemoryOwner([code({})]);
    for (let id = 0; id < 200; id += 1) owner.begin(`t/${id}`, { type: 'create' });
    await owner.create('t/a');
    const next = code({}, (old) => ({ ...old, value: 'x' }), {
      x: { after: { 5000: 'a' }, invoke: { src: 'http' } },
    });
    owner.crash(next);
    const started = () => [...owner.rows.values()].filter(([, row]) => row.needsRecovery).length;
    await owner.run(250);
    expect([started(), read(owner).row.details, owner.readActor('t/a')?.value]).toEqual([
      100,
      '{"version":"1"}',
      'x',
    ]);
    await owner.run(500);
    expect([started(), parseDetails(read(owner).row).timers?.length]).toEqual([201, 1]);
  });

  it.each([
    [
      'a new region',
      (states: object) =>
        machineOf({ type: 'parallel', context: { amount: 0 }, on, states: { a: {}, ...states } }),
    ],
    [
      'a new region of a child without a version',
      (states: object) => {
        const src = machineOf({ id: 'c', type: 'parallel', states: { a: {}, ...states } });
        return machineOf({ context: { amount: 0 }, on, invoke: { src } });
      },
    ],
    [
      'a new region of a child that a function has spawned',
      (states: object) => {
        const child = machineOf({ id: 'c', type: 'parallel', states: { a: {}, ...states } });
        const root = machineOf({ context: ({ spawn }: Args) => ({ amount: 0, child: spawn(child) }), on });
        return Object.assign(root, { [MODULE_MACHINES]: [child, root] });
      },
    ],
    [
      'a later version of a child',
      (states: object) => {
        const version = 'b' in states ? '2' : '1';
        const meta = { migrate: () => ({ value: 'b', context: {} }) };
        const src = machineOf({ id: 'c', version, meta, initial: 'a', states: { a: {}, ...states } });
        return machineOf({ context: { amount: 0 }, on, invoke: { src } });
      },
    ],
  ])('starts in an idle actor under %s', async (_, build) => {
    const owner = await ownerWith(build({}));
    await owner.failover(build({ b: { after: { 10: {} } } }));
    expect(owner.rows.get('t/a')?.[1].dueMs).toBe(owner.wallMs + 10);
  });
});
