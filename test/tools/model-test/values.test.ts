import { isDeepStrictEqual } from 'node:util';
import { transformSync } from 'esbuild';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, createMachine, emit, fromPromise } from 'xstate';
import { findDifference } from '../../../src/tools/model-test/difference.ts';
import { type TestWorld, testModel } from '../../../src/tools/model-test/index.ts';
import { MORE } from '../../support/more.ts';
import { failingSteps, pastedOptions } from './support.ts';

const create = (config: object): AnyStateMachine =>
  createMachine(config as never, { actors: { load: fromPromise(async () => null) } });
const failureOf = (test: Promise<unknown>) => test.catch((error) => error) as Promise<Error>;

const startLoading = ({ stubs }: TestWorld<AnyStateMachine>) => void stubs.load!().catch(() => {});

class Money {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents() {
    return this.#cents;
  }
}
class Price extends Money {
  readonly currency = 'EUR';
}
class Amount extends Money {
  equals(other: Amount) {
    return this.cents === other.cents;
  }
}
class Item {
  count: number;
  constructor(count: number) {
    this.count = count;
  }
}
class Entity extends Item {
  equals() {
    return true;
  }
  toJSON() {
    return { count: this.count };
  }
}
let uses = 0;
class Cached extends Entity {
  readonly cache = uses++;
}
function Marker() {}
class Idle {}
class Busy {}
/** As esbuild compiles a class for tsx. */
const Named = new Function(`${transformSync('class Named {}', { keepNames: true }).code} return Named`)();
class HttpError extends Error {}

function toForm(name: string): FormData {
  const form = new FormData();
  form.append('name', name);
  return form;
}

/** Runs a test for each place in which two values are compared. */
const PLACES: Record<string, (own: unknown, other: unknown) => Promise<unknown>> = {
  read: (own, other) =>
    testModel({
      machine: create({}),
      start() {},
      read: () => ({ other }),
      expected: () => ({ other: own }),
      steps: [{ kind: 'wait', waitMs: 0 }],
    }),
  input: (own, other) =>
    testModel({
      machine: create({ invoke: { src: 'load', input: () => own } }),
      start: ({ stubs }) => void stubs.load!(other as never),
      read: () => ({}),
      steps: [{ kind: 'wait', waitMs: 0 }],
    }),
  emitted(own, other) {
    const emitting = (value: unknown) => create({ on: { ring: { actions: emit({ type: 'rung', value }) } } });
    const steps = [{ kind: 'event', event: { type: 'ring' } }] as const;
    return testModel({ machine: emitting(own), implementation: emitting(other), steps });
  },
};

describe('the equality', () => {
  it.for<[string, (number: number) => unknown]>([
    ['PlainDate', (day) => new Temporal.PlainDate(2030, 1, day)],
    ['Duration', (days) => Temporal.Duration.from({ days })],
    ['Date', (ms) => new Date(ms)],
    ['URL', (page) => new URL(`http://localhost/${page}`)],
    ['URLSearchParams', (page) => new URLSearchParams({ page: String(page) })],
    ['Headers', (age) => new Headers({ age: String(age) })],
    ['FormData', (name) => toForm(String(name))],
    ['DOMException', (name) => new DOMException('x', String(name))],
    ['a cause', (cause) => new Error('x', { cause })],
    ['a set of dates', (day) => new Set([new Temporal.PlainDate(2030, 1, day)])],
    ['the keys of a map', (day) => new Map([[new Temporal.PlainDate(2030, 1, day), 0]])],
    ['bytes', (byte) => Uint8Array.of(byte)],
    ['an instance', (count) => new Item(count)],
    ['a hidden property', (value) => Object.defineProperty(new Item(0), 'id', { value })],
    ['an instance without state', (kind) => (kind === 1 ? new Idle() : new Busy())],
    ['an instance whose class has a static block', (kind) => (kind === 1 ? new Named() : new Busy())],
    ['an entity whose `equals` ignores a field', (count) => new Entity(count)],
    ['a value with a cache', (count) => new Cached(count)],
    ['a marker without state', (count) => ({ count, owner: Reflect.construct(Marker, []) })],
    ['an instance with `equals`', (cents) => new Amount(cents)],
  ])('is exact for %s', async ([, make]) => {
    for (const compare of Object.values(PLACES)) {
      await compare(make(1), make(1));
      await expect(compare(make(1), make(2))).rejects.toThrow('They differ in');
    }
  });

  it.for<[string, (number: number) => unknown]>([
    ['Money', (cents) => new Money(cents)],
    ['Price', (cents) => new Price(cents)],
    ['Blob', (text) => new Blob([String(text)])],
    ['Promise', (value) => [Promise.resolve(value)]],
  ])('names a %s, which it cannot compare', async ([name, make]) => {
    for (const compare of Object.values(PLACES))
      await expect(compare(make(1), make(2))).rejects.toThrow(`testModel cannot compare ${name}`);
  });

  it('takes the fields of an instance if the other side is plain, and the names of a form in any order', async () => {
    await PLACES.read!({ currency: 'EUR' }, new Price(1));
    await PLACES.read!(new URLSearchParams('a=1&b=2'), new URLSearchParams('b=2&a=1'));
    await expect(PLACES.read!({}, new Money(1))).rejects.toThrow('They differ');
    await expect(
      PLACES.read!(new URLSearchParams('a=1&a=2'), new URLSearchParams('a=2&a=1')),
    ).rejects.toThrow('They differ');
  });

  it('shows the content of a URL that Node cannot print, as that of jsdom', async () => {
    const toUrl = (href: string) =>
      Object.create({ constructor: class URL {}, [Symbol.toStringTag]: 'URL', toString: () => href });
    await expect(PLACES.read!(toUrl('/a'), toUrl('/b'))).rejects.toThrow(/machine: .*'\/a'\n.*'\/b'/);
  });

  it('agrees with Node on the values that Node can compare', () => {
    const values = fc.oneof(fc.constantFrom(0, -0, Number.NaN, undefined, 'a'));
    const any = fc.anything({
      ...RICH,
      values: [values],
      key: fc.constantFrom('a', 'b'),
      maxKeys: 2,
      maxDepth: 2,
    });
    const property = fc.property(fc.clone(any, 2), any, ([one, twin], other) => {
      expect(findDifference('a value', one, twin)).toBeNull();
      expect(findDifference('a value', one, other) === null).toBe(
        isDeepStrictEqual(one, other, { skipPrototype: true }),
      );
    });
    return fc.assert(property, { numRuns: 500 * MORE });
  });

  it('pairs a call that takes any input with the one that is left', async () => {
    const machine = create({ invoke: [{ src: 'load' }, { src: 'load', input: 'a' }] });
    const start = ({ stubs }: { stubs: Record<string, (input: never) => unknown> }) =>
      ['a', 'b'].map((input) => stubs.load!(input as never));
    await testModel({ machine, start, read: () => ({}), steps: [{ kind: 'wait', waitMs: 0 }] });
  });
});

it.for<[string, () => object, (value: never) => unknown]>([
  ['Date', () => new Date(0), (date: Date) => date.setTime(1)],
  ['URL', () => new URL('http://localhost'), (url: URL) => url.searchParams.set('a', 'b')],
  ['FormData', () => toForm('a'), (form: FormData) => form.set('name', 'b')],
  ['Buffer', () => Buffer.of(0), (bytes: Buffer) => bytes.fill(1)],
  ['item of a set', () => new Set([{ count: 0 }]), ([item]: Set<Item>) => item!.count++],
  ['instance', () => new Item(0), (item: Item) => item.count++],
])('the implementation gets its own %s', async ([, make, change]) => {
  const example = make();
  const test = testModel({
    machine: create({ context: ({ input }: { input: object }) => ({ input }) }),
    inputs: [example],
    start({ input }) {
      change(input as never);
      return { input };
    },
    read: (app) => app,
    expected: ({ context }) => context,
    steps: [{ kind: 'wait', waitMs: 0 }],
  });
  await expect(test).rejects.toThrow('They differ');
  expect(findDifference('the example', example, make())).toBeNull();
});

const RICH = {
  withBigInt: true,
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withSet: true,
  withNullPrototype: true,
  withSparseArray: true,
  withTypedArray: true,
};

it('pasted steps give the machine and the implementation the data of the failing path', () => {
  const special = fc.constantFrom<() => unknown>(
    () => undefined,
    () => new DOMException('x', 'AbortError'),
    () => new TypeError('x', { cause: new Error('y') }),
    () => Object.assign(new Error('x'), { code: 'E' }),
    () => new HttpError('x'),
    () => new AggregateError([new Error('y')], 'x'),
    () => new Item(1),
    () => new Amount(1),
    () => new URL('http://localhost/?a'),
    () => new URLSearchParams('a=1&a=2'),
    () => new Headers({ a: "'" }),
    () => toForm('a'),
    () => new Temporal.PlainDate(2030, 1, 2),
    () => Buffer.of(1),
    () => /a\//g,
    () => ({ key: Symbol.iterator, parse: Number }),
  );
  const data = fc.oneof(
    fc.anything({ ...RICH, maxDepth: 2 }),
    special.map((make) => make()),
  );
  const places = fc.constantFrom('inputs', 'events', 'outputs', 'errors');
  const property = fc.asyncProperty(data, places, async (value, place) => {
    const typeOf = (one: unknown) =>
      typeof one === 'object' && one !== null ? Object.getPrototypeOf(one) : null;
    const isValue = (one: unknown) =>
      typeOf(one) === typeOf(value) && findDifference('it', one, value) === null;
    const examples = (name: string) =>
      name === place ? [Symbol.for('other'), value] : [Symbol.for('other')];
    const hit = (field: string) => [
      { guard: ({ event }: never) => isValue(event[field]), target: '.hit' },
      '.idle',
    ];
    const options = {
      machine: create({
        context: ({ input }: never) => ({ isHit: isValue(input) }),
        invoke: { src: 'load', onDone: hit('output'), onError: hit('error') },
        on: {
          check: { guard: ({ context }: never) => Object(context).isHit, target: '.hit' },
          set: hit('value'),
        },
        initial: 'idle',
        states: { idle: {}, hit: {} },
      }),
      inputs: examples('inputs'),
      events: examples('events').map((one) => ({ type: 'set', value: one })),
      outputs: { load: examples('outputs') },
      errors: { load: examples('errors') },
      start: startLoading,
      send() {},
      read: () => 'idle',
      maxSteps: 100,
    };
    const failure = await failureOf(testModel(options));
    const repeated = await failureOf(testModel({ ...options, ...pastedOptions(failure) }));
    expect(failingSteps(repeated).split(' ')[0]).toBe(failingSteps(failure).split(' ')[0]);
  });
  return fc.assert(property, { numRuns: 60 * MORE });
});

it('a pasted error is the example itself, and a wrong index is an error', async () => {
  const timeout = new Error('timeout');
  const onError = [{ guard: ({ event }: never) => Object(event).error === timeout, target: '.late' }, {}];
  const options = {
    machine: create({ invoke: { src: 'load', onError }, initial: 'idle', states: { idle: {}, late: {} } }),
    errors: { load: [timeout] },
    start: startLoading,
    read: () => 'idle',
  };
  const pasted = pastedOptions(await failureOf(testModel(options)));
  await expect(testModel({ ...options, ...pasted })).rejects.toThrow('They differ');
  await expect(
    testModel({ ...options, steps: [{ kind: 'failure', actor: 'load', example: 1 }] }),
  ).rejects.toThrow('`example` is 1, but `errors` has 1 example');
});
