import { describe, expect, it } from 'vitest';
import {
  checkIndices,
  checkLinearizability,
  checkSessions,
  contradictionsIn,
  type HistoryEvent,
} from '../../../src/tools/histories/index.ts';

type Line = Omit<HistoryEvent, 'index' | 'timeMs'>;

function history(...lines: readonly Line[]): HistoryEvent[] {
  return lines.map((line, index) => ({ index, timeMs: index, ...line }));
}

/** An operation from its invocation to its completion, with no event in between. */
function whole(
  process: number,
  f: string,
  key: number,
  about: Partial<Line>,
  end: Partial<Line> = {},
): Line[] {
  const common = { process, f, key, ...about };
  return [
    { ...common, type: 'invoke' },
    { ...common, type: 'ok', ...end },
  ];
}

describe('contradictions', () => {
  it('of a register are the smallest group of contradicting operations, and those of them that are impossible', () => {
    const events = history(
      ...whole(0, 'write', 1, { value: 1 }),
      ...whole(0, 'write', 1, { value: 2 }),
      ...whole(1, 'read', 1, {}, { value: 2 }),
      ...whole(1, 'read', 1, {}, { value: 1 }),
      ...whole(2, 'write', 2, { value: 1 }),
    );
    const [found, ...others] = contradictionsIn(checkLinearizability(events), null, null);
    expect(others).toEqual([]);
    expect(found?.title).toBe('Stale read of key 1: a node returned 1 after 2 had replaced it');
    const indices = found?.operations.map(({ invocation }) => invocation.index);
    expect(indices).toEqual([0, 2, 6]);
    expect(found?.culprits.map(({ invocation }) => invocation.index)).toEqual([6]);
  });

  it('have titles in plain language', () => {
    const at = (node: string) => ({ node });
    const titleOf = (...lines: readonly Line[]) =>
      contradictionsIn(checkLinearizability(history(...lines)), null, null).map(({ title }) => title);
    const written = whole(0, 'write', 0, { value: 5, ...at('n2') });
    const missing = { type: 'fail', error: 'key-does-not-exist' } as const;
    const other = { type: 'fail', error: 'precondition-failed' } as const;
    expect(titleOf(...written, ...whole(1, 'read', 0, at('n4'), missing))).toEqual([
      'n4 said that key 0 does not exist after n2 had written it',
    ]);
    expect(titleOf(...written, ...whole(1, 'cas', 0, { value: [5, 6], ...at('n4') }, other))).toEqual([
      'n4 found a value other than 5 at key 0, but no client had written one',
    ]);
    const replaced = whole(0, 'write', 0, { value: 4, ...at('n1') });
    expect(
      titleOf(...replaced, ...written, ...whole(1, 'cas', 0, { value: [5, 6], ...at('n4') }, other)),
    ).toEqual(['n4 refused to change key 0 from 5 to 6 after 5 had been written']);
    expect(titleOf(...whole(1, 'read', 0, at('n4'), { value: 3 }))).toEqual([
      'n4 found 3 at key 0, which no client had written',
    ]);
    expect(titleOf(...written, ...whole(1, 'read', 0, at('n4'), { value: null }))).toEqual([
      'Stale read of key 0: n4 returned nothing after 5 had been written',
    ]);
  });

  it.each([
    ['write', 3],
    ['cas', [2, 3]],
  ] as const)('contain the %s with a definite error whose value a client has read', (f, value) => {
    const failed = whole(0, f, 0, { value }, { type: 'fail', error: 'code 11' });
    const explain = (read: number) =>
      contradictionsIn(
        checkLinearizability(history(...failed, ...whole(1, 'read', 0, {}, { value: read }))),
        null,
        null,
      )[0]!;
    expect(explain(3).title).toContain(`its ${f} got a definite error (code 11;`);
    expect(explain(3).operations).toHaveLength(2);
    expect(explain(4).title).toContain('no client had written');
  });

  it('contain the refused cas whose value a client has read', () => {
    const refused = { type: 'fail', error: 'precondition-failed' } as const;
    const events = history(
      ...whole(0, 'write', 0, { value: 5 }),
      ...whole(0, 'cas', 0, { value: [4, 6] }, refused),
      ...whole(0, 'cas', 0, { value: [4, 7] }, refused),
      ...whole(1, 'read', 0, { node: 'n4' }, { value: 6 }),
    );
    const [found] = contradictionsIn(checkLinearizability(events), null, null);
    expect(found?.title).toBe('n4 found 6 at key 0, although the cas that would have written it was refused');
    expect(found?.operations.map(({ invocation }) => invocation.index)).toEqual([2, 6]);
    expect(found?.culprits.map(({ invocation }) => invocation.index)).toEqual([6]);
  });

  it('contain a wrong read rather than a wrongly refused cas', () => {
    const events = history(
      ...whole(0, 'write', 0, { value: 5 }),
      ...whole(1, 'cas', 0, { value: [5, 6] }, { type: 'fail', error: 'key-does-not-exist' }),
      ...whole(2, 'write', 0, { value: 7 }),
      ...whole(1, 'read', 0, {}, { value: 5 }),
    );
    const [found] = contradictionsIn(checkLinearizability(events), null, null);
    expect(found?.operations.map(({ f }) => f)).toEqual(['write', 'write', 'read']);
  });

  it('contain pairs of operations of a session, and wrong indices', () => {
    const events = history(
      ...whole(0, 'write', 1, { value: 1, session: 's' }, { shownIndex: 5 }),
      ...whole(0, 'ryw_read', 1, { session: 's', token: 5 }, { value: null, shownIndex: 3 }),
    );
    const found = contradictionsIn(null, checkSessions(events), checkIndices(events));
    expect(found.map(({ title }) => title)).toEqual([
      'Session "s" breaks its guarantee of read-your-writes',
      'The log indices in replies contradict each other',
    ]);
    expect(found[0]?.operations.map(({ f }) => f)).toEqual(['write', 'ryw_read']);
    expect(found[0]?.culprits.map(({ f }) => f)).toEqual(['ryw_read']);
  });

  it('are limited in number for each kind', () => {
    const events = history(
      ...Array.from({ length: 9 }, (_, key) => [
        ...whole(0, 'write', key, { value: 1 }),
        ...whole(1, 'read', key, {}, { value: null }),
      ]).flat(),
    );
    expect(contradictionsIn(checkLinearizability(events), null, null)).toHaveLength(5);
  });

  it('are empty for a correct history', () => {
    const events = history(...whole(0, 'write', 1, { value: 1 }));
    expect(contradictionsIn(checkLinearizability(events), checkSessions(events), null)).toEqual([]);
  });
});
