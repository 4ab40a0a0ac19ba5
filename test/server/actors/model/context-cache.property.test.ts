import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { JsonText } from '../../../../machines/util/json-text.ts';
import { define, isObject } from '../../../../src/core/util/containers.ts';
import { ContextCache } from '../../../../src/server/actors/model/context-cache.ts';
import { decodeView, encodeView } from '../../../../src/server/actors/model/record.ts';
import { Codec, type Refs } from '../../../../src/server/actors/model/values.ts';
import { MORE } from '../../../support/more.ts';
import {
  CLASSES,
  CONTAINERS,
  describeGraph,
  LEAVES,
  NAMES,
  PRIMITIVES,
} from '../../support/random-values.ts';
import { encodeWholeView } from './oracle/encode-view.ts';

/** `MORE=100` makes this 100,000 steps. */
const RUNS = 50 * MORE;
const STEPS = 20;

type Fields = { [name: string]: unknown };
/** Returns a whole number below the limit. */
type Draw = (limit: number) => number;

class Line {}
class Ref {
  readonly id: string;

  constructor(id: string) {
    this.id = id;
  }
}

const codec = new Codec();
for (const [name, entry] of Object.entries({ ...CLASSES, Line })) codec.register(name, entry);
const createRefs = (labels = new WeakMap<object, number>()): Refs => ({
  addressOf: (value) => (value instanceof Ref ? [value.id] : undefined),
  refOf: ([id]) => new Ref(id!),
  labels,
});
const TEMPORALS = [
  () => Temporal.PlainDate.from('2030-01-01'),
  () => Temporal.ZonedDateTime.from('2030-01-01[Europe/Berlin]'),
  () => Temporal.ZonedDateTime.from('1890-01-01[Europe/Berlin]'),
  () => Temporal.Duration.from('PT1.5S'),
  () => Temporal.Duration.from({ milliseconds: 1500 }),
];
const EAGER = { minLength: 0, firstWaitSteps: 0, laterWaitSteps: 0 };

function createDraw(seed: number): Draw {
  let state = seed;
  return (limit) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * limit);
  };
}

/** Makes and changes values. Variety 0 has JSON, dates and Temporal values, 1 adds collections and instances, and 2 all the rest. */
class Editor {
  readonly #draw: Draw;
  readonly #variety: number;

  constructor(draw: Draw, variety: number) {
    this.#draw = draw;
    this.#variety = variety;
  }

  #pick<T>(options: readonly T[]): T {
    return options[this.#draw(options.length)]!;
  }

  create(depth: number): unknown {
    const draw = this.#draw;
    const isRich = this.#variety > 0 && draw(3) === 0;
    const isRare = this.#variety > 1 && draw(6) === 0;
    if (depth === 0 || draw(3) === 0) {
      if (isRare) return draw(8) === 0 ? new Ref(`a/${draw(3)}`) : this.#pick(LEAVES)();
      if (draw(30) === 0) return new Date(draw(3));
      if (draw(8) === 0) return this.#pick(TEMPORALS)();
      if (isRich) return draw(2) === 0 ? new Date(draw(3)) : this.#pick(PRIMITIVES);
      return this.#pick([draw(3), null, true, 'a', '~D', '\t', 'long'.repeat(60), '~long'.repeat(60)]);
    }
    const { bare, map, set, point } = CONTAINERS;
    const richKinds = [bare!, map!, set!, point!, () => new Line()];
    const kinds = isRare ? Object.values(CONTAINERS) : isRich ? richKinds : [() => ({}), () => []];
    const container = this.#pick<() => object>(kinds)();
    for (let count = draw(8) === 0 ? 10 : draw(4); count > 0; count -= 1)
      this.#add(container, this.create(depth - 1));
    return container;
  }

  /** Changes one object of the context in place. */
  change(context: object): void {
    const objects = listObjects(context);
    const target = this.#pick(this.#draw(3) === 0 ? objects.slice(0, 3) : objects);
    const isShared = this.#draw(this.#variety > 1 ? 5 : 40) === 0;
    const value = isShared ? this.#pick(objects) : this.create(2);
    if (target instanceof Date) target.setTime(this.#pick([0, 1, 2, Number.NaN]));
    else if (target instanceof URL) target.hash += 'a';
    else if (target instanceof Uint8Array) target[0]! += 1;
    else if (target instanceof URLSearchParams) target.append('b', '2');
    else if (!hasParts(target)) return;
    else if (this.#draw(3) === 0) this.#add(target, value);
    else this.#rearrange(target, value);
  }

  /** Adds something to one object of the context that the encoder refuses, ignores or calls. */
  spoil(context: object): void {
    const target = this.#pick(listObjects(context));
    const added = this.#pick<object>([{ [Symbol('key')]: 1 }, { added: 1 }, { added: () => {} }]);
    if (this.#draw(4) === 0 && !('toJSON' in target)) define(target, 'toJSON', () => 'hidden', false);
    else if (!(target instanceof Ref)) Object.assign(target, added);
  }

  #add(container: object, value: unknown): void {
    if (container instanceof Error) return;
    if (container instanceof Map) container.set(this.create(this.#draw(2)), value);
    else if (container instanceof Set) container.add(value);
    else if (Array.isArray(container)) container.splice(this.#draw(container.length + 1), 0, value);
    else define(container, this.#pick(NAMES), value);
  }

  #rearrange(container: object, value: unknown): void {
    const isList = container instanceof Set || Array.isArray(container);
    const entries: [unknown, unknown][] =
      container instanceof Map
        ? [...container]
        : isList
          ? [...container].map((item) => [0, item])
          : Object.entries(container);
    if (entries.length === 0) return;
    const [at, other] = [this.#draw(entries.length), this.#draw(entries.length)];
    this.#pick<() => unknown>([
      () => entries.splice(at, 1),
      () => entries.pop(),
      () => entries.reverse(),
      () => entries.splice(other, 0, entries[at]!),
      () => entries.push(...entries.splice(at, 1)),
      () => (entries[at]![1] = value),
      () => (entries[at]![0] = `${this.#draw(3)}x`),
      () => ([entries[at]![1], entries[other]![1]] = [entries[other]![1], entries[at]![1]]),
    ])();
    if (container instanceof Map || container instanceof Set) container.clear();
    else if (Array.isArray(container)) container.length = 0;
    else for (const name of Object.keys(container)) delete (container as Fields)[name];
    for (const [key, item] of entries) {
      if (container instanceof Map) container.set(key, item);
      else if (container instanceof Set) container.add(item);
      else if (Array.isArray(container)) container.push(item);
      else define(container, String(key), item);
    }
  }
}

const CONTAINER_PROTOTYPES = new Set(
  [new Line(), ...Object.values(CONTAINERS).map((create) => create())].map(Object.getPrototypeOf),
);

function hasParts(object: object): boolean {
  return CONTAINER_PROTOTYPES.has(Object.getPrototypeOf(object)) && !(object instanceof Error);
}

function listObjects(root: object): object[] {
  const objects = new Set([root]);
  for (const object of objects) {
    if (!hasParts(object)) continue;
    const parts =
      object instanceof Map ? [...object].flat() : object instanceof Set ? object : Object.values(object);
    for (const part of parts) if (isObject(part)) objects.add(part);
  }
  return [...objects];
}

function attempt<T>(run: () => T): T | string {
  try {
    return run();
  } catch (error) {
    return (error as Error).message;
  }
}

it('steps with changes in place store the text of the oracle, and read what that text holds', async () => {
  let hits = 0;
  await fc.assert(
    fc.property(fc.noBias(fc.nat()), fc.nat(2), (seed, variety) => {
      const draw = createDraw(seed);
      const editor = new Editor(draw, variety);
      const first = {
        value: 'a',
        status: 'active',
        context: { a: editor.create(3), b: Array.from({ length: 9 }, () => editor.create(2)) },
      };
      let stored = attempt(() => encodeView(codec, first, undefined, String, createRefs()));
      if (typeof stored === 'string') return;
      for (let count = 0; count < STEPS; count += 1) {
        const [cache, refs] = [new ContextCache(`random/${seed}`, EAGER), createRefs()];
        const { view, events } = stored as { view: JsonText; events?: string };
        if (cache.find(view) !== undefined) hits += 1;
        const data = decodeView(codec, view, { events }, refs, cache);
        expect(describeGraph(data)).toBe(describeGraph(decodeView(codec, view, { events }, createRefs())));
        const context = data.context as object;
        for (let changes = draw(4); changes > 0; changes -= 1) editor.change(context);
        const isSpoiled = draw(20) === 0;
        if (isSpoiled) editor.spoil(context);
        const createOther = () => (draw(3) === 0 ? listObjects(context).at(-1) : editor.create(1));
        const next = { ...data, output: draw(10) === 0 ? createOther() : undefined };
        const delayed = draw(10) === 0 ? { timer: { type: 'DUE', other: createOther() } } : undefined;
        const expected = attempt(() => encodeWholeView(codec, next, delayed, refs));
        const actual = attempt(() => encodeView(codec, next, delayed, String, refs, cache));
        expect(actual).toEqual(expected);
        // Some steps are not committed, and user code can change the objects of any step later.
        if (typeof actual !== 'string' && !isSpoiled && draw(20) > 0) stored = actual;
        editor.change(context);
      }
    }),
    { numRuns: RUNS },
  );
  expect(hits).toBeGreaterThan(0.7 * RUNS * STEPS);
}, 600_000);
