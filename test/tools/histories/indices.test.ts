import { expect, test } from 'vitest';
import { checkIndices } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

const textsOf = (recorder: Recorder): (string | undefined)[] =>
  checkIndices(recorder.events).violations.map(({ text }) => text.split('\n')[0]);

const wrote = () => new Recorder().whole(0, 'write', 'x', 'ok', { value: 1, shownIndex: 5 });

test('accepts indices that match one log', () => {
  const recorder = wrote()
    .whole(1, 'read', 'x', 'ok', { value: 1, shownIndex: 5 })
    .whole(1, 'cas', 'x', 'ok', { value: [1, 2], shownIndex: 6 })
    .whole(2, 'ryw_read', 'x', 'ok', { value: 1, shownIndex: 5, token: 5 })
    .whole(2, 'ryw_read', 'x', 'ok', { value: null, shownIndex: 4 });
  expect(checkIndices(recorder.events)).toEqual({
    verdict: 'ok',
    reason: 'the indices in 5 replies agree with one log',
    checked: 5,
    violationCount: 0,
    violations: [],
  });
});

test('finds two writes at the same index', () => {
  const recorder = new Recorder()
    .begin(0, 'write', 'x', { value: 1 })
    .begin(1, 'write', 'y', { value: 2 })
    .end(0, 'ok', { shownIndex: 3 })
    .end(1, 'ok', { shownIndex: 3 });
  expect(textsOf(recorder)).toEqual(['Two writes were acknowledged at one index:']);
});

test('finds a write at index 0, where no log has an entry', () => {
  expect(textsOf(new Recorder().whole(0, 'write', 'x', 'ok', { value: 1, shownIndex: 0 }))).toEqual([
    'A write was acknowledged at index 0, but the log begins at index 1:',
  ]);
});

test.each(['ryw_read', 'read'])(
  'finds a write at an index that a %s had returned before the write began',
  (f) => {
    const recorder = new Recorder()
      .whole(0, f, 'y', 'ok', { value: null, shownIndex: 7 })
      .whole(1, 'write', 'x', 'ok', { value: 1, shownIndex: 7 });
    expect(textsOf(recorder)).toEqual([
      'A write took effect at index 7, but a reply had shown index 7 before the write began:',
    ]);
  },
);

test('accepts a write below a returned index if the two operations overlap', () => {
  const recorder = new Recorder()
    .begin(1, 'write', 'x', { value: 1 })
    .whole(0, 'read', 'y', 'ok', { value: null, shownIndex: 7 })
    .end(1, 'ok', { shownIndex: 6 });
  expect(checkIndices(recorder.events).verdict).toBe('ok');
});

test('finds a linearizable read of an older state than an earlier reply had', () => {
  expect(textsOf(wrote().whole(1, 'read', 'y', 'ok', { value: null, shownIndex: 4 }))).toEqual([
    'A linearizable read returned the state at index 4, but a reply had shown index 5 before the read began:',
  ]);
});

test('finds a read of an older state than its token', () => {
  expect(
    textsOf(new Recorder().whole(0, 'ryw_read', 'x', 'ok', { value: null, token: 5, shownIndex: 4 })),
  ).toEqual(['A read with the token 5 returned the older state at index 4:']);
});

test('finds a value that the key did not have at that index', () => {
  const early = wrote().whole(1, 'ryw_read', 'x', 'ok', { value: 1, shownIndex: 4 });
  expect(textsOf(early)).toEqual(['This operation reports index 4, where the key had not been written:']);
  const late = wrote()
    .whole(0, 'write', 'x', 'ok', { value: 2, shownIndex: 6 })
    .whole(1, 'ryw_read', 'x', 'ok', { value: 1, shownIndex: 6 });
  expect(textsOf(late)).toEqual(['This operation reports index 6, where the key held 2:']);
  const nulls = wrote().whole(1, 'ryw_read', 'x', 'ok', { value: null, shownIndex: 5 });
  expect(textsOf(nulls)).toEqual(['This operation reports index 5, where the key held 1:']);
});

test('finds a cas at an index where the key had another value', () => {
  const recorder = wrote()
    .whole(0, 'write', 'x', 'ok', { value: 2, shownIndex: 6 })
    .whole(1, 'cas', 'x', 'ok', { value: [1, 3], shownIndex: 7 });
  expect(textsOf(recorder)).toEqual(['This operation reports index 6, where the key held 2:']);
});

test('finds a value without a write, with only a failed write, or with only a later write', () => {
  const problem = 'No write that had begun by then can have left the state that this operation saw:';
  expect(textsOf(wrote().whole(1, 'ryw_read', 'x', 'ok', { value: 9, shownIndex: 5 }))).toEqual([problem]);
  const failed = new Recorder()
    .whole(0, 'write', 'x', 'fail', { value: 9, error: 'code 11' })
    .whole(1, 'ryw_read', 'x', 'ok', { value: 9, shownIndex: 5 });
  expect(textsOf(failed)).toEqual([problem]);
  const later = new Recorder()
    .whole(1, 'ryw_read', 'x', 'ok', { value: 9 })
    .whole(0, 'write', 'x', 'info', { value: 9 });
  expect(textsOf(later)).toEqual([problem]);
});

test('finds a write with an unknown outcome that was read before its index, or at two indices', () => {
  const tooEarly = wrote()
    .whole(1, 'write', 'y', 'info', { value: 9 })
    .whole(2, 'ryw_read', 'y', 'ok', { value: 9, shownIndex: 4 });
  expect(textsOf(tooEarly)).toEqual(['This operation reports index 4, where the key had not been written:']);
  const twice = new Recorder()
    .whole(1, 'write', 'x', 'info', { value: 9 })
    .whole(2, 'ryw_read', 'x', 'ok', { value: 9, shownIndex: 4 })
    .whole(0, 'write', 'x', 'ok', { value: 1, shownIndex: 5 })
    .whole(2, 'ryw_read', 'x', 'ok', { value: 9, shownIndex: 6 });
  expect(textsOf(twice)).toEqual(['This operation reports index 6, where the key held 1:']);
});

test('finds two reads that contradict each other about a write with an unknown outcome, in any order', () => {
  const recorder = new Recorder()
    .whole(1, 'write', 'x', 'info', { value: 9 })
    .begin(2, 'ryw_read', 'x')
    .begin(3, 'ryw_read', 'x')
    .begin(0, 'write', 'x', { value: 1 })
    .end(0, 'ok', { shownIndex: 5 })
    .end(2, 'ok', { value: 9, shownIndex: 6 })
    .end(3, 'ok', { value: 9, shownIndex: 4 });
  expect(textsOf(recorder)).toEqual(['This operation reports index 4, where the key had not been written:']);
});

test('the explanation names the write of the value that was read', () => {
  const recorder = wrote()
    .whole(1, 'write', 'y', 'info', { value: 9 })
    .whole(2, 'ryw_read', 'y', 'ok', { value: 9, shownIndex: 4 });
  expect(checkIndices(recorder.events).violations[0]?.text).toBe(
    [
      'This operation reports index 4, where the key had not been written:',
      '  key "y": process 2: ryw_read -> 9 ok at index 4 (events 4 to 5, 2 to 2.5 ms)',
      '  the value that it saw was written at index 6 or after: process 1: write 9 info (from event 2, from 1 ms)',
    ].join('\n'),
  );
});

test('the verdict is "unknown" without indices', () => {
  const recorder = new Recorder()
    .whole(0, 'write', 'x', 'ok', { value: 1 })
    .whole(1, 'read', 'x', 'ok', { value: 1 });
  expect(checkIndices(recorder.events)).toMatchObject({
    verdict: 'unknown',
    reason: 'nothing was checked: no reply showed an index',
  });
});

test('counts all violations, and explains the first few', () => {
  const recorder = wrote();
  for (let i = 0; i < 5; i += 1) recorder.whole(1, 'read', 'y', 'ok', { value: null, shownIndex: 4 });
  const { violationCount, violations, reason } = checkIndices(recorder.events, { maxViolations: 1 });
  expect([violationCount, violations.length]).toEqual([5, 1]);
  expect(reason).toBe(
    'A linearizable read returned the state at index 4, but a reply had shown index 5 before the read began, and 4 more',
  );
  expect(violations[0]?.text).toContain('\n  key "x": process 0: write 1 ok at index 5 (events 0 to 1');
});
