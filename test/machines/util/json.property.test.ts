import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { canonical, type Json, sameJson } from '../../../machines/util/json.ts';
import { jsonObject, toJson } from '../../../machines/util/json-text.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 1 });

/** Values as a JSON parser returns them, so `__proto__` is an ordinary member and -0 is possible. */
const values = fc.jsonValue({ maxDepth: 4 }) as fc.Arbitrary<Json>;

/** The same value with the members of every object in reverse order. */
function shuffled(value: Json): Json {
  if (value === null || typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(shuffled);
  const members = Object.entries(value).reverse();
  return JSON.parse(
    `{${members.map(([name, one]) => `${JSON.stringify(name)}:${JSON.stringify(shuffled(one))}`).join(',')}}`,
  );
}

/** Compares two values by the definition of equality, without their canonical text. */
function equal(a: Json, b: Json): boolean {
  if (a === null || b === null || typeof a !== 'object' || typeof b !== 'object') return a === b;
  if (Array.isArray(a) || Array.isArray(b)) {
    return (
      Array.isArray(a) && Array.isArray(b) && a.length === b.length && a.every((one, i) => equal(one, b[i]))
    );
  }
  const [left, right] = [new Map(Object.entries(a)), new Map(Object.entries(b))];
  return (
    left.size === right.size &&
    [...left].every(([name, one]) => right.has(name) && equal(one, right.get(name) as Json))
  );
}

const parse = (text: string): Json => JSON.parse(text);

describe('the canonical text of a JSON value', () => {
  it('parses to an equal value', async () => {
    await fc.assert(
      fc.property(values, (value) => void expect(equal(parse(canonical(value)), value)).toBe(true)),
    );
  });

  it('does not depend on the order of members', async () => {
    await fc.assert(
      fc.property(values, (value) => void expect(canonical(shuffled(value))).toBe(canonical(value))),
    );
  });

  it('is the same for two values exactly when they are equal', async () => {
    const near = values.chain((value) =>
      fc.tuple(fc.constant(value), fc.oneof(values, fc.constant(shuffled(value)))),
    );
    await fc.assert(
      fc.property(near, ([a, b]) => {
        expect(canonical(a) === canonical(b)).toBe(equal(a, b));
        expect(sameJson(a, b)).toBe(equal(a, b));
      }),
    );
  });

  const same: readonly (readonly [string, string])[] = [
    ['-0', '0'],
    ['{"a":-0}', '{"a":0}'],
    ['1', '1.0'],
    ['[1e2]', '[100]'],
    ['{"__proto__":1,"a":2}', '{"a":2,"__proto__":1}'],
    ['{"10":1,"9":2}', '{"9":2,"10":1}'],
    ['"\\u0041"', '"A"'],
  ];
  for (const [a, b] of same) {
    it(`is the same for ${a} and ${b}`, () => {
      expect(canonical(parse(a))).toBe(canonical(parse(b)));
      expect(sameJson(parse(a), parse(b))).toBe(true);
    });
  }

  const different: readonly (readonly [string, string])[] = [
    ['1', '"1"'],
    ['null', '"null"'],
    ['{"__proto__":1}', '{}'],
    ['{"__proto__":1}', '{"__proto__":2}'],
    ['[]', '{}'],
    ['[1,2]', '[2,1]'],
    ['"a,b"', '["a","b"]'],
    ['{"a":null}', '{}'],
  ];
  for (const [a, b] of different) {
    it(`differs between ${a} and ${b}`, () => {
      expect(canonical(parse(a))).not.toBe(canonical(parse(b)));
      expect(sameJson(parse(a), parse(b))).toBe(false);
    });
  }
});

it('merging JSON texts and fields works like an object spread', async () => {
  const object = fc.dictionary(fc.string(), fc.jsonValue(), { maxKeys: 2 });
  const property = fc.property(
    object,
    fc.option(fc.nat(), { nil: undefined }),
    object,
    (first, index, last) => {
      const joined = jsonObject(toJson(first), { index }, toJson(last));
      expect(JSON.parse(joined)).toEqual(
        JSON.parse(toJson({ ...first, ...(index !== undefined && { index }), ...last })),
      );
    },
  );
  await fc.assert(property, { examples: [[{}, undefined, {}]] });
});

// These can fail only on a runtime with the bug, such as Node 26.10.
describe('fromJson', () => {
  const names = fc.oneof(
    fc.string({ unit: fc.constantFrom(...'\\\n"nu0: \u0001'), maxLength: 3 }),
    fc.constantFrom('__proto__', '#0', '1'),
  );
  const { value: escapedValues } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(names, fc.integer(), fc.constant(null)),
      fc.array(tie('value'), { maxLength: 3 }),
      fc
        .array(fc.tuple(names, tie('value')), { maxLength: 2 })
        .map((fields) => Object.fromEntries([['a', 0], ...fields])),
    ),
  }));

  it('keeps each field name and its place, whatever was parsed before', async () => {
    const property = fc.property(fc.array(escapedValues), fc.constantFrom(0, 1), (list, indent) => {
      const texts = list.map((value) =>
        JSON.stringify(value, null, indent).replace(/^( *"(?:[^"\\]|\\.)*"):/gm, '$1 :'),
      );
      const parsed = texts.map((text) => fromJson(text));
      expect(JSON.stringify(parsed)).toBe(JSON.stringify(list));
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('does not take an earlier name that equals the start of the source text', async () => {
    let shapes = 0;
    const property = fc.property(names, escapedValues, (name, value) => {
      // V8 expects the earlier name only after a field that had no other successor.
      const first = `shape${shapes++}`;
      const pair = [JSON.stringify(name).slice(1, 1 + name.length), name].map((one) => ({
        [first]: shapes % 2 === 0 ? '' : '{"nested":0}',
        [one]: value,
      }));
      const parsed = pair.map((one) => fromJson(JSON.stringify(one)));
      expect(JSON.stringify(parsed)).toBe(JSON.stringify(pair));
    });
    await fc.assert(property);
  });

  it('treats repeated names, deep values and errors as JSON.parse does', () => {
    expect(Object.entries(fromJson(String.raw`{"a":1,"b":2,"\u0061":3}`) as Record<string, number>)).toEqual([
      ['a', 3],
      ['b', 2],
    ]);
    expect(fromJson(`${'{"\\n":'.repeat(20_000)}0${'}'.repeat(20_000)}`)).toHaveProperty(['\n', '\n']);
    expect(() => fromJson(String.raw`{"\n`)).toThrow(SyntaxError);
  });
});
