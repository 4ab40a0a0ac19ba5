import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { decodeDetails, encodeDetails } from '../../../../src/server/actors/model/details.ts';
import type { ChildRecord, Details } from '../../../../src/server/actors/model/record.ts';

function createChild(key: string, n: number): ChildRecord {
  const invocation = { kind: 'promise', sinceMs: n, epoch: 'e', attempts: 1, error: 'two\nlines' } as const;
  return {
    key,
    id: `c${n}`,
    src: 'call',
    data: JSON.stringify({ status: 'active', input: n }),
    slot: [`c${n}`, 'undefined', undefined][n % 3],
    isInvoked: n % 2 === 0,
    isSynced: n % 5 === 0,
    hasEnded: n % 7 === 0,
    ...(n % 4 === 0 ? { invocation } : { value: 'on', declared: n, parent: 'p', refs: [key] }),
  };
}

const edit = fc.record({
  at: fc.nat(300),
  removed: fc.constantFrom(0, 1, 2, 280),
  added: fc.constantFrom(0, 1, 300),
  changed: fc.nat(300),
  timers: fc.uniqueArray(fc.nat(5)),
  /** As for a step that is computed and then discarded. */
  isLost: fc.boolean(),
});

it('the cache of parsed lines changes neither the text nor the records', async () => {
  await fc.assert(
    fc.property(fc.array(edit, { minLength: 4, maxLength: 8 }), (edits) => {
      let text = '';
      for (const [step, { at, removed, added, changed, timers, isLost }] of edits.entries()) {
        const fresh = Array.from({ length: added }, (_, n) => createChild(`${step}.${n}`, n));
        const children = (decodeDetails(text, 't/a').children ?? [])
          .toSpliced(at, removed, ...fresh)
          .map((child, position) => (position === changed ? createChild(child.key, step) : child));
        const details: Details = {
          spawned: removed,
          timers: timers.length === 0 ? undefined : timers.map((key) => ({ key: `t${key}`, dueMs: at % 2 })),
          children: children.length === 0 ? undefined : children,
        };
        const next = encodeDetails(details, 't/a');
        expect(next).toBe(encodeDetails(details));
        expect(decodeDetails(next, 't/a')).toEqual(details);
        if (!isLost) text = next;
      }
    }),
    { numRuns: 15 },
  );
});
