import { afterEach, expect, it, vi } from 'vitest';
import { KeyHistory } from '../../../src/replica/raft/keys/history.ts';
import { KeyStore } from '../../../src/replica/raft/keys/key-store.ts';
import { Leases } from '../../../src/replica/raft/keys/leases.ts';
import { KeyWatches, type WatchSink } from '../../../src/replica/raft/keys/watches.ts';
import { MORE } from '../../support/more.ts';
import { KeyRun } from './key-run.ts';

/** `MORE=500 npx vitest run test/testing/simulator/key-run` runs 5,000 seeds. */
const GROUP = 10;
const seedsFrom = (first: number, length: number) => Array.from({ length }, (_, i) => first + i);

afterEach(() => {
  vi.restoreAllMocks();
});

it.each(seedsFrom(0, MORE).map((group) => group * GROUP + 1))(
  'transactions, watches and locks are right in ten seeds from %i',
  (first) => {
    const results = seedsFrom(first, GROUP).map((seed) => ({ seed, ...new KeyRun(seed).check() }));
    expect(results.filter(({ problems }) => problems.length > 0)).toEqual([]);
    for (const figure of ['transactions', 'events', 'locks', 'expiries'] as const)
      expect(
        results.some((result) => result[figure] > 0),
        figure,
      ).toBe(true);
  },
);

const { scan } = KeyStore.prototype;
const { open } = KeyWatches.prototype;
const { checkTimes } = Leases.prototype;
const { undo } = KeyHistory.prototype;

function plantInWatches(skipped: number, wrap: (sink: WatchSink) => WatchSink['send']): void {
  vi.spyOn(KeyWatches.prototype, 'open').mockImplementation(function (this: KeyWatches, range, after, sink) {
    return open.call(this, range, after + skipped, { ...sink, send: wrap(sink) });
  });
}

const BUGS: readonly { readonly bug: string; readonly problem: string; plant(): void }[] = [
  {
    bug: 'one key of a transaction is read at a later revision',
    problem: 'not strictly serializable',
    plant: () =>
      vi.spyOn(KeyHistory.prototype, 'undo').mockImplementation(function (this: KeyHistory, range, revision) {
        return undo.call(this, range, range.from === 'list/b' ? this.revision : revision);
      }),
  },
  {
    bug: 'a backlog is sent newest first',
    problem: 'out of order',
    plant: () => plantInWatches(0, (sink) => (changes) => sink.send(changes.toReversed())),
  },
  {
    bug: 'a watch resumes one revision late',
    problem: 'differs from the committed',
    plant: () => plantInWatches(1, (sink) => sink.send),
  },
  {
    bug: 'each change is sent by itself',
    problem: 'splits a revision',
    plant: () =>
      plantInWatches(0, (sink) => (changes) => {
        for (const change of changes) sink.send([change]);
      }),
  },
  {
    bug: 'a key reports its version as its create revision',
    problem: 'a register stores what the transaction planned',
    plant: () =>
      vi.spyOn(KeyStore.prototype, 'scan').mockImplementation(function* (this: KeyStore, ...given) {
        for (const item of scan.apply(this, given)) yield { ...item, created: item.version };
      }),
  },
  {
    bug: 'the leader expires leases one tick ahead',
    problem: 'ended early',
    plant: () =>
      vi.spyOn(Leases.prototype, 'checkTimes').mockImplementation(function (this: Leases, nowMs, limit) {
        checkTimes.call(this, nowMs + 100, limit);
      }),
  },
];

it.each(BUGS)('the checkers notice if $bug', ({ problem, plant }) => {
  plant();
  expect(seedsFrom(1, 100).some((seed) => new KeyRun(seed).check().problems.join().includes(problem))).toBe(
    true,
  );
});
