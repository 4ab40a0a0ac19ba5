import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { computeCrc32, crc32 } from '../../../src/core/util/hash.ts';
import { codePoint } from '../../support/code-point.ts';

it('a browser computes the same CRC-32 as Node', async () => {
  // The check value of the catalogue at reveng.sourceforge.io.
  expect(crc32('123456789')).toBe(0xcbf43926);
  const codeUnit = fc.integer({ min: 0, max: 0xffff }).map((unit) => String.fromCharCode(unit));
  const texts = fc.oneof(fc.string({ unit: codeUnit }), fc.string({ unit: codePoint }));
  await fc.assert(fc.property(texts, (text) => computeCrc32(text) === crc32(text)));
  expect(computeCrc32(Buffer.from('6789'), computeCrc32('12345'))).toBe(0xcbf43926);
});
