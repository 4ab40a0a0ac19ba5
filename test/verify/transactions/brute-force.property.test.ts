import { describe, expect, it } from 'vitest';
import { Dice } from '../../../src/kit/dice.ts';
import {
  checkTransactions,
  type HistoryEvent,
  type Json,
  type MicroOperation,
  type Operation,
  operations,
} from '../../../src/verify/index.ts';
import { MORE } from '../../support/more.ts';
import { Recorder } from '../recorder.ts';
import { perform, type State, type Steps, simulateTransactions } from './database.ts';

/** Compares the checker with a search through all serial orders. */

type Write = 'w' | 'append';
type Precedes = (a: Operation, b: Operation) => boolean;

const inRealTime: Precedes = (a, b) =>
  a.outcome === 'ok' && (a.completion?.index as number) < b.invocation.index;
const ORDERS = [
  ['serializable', () => false],
  ['strong-session-serializable', (a, b) => a.process === b.process && inRealTime(a, b)],
  ['strict-serializable', inRealTime],
] as const satisfies readonly (readonly [string, Precedes])[];

/** Whether some order of all committed transactions, and any of unknown outcome, gives the same replies. */
function hasSerialOrder(left: readonly Operation[], precedes: Precedes, state: State = new Map()): boolean {
  if (left.every(({ outcome }) => outcome !== 'ok')) return true;
  return left.some((next) => {
    if (next.outcome === 'fail' || left.some((other) => precedes(other, next))) return false;
    const after = new Map(state);
    const reply = JSON.stringify(perform(after, next.invocation.value as Steps));
    if (next.outcome === 'ok' && reply !== JSON.stringify(next.completion?.value)) return false;
    return hasSerialOrder(
      left.filter((one) => one !== next),
      precedes,
      after,
    );
  });
}

/** For lists, the verdicts must be equal. For registers, the checker may miss anomalies if a key has several writers. */
function compare(histories: Iterable<HistoryEvent[]>, write: Write) {
  const tally = { histories: 0, legal: 0, illegal: 0, missed: 0 };
  for (const events of histories) {
    const all = operations(events, false);
    const written = all.flatMap(({ invocation }) => [
      ...new Set((invocation.value as Steps).flatMap(([f, key]) => (f === 'r' ? [] : [key]))),
    ]);
    const mayMiss = write === 'w' && new Set(written).size < written.length;
    tally.histories += 1;
    for (const [model, precedes] of ORDERS) {
      const isLegal = hasSerialOrder(all, precedes);
      const isAccepted = checkTransactions(events, { consistencyModels: [model] }).verdict !== 'illegal';
      if (isAccepted === isLegal) tally[isLegal ? 'legal' : 'illegal'] += 1;
      else if (isAccepted && mayMiss) tally.missed += 1;
      else expect.fail(`${isLegal ? 'rejected' : 'accepted'} as ${model}: ${JSON.stringify(events)}`);
    }
  }
  expect(Math.min(tally.legal, tally.illegal)).toBeGreaterThan(tally.histories / 10);
  if (MORE > 1) process.stdout.write(`${write}: ${JSON.stringify(tally)}\n`);
}

function* product<T>([first, ...others]: readonly (readonly T[])[]): Iterable<T[]> {
  if (first === undefined) yield [];
  else for (const rest of product(others)) for (const one of first) yield [one, ...rest];
}

/** All non-empty lists of different elements. */
function arrangements(elements: readonly Json[]): Json[][] {
  return elements.flatMap((first) =>
    [[], ...arrangements(elements.filter((one) => one !== first))].map((rest) => [first, ...rest]),
  );
}

/** All histories of so many steps on two keys: every result of each read, and every division into transactions. */
function* allHistories(length: number, write: Write): Iterable<HistoryEvent[]> {
  const choices = Array.from({ length }, (_, place) =>
    (place === 0 ? ['x'] : ['x', 'y']).flatMap(
      (key): Steps => [
        ['r', key, null],
        [write, key, place + 1],
      ],
    ),
  );
  for (const requested of product(choices)) {
    const results = requested.map((step): Steps => {
      if (step[0] !== 'r') return [step];
      const values = requested.flatMap(([f, key, value]) => (f !== 'r' && key === step[1] ? [value] : []));
      return [null, ...(write === 'w' ? values : arrangements(values))].map((value) => ['r', step[1], value]);
    });
    for (const answered of product(results)) {
      for (const cuts of product(Array.from({ length: length - 1 }, (_, place) => [[], [place + 1]]))) {
        const recorder = new Recorder();
        const starts = [0, ...cuts.flat()];
        for (const [i, start] of starts.entries()) {
          recorder.begin(i % 2, 'txn', null, { value: requested.slice(start, starts[i + 1]) });
          recorder.end(i % 2, 'ok', { value: answered.slice(start, starts[i + 1]) });
        }
        yield recorder.events;
      }
    }
  }
}

/** Concurrent histories with failed and unknown transactions, in which some reads are stale. */
function* randomHistories(count: number, write: Write): Iterable<HistoryEvent[]> {
  for (let seed = 1; seed <= count; seed += 1) {
    const dice = new Dice(seed);
    const stale = ([f, key, value]: MicroOperation): MicroOperation => {
      if (f !== 'r' || dice.chance(0.6)) return [f, key, value];
      return [f, key, Array.isArray(value) && value.length > 1 ? value.slice(0, -1) : null];
    };
    const isolation = dice.pick(['serial', 'snapshot'] as const);
    const events = simulateTransactions({ seed, count: 7, clients: 3, write, isolation });
    yield events.map((event) =>
      event.type === 'ok' ? { ...event, value: (event.value as Steps).map(stale) } : event,
    );
  }
}

describe.each(['append', 'w'] as const)('with %s', (write) => {
  const length = MORE >= 100 ? 6 : MORE > 1 ? 5 : 4;
  it(
    `agrees on all histories of ${length} steps`,
    () => compare(allHistories(length, write), write),
    MORE * 120_000,
  );
  it(
    'agrees on random histories of 7 transactions',
    () => compare(randomHistories(1000 * MORE, write), write),
    MORE * 120_000,
  );
});
