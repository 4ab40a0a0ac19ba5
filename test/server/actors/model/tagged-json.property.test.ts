import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { withoutTypes } from '../../../../machines/util/json-text.ts';
import { plainText, type Types } from '../../../../src/client/wire/rich-json.ts';
import { buildRow, decodeView, encodeView, withStatus } from '../../../../src/server/actors/model/record.ts';
import { toRichJson } from '../../../../src/server/actors/model/tagged-json.ts';
import { Codec, type Refs, TooLong } from '../../../../src/server/actors/model/values.ts';
import { diffTexts, measureDelta } from '../../../../src/server/wire/delta.ts';
import { MORE } from '../../../support/more.ts';
import { buildGraph, CLASSES, describeGraph, recipes } from '../../support/random-values.ts';

const codec = new Codec();
for (const [name, entry] of Object.entries(CLASSES)) codec.register(name, entry);
const createRefs = (): Refs => ({
  addressOf: () => undefined,
  refOf: () => undefined,
  labels: new WeakMap(),
});
const viewOf = (context: unknown, refs?: Refs) =>
  encodeView(codec, { value: '~D', status: 'active', context }, undefined, String, refs).view;
const range = (length: number) => Array.from({ length }, (_, position) => position);
const RUNS = { numRuns: 1000 * MORE };

it('an event keeps any graph of values', async () => {
  await fc.assert(
    fc.property(recipes, (recipe) => {
      const value = buildGraph(recipe);
      expect(describeGraph(codec.decode(codec.encode(value, String)))).toBe(describeGraph(value));
    }),
    RUNS,
  );
});

it('a context, an output and delayed events keep their values and the objects that they share', async () => {
  await fc.assert(
    fc.property(recipes, recipes, fc.nat(3), (first, second, choice) => {
      const context = buildGraph(first);
      const other = buildGraph(second, [context]);
      const output = [undefined, null, '~D', other][choice];
      const $events = { timer: { type: 'DUE', other } };
      const { view, events } = encodeView(
        codec,
        { value: 'a', status: 'done', context, output },
        $events,
        String,
      );
      expect(describeGraph(decodeView(codec, view, { events }, createRefs()))).toBe(
        describeGraph({ value: 'a', status: 'done', context, output, $events }),
      );
    }),
    RUNS,
  );
});

it('clients get the JSON and the `$types` of the context, also while the actor is suspended', async () => {
  const sort = (types: Types) => types.map((entry) => JSON.stringify(entry)).sort();
  await fc.assert(
    fc.property(recipes, (recipe) => {
      const context = buildGraph(recipe);
      const types: Types = [];
      // A `toJSON` gets the name of its field. If it returns nothing, the view has null.
      const plain = plainText({ context }, types).slice('{"context":'.length, -1) || 'null';
      const row = buildRow({ view: viewOf(context), value: '"~D"', status: 'active' }, {});
      for (const [{ view }, status, output] of [
        [row, 'active', 'null'],
        [withStatus(row, 'error', '~D'), 'error', '"~D"'],
      ] as const) {
        const expected = `{"value":"~D","status":"${status}","context":${plain},"output":${output}}`;
        expect([withoutTypes(view), withoutTypes(toRichJson(view))]).toEqual([expected, expected]);
        expect(sort(JSON.parse(toRichJson(view)).$types ?? [])).toEqual(sort(types));
        expect(describeGraph(decodeView(codec, view, {}, createRefs()).context)).toBe(describeGraph(context));
      }
    }),
    RUNS,
  );
});

it('a new shared object changes the labels of no others', () => {
  const createOrder = (id: number) => ({ id, title: `order ${(id * 7919) % 1009}` });
  const orders = range(1000).map(createOrder);
  const before = viewOf({ orders, open: new Set(orders) });
  const refs = createRefs();
  const context = decodeView(codec, before, {}, refs).context as { orders: object[]; open: Set<object> };
  context.orders.unshift(createOrder(-1));
  context.open = new Set(context.orders);
  expect(measureDelta(diffTexts(before, viewOf(context, refs)) ?? [0, [before]])).toBeLessThan(300);
});

it.each<[string, (position: number) => unknown]>([
  ['dates', (at) => new Date(at)],
  ['small instances', (x) => Object.assign(new (CLASSES.Point as new () => object)(), { x, y: 1 })],
  ['small sets', (at) => [`user ${at}`, new Set([1, 2, at])]],
  [
    'instances with toJSON',
    (at) => Object.assign(new (CLASSES.Account as new () => object)(), { c: `${at}`.repeat(40) }),
  ],
])('a list of %s has at most 1.5 times the length of its JSON', (_, create) => {
  const context = { list: range(1000).map(create) };
  expect(viewOf(context).length).toBeLessThan(1.5 * plainText(context).length);
});

it('shows only what the `encode` of a class keeps', () => {
  class Session {
    user = 'ann';
    key: string | null = 'hunter2';
  }
  const own = new Codec();
  const decode = (user: string) => Object.assign(new Session(), { user, key: null });
  own.register('Session', { class: Session, encode: ({ user }: Session) => user, decode });
  const { view } = encodeView(
    own,
    { value: 'a', status: 'active', context: [new Session()] },
    undefined,
    String,
  );
  expect(JSON.parse(withoutTypes(view)).context).toEqual([{ user: 'ann', key: null }]);
});

it('refuses an instance whose `encode` returns the instance itself, which no `decode` could get', () => {
  class Tree {
    nodes = [{ owner: this }];
  }
  const own = new Codec();
  own.register('Tree', { class: Tree, encode: ({ nodes }: Tree) => nodes, decode: () => new Tree() });
  expect(() => own.encode(new Tree(), String)).toThrow('contains the instance itself');
});

it.each<[string, (items: unknown[]) => Iterable<unknown>]>([
  ['an array', (items) => items],
  ['a set', (items) => new Set(items)],
])('refuses an instance whose `decode` would copy %s that is still being read', (_, collect) => {
  class Team {
    members: Iterable<unknown> = [];
  }
  const createTeam = (members: Iterable<unknown>) => Object.assign(new Team(), { members });
  const copy = (decode: (members: Iterable<unknown>) => Team) => {
    const own = new Codec();
    own.register('Team', { class: Team, encode: ({ members }: Team) => members, decode });
    const team = new Team();
    team.members = collect([{ team }, new Date(1)]);
    return [own.decode(own.encode(team.members, String)), team.members].map(describeGraph);
  };
  expect(() => copy((members) => createTeam(collect([...members])))).toThrow('before it is complete');
  const [kept, original] = copy(createTeam);
  expect(kept).toBe(original);
});

it('keeps an encoded instance whose items refer to the object that holds it', () => {
  const Registry = (CLASSES.Registry as { class: unknown }).class as MapConstructor;
  const context = { all: new Registry(), at: new Date(1) };
  context.all.set('a', { context });
  expect(describeGraph(decodeView(codec, viewOf(context), {}, createRefs()).context)).toBe(
    describeGraph(context),
  );
});

it('keeps the built-in values of another realm', () => {
  const source = '({ at: new Date(1), all: new Map([[1, new Set([[/a/]])]]) })';
  const { context } = decodeView(codec, viewOf(runInNewContext(source)), {}, createRefs());
  expect(context).toStrictEqual({ at: new Date(1), all: new Map([[1, new Set([[/a/]])]]) });
});

it('does not visit the holes of an array', () => {
  const copy = codec.decode(codec.encode(Object.assign([], { 4000000000: 'last' }), String)) as string[];
  expect([copy.length, Object.values(copy)]).toEqual([4_000_000_001, ['last']]);
});

it.each([
  ['plain JSON', (items: string[]) => items],
  ['a map', (items: string[]) => new Map(items.entries())],
])('stops at its limit if %s repeats a long string', (_, wrap) => {
  expect(() => codec.encode(wrap(new Array(100_000).fill('x'.repeat(100_000))), String)).toThrow(TooLong);
});
