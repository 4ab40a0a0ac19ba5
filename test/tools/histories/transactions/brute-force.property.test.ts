import { describe, expect, it } from 'vitest';
import { Prng } from '../../../../src/core/util/prng.ts';
import {
  type ConsistencyModel,
  checkTransactions,
  type HistoryEvent,
  type Json,
  type MicroOperation,
  operations,
  type RecordedOperation,
} from '../../../../src/tools/histories/index.ts';
import { MORE } from '../../../support/more.ts';
import { Recorder } from '../recorder.ts';
import { perform, type State, type Steps, simulateTransactions } from './database.ts';

/** Compares the checker with a search through all orders of commits. */

type Write = 'w' | 'append';
type Precedes = (a: RecordedOperation, b: RecordedOperation) => boolean;

const inRealTime: Precedes = (a, b) =>
  a.outcome === 'ok' && (a.completion?.index as number) < b.invocation.index;
const inProcess: Precedes = (a, b) => a.process === b.process && inRealTime(a, b);
const MODELS = [
  ['serializable', (all) => hasSerialOrder(all, () => false)],
  ['strong-session-serializable', (all) => hasSerialOrder(all, inProcess)],
  ['strict-serializable', (all) => hasSerialOrder(all, inRealTime)],
  ['strong-session-snapshot-isolation', (all) => hasSnapshots(all, inProcess)],
  ['strong-snapshot-isolation', (all) => hasSnapshots(all, inRealTime)],
] as const satisfies readonly (readonly [ConsistencyModel, (all: readonly RecordedOperation[]) => boolean])[];

/** Whether some order of all committed transactions, and any of unknown outcome, gives the same replies. */
function hasSerialOrder(
  left: readonly RecordedOperation[],
  precedes: Precedes,
  state: State = new Map(),
): boolean {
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

type Commit = { readonly operation: RecordedOperation; readonly after: State };

/**
 * The same for snapshot isolation (Berenson et al. 1995, section 4.2). A transaction reads the state after some commit.
 * No later commit before its own may precede it, or write one of its keys.
 */
function hasSnapshots(
  left: readonly RecordedOperation[],
  precedes: Precedes,
  log: readonly Commit[] = [],
): boolean {
  if (left.every(({ outcome }) => outcome !== 'ok')) return true;
  return left.some((next) => {
    if (next.outcome === 'fail' || left.some((other) => precedes(other, next))) return false;
    const steps = next.invocation.value as Steps;
    const mustSee = ({ operation }: Commit): boolean =>
      precedes(operation, next) || keysWrittenBy(operation).some((key) => keysWrittenBy(next).includes(key));
    const snapshots = [new Map(), ...log.map(({ after }) => after)].slice(log.findLastIndex(mustSee) + 1);
    const fits = (state: State) =>
      JSON.stringify(perform(new Map(state), steps)) === JSON.stringify(next.completion?.value);
    if (next.outcome === 'ok' && !snapshots.some(fits)) return false;
    const after = new Map(log.at(-1)?.after);
    perform(after, steps);
    return hasSnapshots(
      left.filter((one) => one !== next),
      precedes,
      [...log, { operation: next, after }],
    );
  });
}

function keysWrittenBy({ invocation }: RecordedOperation): Json[] {
  return [...new Set((invocation.value as Steps).flatMap(([f, key]) => (f === 'r' ? [] : [key])))];
}

/**
 * For lists, the verdicts must be equal. For registers, the checker may miss anomalies if a key has several writers,
 * except under the `exact` models.
 */
function compare(histories: Iterable<HistoryEvent[]>, write: Write, exact: readonly ConsistencyModel[] = []) {
  const tally = { histories: 0, legal: 0, illegal: 0, missed: 0 };
  for (const events of histories) {
    const all = operations(events, false);
    const written = all.flatMap(keysWrittenBy);
    const mayMiss = write === 'w' && new Set(written).size < written.length;
    tally.histories += 1;
    for (const [model, allows] of MODELS) {
      // Nothing is inferred for lists, and their unread appends can hide a violation of snapshot isolation.
      if (write === 'append' && model.endsWith('snapshot-isolation')) continue;
      const isLegal = allows(all);
      const isAccepted = checkTransactions(events, { consistencyModels: [model] }).verdict !== 'illegal';
      if (isAccepted === isLegal) tally[isLegal ? 'legal' : 'illegal'] += 1;
      else if (isAccepted && mayMiss && !exact.includes(model)) tally.missed += 1;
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
  const choices = Array.from({ length }, (_, index) =>
    (index === 0 ? ['x'] : ['x', 'y']).flatMap(
      (key): Steps => [
        ['r', key, null],
        [write, key, index + 1],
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
      for (const cuts of product(Array.from({ length: length - 1 }, (_, index) => [[], [index + 1]]))) {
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
    const prng = new Prng(seed);
    const stale = ([f, key, value]: MicroOperation): MicroOperation => {
      if (f !== 'r' || prng.chance(0.6)) return [f, key, value];
      return [f, key, Array.isArray(value) && value.length > 1 ? value.slice(0, -1) : null];
    };
    const isolation = prng.pick(['serial', 'snapshot'] as const);
    const events = simulateTransactions({ seed, count: 7, clients: 3, write, isolation });
    yield events.map((event) =>
      event.type === 'ok' ? { ...event, value: (event.value as Steps).map(stale) } : event,
    );
  }
}

describe.each(['append', 'w'] as const)(
  'the checker compared with brute force, for writes of type %s',
  (write) => {
    const length = 3 + [2, 10, 100].filter((least) => MORE >= least).length;
    it(
      `agrees on all histories of ${length} steps`,
      () => compare(allHistories(length, write), write),
      MORE * 120_000,
    );
    it(
      'agrees on random histories of 7 transactions',
      () => compare(randomHistories(100 * MORE, write), write),
      MORE * 120_000,
    );
  },
);

/** Concurrent histories of registers in which a read returns any value that was requested for its key so far. */
function* staleHistories(
  count: number,
  keys: readonly string[],
  mostSteps: number,
): Iterable<HistoryEvent[]> {
  for (let seed = 1; seed <= count; seed += 1) {
    const prng = new Prng(seed);
    const recorder = new Recorder();
    const written: MicroOperation[] = [];
    const step = (): MicroOperation => {
      if (prng.chance(0.45)) return ['r', prng.pick(keys), null];
      written.push(['w', prng.pick(keys), written.length + 1]);
      return written.at(-1)!;
    };
    const answer = ([f, key, value]: MicroOperation): MicroOperation => {
      const values = written.flatMap((one) => (one[1] === key ? [one[2]] : []));
      return [f, key, f === 'r' ? (values.at(-1 - prng.pick([0, 0, 0, 1, 1, 2])) ?? null) : value];
    };
    const clients = [0, 1, 2].map((process) => ({ process, steps: null as Steps | null }));
    for (let left = 6; left > 0 || clients.some(({ steps }) => steps !== null);) {
      const client = prng.pick(clients);
      if (client.steps !== null) {
        const type = prng.chance(0.1) ? 'info' : 'ok';
        recorder.end(client.process, type, { value: client.steps.map(answer) });
        client.steps = null;
        if (type === 'info') client.process += clients.length;
      } else if (left > 0) {
        left -= 1;
        client.steps = Array.from({ length: 1 + prng.below(mostSteps) }, step);
        recorder.begin(client.process, 'txn', null, { value: client.steps });
      }
    }
    yield recorder.events;
  }
}

describe('with stale reads of registers', () => {
  it(
    'rejects no legal history',
    () => compare(staleHistories(100 * MORE, ['x', 'y'], 2), 'w'),
    MORE * 120_000,
  );
  it(
    'decides linearizability exactly if transactions have one step',
    () =>
      compare(staleHistories(100 * MORE, ['x'], 1), 'w', [
        'strict-serializable',
        'strong-snapshot-isolation',
      ]),
    MORE * 120_000,
  );
});
