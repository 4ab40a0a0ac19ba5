import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Codec, plainText } from '../../src/actors/values.ts';
import { MORE } from '../support/more.ts';

class Point {
  x = 1;
  self: unknown = this;
}
class Money {
  readonly #cents: number;

  constructor(cents: number) {
    this.#cents = cents;
  }

  get cents(): number {
    return this.#cents;
  }
}
class Declined extends Error {
  reason = new Date(1);
}

const codec = new Codec();
codec.register('Point', Point);
codec.register('Declined', Declined);
codec.register('Money', {
  class: Money,
  encode: (money: Money) => money.cents,
  decode: (cents: number) => new Money(cents),
});
const encode = (value: unknown) => codec.encode(value, (path) => `context${path}`);
/** Through UTF-8 and JSON, as on a disk. */
const stored = <T>(value: T) =>
  codec.decode(JSON.parse(Buffer.from(JSON.stringify(encode(value))).toString())) as T;

it('keeps any built-in value', () => {
  const kinds = {
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withTypedArray: true,
    withSparseArray: true,
  };
  const values = fc.anything({
    ...kinds,
    withBoxedValues: true,
    withNullPrototype: true,
    stringUnit: 'binary',
  });
  const key = fc.constantFrom('a', '__proto__', 'constructor', 'toJSON', 'then', '$class');
  fc.assert(
    fc.property(key, values, (name, value) => {
      expect(Object.entries(stored({ [name]: value }))).toEqual([[name, value]]);
    }),
    { seed: 1, numRuns: 150 * MORE },
  );
});

it('keeps errors with their class, fields, cause and stack', () => {
  const error = Object.assign(new Declined('no', { cause: new RangeError('why') }), { status: 402 });
  const copy = stored(Object.assign(error, { again: error }));
  expect(copy).toBeInstanceOf(Declined);
  expect([copy.again === copy, Object.keys(copy), copy.stack]).toEqual([
    true,
    Object.keys(error),
    error.stack,
  ]);
  expect([copy.reason, copy.cause]).toStrictEqual([error.reason, error.cause]);
});

it('gives the decode of a class complete instances of other classes', () => {
  const own = new Codec();
  own.register('Point', Point);
  own.register('Money', { class: Money, encode: () => new Point(), decode: ({ x }: Point) => new Money(x) });
  expect((own.decode(own.encode(new Money(1), String)) as Money).cents).toBe(1);
});

it('keeps fields with the names that the codec uses', () => {
  const error = Object.assign(new Error('no'), { $class: 'Other', $hidden: 1, $data: 2, $$: 3 });
  expect({ ...stored(error) }).toEqual({ ...error });
});

it('keeps an object that has the key __proto__ and refers to itself', () => {
  const value = JSON.parse('{"__proto__": 1}');
  const copy = stored(Object.assign(value, { self: value, last: 2 }));
  expect([Object.keys(copy), copy.self === copy]).toEqual([['__proto__', 'self', 'last'], true]);
});

it('keeps the name of an error whose class is not registered', () => {
  const { name, message, code } = stored(new DOMException('too slow', 'TimeoutError'));
  expect([name, message, code]).toEqual(['TimeoutError', 'too slow', 23]);
});

it('keeps instances of registered classes, buffers, and objects that occur twice', () => {
  const list: unknown[] = [];
  const copy = stored({
    point: new Point(),
    money: new Money(0),
    bytes: Buffer.from('ab'),
    lists: [list, list],
  });
  expect([copy.point.self === copy.point, copy.point instanceof Point, copy.money.cents]).toEqual([
    true,
    true,
    0,
  ]);
  expect([copy.bytes.toString(), copy.lists[0] === copy.lists[1]]).toEqual(['ab', true]);
  expect(encode(Buffer.from('ab')).length).toBeLessThan(50);
});

it.each([
  [{ a: [() => {}] }, 'context.a[0] cannot be stored: it is a function'],
  [{ a: new Map([['k', Symbol('s')]]) }, 'context.a.get("k") cannot be stored: it is a symbol'],
  [{ a: Promise.resolve() }, 'context.a cannot be stored: it is a promise'],
  [
    { a: new (class Pool {})() },
    'context.a cannot be stored: it is an instance of Pool; add the class to meta.classes',
  ],
  [{ a: new (class Cache extends Map {})() }, 'context.a cannot be stored: it is an instance of Cache'],
  [{ a: /b/.exec('b') }, 'context.a cannot be stored: this Array has the field "index"'],
  [{ a: { [Symbol('s')]: 1 } }, 'context.a cannot be stored: it has a symbol as a key'],
  [{ a: Object.assign(new Error(), { retry() {} }) }, 'context.a.retry cannot be stored'],
])('names the path of a value that it would change (%#)', (value, text) => {
  expect(() => encode(value)).toThrow(text);
});

it('refuses a class whose state it would lose', () => {
  expect(() => new Codec().register('Money', Money)).toThrow(
    'the fields of meta.classes.Money do not show all of its state',
  );
  expect(() => codec.register('Point', Declined)).toThrow('two classes have the name "Point"');
});

it('shows all values to clients as JSON', () => {
  const twice = { n: 1n };
  const value = {
    point: new Point(),
    map: new Map([[1, new Set([twice])]]),
    twice,
    error: new TypeError('no'),
    at: new Date(0),
  };
  expect(JSON.parse(plainText(value))).toEqual({
    point: { x: 1, self: null },
    map: [[1, [{ n: '1' }]]],
    twice: { n: '1' },
    error: { name: 'TypeError', message: 'no' },
    at: '1970-01-01T00:00:00.000Z',
  });
});
