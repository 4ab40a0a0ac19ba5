import * as fc from 'fast-check';
import { fmix32 } from '../../src/core/util/hash.ts';

/** Random changes of long texts, for the tests of deltas. The texts are valid within a JSON string. */

export type TextEdit = {
  readonly kind: 'insert' | 'remove' | 'overwrite' | 'move' | 'scatter' | 'replace';
  /** Positions and lengths count code points. */
  readonly at: number;
  readonly length: number;
  readonly seed: number;
};

export const textEdit: fc.Arbitrary<TextEdit> = fc.record({
  kind: fc.constantFrom(
    'insert',
    'insert',
    'insert',
    'remove',
    'overwrite',
    'overwrite',
    'move',
    'scatter',
    'replace',
  ),
  at: fc.oneof(fc.constant(0), fc.nat(5000)),
  length: fc.constantFrom(0, 1, 5, 30, 30, 300, 2500),
  seed: fc.nat(1000),
});

/** Some parts repeat, as the keys of JSON do. Two emojis share their first code unit, and two their second. */
const WORDS = [
  '{sku:',
  ',quantity:1,isGift:false},',
  'é',
  '😀',
  '😁',
  '🈀',
  ...'abcdefghijklmnopqrstuvwxyz0123456789',
];

function generate(length: number, seed: number): string[] {
  const points: string[] = [];
  while (points.length < length)
    points.push(...WORDS[(fmix32(seed * 100_003 + points.length) >>> 0) % WORDS.length]!);
  return points.slice(0, length);
}

export function editText(text: string, { kind, at: given, length, seed }: TextEdit): string {
  if (kind === 'replace') return generate(length, seed).join('');
  const points = [...text];
  const at = given % (points.length + 1);
  if (kind === 'insert') points.splice(at, 0, ...generate(length, seed));
  else if (kind === 'remove') points.splice(at, length);
  else if (kind === 'overwrite') points.splice(at, length, ...generate(length, seed));
  else if (kind === 'move') points.push(...points.splice(at, length));
  else
    for (let place = at % 300; place < points.length; place += 300)
      points[place] = seed % 2 === 0 ? '😁' : '🈀';
  return points.join('');
}
