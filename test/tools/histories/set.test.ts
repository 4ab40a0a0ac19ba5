import { expect, it } from 'vitest';
import { checkSet } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

/** An add of 1 with this outcome, then reads, and then final reads. Each event takes 0.5 ms. */
function check(outcome: 'ok' | 'fail' | 'info', reads: number[][], finals: number[][]) {
  const recorder = new Recorder().whole(0, 'add', null, outcome, { value: 1 });
  for (const value of reads) recorder.whole(1, 'read', null, 'ok', { value });
  for (const value of finals) recorder.begin(2, 'final_read', null).end(2, 'ok', { value });
  return checkSet(recorder.events);
}

it('measures the time from the acknowledgement to the last read without the element', () => {
  expect(check('ok', [[], [1], [], [1]], [[1]])).toMatchObject({
    verdict: 'ok',
    stale: 1,
    stableLatenciesMs: [2.5],
  });
  expect(check('ok', [[1]], [[1]])).toMatchObject({ verdict: 'ok', stale: 0, stableLatenciesMs: [0] });
});

it('an element is lost if any final read lacks it, but not if the run ended before the final reads', () => {
  expect(check('ok', [], [[], [1]])).toMatchObject({
    verdict: 'illegal',
    lost: [1],
    counts: { 'lost-element': 1 },
  });
  expect(check('ok', [[1], []], [])).toMatchObject({ verdict: 'unknown', lost: [] });
});

it('an add without an acknowledgement counts from when it was read', () => {
  expect(check('info', [[]], [[]])).toMatchObject({ verdict: 'unknown', lost: [] });
  expect(check('info', [[], [1]], [[1]])).toMatchObject({ verdict: 'ok', stale: 0 });
  expect(check('info', [[1]], [[]]).lost).toEqual([1]);
});

it('mentions duplicate elements and those never added, which Maelstrom accepts', () => {
  const notes = ['a node returned 1 twice in one read', 'a node returned 7, which no client sent'];
  expect(check('ok', [], [[1, 1, 7]])).toMatchObject({ verdict: 'ok', notes });
});
