import { expect, it } from 'vitest';
import { checkKafka } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

/** `a@0` sends a and gets offset 0, `a@fail` does not. `2: c@2 d@3` polls from 2. After `|` a new client continues. */
function check(text: string, poll = 'final_poll') {
  const recorder = new Recorder();
  for (const [process, own] of text.split('|').entries()) {
    for (const one of own.split(';')) {
      const entries = [...one.matchAll(/(\w)@(\w+)/g)].map(([, message = '', offset]) => [
        Number(offset),
        message,
      ]);
      const [sent = []] = entries;
      const outcome = one.includes('fail') ? 'fail' : one.includes('info') ? 'info' : 'ok';
      if (one.includes(':')) recorder.begin(process, poll, null, { value: { k: Number.parseInt(one, 10) } });
      else recorder.begin(process, 'send', 'k', { value: sent[1] ?? null });
      recorder.end(process, outcome, { value: one.includes(':') ? { k: entries } : sent });
    }
  }
  return checkKafka(recorder.events);
}

it.each([
  ['a@0; b@1 | 0: a@0; 1: b@1; 2:', []],
  ['a@1000; b@9000000000000000 | 0: a@1000; 1001: b@9000000000000000', []],
  ['a@info | b@info | c@fail | d@2 | 0: a@0 d@2', []],
  ['a@1 | b@0 | 0: a@1 | 0: b@0', []],
  ['a@0; b@1 | 0: b@1', ['lost-write']],
  ['a@0; b@1 | 0: a@0', ['unseen']],
  ['a@0 | b@0 | 0: a@0 | 0: b@0', ['inconsistent-offsets']],
  ['a@0 | b@0 | 0: b@0', ['inconsistent-offsets', 'lost-write']],
  ['a@0 | 0: a@0 a@1', ['duplicate']],
  ['a@fail; b@1 | 0: a@0 b@1', ['G1a']],
  ['a@0 | 0: a@0 z@1', ['unexpected-message']],
  ['a@1; b@0 | 0: b@0 a@1', ['nonmonotonic-send']],
  ['a@0 | 0: a@0; 1: a@0', ['nonmonotonic-poll']],
  ['a@0; b@1 | 0: b@1 a@0', ['int-nonmonotonic-poll']],
  ['a@0; b@1; c@2 | 0: a@0; 1: c@2 | 0: a@0 b@1', ['poll-skip']],
  ['a@0; b@1; c@2 | 0: a@0 c@2 | 0: a@0 b@1', ['int-poll-skip']],
])('%s has the anomalies %j', (history, types) => {
  const { counts, verdict } = check(history);
  expect(Object.keys(counts)).toEqual(types);
  expect(verdict).toBe(types.length === 0 ? 'ok' : 'illegal');
});

it('reports no anomaly for a run that ended before its final polls', () => {
  expect(check('a@0; b@1 | 0: a@0', 'poll').verdict).toBe('unknown');
});

it('shows the send that a poll skipped', () => {
  const { labels } = check('a@0; b@1; c@2 | 0: a@0; 1: c@2 | 0: a@0 b@1').problems[0] ?? {};
  expect(labels).toEqual(['send "b" → offset 1', 'poll from 1 → [[2,"c"]]']);
});

it('mentions an offset that was never committed, which Maelstrom does not check', () => {
  const notesOf = (listed: number) => {
    const recorder = new Recorder().whole(0, 'commit_offsets', null, 'info', { value: { k: 3 } });
    return checkKafka(
      recorder.begin(1, 'list_committed_offsets', null).end(1, 'ok', { value: { k: listed } }).events,
    ).notes;
  };
  expect(notesOf(4)).toEqual([]);
  expect(notesOf(5)).toEqual([expect.stringContaining('offset 5')]);
});
