import { describe, expect, it } from 'vitest';
import order from '../../../../examples/order/order.ts';
import seats from '../../../../examples/seats/seats.ts';
import { hashRow, type RecordedCause } from '../../../../src/server/actors/step/recorded-cause.ts';
import {
  checkActors,
  type Sent,
  type StepLog,
  type Watched,
} from '../../../../src/server/testing/scenario/checker.ts';
import type { StepLogEntry } from '../../../../src/server/testing/scenario/replay.ts';
import type { HistoryEvent } from '../../../../src/tools/histories/history.ts';
import { CALM, simulateActors } from './simulate.ts';

/** Each test spoils one thing in the history of a correct run. */
const { scenario, history } = simulateActors(order, 1, CALM);
const logIn = ({ f, type, value }: HistoryEvent) =>
  f === 'commits' && type === 'ok' ? (value as StepLog) : null;
const stepLogIn = (events: readonly HistoryEvent[]) => events.flatMap((event) => logIn(event)?.entries ?? []);
const stepLog = stepLogIn(history);
const causeOf = ({ change: { cause } }: StepLogEntry) => JSON.parse(cause) as RecordedCause;
const timer = stepLog.findLast((entry) => causeOf(entry).type === 'timer')!;
const result = stepLog.find((entry) => causeOf(entry).type === 'invocation')!;
const sent = stepLog.find(({ change: { row, request } }) => row && request)!;
const request = { idempotencyKey: { clientId: 'k', number: 0, ackedBelow: 0 }, hash: 0 };
const { row: _, emitted: __, ...unchanged } = sent.change;
const refusalUnderPlainKey = { ...sent, change: { ...unchanged, request } };
const twice = { ...causeOf(result), earlierKeys: [causeOf(result).key] };
const doubled = { ...result, change: { ...result.change, cause: JSON.stringify(twice) } };

function withStepLog(entries: readonly StepLogEntry[], events = history): readonly HistoryEvent[] {
  return events.map((event) => {
    const log = logIn(event);
    return log === null
      ? event
      : { ...event, value: { ...log, entries: entries as never, nowMs: log.nowMs + 60_000 } };
  });
}

/** Changes the first response that fits. */
function withAnswer(
  f: string,
  fits: (value: never) => boolean,
  change: (value: never) => Partial<HistoryEvent>,
) {
  const index = history.findIndex(
    (event) => event.f === f && event.type === 'ok' && fits(event.value as never),
  );
  const event = history[index]!;
  return history.with(index, { ...event, ...change(event.value as never) });
}

/** The step once more, on the last state of its actor. */
function again(entry: StepLogEntry, all = stepLog, events = history) {
  const { change } = entry;
  const last = all.findLast(({ change: { name, row } }) => name === change.name && row)?.change.row ?? null;
  const cause = JSON.stringify({ ...causeOf(entry), before: hashRow(last) });
  return withStepLog([...all, { index: 99_999, change: { ...change, cause } }], events);
}
const endingBefore = (entry: StepLogEntry) =>
  withStepLog(
    stepLog.filter(({ index, change }) => change.name === entry.change.name && index < entry.index),
    history.filter(({ f }) => f === 'commits'),
  );
const isSnapshot = (value: unknown) => typeof value === 'object' && value !== null;
/** The history of clients whose events may all have been applied. */
const unanswered = (events: readonly HistoryEvent[]) => [
  ...history
    .filter(({ f, type }) => f === 'send' && type === 'invoke')
    .map((event, i) => ({ ...event, process: 1000 + i })),
  ...events,
];

it('accepts the correct run', () => {
  expect(checkActors(scenario, history).valid).toBe(true);
});

it('has no verdict without the step log', () => {
  expect(
    checkActors(
      scenario,
      history.filter(({ f }) => f !== 'commits'),
    ).valid,
  ).toBe('unknown');
});

it.each([
  ['an event that is applied twice', 'APPLIED TWICE', again(sent)],
  ['a refusal that uses up a plain key', 'used up a plain key', again(refusalUnderPlainKey)],
  ['a timer that fires twice', 'LATE TIMER', again(timer)],
  [
    'a timer that fires early',
    'EARLY TIMER',
    withStepLog(
      stepLog.map((one) => (one === timer ? { ...one, change: { ...one.change, timeMs: 0 } } : one)),
    ),
  ],
  ['a result after its state was left', 'LATE RESULT', again(result)],
  [
    'a result that one step takes twice',
    'LATE RESULT',
    withStepLog(stepLog.with(stepLog.indexOf(result), doubled)),
  ],
  ['a timer that never fires', 'LOST TIMER', unanswered(endingBefore(timer))],
  ['a promise that never ends', 'LOST PROMISE', unanswered(endingBefore(result))],
  [
    'an answered event that is gone',
    'LOST EVENT',
    withStepLog(
      stepLog.filter(({ change }) => change.name !== sent.change.name),
      history.filter(({ f }) => f !== 'read'),
    ),
  ],
  ['a step on a state that was lost', 'WRONG STATE', withStepLog(stepLog.filter((entry) => entry !== sent))],
  ['a wrong refusal', 'NOT LINEARIZABLE', withAnswer('send', isSnapshot, () => ({ value: 'refused' }))],
  ['a wrong read', 'but the cluster has committed', withAnswer('read', isSnapshot, () => ({ value: null }))],
  ['a stale read', 'but began after', withAnswer('read', isSnapshot, () => ({ value: null, shownIndex: 1 }))],
  [
    'an event that no client has sent',
    'had failed for certain',
    history.map((event) =>
      event.f === 'send' && event.type === 'invoke'
        ? { ...event, value: { ...(event.value as Sent), name: 'x' } }
        : event,
    ),
  ],
  [
    'a subscriber that misses a state',
    'MISSED STATE',
    withAnswer(
      'watch',
      ({ snapshots }: Watched) => snapshots.length > 1,
      (seen: Watched) => ({ value: { ...seen, snapshots: seen.snapshots.slice(1) } }),
    ),
  ],
])('finds %s', (_, words, spoiled) => {
  const { valid, headlines } = checkActors(scenario, spoiled);
  expect(headlines.map(({ mark, text }) => `${mark}: ${text}`).join()).toContain(words);
  expect(valid).toBe(false);
});

describe('events between actors', () => {
  const run = simulateActors(seats, 1, CALM);
  const all = stepLogIn(run.history);
  const marks = (spoiled: readonly HistoryEvent[]) => checkActors(run.scenario, spoiled).headlines[0]?.mark;
  const message = all.find((entry) => causeOf(entry).type === 'message')!;
  const { index, change } = all.find(({ change: { sent } }) =>
    sent?.some(({ id }) => id === causeOf(message).key),
  )!;
  const [first] = change.sent ?? [];
  const withSent = (sent: unknown[]) =>
    withStepLog(
      all.map((entry) =>
        entry.index === index ? ({ index, change: { ...change, sent } } as StepLogEntry) : entry,
      ),
      run.history,
    );

  it('arrive once', () => expect(marks(again(message, all, run.history))).toBe('DELIVERED TWICE'));
  it('arrive in order', () =>
    expect(marks(withSent([{ ...first, id: 'x' }, ...(change.sent ?? [])]))).toBe('REORDERED'));
  it('all arrive', () =>
    expect(marks(withSent([...(change.sent ?? []), { ...first, id: 'x', from: 'booking/x' }]))).toBe(
      'LOST MESSAGE',
    ));
});
