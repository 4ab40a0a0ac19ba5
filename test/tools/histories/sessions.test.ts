import { describe, expect, test } from 'vitest';
import type { HistoryEvent } from '../../../src/tools/histories/index.ts';
import {
  checkLinearizability,
  checkSessions,
  HistoryError,
  linearizableEvents,
  parseHistory,
} from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

const A = { session: 'a' };
const B = { session: 'b' };

/** The violations in a history, as `guarantee: event of the first operation -> event of the second`. */
const violationsOf = (recorder: Recorder): string[] =>
  checkSessions(recorder.events).violations.map(({ guarantee, operations: [first, second] }) => {
    return `${guarantee}: ${first.invocation.index} -> ${second.invocation.index}`;
  });

describe('read your writes', () => {
  const wrote = () => new Recorder().whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 5 });

  test('accepts a read at or after the index of the write', () => {
    const recorder = wrote()
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 1, shownIndex: 5 })
      .whole(0, 'read', 'x', 'ok', { ...A, value: 1, shownIndex: 6 });
    const result = checkSessions(recorder.events);
    expect(result).toMatchObject({ verdict: 'ok', sessions: 1, violations: [] });
    expect(result.guarantees['read-your-writes']).toEqual({ verdict: 'ok', checked: 2, violations: 0 });
  });

  test('finds a read one index too early, for any key', () => {
    expect(
      violationsOf(wrote().whole(0, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 4 })),
    ).toEqual(['read-your-writes: 0 -> 2']);
    expect(
      violationsOf(wrote().whole(0, 'ryw_read', 'y', 'ok', { ...A, value: null, shownIndex: 4 })),
    ).toEqual(['read-your-writes: 0 -> 2']);
  });

  test('finds a read with a high enough index and an older value', () => {
    const recorder = new Recorder()
      .whole(1, 'write', 'x', 'ok', { value: 'old', shownIndex: 2 })
      .whole(0, 'write', 'x', 'ok', { ...A, value: 'mine', shownIndex: 5 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'old', shownIndex: 7 });
    expect(violationsOf(recorder)).toEqual(['read-your-writes: 2 -> 4']);
  });

  test('finds an absent key after an acknowledged write without an index', () => {
    const recorder = new Recorder().whole(0, 'write', 'x', 'ok', { ...A, value: 1 });
    recorder.whole(0, 'read', 'x', 'ok', { ...A, value: null });
    expect(violationsOf(recorder)).toEqual(['read-your-writes: 0 -> 2']);
  });

  test('accepts a value that may have been written again later', () => {
    const twice = wrote()
      .whole(1, 'write', 'x', 'ok', { value: 'same', shownIndex: 2 })
      .whole(2, 'write', 'x', 'info', { value: 'same' })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'same', shownIndex: 7 });
    expect(checkSessions(twice.events).verdict).toBe('ok');
  });

  test('does not explain a value by a write that began after the read', () => {
    const recorder = new Recorder()
      .whole(1, 'write', 'x', 'ok', { value: 'old', shownIndex: 2 })
      .whole(0, 'write', 'x', 'ok', { ...A, value: 'mine', shownIndex: 5 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'old', shownIndex: 7 })
      .whole(2, 'write', 'x', 'info', { value: 'old' });
    expect(violationsOf(recorder)).toEqual(['read-your-writes: 2 -> 4']);
  });

  test('applies to a session across processes, and ignores writes with an unknown outcome', () => {
    const recorder = wrote()
      .whole(0, 'write', 'x', 'info', { ...A, value: 2 })
      .whole(7, 'ryw_read', 'x', 'ok', { ...A, value: 1, shownIndex: 6 });
    expect(checkSessions(recorder.events).verdict).toBe('ok');
    recorder.whole(7, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 3 });
    expect(violationsOf(recorder)).toEqual(['read-your-writes: 0 -> 6', 'monotonic-reads: 4 -> 6']);
  });

  test('ignores a read that began before the write ended', () => {
    const recorder = new Recorder()
      .begin(1, 'ryw_read', 'x', A)
      .whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 5 })
      .end(1, 'ok', { value: null, shownIndex: 4 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
  });

  test('ignores reads of other sessions, and reads without one', () => {
    const recorder = wrote()
      .whole(1, 'ryw_read', 'x', 'ok', { ...B, value: null, shownIndex: 4 })
      .whole(2, 'ryw_read', 'x', 'ok', { value: null, shownIndex: 4 });
    expect(checkSessions(recorder.events)).toMatchObject({
      verdict: 'unknown',
      reason: 'nothing was checked: no session has two operations that can be compared',
    });
  });

  test('treats a failed cas as a read, for which a written key must exist', () => {
    const refused = (error: string) => wrote().whole(0, 'cas', 'x', 'fail', { ...A, value: [3, 4], error });
    expect(violationsOf(refused('key-does-not-exist'))).toEqual(['read-your-writes: 0 -> 2']);
    expect(violationsOf(refused('precondition-failed'))).toEqual([]);
    expect(violationsOf(refused('temporarily unavailable'))).toEqual([]);
  });

  test('counts a cas from a value to itself as a write of that value', () => {
    const recorder = wrote()
      .whole(0, 'cas', 'x', 'ok', { ...A, value: [1, 1], shownIndex: 8 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 1, shownIndex: 9 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
    recorder.whole(0, 'write', 'y', 'ok', { ...A, value: 2, shownIndex: 8 });
    expect(violationsOf(recorder)).toContain('monotonic-writes: 2 -> 6');
  });
});

describe('monotonic reads', () => {
  const written = () =>
    new Recorder()
      .whole(1, 'write', 'x', 'ok', { value: 'first', shownIndex: 3 })
      .whole(1, 'write', 'x', 'ok', { value: 'second', shownIndex: 6 });

  test('accepts reads with increasing or equal indices', () => {
    const recorder = written()
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'first', shownIndex: 5 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'first', shownIndex: 5 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'second', shownIndex: 6 });
    const { guarantees } = checkSessions(recorder.events);
    expect(guarantees['monotonic-reads']).toEqual({ verdict: 'ok', checked: 2, violations: 0 });
  });

  test('finds a read with a lower index, for any key', () => {
    const recorder = written()
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'second', shownIndex: 6 })
      .whole(0, 'ryw_read', 'y', 'ok', { ...A, value: null, shownIndex: 5 });
    expect(violationsOf(recorder)).toEqual(['monotonic-reads: 4 -> 6']);
  });

  test('finds a read with a high enough index and an older value', () => {
    const recorder = written()
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'second', shownIndex: 6 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'first', shownIndex: 8 });
    expect(violationsOf(recorder)).toEqual(['monotonic-reads: 4 -> 6']);
  });

  test('derives the latest possible index of a write with an unknown outcome from a read of it', () => {
    const recorder = new Recorder()
      .whole(1, 'write', 'x', 'info', { value: 'perhaps' })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'perhaps', shownIndex: 2 })
      .whole(2, 'write', 'x', 'ok', { value: 'sure', shownIndex: 3 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'sure', shownIndex: 3 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
    // Its index is at most 2, so another write had replaced it by index 4.
    recorder.whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'perhaps', shownIndex: 4 });
    expect(violationsOf(recorder)).toEqual(['monotonic-reads: 6 -> 8']);
  });

  test('accepts a write with an unknown outcome between two reads', () => {
    const recorder = new Recorder()
      .whole(1, 'write', 'x', 'info', { value: 'perhaps' })
      .whole(2, 'write', 'x', 'ok', { value: 'sure', shownIndex: 3 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'sure', shownIndex: 3 })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'perhaps', shownIndex: 4 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
  });

  test('compares a cas by the state before its own index', () => {
    const cas = (shownIndex: number) =>
      written()
        .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'second', shownIndex: 6 })
        .whole(0, 'cas', 'x', 'ok', { ...A, value: ['second', 'third'], shownIndex });
    expect(violationsOf(cas(7))).toEqual([]);
    expect(violationsOf(cas(6))).toEqual(['monotonic-reads: 4 -> 6', 'writes-follow-reads: 4 -> 6']);
  });

  test('ignores a failed cas for later reads, because its reply has no index', () => {
    const recorder = written()
      .whole(0, 'cas', 'x', 'fail', { ...A, value: [1, 2], error: 'precondition-failed' })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 0 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
  });
});

describe('monotonic writes', () => {
  const two = (index: number) =>
    new Recorder()
      .whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 5 })
      .whole(0, 'write', 'y', 'ok', { ...A, value: 2, shownIndex: index });

  test('accepts a later write with a higher index', () => {
    const { guarantees, violations } = checkSessions(two(6).events);
    expect(violations).toEqual([]);
    expect(guarantees['monotonic-writes']).toEqual({ verdict: 'ok', checked: 1, violations: 0 });
    expect(guarantees['read-your-writes']).toEqual({ verdict: 'unknown', checked: 0, violations: 0 });
  });

  test.each([4, 5])('finds a later write at index %d after one at 5', (index) => {
    expect(violationsOf(two(index))).toEqual(['monotonic-writes: 0 -> 2']);
  });

  test('ignores the order of concurrent writes', () => {
    const recorder = new Recorder()
      .begin(0, 'write', 'x', { ...A, value: 1 })
      .begin(1, 'write', 'x', { ...A, value: 2 })
      .end(1, 'ok', { shownIndex: 8 })
      .end(0, 'ok', { shownIndex: 7 });
    expect(checkSessions(recorder.events).violations).toEqual([]);
  });
});

describe('writes follow reads', () => {
  test('finds a write with a lower index than an earlier read of the session, whichever client wrote the value', () => {
    const history = (index: number) =>
      new Recorder()
        .whole(1, 'write', 'x', 'ok', { ...B, value: 'question', shownIndex: 4 })
        .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: 'question', shownIndex: 4 })
        .whole(0, 'write', 'y', 'ok', { ...A, value: 'answer', shownIndex: index });
    expect(violationsOf(history(5))).toEqual([]);
    expect(violationsOf(history(4))).toEqual(['writes-follow-reads: 2 -> 4']);
    expect(checkSessions(history(5).events).guarantees['writes-follow-reads'].checked).toBe(1);
  });

  test('uses the index of the write that was read if the read has none', () => {
    const recorder = new Recorder()
      .whole(1, 'write', 'x', 'ok', { value: 'question', shownIndex: 4 })
      .whole(0, 'read', 'x', 'ok', { ...A, value: 'question' })
      .whole(0, 'write', 'y', 'ok', { ...A, value: 'answer', shownIndex: 3 });
    expect(violationsOf(recorder)).toEqual(['writes-follow-reads: 2 -> 4']);
  });
});

describe('the result', () => {
  test('explains a violation with both operations', () => {
    const recorder = new Recorder()
      .whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 5 })
      .whole(3, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 4, servedBy: 'n2' });
    const { verdict, reason, violations } = checkSessions(recorder.events);
    expect(verdict).toBe('illegal');
    expect(reason).toBe('violations of read-your-writes: 1 of 1 operations checked');
    expect(violations[0]?.text).toBe(
      [
        'Session "a" violates read-your-writes:',
        '  key "x": process 0: write 1 ok at index 5 (events 0 to 1, 0 to 0.5 ms)',
        '  key "x": process 3: ryw_read -> null ok at index 4 by n2 (events 2 to 3, 1 to 1.5 ms)',
        'The read returned the state at index 4, but the session had already seen index 5.',
      ].join('\n'),
    );
  });

  test('counts all violations, and explains the first few', () => {
    const recorder = new Recorder().whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 5 });
    for (let i = 0; i < 5; i += 1)
      recorder.whole(0, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 4 });
    const { guarantees, violations } = checkSessions(recorder.events, { maxViolations: 2 });
    expect(violations).toHaveLength(2);
    expect(guarantees['read-your-writes'].violations).toBe(5);
  });

  test('is unknown when there is nothing to check', () => {
    expect(checkSessions([])).toMatchObject({
      verdict: 'unknown',
      reason: 'nothing was checked: no operation belongs to a session',
    });
    const refused = new Recorder()
      .whole(0, 'write', 'x', 'fail', { ...A, value: 1, error: 'code 11' })
      .whole(0, 'ryw_read', 'x', 'ok', { ...A, value: null, shownIndex: 0 });
    expect(checkSessions(refused.events).verdict).toBe('unknown');
  });
});

describe('the fields of sessions', () => {
  const invocation = { index: 0, timeMs: 0, process: 0, type: 'invoke', f: 'ryw_read', key: 'x' } as const;
  const history = (first: object, second: object): HistoryEvent[] => [
    { ...invocation, ...first },
    { ...invocation, index: 1, type: 'ok', value: 1, ...second },
  ];

  test('are parsed from a file', () => {
    const events = history({ session: 'a', token: 0 }, { shownIndex: 3, servedBy: 'n2' });
    expect(parseHistory(events.map((event) => JSON.stringify(event)).join('\n'))).toEqual(events);
    const bad = JSON.stringify({ ...invocation, token: -1 });
    expect(() => parseHistory(bad)).toThrow('line 1: field "token" is -1; it must be an integer from 0');
  });

  test.each<[string, HistoryEvent[], string]>([
    [
      'a completion in another session',
      history({ session: 'a' }, { session: 'b' }),
      'field "session" is "b", but event 0 began in "a"',
    ],
    [
      'a completion in a session, without one in the invocation',
      history({}, { session: 'b' }),
      'but event 0 began in no session',
    ],
    ['an invalid index', history({}, { shownIndex: Number.NaN }), 'must be an integer from 0'],
    ['an invalid token', history({ token: 1.5 }, {}), 'field "token" is 1.5'],
  ])('%s is not a valid history', (_, events, message) => {
    expect(() => checkSessions(events)).toThrow(HistoryError);
    expect(() => checkSessions(events)).toThrow(message);
  });
});

test('linearizableEvents removes only the reads of sessions', () => {
  const recorder = new Recorder()
    .whole(0, 'write', 'x', 'ok', { ...A, value: 1, shownIndex: 1 })
    .whole(1, 'ryw_read', 'x', 'ok', { ...B, value: null, shownIndex: 0 })
    .whole(1, 'read', 'x', 'ok', { ...B, value: 1, shownIndex: 1 });
  const nemesis = { index: 6, timeMs: 6, process: 'nemesis', type: 'info', f: 'heal' } as const;
  const events = [...recorder.events, nemesis];
  expect(linearizableEvents(events)).toEqual([...events.slice(0, 2), ...events.slice(4)]);
  expect(checkLinearizability(linearizableEvents(events))).toMatchObject({ verdict: 'ok', operations: 2 });
  expect(() => checkLinearizability(events)).toThrow('"ryw_read"');
});
