import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Origin } from '../../../../machines/raft/events.ts';
import { Origins } from '../../../../src/core/replica/raft/origins.ts';

/** A request, identified by its origin and its number. */
type Numbered = Origin & { readonly number: number };

/** A reference that remembers every request. */
class NaiveOrigins {
  readonly #admitted: Numbered[] = [];

  admit(origin: Numbered): boolean {
    const ofNode = this.#admitted.filter(({ node }) => node === origin.node);
    const latest = ofNode.at(-1)?.incarnation;
    const begins = latest === undefined || (latest !== origin.incarnation && latest === origin.previous);
    const ofIncarnation = ofNode.filter(({ incarnation }) => incarnation === origin.incarnation);
    const isCopy = ofIncarnation.some(({ number }) => number === origin.number);
    const isSettled = ofIncarnation.some(({ floor }) => floor > origin.number);
    if (!begins && (latest !== origin.incarnation || isCopy || isSettled)) return false;
    this.#admitted.push(origin);
    return true;
  }
}

/**
 * The incarnation numbers are not ordered: 3 is the first, then 1, then 2. A late message of 9 names an
 * earlier incarnation, or none.
 */
const INCARNATIONS: readonly Pick<Origin, 'incarnation' | 'previous'>[] = [
  { incarnation: 3 },
  { incarnation: 3 },
  { incarnation: 1, previous: 3 },
  { incarnation: 1 },
  { incarnation: 2, previous: 1 },
  { incarnation: 9 },
  { incarnation: 9, previous: 3 },
];

const origin = fc
  .record({
    node: fc.constantFrom('a', 'b'),
    start: fc.constantFrom(...INCARNATIONS),
    number: fc.integer({ min: 1, max: 30 }),
    below: fc.oneof(fc.constant(30), fc.nat(6)),
  })
  // The floor of a request is at most its own number, because the request is still open at its origin.
  .map(
    ({ below, start, ...rest }): Numbered => ({ ...rest, ...start, floor: Math.max(1, rest.number - below) }),
  );

describe('the record of applied requests', () => {
  it('admits the same requests as a set that never forgets', async () => {
    await fc.assert(
      fc.property(fc.array(origin, { maxLength: 80 }), (all) => {
        const origins = new Origins();
        const naive = new NaiveOrigins();
        for (const one of all) expect([one, origins.admit(one, one.number)]).toEqual([one, naive.admit(one)]);
      }),
      { numRuns: 500 },
    );
  });

  it('a duplicate is refused however late it arrives, and a reordered request is accepted', () => {
    const origins = new Origins();
    const admit = (number: number, floor: number) =>
      origins.admit({ node: 'a', incarnation: 1, floor }, number);
    expect(admit(2, 1)).toBe(true);
    expect(admit(1, 1)).toBe(true);
    expect(admit(3, 3)).toBe(true);
    for (const number of [1, 2, 3]) expect(admit(number, 1)).toBe(false);
  });

  it('a late message of an earlier incarnation has no effect, and does not replace the current incarnation', () => {
    const origins = new Origins();
    const admit = (incarnation: number, previous?: number) =>
      origins.admit({ node: 'a', incarnation, floor: 1, ...(previous === undefined ? {} : { previous }) }, 1);
    expect(admit(5)).toBe(true);
    // Incarnation 9 belongs to a start with a fast clock, and 4 is the current one.
    expect(admit(4, 5)).toBe(true);
    expect(admit(9, 5)).toBe(false);
    expect(admit(5)).toBe(false);
    expect(origins.incarnationOf('a')).toBe(4);
  });

  it('needs memory only for requests that can still arrive twice', () => {
    const origins = new Origins();
    const window = 16;
    for (let number = 1; number <= 20_000; number += 1) {
      for (const node of ['a', 'b']) {
        origins.admit({ node, incarnation: 1, floor: Math.max(1, number - window) }, number);
      }
    }
    expect(origins.size).toBeLessThanOrEqual(2 * (window + 1));
    origins.admit({ node: 'a', incarnation: 2, floor: 1, previous: 1 }, 1);
    expect(origins.size).toBeLessThanOrEqual(window + 2);
  });

  it('handles a large jump of the floor without iterating over the skipped numbers', () => {
    const origins = new Origins();
    for (const number of [1, 2, 3]) origins.admit({ node: 'a', incarnation: 1, floor: 1 }, number);
    const far = Number.MAX_SAFE_INTEGER - 1;
    expect(origins.admit({ node: 'a', incarnation: 1, floor: far }, far)).toBe(true);
    expect(origins.size).toBe(1);
  });
});
