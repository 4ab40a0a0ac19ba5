import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, fromCallback, fromPromise, spawnChild } from 'xstate';
import { driverOf, type PartialModel, pathsOf, takePath } from '../../../src/testing/paths/index.ts';
import { messageOf } from '../../../src/util/format.ts';

type AnyModel = PartialModel<AnyStateMachine>;

function reportOf(model: AnyModel): string {
  try {
    return pathsOf(model).report;
  } catch (error) {
    return messageOf(error);
  }
}

/** The model with the options that its report proposes. */
function paste(model: AnyModel): AnyModel {
  const [options] = /^\{\n.*^\}$/ms.exec(reportOf(model))!;
  return { ...model, ...new Function('machine', `return ${options}`)(model.machine) };
}

function createVending(most: number): AnyStateMachine {
  const coin = (name: string) => ({
    guard: ({ context }: { context: Record<string, number> }) => context[name]! < most,
    actions: assign(({ context }) => ({ [name]: context[name] + 1 })),
  });
  return createMachine({
    context: { ones: 0, twos: 0 },
    on: { one: coin('ones'), two: coin('twos') },
  } as never);
}

describe('invariants', () => {
  it('are checked in every state, and each is reported with its shortest path', () => {
    const model: AnyModel = {
      machine: createVending(3),
      invariants: {
        'not five': ({ context }) => context.ones + 2 * context.twos !== 5,
        'not empty': ({ context }) => context.ones > 0,
        bounded: ({ context }) => context.ones <= 3,
      },
    };
    expect(() => pathsOf(model)).toThrow(
      new Error(`The invariant "not empty" does not hold
after: the start
state: {"ones":0,"twos":0}

The invariant "not five" does not hold
after: one, two, two
state: {"ones":1,"twos":2}`),
    );
  });

  it.each([
    [() => {}, 'returns undefined'],
    [async () => false, 'returns [object Promise]'],
    [() => JSON.parse(''), 'throws'],
  ])('do not pass without a result (%#)', (holds, text) => {
    expect(() => pathsOf({ machine: createVending(1), invariants: { holds: holds as never } })).toThrow(text);
  });

  it.each([{ invariants: { any: () => true } }, { all: true }])(
    'need a complete search, as does `all` (%#)',
    (option) => {
      const model = { machine: createVending(Number.POSITIVE_INFINITY), maxStates: 100, ...option };
      expect(() => pathsOf(model)).toThrow('cut off after 100 states');
      expect(pathsOf(paste(model))).toMatchObject({ states: 16, unreached: [], report: '' });
    },
  );
});

it('the suite is small, and has the most distant state', () => {
  const { paths, states } = pathsOf(createVending(9));
  expect([states, paths.length, paths.at(-1)!.state.context]).toEqual([100, 5, { ones: 9, twos: 9 }]);
});

it('time and randomness are fixed, also when a path is taken again', () => {
  const stamp = () => [Date.now(), new Date(), performance.now(), Math.random(), crypto.randomUUID()].join();
  const machine = createMachine({ context: { stamp: '' }, on: { edit: { actions: assign({ stamp }) } } });
  const globals = [Date, Math.random, console];
  const { states, paths } = pathsOf(machine);
  expect([states, Date, Math.random, console]).toEqual([2, ...globals]);
  takePath(
    paths[0]!,
    driverOf(machine),
    () =>
      ({ after }) =>
        expect(after.context).toEqual(paths[0]!.state.context),
  );
});

it('the items of a list get different random ids, out of finitely many', () => {
  const machine = createMachine({
    context: { ids: [] as string[] },
    on: {
      add: {
        guard: ({ context }) => context.ids.length < 3,
        actions: assign({ ids: ({ context }) => [...context.ids, crypto.randomUUID()] }),
      },
      remove: { actions: assign({ ids: ({ context }) => context.ids.slice(1) }) },
    },
  });
  const { report } = pathsOf({
    machine,
    invariants: { unique: ({ context: { ids } }) => new Set(ids).size === ids.length },
  });
  expect(report).toBe('');
});

it('the proposed bounds do not hide a broken invariant', () => {
  const machine = createVending(Number.POSITIVE_INFINITY);
  const model = paste({ machine, maxStates: 500, invariants: { few: ({ context }) => context.ones <= 5 } });
  expect(() => pathsOf(model)).toThrow('"few" does not hold');
});

it('a transition that lacks an example is unreached, and gets one of the right type', () => {
  const machine = createMachine({
    context: ({ input }) => ({ ...Object(input) }),
    on: {
      rename: {
        guard: ({ context, event }) => event.name?.slice(0, 9).trim().length > context.least,
        actions() {},
      },
    },
  });
  expect(pathsOf(machine).unreached).toEqual(['(root) rename']);
  expect(pathsOf(paste({ machine })).unreached).toEqual([]);
  const misspelt = [{ type: 'rename' }, { type: 'renam', name: 'Ada' }];
  expect(pathsOf({ ...paste({ machine }), events: misspelt })).toMatchObject({
    unreached: ['(root) rename'],
    report: expect.stringContaining('No state handles the example event "renam"'),
  });
});

it('the bound on a list also bounds the children in it', () => {
  const friend = createMachine({});
  const machine = createMachine({
    context: { friends: [] as unknown[] },
    on: {
      add: {
        actions: assign({
          friends: ({ context, spawn }) => [...context.friends, spawn(friend, { id: crypto.randomUUID() })],
        }),
      },
    },
  });
  expect(pathsOf(paste({ machine, maxStates: 50 }))).toMatchObject({ states: 4, unreached: [] });
});

it('a child does not end before it is spawned', () => {
  expect(
    pathsOf(createMachine({ initial: 'a', states: { a: { on: { 'xstate.done.actor.job': 'b' } }, b: {} } }))
      .unreached,
  ).toEqual(['b']);
});

it('objects of the config keep their identity', () => {
  const guest = { name: 'guest' };
  const machine = createMachine({
    context: { user: guest },
    initial: 'a',
    states: { a: { on: { go: { guard: ({ context }) => context.user === guest, target: 'b' } } }, b: {} },
  });
  expect(pathsOf(machine).unreached).toEqual([]);
});

describe('a request', () => {
  const actors = { lookUp: fromPromise(async () => 1), listen: fromCallback(() => {}) };
  const create = (fetching: object): AnyStateMachine =>
    createMachine({ initial: 'idle', states: { idle: { on: { type: 'fetching' } }, fetching } }, { actors });

  it.each([
    ['no onError', { invoke: { src: 'lookUp', onDone: 'idle' } }],
    ['no handler at all', { invoke: { src: 'lookUp' } }],
    ['a false guard', { invoke: { src: 'lookUp', onError: { guard: () => false, target: 'idle' } } }],
    ['a spawn', { entry: spawnChild('lookUp') }],
  ])('stops the machine if it fails with %s', (_, fetching) => {
    const machine = create(fetching);
    const { paths, unreached } = pathsOf(machine);
    expect(paths.filter(({ state }) => state.status === 'error')).toHaveLength(1);
    expect(unreached).toEqual([expect.stringContaining('a failure of "lookUp" stops the machine (type, ')]);
    expect(pathsOf({ machine, errors: { lookUp: [] } }).unreached).toEqual([]);
  });

  it('fails with each example, and ends only once', () => {
    const machine = create({
      invoke: { src: 'lookUp', onDone: { actions() {} }, onError: { actions() {} } },
    });
    const { paths } = pathsOf({ machine, all: true, errors: { lookUp: [404, new Error('offline')] } });
    expect(paths.map(({ name }) => name)).toEqual([
      'type',
      'type, done',
      'type, error 404',
      'type, error {"message":"offline"}',
    ]);
  });

  it('is no callback, which fails only with an example', () => {
    const machine = create({ invoke: { src: 'listen' } });
    expect(pathsOf(machine).unreached).toEqual([]);
    expect(pathsOf({ machine, errors: { listen: ['closed'] } }).unreached).toHaveLength(1);
  });
});

describe('the report', () => {
  const inbox = createMachine({
    context: ({ input }) => ({ user: Object(input).user.name.trim(), mails: [] as { subject: string }[] }),
    initial: 'locked',
    states: {
      locked: { on: { unlock: { guard: ({ event }) => event.by === 'key', target: 'loading' } } },
      loading: {
        invoke: {
          src: 'loadMails',
          onDone: { target: 'ready', actions: assign({ mails: ({ event }) => event.output }) },
          onError: [
            { guard: ({ event }) => Object(event.error).response.status > 0, target: 'locked' },
            'ready' as never,
          ],
        },
      },
      ready: {
        on: {
          sort: {
            guard: ({ context }) =>
              context.mails.some(({ subject }: { subject: string }) => subject.startsWith('t')),
            target: 'sorted',
          },
          lock: { guard: 'mayLock', target: 'locked' },
        },
      },
      sorted: { after: { idle: 'locked' } },
    },
  });

  it('lists all missing examples at once, also behind guards and steps that throw', () => {
    expect(reportOf({ machine: inbox })).toContain(`{
  machine: machine.provide({ guards: { mayLock: () => true }, delays: { idle: 1000 } }),
  inputs: [{ user: { name: 'text1' } }],
  events: [{ type: 'unlock', by: 'key' }, { type: 'unlock', by: 'other' }],
  outputs: { loadMails: [[{ subject: 'text1' }]] },
  errors: { loadMails: [{ response: { status: 1 } }] },
}`);
    expect(pathsOf(paste({ machine: inbox }))).toMatchObject({
      unreached: [],
      report: 'No path takes "loading error #2".',
    });
  });

  it('lists each step that throws, and asks for the output that a later event reads', () => {
    const report = reportOf({ ...paste({ machine: inbox }), outputs: {}, errors: {} });
    expect(report.match(/^after: .*/gm)).toEqual([
      'after: unlock {"by":"key"}, error',
      'after: unlock {"by":"key"}, done, sort',
    ]);
    expect(report.match(/^ {2}\w+/gm)).toEqual(['  outputs', '  errors']);
  });

  it('names an endless loop of eventless transitions', () => {
    const machine = createMachine({ initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } });
    expect(() => pathsOf(machine)).toThrow('Infinite loop');
  });

  it('names a field that a step changes in place', () => {
    const machine = createMachine({
      context: () => ({ seen: new Set() }),
      on: { look: { actions: assign({ seen: ({ context }) => context.seen.add(1) }) } },
    });
    expect(() => pathsOf(machine)).toThrow('changes context.seen in place');
    expect(pathsOf({ machine, maxValues: { seen: 0 } }).unreached).toEqual([]);
  });

  it.each([
    [{ input: {} }, /no option "input"; it takes .*inputs/],
    [{ inputs: {} }, 'inputs is {}; it takes a list'],
    [{ events: ['sort'] }, 'events is ["sort"]'],
    [{ outputs: { loadMails: 1 } }, 'it takes a list for each actor'],
    [{ invariants: [() => true] }, 'it takes functions by name'],
    [{ outputs: { load: [] } }, 'outputs names the unknown actor "load"; the machine has loadMails'],
    [{ errors: { load: [] } }, 'errors names the unknown actor "load"'],
    [{ maxValues: { mail: 1 } }, 'unknown field "mail"; the context has user and mails'],
  ])('is an error for the options %j', (options, text) => {
    expect(() => pathsOf({ ...paste({ machine: inbox }), ...(options as object) })).toThrow(text);
  });
});
