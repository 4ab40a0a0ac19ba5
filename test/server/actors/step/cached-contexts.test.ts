import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { ContextCache } from '../../../../src/server/actors/model/context-cache.ts';
import { decodeView, encodeView } from '../../../../src/server/actors/model/record.ts';
import { Codec } from '../../../../src/server/actors/model/values.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** Large contexts, which steps read from a cache, and compare with it. */

type Line = { count: number; at: Date; tags: Map<string, bigint> };
const createLines = (length: number): Line[] =>
  Array.from({ length }, (_, count) => ({ count, at: new Date(count), tags: new Map([['a', 1n]]) }));

it('changes in place survive a failover and a restart of the executor, and failed steps leave none', async () => {
  const leaked: Line[] = [];
  const order = createMachine({
    id: 'order',
    context: () => ({ lines: createLines(100) }),
    on: {
      ADD: {
        actions: ({ context, event }) => {
          for (const line of leaked) line.count = -1;
          const line = context.lines[event.line]!;
          leaked.push(line);
          line.count += 1000;
          line.at.setTime(line.count);
          if (event.fails) throw new Error('no');
        },
      },
    },
  });
  const owner = new MemoryOwner([order]);
  const counts = createLines(100).map(({ count }) => count);
  for (let step = 0; step < 40; step += 1) {
    if (step === 15) await owner.failover();
    if (step === 25) owner.endExecutor();
    const [line, fails] = [(7 * step) % 10, step % 6 === 5];
    await owner.send('order/a', { type: 'ADD', line, fails });
    if (!fails) counts[line]! += 1000;
    const { lines } = owner.readActor('order/a')!.context as { lines: { count: number; at: string }[] };
    expect(lines.map(({ count }) => count)).toEqual(counts);
    expect(lines.map(({ at }) => Date.parse(at))).toEqual(counts);
  }
  expect(new ContextCache('order/a').find(owner.rows.get('order/a')![1].view)).toBeDefined();
});

/** Returns a function that takes a step, and returns the cached items of the list that it has stored. */
function startActor(name: string, context: object[]) {
  const codec = new Codec();
  const refs = { addressOf: () => undefined, refOf: () => undefined };
  let { view } = encodeView(codec, { value: 'a', status: 'active', context }, undefined, String);
  const findItems = () => new ContextCache(name).find(view)?.context.parts;
  const take = (change: (items: object[]) => unknown = () => {}) => {
    const cache = new ContextCache(name);
    const data = decodeView(codec, view, {}, refs, cache);
    change(data.context as object[]);
    ({ view } = encodeView(codec, data, undefined, String, refs, cache));
    return findItems();
  };
  for (let step = 0; step < 4; step += 1) take();
  return { take, findItems };
}

it.each<[string, (items: object[]) => unknown, number]>([
  ['appends an item', (items) => items.push({}), 1],
  ['prepends an item', (items) => items.unshift({}), 1],
  ['removes items', (items) => items.splice(0, 10), 0],
  ['moves an item', (items) => items.unshift(items.pop()!), 0],
  ['changes a map in place', (items) => (items[50] as Line).tags.clear(), 1],
  ['shares an item', (items) => items.push(items[3]!), 2],
])('a step that %s encodes no other item', (name, change, encoded) => {
  const { take, findItems } = startActor(`list/${name}`, createLines(100));
  const before = new Set(findItems());
  expect(take(change)!.filter((item) => !before.has(item))).toHaveLength(encoded);
});

it('the cache drops a context that a step has rewritten', () => {
  const { take } = startActor('list/rewritten', createLines(100));
  expect(
    take((items) =>
      items.splice(
        0,
        100,
        ...createLines(200)
          .slice(100)
          .map((line) => ({ line })),
      ),
    ),
  ).toBeUndefined();
});

it('the cache is bounded', () => {
  const start = (id: number) => startActor(`long/${id}`, [{ text: 'a'.repeat(2_500_000) }]);
  const actors = [0, 1, 2].map(start);
  expect(actors.map(({ findItems }) => findItems() !== undefined)).toEqual([false, true, true]);
});

it('cached parts count against the limits of a view', () => {
  const createDates = () => ({ ['a'.repeat(100_000)]: Array.from({ length: 30 }, () => new Date(0)) });
  const dates = startActor('limits/dates', [createDates(), createDates()]);
  expect(() => dates.take((items) => items.push(createDates()))).toThrow('the paths of its dates');
  const createLine = () => ({ at: new Date(0), text: 'a'.repeat(29_950) });
  const lines = startActor('limits/lines', Array.from({ length: 130 }, createLine));
  expect(() => lines.take((items) => items.push({ text: 'a'.repeat(200_000) }))).toThrow('more than 4000000');
});
