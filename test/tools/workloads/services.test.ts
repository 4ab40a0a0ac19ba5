import { describe, expect, test } from 'vitest';
import { SERVICE_NAMES } from '../../../src/core/trace/format.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import { createServices } from '../../../src/tools/workloads/services.ts';

function service(name: string, seed = 1) {
  const ask = createServices(new Prng(seed)).get(name)!;
  return {
    ask,
    read: (node: string, key = 'x') => (ask(node, { type: 'read', key }).value ?? 0) as number,
    write: (node: string, value: number, key = 'x') => ask(node, { type: 'write', key, value }),
    cas: (node: string, from: number, to: number) =>
      ask(node, { type: 'cas', key: 'x', from, to, create_if_not_exists: true }).type === 'cas_ok',
  };
}

/** The different results of a script with 300 seeds. */
function outcomes(name: string, script: (store: ReturnType<typeof service>) => unknown): string[] {
  return [...new Set(Array.from({ length: 300 }, (_, seed) => String(script(service(name, seed)))))].sort();
}

test.each(SERVICE_NAMES)('%s refuses other requests', (name) => {
  expect(service(name).ask('n1', { type: 'get' })).toMatchObject({ type: 'error', code: 10 });
});

test('lin-tso counts from 0', () => {
  const { ask } = service('lin-tso');
  expect(['n1', 'n2', 'n1'].map((node) => ask(node, { type: 'ts' }).ts)).toEqual([0, 1, 2]);
});

test('only lww-kv ignores create_if_not_exists, as in Maelstrom', () => {
  const created = ['lin-kv', 'seq-kv', 'lww-kv'].map((name) => service(name).cas('n1', 0, 1));
  expect(created).toEqual([true, true, false]);
});

test('lin-kv compares keys and values as JSON', () => {
  const { ask } = service('lin-kv');
  expect(ask('n1', { type: 'cas', key: 1, from: null, to: 1 }).code).toBe(20);
  ask('n1', { type: 'write', key: 1, value: { a: 1, b: 2 } });
  expect(ask('n1', { type: 'read', key: '1' }).code).toBe(20);
  expect(ask('n1', { type: 'cas', key: 1, from: { a: 1 }, to: 1 }).code).toBe(22);
  expect(ask('n1', { type: 'cas', key: 1, from: { b: 2, a: 1 }, to: null }).type).toBe('cas_ok');
  expect(ask('n2', { type: 'read', key: 1 })).toEqual({ type: 'read_ok', value: null });
});

describe.each([
  ['lin-kv', { own: ['1'], others: ['1,1'], second: ['false'] }],
  ['seq-kv', { own: ['1'], others: ['0,0', '0,1', '1,1'], second: ['false'] }],
  ['lww-kv', { own: ['0', '1'], others: ['0,0', '0,1', '1,0', '1,1'], second: ['false', 'true'] }],
])('%s', (name, { own, others, second }) => {
  test('has exactly the consistency that its name promises', () => {
    expect(outcomes(name, ({ write, read }) => write('n1', 1) && read('n1'))).toEqual(own);
    expect(outcomes(name, ({ write, read }) => write('n1', 1) && [read('n2'), read('n2')])).toEqual(others);
    expect(
      outcomes(name, ({ write, read, cas }) => {
        write('n1', 0);
        for (let i = 0; i < 60; i += 1) read('n2');
        return cas('n1', 0, 1) && cas('n2', 0, 2);
      }),
    ).toEqual(second);
  });

  test('converges', () => {
    const sizes = outcomes(name, ({ write, read }) => {
      for (let value = 1; value <= 40; value += 1) write('n1', value);
      return new Set(Array.from({ length: 150 }, () => read('n2')).slice(-20)).size;
    });
    expect(sizes).toEqual(['1']);
  });
});

test('seq-kv has one order for all keys, and only a write that changes a value brings a node up to date', () => {
  const after = (script: Parameters<typeof outcomes>[1]) =>
    outcomes(
      'seq-kv',
      (store) =>
        store.write('n2', 5, 'z') && store.write('n1', 1) && store.write('n1', 1, 'y') && script(store),
    );
  expect(after(({ read }) => [read('n2', 'y'), read('n2')])).toEqual(['0,0', '0,1', '1,1']);
  expect(after(({ write, read }) => write('n2', 6, 'z') && read('n2'))).toEqual(['1']);
  expect(after(({ write, read }) => write('n2', 5, 'z') && read('n2'))).toEqual(['0', '1']);
});
