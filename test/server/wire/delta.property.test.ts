import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { TextDelta } from '../../../src/server/wire/actor-changes.ts';
import {
  applyDelta,
  composeDeltas,
  diffTexts,
  isTextDelta,
  measureDelta,
} from '../../../src/server/wire/delta.ts';
import { MORE } from '../../support/more.ts';
import { editText, textEdit } from '../../support/text-edits.ts';

const START = editText('', { kind: 'replace', at: 0, length: 3000, seed: 1 });

it('a delta rebuilds its text, a composed one does so from the first text, and neither splits a surrogate pair', async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(textEdit, { maxLength: 3 })), (steps) => {
      let [base, before] = [START, START];
      let composed: TextDelta | null = null;
      for (const edits of steps) {
        const after = edits.reduce(editText, before);
        const delta = diffTexts(before, after);
        if (delta === null) [base, composed] = [after, null];
        else {
          expect(applyDelta(before, delta)).toBe(after);
          composed = composed === null ? delta : composeDeltas(composed, delta);
          expect([isTextDelta(composed), applyDelta(base, composed)]).toEqual([true, after]);
          const parts = composed[1].map((piece) =>
            typeof piece === 'string' ? piece : base.slice(...piece),
          );
          expect(parts.filter((part) => /\p{Surrogate}/u.test(part))).toEqual([]);
        }
        before = after;
      }
    }),
    { numRuns: 200 * MORE },
  );
});

it('a change of any character of the old text fails the checksum', () => {
  const before = START.slice(0, 301);
  const delta = diffTexts(before, `!${before}!`)!;
  const accepted = Array.from(
    before.split(''),
    (_, at) => `${before.slice(0, at)}#${before.slice(at + 1)}`,
  ).filter((wrong) => applyDelta(wrong, delta) !== null);
  expect(accepted).toEqual([]);
});

const lineOf = (i: number) => ({
  sku: (i * 7919).toString(36),
  title: `Article ${i}`,
  cents: 37 * i,
  isGift: false,
});
const LINES = Array.from({ length: 300 }, (_, i) => lineOf(i + 1));

it.each([
  ['a counter', { count: 10, lines: LINES }, 50],
  ['an insertion at the front', { count: 9, lines: [lineOf(999), ...LINES] }, 120],
  ['a queue that moves on', { count: 10, lines: [...LINES.slice(40), lineOf(999)] }, 200],
  [
    'ten distant changes',
    { count: 10, lines: LINES.map((line, i) => (i % 30 ? line : { ...line, cents: 1 })) },
    300,
  ],
  ['two halves that change places', { count: 9, lines: [...LINES.slice(150), ...LINES.slice(0, 150)] }, 200],
])('the delta for %s in 20 kB is short', (_, context, most) => {
  const delta = diffTexts(JSON.stringify({ count: 9, lines: LINES }), JSON.stringify(context));
  expect(delta && measureDelta(delta)).toSatisfy((length) => length !== null && length <= most);
});

it('a text that is all new has no delta', () => {
  expect(diffTexts(START, editText('', { kind: 'replace', at: 0, length: 3000, seed: 2 }))).toBeNull();
});
