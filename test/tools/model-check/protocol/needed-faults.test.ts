import { describe, expect, it } from 'vitest';
import { assign } from 'xstate';
import { always, eventually, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { define, type Options } from './define.ts';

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
