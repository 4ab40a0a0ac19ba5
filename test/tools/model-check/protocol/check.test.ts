import { describe, expect, it } from 'vitest';
import {
  type AnyMachineSnapshot,
  assign,
  createMachine,
  enqueueActions,
  raise,
  sendParent,
  sendTo,
  spawnChild,
} from 'xstate';
import {
  always,
  errorCode,
  eventually,
  eventuallyAlways,
  reply,
  rpc,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import type { ProtocolCheckOptions } from '../../../../src/tools/model-check/protocol/check.ts';
import { define, type Options, startingWith } from './define.ts';

/** All values that a function of n1's snapshot takes in a complete check of two nodes. */
function listValues(
  config: object,
  read: (n1: AnyMachineSnapshot) => unknown,
  options: Options = {},
  bounds: ProtocolCheckOptions = {},
) {
  const values = new Set<string>();
  const properties: Options['properties'] = [
    always('collect', ({ n1 }) => values.add(String(read(n1!))) !== null),
  ];
  expect(check(define(config, { ...options, properties }), { nodes: 2, ...bounds })).toMatchObject({
    property: null,
    verdict: 'holds',
  });
  return [...values].filter((value) => value !== 'undefined').sort();
}

const twoRequests: Options = { requests: [1, 2].map((value) => ['n1', { type: 'go', value }]) };

describe('rpc', () => {
  it('accepts no late, duplicated or foreign reply, and none from before a crash', () => {
    const config = {
      context: ({ input }: { input: { stored: object } }) => ({ attempt: 0, ...input.stored }),
      on: {
        ask: {
          actions: [
            reply(({ event }) => ({ ...event, type: 'answer' })),
            send('n1', ({ event }) => ({ ...event, type: 'forge' })),
          ],
        },
        forge: {
          actions: send('n1', ({ event }) => ({
            type: 'answer',
            attempt: -1,
            in_reply_to: Object(event).msg_id,
          })),
        },
      },
      ...startingWith({
        asking: {
          entry: assign({ attempt: ({ context }) => context.attempt + 1 }),
          invoke: {
            src: rpc,
            input: ({ context }: AnyMachineSnapshot) => ({
              dest: 'n2',
              body: { type: 'ask', attempt: context.attempt },
            }),
            onDone: {
              target: 'idle',
              actions: assign({ matches: ({ context, event }) => event.output.attempt === context.attempt }),
            },
          },
          after: { 100: { target: 'asking', reenter: true } },
        },
      }),
    };
    expect(
      listValues(
        config,
        ({ context }) => context.matches,
        { ...twoRequests, durable: ['attempt'] },
        { crashes: 1, timeouts: 1 },
      ),
    ).toEqual(['true']);
  });

  it.each([
    ['lin-kv', 'n1', ['1']],
    ['lin-kv', 'n2', ['1']],
    ['seq-kv', 'n1', ['1']],
    ['seq-kv', 'n2', ['1', '20']],
    ['lww-kv', 'n1', ['1', '20']],
  ])('after a write of %s by %s, n1 reads %j', (dest, writer, expected) => {
    const keep = {
      target: 'done',
      actions: assign({ result: ({ event }) => event.output?.value ?? errorCode({ error: event.error }) }),
    };
    const config = {
      on: { written: '.reading' },
      ...startingWith({
        writing: {
          invoke: {
            src: rpc,
            input: { dest, body: { type: 'write', key: 0, value: 1 } },
            onDone: { actions: send('n1', { type: 'written' }) },
          },
        },
        reading: {
          invoke: { src: rpc, input: { dest, body: { type: 'read', key: 0 } }, onDone: keep, onError: keep },
        },
        done: {},
      }),
    };
    const options: Options = { requests: [[writer, { type: 'go' }]], network: { duplicating: false } };
    expect(listValues(config, ({ context }) => context.result, options)).toEqual(expected);
  });

  it('names an error reply that the chart does not handle', () => {
    const config = { invoke: { src: rpc, input: { dest: 'lin-kv', body: { type: 'read', key: 0 } } } };
    expect(check(define(config, { workload: 'echo' })).property).toMatch(/"code":20.*onError/);
  });
});

describe('a child', () => {
  const child = createMachine({
    initial: 'a',
    states: { a: { on: { go: 'b' } }, b: { after: { 5: 'c' } }, c: { type: 'final' } },
  });

  it('has the snapshot of the same moment, also through a ref in the context', () => {
    const config = {
      entry: assign({ refs: ({ spawn }) => new Map([['x', spawn(child, { id: 'x' })]]) }),
      ...startingWith({ started: { entry: sendTo('x', { type: 'go' }) } }),
    };
    const read = ({ value, context, children }: AnyMachineSnapshot) => [
      value,
      context.refs.get('x').getSnapshot().value,
      children.x?.getSnapshot().value,
    ];
    expect(listValues(config, read)).toEqual(['idle,a,a', 'started,b,b', 'started,c,']);
  });

  it('differs from one of the same chart with other implementations', () => {
    const parrot = createMachine({ after: { 5: { actions: 'speak' } } });
    const createParrot = (value: number) =>
      parrot.provide({ actions: { speak: sendParent({ type: 'said', value }) } });
    const hatch = enqueueActions(({ event, enqueue }) =>
      enqueue.spawnChild(createParrot(Object(event).value), { id: 'parrot' }),
    );
    const config = {
      initial: 'idle',
      states: {
        idle: { on: { go: { target: 'listening', actions: hatch } } },
        listening: { on: { said: { actions: assign({ heard: ({ event }) => event.value }) } } },
      },
    };
    expect(listValues(config, ({ context }) => context.heard, twoRequests)).toEqual(['1', '2']);
  });

  it('leaves no state behind when it ends, also without an id', () => {
    const config = {
      on: {
        go: { actions: spawnChild(createMachine({ initial: 'done', states: { done: { type: 'final' } } })) },
      },
    };
    expect(listValues(config, ({ children }) => Object.keys(children).length, twoRequests)).toEqual(['0']);
  });
});

describe('clock readings and random values', () => {
  it('never repeat a UUID, on any node or after a crash', () => {
    const config = {
      context: ({ input }: { input: { stored: { ids?: string[] } } }) => ({
        ids: [...(input.stored.ids ?? []), crypto.randomUUID()],
      }),
    };
    const properties: Options['properties'] = [
      always('distinct', (nodes) => {
        const ids = Object.values(nodes).flatMap(({ context }) => context.ids);
        return new Set(ids).size === ids.length;
      }),
    ];
    expect(check(define(config, { durable: ['ids'], properties }), { crashes: 2 }).verdict).toBe('holds');
  });

  it('appear in the trace', () => {
    const properties: Options['properties'] = [always('low', ({ n1 }) => n1?.context.coin < 0.9)];
    const { trace } = check(define({ context: () => ({ coin: Math.random() }) }, { properties }), {
      nodes: 1,
    });
    expect(trace).toMatchObject([{ choices: [{ source: 'Math.random()', value: 0.9999 }] }]);
  });

  it.each([
    ['Date', () => Date.now(), ['false', 'true']],
    ['performance', () => performance.now(), ['false']],
  ])('of %s go back only if that clock can', (_, now, expected) => {
    const config = {
      on: { go: { actions: assign(({ context }) => ({ last: now(), wentBack: now() < context.last })) } },
    };
    expect(listValues(config, ({ context }) => context.wentBack, twoRequests)).toEqual(expected);
  });
});

it('fires a short timer no more often than its delay fits into that of a long one', () => {
  const config = {
    context: { ticks: 0 },
    entry: raise({ type: 'deadline' }, { delay: 350 }),
    on: { deadline: '.over' },
    initial: 'ticking',
    states: {
      ticking: {
        after: {
          100: {
            target: 'ticking',
            reenter: true,
            actions: assign({ ticks: ({ context }) => context.ticks + 1 }),
          },
        },
      },
      over: {},
    },
  };
  expect(listValues(config, ({ value, context }) => (value === 'over' ? context.ticks : undefined))).toEqual([
    '1',
    '2',
    '3',
  ]);
});

it('lets a crash drop the last messages on a reliable link, while earlier ones are still in flight', () => {
  const config = {
    context: ({ input }: { input: { stored: object } }) => ({ log: '', hasSent: false, ...input.stored }),
    // The letter "r" reports the restart by way of n3, and "c" follows on the link itself.
    entry: enqueueActions(({ context, enqueue }) => {
      if (!context.hasSent) return;
      enqueue(send('n3', { type: 'relay' }));
      enqueue(send('n1', { type: 'c' }));
    }),
    on: {
      go: { actions: [assign({ hasSent: true }), send('n1', { type: 'a' }), send('n1', { type: 'b' })] },
      relay: { actions: send('n1', { type: 'r' }) },
      '*': { actions: assign({ log: ({ context, event }) => context.log + event.type }) },
    },
  };
  const options: Options = {
    requests: [['n2', { type: 'go' }]],
    durable: ['hasSent'],
    network: { lossy: false, ordered: true },
  };
  const logs = listValues(config, ({ context }) => context.log, options, { nodes: 3, crashes: 1 });
  expect(logs.filter((log) => /^r.*c$/.test(log))).toEqual(['rabc', 'rac', 'rc']);
});

describe('liveness', () => {
  const luckily = [
    { guard: () => Math.random() < 0.1, target: 'on' },
    { target: 'off', reenter: true },
  ];
  const counting = {
    target: 'off',
    reenter: true,
    actions: assign({ round: ({ context }) => (context.round ?? 0) + 1 }),
  };

  it.each([
    ['stays', { on: {} }, {}, 'holds', 'holds'],
    ['is undone by a crash', { on: {} }, { crashes: 1 }, 'violated', 'violated'],
    ['blinks', { on: { after: { 9: 'off' } }, off: { after: { 9: 'on' } } }, {}, 'holds', 'violated'],
    [
      'flickers in a run that never repeats',
      { on: { after: { 500: counting } }, off: { entry: send('n1', { type: 'back' }), on: { back: 'on' } } },
      { timeouts: 0 },
      'holds',
      'violated',
    ],
    ['is passed once', { on: { after: { 9: 'off' } }, off: {} }, {}, 'holds', 'violated'],
    [
      'is passed once unless a message is lost',
      {
        asking: { entry: send('n1', { type: 'yes' }), on: { yes: 'on' } },
        on: { after: { 9: 'off' } },
        off: {},
      },
      {},
      'violated',
      'violated',
    ],
    ['needs luck', { off: { after: { 9000: luckily } }, on: {} }, {}, 'holds', 'holds'],
    [
      'needs a day, and more timeouts than the bound',
      { off: { after: { 86400000: 'on' } }, on: {} },
      { timeouts: 0 },
      'holds',
      'holds',
    ],
    [
      'is missed by a run that never repeats',
      { off: { after: { 500: counting } } },
      { timeouts: 1 },
      'violated',
      'violated',
    ],
  ])('of a goal that %s', (_, states, bounds, ...expected) => {
    const verdicts = [eventually, eventuallyAlways].map((kind) => {
      const properties: Options['properties'] = [kind('on', ({ n1 }) => n1?.value === 'on')];
      return check(define(startingWith(states), { properties }), { nodes: 1, ...bounds }).verdict;
    });
    expect(verdicts).toEqual(expected);
  });
});

it.each([
  ['context', (next: () => number) => assign({ id: next })],
  ['messages', (next: () => number) => reply(() => ({ type: 'go_ok', id: next() }))],
])('reports a chart whose %s depend on an outside variable', (_, createAction) => {
  let counter = 0;
  const config = { on: { go: { actions: createAction(() => ++counter) } } };
  expect(check(define(config, { workload: 'echo' })).property).toContain('the chart is not deterministic');
});

it('refuses an async property, whose promise would count as true', () => {
  const properties: Options['properties'] = [always('never', (async () => false) as never)];
  expect(() => check(define({}, { properties }))).toThrow('"never" returns a promise');
});

it('ends an endless search, and names the field that grows', () => {
  const config = {
    context: { clock: 0, other: 0 },
    on: {
      go: { actions: send('n2', { type: 'hello' }) },
      hello: { actions: assign({ clock: ({ context }) => context.clock + 1 }) },
    },
  };
  expect(check(define(config, { workload: 'echo' }))).toMatchObject({
    verdict: 'unknown',
    growing: [expect.stringContaining('"clock"')],
  });
});
