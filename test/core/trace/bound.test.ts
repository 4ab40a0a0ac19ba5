import { range } from 'd3-array';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { append, compact, emptyLog, keepThrough } from '../../../machines/raft/log.ts';
import { bounded, boundedFields } from '../../../src/core/trace/bound.ts';

/** 200 values of at most 200 characters, with their names and punctuation. */
const MAX_CHARACTERS = 200 * 500;

describe('bounded', () => {
  it('returns small values unchanged', async () => {
    await fc.assert(
      fc.property(
        fc.dictionary(
          fc.string({ maxLength: 20 }),
          fc.oneof(fc.integer(), fc.string({ maxLength: 50 }), fc.boolean()),
          {
            maxKeys: 8,
          },
        ),
        (value) => {
          expect(bounded(value)).toEqual(value);
        },
      ),
    );
  });

  it('shortens any value, and returns valid JSON', async () => {
    await fc.assert(
      fc.property(fc.anything({ maxDepth: 9, maxKeys: 60, withBigInt: true, withMap: true }), (value) => {
        const text = JSON.stringify(bounded(value));
        expect(text.length).toBeLessThan(MAX_CHARACTERS);
        expect(bounded(value)).toEqual(JSON.parse(text));
      }),
      { numRuns: 300 },
    );
  });

  it('shows a map with object keys as its pairs, also if a key cannot become a text', () => {
    const pairs = [
      [{ id: 1 }, 'a'],
      [{ toString: '' }, 'b'],
    ] as const;
    expect(bounded(new Map<object, string>(pairs))).toEqual(pairs);
  });

  it('indicates what it has omitted', () => {
    expect(bounded('x'.repeat(5000))).toBe(`${'x'.repeat(160)}… (5000 characters)`);
    expect(bounded(range(100))).toEqual(['… 68 more', ...range(68, 100)]);
    const wide = Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`f${i}`, i]));
    expect(boundedFields(wide)['…']).toBe('18 more fields');
  });

  it('limits a value that is large at every level', () => {
    const grow = (depth: number): unknown =>
      depth === 0
        ? 'leaf'
        : Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`f${i}`, grow(depth - 1)]));
    expect(JSON.stringify(bounded(grow(3))).length).toBeLessThan(MAX_CHARACTERS);
  });

  it('shows the length, the terms and the last entries of a log, without entries that only other versions of the log have', () => {
    const entry = (term: number) => ({ term, op: null, origin: null, number: 0, bytes: 64 });
    const longer = append(emptyLog(), [1, 1, 1, 2, 2, 9].map(entry));
    expect(bounded(keepThrough(longer, 5))).toEqual({
      length: 5,
      terms: [
        [1, 1],
        [4, 2],
      ],
      last: [1, 2, 2].map(entry),
    });
    expect(bounded(compact(keepThrough(longer, 5), 3))).toEqual({
      length: 5,
      terms: [[4, 2]],
      last: [2, 2].map(entry),
    });
  });

  it('keeps a field that is called __proto__', () => {
    const told = JSON.stringify(bounded(JSON.parse('{"__proto__":{"x":1},"constructor":2}')));
    expect(told).toBe('{"__proto__":{"x":1},"constructor":2}');
  });
});
