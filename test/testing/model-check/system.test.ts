import { describe, expect, it, vi } from 'vitest';
import {
  assign,
  cancel,
  createMachine,
  type EventObject,
  emit,
  fromCallback,
  fromPromise,
  raise,
  sendTo,
  setup,
} from 'xstate';
import { check } from '../../../src/testing/model-check/check.ts';
import { formatTrace } from '../../../src/testing/model-check/counterexample.ts';
import { searchForever } from '../../../src/testing/model-check/liveness.ts';
import { jsonText } from '../../../src/testing/model-check/model.ts';
import { replay } from '../../../src/testing/model-check/replay.ts';
import { always, eventually, sometimes, system } from '../../../src/testing/model-check/system.ts';

type Any = { readonly [name: string]: { readonly value: unknown; readonly context: unknown } };

/** Gets X, and is in b after that. */
const receiver = createMachine({ id: 'receiver', initial: 'a', states: { a: { on: { X: 'b' } }, b: {} } });
const contextOf = <T>(actor: Any[string] | undefined) => actor?.context as T;
const isAtB = (name: string) => (actors: object) => (actors as Any)[name]?.value === 'b';

/** The steps of the shortest way to a state. */
function wayTo(options: Omit<Parameters<typeof system>[0], 'properties'>, holds: (actors: Any) => boolean) {
  const model = system({ ...options, properties: [always('never', (actors) => !holds(actors as Any))] });
  const found = check(model, { maxStates: 10_000 });
  if (found.violation === null) return found.verdict;
  const pasted = JSON.parse(jsonText(found.violation.trace.map(({ actor, event }) => ({ actor, event }))));
  expect(replay(model, pasted), 'a test can repeat the steps').toBe('never');
  return formatTrace(model as never, found as never)
    .split('\n')
    .map((line) => line.replace(/^ *\d+ +/, '').replace(/ {2,}/g, ' | '));
}

describe('events between actors', () => {
  it('come from delays in any order, but not after their state is left', () => {
    const machine = createMachine({
      initial: 'a',
      states: { a: { after: { 1000: 'b', 2000: 'c' } }, b: {}, c: { after: { 500: 'd' } }, d: {} },
    });
    expect(wayTo({ actors: { one: machine } }, ({ one }) => one?.value === 'd')).toEqual([
      'one | after 2 s | c',
      'one | after 500 ms | d',
    ]);
    expect(wayTo({ actors: { one: machine } }, ({ one }) => one?.value === 'b')).toHaveLength(1);
    const found = check(system({ actors: { one: machine }, properties: [] } as never));
    expect(found.states, 'without states in which an old delay still runs').toBe(4);
  });

  it('do not come from a delay that was cancelled', () => {
    const machine = createMachine({
      initial: 'a',
      entry: raise({ type: 'LATE' }, { id: 'late', delay: 10 }),
      on: { LATE: '.late' },
      states: {
        a: { on: { X: { target: 'b', actions: cancel('late') } } },
        b: { on: { LATE: 'wrong' } },
        late: {},
        wrong: {},
      },
    });
    const options = { actors: { one: machine }, events: { one: [{ type: 'X' }] } };
    expect(wayTo(options, ({ one }) => one?.value === 'late')).toHaveLength(1);
    expect(wayTo(options, ({ one }) => one?.value === 'wrong')).toBe('holds');
  });

  it('may be sent to a name, at once or later, and say who sent them', () => {
    const got = createMachine({
      context: { got: [] as string[] },
      on: {
        N: {
          actions: assign({ got: ({ context, event }) => [...context.got, `${event.n} of ${event.from}`] }),
        },
      },
    });
    const send = (n: number, delay?: number) =>
      sendTo(({ system }) => system.get('bob'), { type: 'N', n } as EventObject, { ...(delay && { delay }) });
    const ann = createMachine({ entry: [send(0), send(1, 50), send(2, 50)] });
    // Two delayed events of one type are two events.
    const way = wayTo(
      { actors: { ann, bob: got, cid: got }, duplicates: false, symmetric: [['bob', 'cid']] },
      ({ bob }) => {
        return String(contextOf<{ got: string[] }>(bob).got) === '2 of ann,1 of ann,0 of ann';
      },
    );
    expect(way).toHaveLength(5);
  });

  it('go to the actor in "to", or to those in "connect"', () => {
    const sender = (event: object) => createMachine({ entry: emit({ type: 'X', ...event }) });
    const to = (event: object, connect: object) =>
      ['bob', 'cid'].filter((name) => {
        const actors = { ann: sender(event), bob: receiver, cid: receiver };
        return wayTo({ actors, connect }, isAtB(name)) !== 'holds';
      });
    expect(to({}, { ann: ['bob', 'cid'] })).toEqual(['bob', 'cid']);
    expect(to({ to: 'cid' }, { ann: ['bob'] })).toEqual(['cid']);
    // Here "to" is data.
    expect(to({ to: 'savings' }, { ann: ['bob'] })).toEqual(['bob']);
    expect(() => to({ to: 'savings' }, {})).toThrow(/emits X to "savings", which is not an actor/);
  });

  it.each([
    [true, 2],
    [false, 1],
  ])('arrive again if duplicates are %s', (duplicates, most) => {
    const counter = createMachine({
      context: { n: 0 },
      on: {
        X: { guard: ({ context }) => context.n < 2, actions: assign({ n: ({ context }) => context.n + 1 }) },
      },
    });
    const options = {
      actors: { ann: createMachine({ entry: emit({ type: 'X' }) }), bob: counter },
      connect: { ann: ['bob'] },
      duplicates,
    };
    const reaches = (n: number) =>
      wayTo(options, ({ bob }) => contextOf<{ n: number }>(bob).n === n) !== 'holds';
    expect([1, 2].filter(reaches)).toHaveLength(most);
  });
});

describe('invoked actors', () => {
  const run = vi.fn(async () => 'real');
  const loader = setup({ actors: { load: fromPromise(run) } }).createMachine({
    id: 'loader',
    context: { found: '' },
    initial: 'loading',
    states: {
      loading: {
        invoke: {
          src: 'load',
          onDone: { target: 'loaded', actions: assign({ found: ({ event }) => String(event.output) }) },
          onError: { target: 'failed', actions: assign({ found: ({ event }) => String(event.error) }) },
        },
      },
      loaded: {},
      failed: {},
    },
  });
  const endsOf = (results?: object) => {
    const ends = new Set<string>();
    const actors = { one: { machine: loader, ...(results === undefined ? {} : { results }) } };
    const see = ({ one }: { one: { value: unknown; context: { found: string } } }) =>
      Boolean(ends.add(`${one.value} ${one.context.found}`));
    check(system({ actors: actors as never, properties: [always('seen', see as never)] }));
    return [...ends].slice(1).sort();
  };

  it('end as "results" says, and never run', () => {
    expect(endsOf()).toEqual(['failed Error: load has failed', 'loaded undefined']);
    expect(endsOf({ load: [{ output: 1 }, { output: 2 }, { error: 'offline' }] })).toEqual([
      'failed offline',
      'loaded 1',
      'loaded 2',
    ]);
    expect(run).not.toHaveBeenCalled();
  });

  it('are called as in a drawing of the machine, and a test can repeat their errors', () => {
    expect(wayTo({ actors: { one: loader } }, ({ one }) => one?.value === 'failed')).toEqual([
      'one | error {"error":"Error: load has failed"} | failed {"found":"Error: load has failed"}',
    ]);
  });

  it('may be spawned, and get events', () => {
    const start = vi.fn();
    const machine = setup({ actors: { radio: fromCallback(start) } }).createMachine({
      context: ({ spawn }) => ({ radio: spawn('radio') }),
      entry: sendTo(({ context }) => context.radio, { type: 'PLAY' }),
      initial: 'a',
      states: { a: { after: { 10: 'b' } }, b: { after: { 10: 'a' } } },
    });
    expect(wayTo({ actors: { one: machine } }, () => false)).toBe('holds');
    expect(start).not.toHaveBeenCalled();
  });

  it('that are machines are refused with advice', () => {
    const parent = createMachine({
      initial: 'a',
      states: { a: { on: { X: 'b' } }, b: { invoke: { src: receiver } } },
    });
    const options = { actors: { parent }, events: { parent: [{ type: 'X' }] } };
    expect(() => wayTo(options, () => false)).toThrow(/parent starts a machine as its child/);
  });
});

describe('a crash', () => {
  type Context = { saved: number; cached: number };
  const node = setup({
    types: { context: {} as Context, input: {} as Partial<Context> | undefined },
  }).createMachine({
    context: ({ input }) => ({ saved: 0, cached: 0, ...input }),
    initial: 'empty',
    states: {
      empty: {
        on: { SET: { target: 'full', actions: assign({ saved: 1, cached: 1 }) } },
        after: { 10: 'ready' },
      },
      full: {},
      ready: {},
    },
  });
  const options = {
    actors: {
      node: { machine: node, keeps: ({ context }: { context: Context }) => ({ saved: context.saved }) },
    },
    events: { node: [{ type: 'SET' }] },
  };

  it('leaves what the actor keeps, and starts it again', () => {
    const isForgetful = ({ node }: Any) => {
      const { saved, cached } = contextOf<Context>(node);
      return node?.value === 'ready' && saved === 1 && cached === 0;
    };
    expect(wayTo({ ...options, crashes: 1 } as never, isForgetful)).toEqual([
      'node | SET | full {"saved":1,"cached":1}',
      'node | crashes, and starts again | empty {"saved":1,"cached":0}',
      'node | after 10 ms | ready {"saved":1,"cached":0}',
    ]);
    expect(wayTo(options as never, isForgetful)).toBe('holds');
  });
});

describe('properties', () => {
  const ask = createMachine({
    initial: 'asking',
    states: {
      asking: { entry: emit({ type: 'X' }), after: { 1000: 'waiting' } },
      waiting: { after: { 1000: 'asking' } },
    },
  });
  const resultOf = (actors: object, claim: ReturnType<typeof always<object>>, more: object = {}) =>
    check(system({ actors, properties: [claim], ...more } as never));

  it('"eventually" finds a run that goes round for ever', () => {
    const found = resultOf({ ask, bob: receiver }, eventually('bob gets it', isAtB('bob')));
    expect(found).toMatchObject({ verdict: 'violated', property: 'bob gets it' });
    expect(found.cycle?.map(({ actor }) => actor)).toEqual(['ask', 'ask']);
  });

  it('"eventually" lets every message arrive', () => {
    const found = resultOf({ ask, bob: receiver }, eventually('bob gets it', isAtB('bob')), {
      connect: { ask: ['bob'] },
    });
    expect(found).toMatchObject({ verdict: 'holds', complete: true });
  });

  it('"eventually" finds a run that stops', () => {
    const machine = createMachine({
      initial: 'a',
      states: { a: { after: { 1: 'b', 2: 'c' } }, b: {}, c: {} },
    });
    const found = resultOf({ one: machine }, eventually('one is at b', isAtB('one')));
    expect(found).toMatchObject({ verdict: 'violated', cycle: [] });
    expect(formatTrace(system({ actors: { one: machine }, properties: [] }) as never, found as never)).toBe(
      '   1  one  after 2 ms  c\n      and nothing more can happen',
    );
  });

  it('"eventually" accuses no state that was only not explored', () => {
    const count = createMachine({
      context: { n: 0 },
      on: { N: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
      entry: raise({ type: 'N' }, { delay: 1 }),
      initial: 'a',
      states: {
        a: {
          after: {
            1: { target: 'a', reenter: true, actions: assign({ n: ({ context }) => context.n + 1 }) },
          },
        },
      },
    });
    const model = system({ actors: { count }, properties: [eventually('never', () => false)] });
    expect(searchForever(model, model.properties[0] as never, 5)).toMatchObject({
      complete: false,
      violation: null,
    });
  });

  it('"sometimes" fails if it holds in no state', () => {
    const found = resultOf({ bob: receiver }, sometimes('bob gets it', isAtB('bob')));
    expect(found).toMatchObject({
      verdict: 'violated',
      property: 'bob gets it',
      complete: true,
      violation: null,
    });
  });
});

describe('mistakes', () => {
  const throwing = createMachine({
    on: {
      X: {
        guard: () => {
          throw new Error('boom');
        },
      },
    },
  });

  it('an error in a guard is a violation, with the way to it', () => {
    const model = system({
      actors: { one: throwing },
      events: { one: [{ type: 'X' }] },
      properties: [],
    } as never);
    const found = check(model);
    expect(found).toMatchObject({ verdict: 'violated', property: expect.stringContaining('boom') });
    expect(found.violation?.trace).toHaveLength(1);
  });

  const cyclic: { self?: object } = {};
  cyclic.self = cyclic;
  const hidden = createMachine({ context: { key: 'lock of bob' } });
  it.each<[string, object, RegExp]>([
    [
      'a typo in connect',
      { actors: { ann: receiver }, connect: { ann: ['bbo'] } },
      /"connect" names "bbo".*/,
    ],
    [
      'a typo in events',
      { actors: { ann: receiver }, events: { an: [{ type: 'X' }] } },
      /"events" names "an"/,
    ],
    [
      'a typo in symmetric',
      { actors: { ann: receiver }, symmetric: [['ann', 'bob']] },
      /"symmetric" names "bob"/,
    ],
    [
      'an actor that is not as the others',
      {
        actors: { ann: receiver, bob: receiver },
        symmetric: [['ann', 'bob']],
        events: { ann: [{ type: 'X' }] },
      },
      /actors in "symmetric" differ: ann and bob/,
    ],
    [
      'a system that is too large',
      { actors: Object.fromEntries(Array.from({ length: 15 }, (_, i) => [`n${i}`, receiver])) },
      /at most 14 actors, and not 15/,
    ],
    ['no machine', { actors: { ann: { id: 'ann' } } }, /the actor "ann" is no machine/],
    ['nothing', { actors: { ann: undefined } }, /the actor "ann" is no machine/],
    [
      'a context that contains itself',
      { actors: { ann: createMachine({ context: cyclic }) } },
      /contains itself/,
    ],
    [
      'no input',
      { actors: { ann: createMachine({ context: ({ input }) => ({ n: (input as { n: number }).n }) }) } },
      /ann fails when it starts/,
    ],
    [
      'a name hidden in a text',
      { actors: { ann: hidden, bob: hidden }, symmetric: [['ann', 'bob']] },
      /"lock of bob" contains the name "bob"/,
    ],
  ])('%s is explained', (_what, options, message) => {
    expect(() => check(system({ properties: [], ...options } as never))).toThrow(message);
  });

  it('names that every object has are names as any other', () => {
    const relay = createMachine({
      initial: 'a',
      states: { a: { on: { X: 'b' } }, b: { entry: emit({ type: 'X' }) } },
    });
    const actors = Object.fromEntries(['constructor', '__proto__', 'toString'].map((name) => [name, relay]));
    const connect = Object.fromEntries([
      ['constructor', ['__proto__']],
      ['__proto__', ['toString']],
    ]);
    const events = Object.fromEntries([['constructor', [{ type: 'X' }]]]);
    expect(wayTo({ actors, connect, events } as never, isAtB('toString') as never)).toHaveLength(3);
  });
});
