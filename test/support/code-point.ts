import * as fc from 'fast-check';

const SURROGATES = { from: 0xd800, count: 0x800 };

/**
 * Any code point except the surrogates: `fc.string({ unit: codePoint })`. The unit `'binary'` of fast-check has the
 * same values, but its first use in a process builds a table of all of them, which takes more than a second.
 */
export const codePoint: fc.Arbitrary<string> = fc.nat(0x10ffff - SURROGATES.count).map(
  (index) => String.fromCodePoint(index < SURROGATES.from ? index : index + SURROGATES.count),
  // With this inverse, fast-check also tries its dangerous strings, such as `__proto__`.
  (text) => {
    const point = typeof text === 'string' ? text.codePointAt(0) : undefined;
    if (point === undefined || String.fromCodePoint(point) !== text) throw new Error('not one code point');
    return point < SURROGATES.from ? point : point - SURROGATES.count;
  },
);
