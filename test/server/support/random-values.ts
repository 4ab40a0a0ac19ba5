import * as fc from 'fast-check';
import { define } from '../../../src/core/util/containers.ts';
import type { StoredClass } from '../../../src/server/actors/model/values.ts';

/** Random graphs of every type that an actor can store, with shared objects and cycles. */

type Fields = { [name: string]: unknown };

/** It is stored and shown as its fields. */
class Point {}
/** It shows only some of its fields, in another order, and one more. */
class Account {
  toJSON(): object {
    const { a, b: _, ...rest } = this as unknown as Fields;
    return { kind: 'account', ...rest, a, since: new Date(7) };
  }
}
/** It shows a string. */
class Tag {
  toJSON(): string {
    return '~D';
  }
}
/** It shows nothing, so JSON omits a field that holds it. */
class Secret {
  toJSON(): undefined {
    return undefined;
  }
}
/** It shows the name of the field that holds it, and nothing in a field named `omitted`. */
export class Labelled {
  toJSON(name: string): string | undefined {
    return name === 'omitted' ? undefined : name;
  }
}
/** It has private state, and shows a copy of it. */
class Money {
  readonly #parts: readonly [string, Date];

  constructor(parts: readonly [string, Date]) {
    this.#parts = parts;
  }

  toJSON(): readonly [string, Date] {
    return [...this.#parts];
  }
}
class Registry extends Map<string, bigint> {}
class Declined extends Error {}

export const CLASSES: { readonly [name: string]: StoredClass } = {
  Point,
  Account,
  Tag,
  Secret,
  Labelled,
  Declined,
  Money: { class: Money, encode: (money: Money) => money.toJSON(), decode: (parts) => new Money(parts) },
  Registry: { class: Registry, encode: (map: Registry) => [...map], decode: (all) => new Registry(all) },
};

const TEXTS = [
  '',
  'a',
  '~',
  '~~',
  '~D',
  '~M',
  '~u',
  '\t',
  '\t/\t',
  '{\t\t',
  '"\\',
  '\n',
  '\0',
  '\ud800',
  'ä😀',
];
export const NAMES = [
  'a',
  'b',
  'c',
  '0',
  '7',
  '~',
  '~!',
  '~-a',
  '~+',
  '\t',
  '__proto__',
  '$types',
  'output',
  'context',
  'omitted',
];
export const PRIMITIVES = [
  ...TEXTS,
  null,
  undefined,
  true,
  0,
  -0,
  1.5,
  1e21,
  Number.NaN,
  Infinity,
  -Infinity,
  -(10n ** 30n),
];

export const LEAVES: readonly (() => object)[] = [
  () => new Date(1e12),
  () => new Date(-1e14),
  () => new Date(Number.NaN),
  () => /~\/[\t"]/giu,
  () => new URL('https://example.test/a?b=~'),
  () => new URLSearchParams('a=1&a=~'),
  () => Uint8Array.of(1, 2, 3),
  () => Buffer.from('ab'),
  () => Float64Array.of(0.5),
  () => new ArrayBuffer(0),
  () => Object('~D'),
  () => Object(-0),
  () => new Money(['~1.50', new Date(3)]),
  () => new Registry([['a', 1n]]),
];

const createError = (Class: new (message: string) => Error) =>
  Object.assign(new Class('no'), { stack: 'the stack' });

export const CONTAINERS: { readonly [kind: string]: () => object } = {
  object: () => ({}),
  bare: () => Object.create(null),
  array: () => [],
  sparse: () => new Array(2),
  map: () => new Map(),
  set: () => new Set(),
  point: () => new Point(),
  account: () => new Account(),
  tag: () => new Tag(),
  secret: () => new Secret(),
  labelled: () => new Labelled(),
  hidden: () => Object.defineProperty(new Point(), 'id', { value: 1n, writable: true, configurable: true }),
  error: () => createError(TypeError),
  declined: () => createError(Declined),
  aggregate: () => Object.assign(new AggregateError([createError(TypeError), 1n]), { stack: 'the stack' }),
};

/** A primitive or an object of the graph, by its position. */
type Link = readonly [isObject: boolean, position: number];
/** JSON that describes a graph, so that an event can carry it. Its first object is the root. */
export type Recipe = readonly (
  | { readonly leaf: number }
  | { readonly kind: string; readonly parts: readonly (readonly [name: number, key: Link, value: Link])[] }
)[];

const link = fc.tuple(fc.boolean(), fc.nat(50));
const container = fc.record({
  kind: fc.constantFrom(...Object.keys(CONTAINERS)),
  parts: fc.array(fc.tuple(fc.nat(NAMES.length - 1), link, link), { maxLength: 4 }),
});
const node = fc.oneof(fc.record({ leaf: fc.nat(LEAVES.length - 1) }), container, container);

export const recipes: fc.Arbitrary<Recipe> = fc
  .tuple(container, fc.array(node, { maxLength: 6 }))
  .map(([root, rest]) => [root, ...rest]);

/** @param earlier objects to which the new graph can link, too */
export function buildGraph(recipe: Recipe, earlier: readonly object[] = []): object {
  const own = recipe.map((one) => ('leaf' in one ? LEAVES[one.leaf] : CONTAINERS[one.kind])?.() as object);
  const objects = [...own, ...earlier];
  const follow = ([isObject, position]: Link) =>
    isObject ? objects[position % objects.length] : PRIMITIVES[position % PRIMITIVES.length];
  for (const [position, one] of recipe.entries()) {
    const object = own[position]!;
    for (const [name, key, link] of 'parts' in one ? one.parts : []) {
      // The fields of an error are filtered, which has its own tests.
      const value = follow(object instanceof Error ? [false, link[1]] : link);
      if (object instanceof Map) object.set(follow(key), value);
      else if (object instanceof Set) object.add(value);
      else if (Array.isArray(object)) object.push(value);
      else define(object, NAMES[name]!, value);
    }
  }
  return own[0]!;
}

/** Describes a graph exactly: its classes, the order and the flags of its fields, and which objects are the same. */
export function describeGraph(root: unknown): string {
  const numbers = new Map<object, number>();
  const describe = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null)
      return `${typeof value} ${Object.is(value, -0) ? '-0' : String(value)}`;
    if (numbers.has(value)) return numbers.get(value);
    numbers.set(value, numbers.size);
    const name = Object.getPrototypeOf(value)?.constructor.name ?? null;
    if (value instanceof Map || value instanceof Set) return [name, [...value].map(describe)];
    if (value instanceof Money) return [name, describe(value.toJSON())];
    if (value instanceof Date || value instanceof Number) return [name, describe(value.valueOf())];
    if (value instanceof ArrayBuffer) return [name, value.byteLength];
    if (
      ArrayBuffer.isView(value) ||
      [RegExp, URL, URLSearchParams, String].some((one) => value instanceof one)
    )
      return [name, String(value)];
    // A stored error has its inherited name as a field of its own.
    const names =
      value instanceof Error
        ? ['name', 'message', 'stack', ...Object.keys(value)]
        : Object.getOwnPropertyNames(value);
    const isEnumerable = (field: string) => Object.prototype.propertyIsEnumerable.call(value, field);
    return [name, names.map((field) => [field, isEnumerable(field), describe((value as Fields)[field])])];
  };
  return JSON.stringify(describe(root));
}
