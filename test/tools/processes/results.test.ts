import { expect, test } from 'vitest';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { notExercised, recoveryMsOf } from '../../../src/tools/processes/results.ts';
import { reportLines } from '../../../src/tools/processes/terminal-report.ts';
import { pageOf } from '../../../src/tools/report/page.ts';
import { summaryOf } from '../../../src/tools/report/summary.ts';
import { held, type Judgement, violated } from '../../../src/tools/workloads/verdict.ts';
import { band, Script, sourceWith } from '../report/history.ts';

test('the recovery begins when the last fault ends, and not when the load does', () => {
  const events = new Script()
    .op(1, { f: 'read', node: 'n1' }, [100, 250])
    .op(2, { f: 'read', node: 'n2' }, [100, 260], { type: 'fail' })
    .op(2, { f: 'read', node: 'n2' }, [270, 290])
    .op(1, { f: 'read', node: 'n1' }, [2000, 2010])
    .history();
  expect(recoveryMsOf(events, ['n1', 'n2'], [band('loss', 0, 50), band('kill', 20, 200)])).toBe(90);
  expect(recoveryMsOf(events, ['n1', 'n2', 'n3'], [band('kill', 20, 280)])).toBeNull();
  expect(recoveryMsOf(events, ['n1', 'n2'], [])).toBeNull();
});

test('the count of "other errors" is the number of operations, not of error codes', () => {
  const script = new Script();
  // Six errors of three operations each, and two of two.
  for (let i = 0; i < 22; i += 1)
    script.op(i, { f: 'read' }, [i, i + 1], { type: 'fail', error: `code ${100 + (i % 8)}` });
  const source = sourceWith(script.history());
  const lines = reportLines([{ source, summary: summaryOf(source), judgements: [] }], [], String);
  expect(lines).toContain('  4 × other errors');
});

test('a valid run leaves the errors of its operations to the report', () => {
  const script = new Script().op(1, { f: 'read' }, [0, 1], { type: 'fail', error: 'code 11: no <leader>' });
  const source = sourceWith(script.history());
  const print = (judgement: Judgement) =>
    reportLines([{ source, summary: summaryOf(source), judgements: [judgement] }], [], String).join('\n');
  expect(print(held('the history'))).not.toContain('code 11');
  expect(print(violated('the history', 'a stale read'))).toContain('1 × read: code 11');
  expect(pageOf([source], { text: '', hash: '' })).toContain('read: code 11: no &lt;leader&gt;');
});

test.each([
  ['around an operation', [band('kill', 50, 150)], []],
  ['without duration', [band('kill', 150, 150)], []],
  ['to the end', [band('kill', 50, 1000)], ['no kill ended under load']],
  ['beyond the last operation', [band('kill', 50, 600)], ['no kill ended under load']],
  ['between two operations', [band('kill', 200, 300)], ['no kill began under load']],
  ['of another kind', [band('loss', 50, 150)], ['no kill began under load']],
])('a fault is exercised by operations during and after it: one %s', (_, faults, missed) => {
  const script = new Script();
  for (const timeMs of [100, 500, 2000]) script.op(1, { f: 'read' }, [timeMs, timeMs + 1]);
  const run = { load: { fromMs: 0, toMs: 1000 }, recorder: { events: script.history() } };
  expect(
    notExercised({ ...run, faults, faultParameters: [null], options: { nemesis: readNemesis('kill') } }),
  ).toEqual(missed);
  // A kill of any node does not stand for a kill of the leader.
  const options = { nemesis: readNemesis('kill,kill:leader') };
  expect(notExercised({ ...run, faults, faultParameters: [null], options })).toEqual([
    ...missed,
    'no kill:leader began under load',
  ]);
});

test('a protocol without a workload needs no operation to exercise a fault', () => {
  const options = { nemesis: readNemesis('kill,pause'), workload: { script: [] } };
  const run = { load: { fromMs: 0, toMs: 1000 }, recorder: { events: [] }, options, faultParameters: [null] };
  expect(notExercised({ ...run, faults: [band('kill', 50, 150)] })).toEqual(['no pause began under load']);
});
