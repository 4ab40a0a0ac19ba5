import { expect, it } from 'vitest';
import order from '../../examples/order/order.ts';
import type { TrailEntry, TrailPage } from '../../src/actors/trail.ts';
import { judgeActors, type Sent, type Watched } from '../../src/scenario/judge.ts';
import type { HistoryEvent } from '../../src/verify/history.ts';
import { CALM, simulateActors } from './simulate.ts';

/** Each test spoils one thing in the history of a correct run. */
const { scenario, history } = simulateActors(order, 1, CALM);
const pageIn = ({ f, type, value }: HistoryEvent) =>
  f === 'trail' && type === 'ok' ? (value as TrailPage) : null;
const trail = history
  .flatMap((event) => pageIn(event)?.entries ?? [])
  .map((text) => JSON.parse(text) as TrailEntry);
const taken = trail.filter(([, , changes]) => changes.length > 0);
const timer = taken.findLast(([, op]) => op.type === 'settle' && 'timer' in op.what) as TrailEntry;
const result = taken.find(([, op]) => op.type === 'settle' && 'promise' in op.what) as TrailEntry;
const sent = taken[0] as TrailEntry;

function withTrail(entries: readonly TrailEntry[], events = history): readonly HistoryEvent[] {
  const texts = entries.map((entry) => JSON.stringify(entry));
  return events.map((event) => {
    const page = pageIn(event);
    return page === null
      ? event
      : { ...event, value: { ...page, entries: texts.splice(0), nowMs: page.nowMs + 60_000 } };
  });
}

/** Changes the first answer that fits. */
function withAnswer(
  f: string,
  fits: (value: never) => boolean,
  change: (value: never) => Partial<HistoryEvent>,
) {
  const place = history.findIndex(
    (event) => event.f === f && event.type === 'ok' && fits(event.value as never),
  );
  const event = history[place] as HistoryEvent;
  return history.with(place, { ...event, ...change(event.value as never) });
}

const again = ([, ...rest]: TrailEntry) => withTrail([...trail, [99_999, ...rest]]);
const endingBefore = (entry: TrailEntry) =>
  withTrail(
    trail.filter(([index, { id }]) => id === entry[1].id && index < entry[0]),
    history.filter(({ f }) => f === 'trail'),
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
  expect(judgeActors(scenario, history).valid).toBe(true);
});

it('has no verdict without the trail', () => {
  expect(
    judgeActors(
      scenario,
      history.filter(({ f }) => f !== 'trail'),
    ).valid,
  ).toBe('unknown');
});

it.each([
  ['an event that is applied twice', 'APPLIED TWICE', again(sent)],
  ['a timer that fires twice', 'LATE TIMER', again(timer)],
  ['a result after its state was left', 'LATE RESULT', again(result)],
  ['a timer that never fires', 'LOST TIMER', unanswered(endingBefore(timer))],
  ['a promise that never ends', 'LOST PROMISE', unanswered(endingBefore(result))],
  [
    'an answered event that is gone',
    'LOST EVENT',
    withTrail(
      trail.filter(([, { id }]) => id !== sent[1].id),
      history.filter(({ f }) => f !== 'read'),
    ),
  ],
  [
    'a state that the machine does not give',
    'WRONG STATE',
    withTrail(trail.with(trail.indexOf(sent), [sent[0], sent[1], []])),
  ],
  ['a wrong refusal', 'but the machine gives', withAnswer('send', isSnapshot, () => ({ value: 'refused' }))],
  ['a wrong read', 'but the machine gives', withAnswer('read', isSnapshot, () => ({ value: null }))],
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
  const { valid, headlines } = judgeActors(scenario, spoiled);
  expect(headlines.map(({ mark, text }) => `${mark}: ${text}`).join()).toContain(words);
  expect(valid).toBe(false);
});
