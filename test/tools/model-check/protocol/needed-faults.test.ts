import { describe, expect, it } from 'vitest';
import { assign } from 'xstate';
import { always, eventually, reply, rpc, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { define, type Options, startingWith } from './define.ts';

type Context = { count: number; isMarked: boolean; wasEarly: boolean };
const change = (update: (context: Context) => Partial<Context>) =>
  assign(({ context }) => update(context as Context));
const of = (nodes: unknown): Context => Object(nodes).n2.context;

/** n1 sends a value and then a marker to n2, which counts the value. */
const SENDER = {
  context: { count: 0, isMarked: false, wasEarly: false },
  on: {
    go: { actions: [send('n2', { type: 'value' }), send('n2', { type: 'marker' })] },
    value: {
      actions: change(({ count, isMarked }) => ({
        count: Math.min(count + 1, 2),
        wasEarly: isMarked && count === 0,
      })),
    },
    marker: { actions: change(() => ({ isMarked: true })) },
  },
};

const ARRIVES = eventually('it arrives', (nodes) => of(nodes).count > 0);
const ONCE = always('it counts once', (nodes) => of(nodes).count <= 1);
const NO_GAP = always('the marker is last', (nodes) => !of(nodes).isMarked || of(nodes).count > 0);
const NOT_LATE = always('the value is not late', (nodes) => !of(nodes).wasEarly);

/** The options that the notes of a counterexample name. */
function listAdvice(property: NonNullable<Options['properties']>[number], options: Options, bounds = {}) {
  const { verdict, text } = check(define(SENDER, { ...options, properties: [property] }), {
    nodes: 2,
    ...bounds,
  });
  expect(verdict).toBe('violated');
  return text.replaceAll(/\s+/g, ' ').match(/network: \{.*?\}|failures: '.*?'/g) ?? [];
}

describe('a counterexample names the option that rules out', () => {
  it.each([
    ['a loss', ARRIVES, {}, { lossy: false }],
    ['a loss on an ordered link', NO_GAP, { ordered: true }, { lossy: false }],
    ['a duplicate', ONCE, {}, { duplicating: false }],
    ['a reordering', NOT_LATE, {}, { ordered: true }],
    ['a gap on a link without losses', NO_GAP, { lossy: false }, { ordered: true }],
    ['a gap that may also be a loss', NO_GAP, {}, { lossy: false, ordered: true }],
  ])('%s, and the protocol passes with it', (_, property, network, advice) => {
    const fields = Object.entries(advice).map(([name, value]) => `${name}: ${value}`);
    expect(listAdvice(property, { network })).toEqual([`network: { ${fields.join(', ')} }`]);
    const repaired = define(SENDER, { network: { ...network, ...advice }, properties: [property] });
    expect(check(repaired, { nodes: 2 }).verdict).toBe('holds');
  });

  it('a loss that counts towards a bound, unless the protocol assumes none', () => {
    expect(listAdvice(ARRIVES, {}, { losses: 1 })).toEqual(['network: { lossy: false }']);
    expect(listAdvice(ARRIVES, { network: { lossy: false } }, { losses: 1 })).toEqual([]);
  });

  it.each([
    [{}, ["failures: 'none'", "failures: 'crash-stop'"]],
    [{ durable: ['isMarked'] }, ["failures: 'none'", "failures: 'crash-stop'"]],
    [{ failures: 'crash-stop' as const }, ["failures: 'none'"]],
  ])('a crash with %j', (options, advice) => {
    const network = { lossy: false, ordered: true };
    expect(listAdvice(ARRIVES, { ...options, network }, { crashes: 1 })).toEqual(advice);
  });
});

describe('a counterexample names no fault', () => {
  it('if it fails as well when the earlier message arrives first', () => {
    const property = always('no marker arrives', (nodes) => !of(nodes).isMarked);
    for (const network of [{}, { lossy: false }, { ordered: true }])
      expect(listAdvice(property, { network })).toEqual([]);
  });

  it('if it misses its goal as well when every message arrives', () => {
    const property = eventually('it counts to three', (nodes) => of(nodes).count === 3);
    expect(listAdvice(property, {})).toEqual([]);
  });
});

describe('a duplicate', () => {
  const count = change(({ count }) => ({ count: Math.min(count + 1, 2) }));
  const value = send('n2', { type: 'value' });
  const again = (actions: unknown) => ({ after: { 100: { target: 'sending', reenter: true, actions } } });

  /** n1 begins with `go`, and n2 counts each `value`. */
  function checkSender(states: object, options: Options = {}, bounds = {}) {
    const { initial, states: all } = startingWith(states);
    const on = { value: { actions: count }, ask: { actions: send('n2', { type: 'value' }) } };
    const definition = define(
      { context: { count: 0 }, initial, states: all, on },
      { failures: 'none', properties: [ONCE], ...options },
    );
    const { verdict, text } = check(definition, { nodes: 3, timeouts: 0, ...bounds });
    return { verdict, text: text.replaceAll(/\s+/g, ' ') };
  }

  it.each([
    ['its sender repeats the message', { sending: { entry: value, ...again([]) } }],
    [
      'the retry has other fields',
      { sending: { entry: value, after: { 100: { actions: send('n2', { type: 'value', attempt: 2 }) } } } },
    ],
    [
      'the retry takes several timeouts',
      {
        sending: { entry: value, after: { 10: 'a' } },
        a: { after: { 10: 'b' } },
        b: { after: { 10: 'sending' } },
      },
    ],
    [
      'it replies to a request that is repeated',
      { sending: { entry: send('n3', { type: 'ask' }), ...again([]) } },
    ],
    [
      'a second message of its type is on its way',
      { sending: { entry: [value, send('n2', { type: 'value', attempt: 2 })] } },
    ],
  ])('is not blamed if %s', (_, states) => {
    const { text } = checkSender(states);
    expect(text).not.toContain('duplicating: false');
    expect(text).toContain('a retry has the same effect');
    expect(checkSender(states, { network: { duplicating: false } }, { timeouts: 3 }).verdict).toBe(
      'violated',
    );
  });

  it('is not blamed if a repeated call has another id, and the failure needs its reply', () => {
    const calling = {
      invoke: {
        src: rpc,
        input: { dest: 'n2', body: { type: 'take' } },
        onDone: { actions: assign(({ event }) => ({ ticket: event.output.count })) },
      },
      after: { 100: { target: 'calling', reenter: true } },
    };
    const take = { actions: [count, reply(({ context }) => ({ type: 'take_ok', count: context.count }))] };
    const config = { context: { count: 0, ticket: 0 }, ...startingWith({ calling }), on: { take } };
    const properties = [always('it is the first', (nodes) => Object(nodes).n1.context.ticket <= 1)];
    const { text } = check(define(config, { failures: 'none', properties }), { nodes: 2, timeouts: 0 });
    expect(text.replaceAll(/\s+/g, ' ')).toContain('a retry has the same effect');
  });

  it('is not blamed for a missed goal that a retry misses, too', () => {
    const once = { sending: { entry: value, after: { 100: { actions: value } } } };
    const properties = [eventually('it counts one', (nodes) => of(nodes).count <= 1)];
    expect(checkSender(once, { properties }).text).toContain('a retry has the same effect');
  });

  it('is blamed if a repeated message does no harm', () => {
    // n1 counts what it sends, so only a copy of the network is one too many.
    const states = { sending: { entry: [value, count], ...again([]) } };
    const properties = [
      always('none is invented', (nodes) => of(nodes).count <= Object(nodes).n1.context.count),
    ];
    expect(checkSender(states, { properties }).text).toContain('duplicating: false');
    const assumed = { properties, network: { duplicating: false } };
    expect(checkSender(states, assumed, { timeouts: 3 }).verdict).toBe('holds');
  });
});
