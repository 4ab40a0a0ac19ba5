import { expect, it } from 'vitest';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { StateItems } from '../../../../src/core/replica/raft/state-items.ts';
import {
  isOutvoted,
  SCRUB_INTERVAL_MS,
  Scrubber,
  type ScrubResult,
} from '../../../../src/server/stores/raft/scrubber.ts';
import { Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';

it('scrubs repeat, and each sees the state at its own index', () => {
  const schedule = new Schedule();
  const scrubber = new Scrubber({
    nowMs: () => schedule.nowMs,
    timers: simulatedTimers(schedule, (run) => run()),
  });
  const pass = (ms: number) => {
    for (const endMs = schedule.nowMs + ms; schedule.runNext(endMs););
    return scrubber.isDue;
  };
  const items = new StateItems();
  const hashes = ['a', 'b', 'a'].map((value, index) => {
    expect([pass(SCRUB_INTERVAL_MS / 2), pass(SCRUB_INTERVAL_MS / 2)]).toEqual([false, true]);
    items.set('page/key', value);
    scrubber.begin(index, items.freeze());
    items.set('page/key', index);
    pass(1000);
    return scrubber.latest?.hash;
  });
  expect(hashes.map((hash) => hash === hashes[0])).toEqual([true, false, true]);
});

it('only a majority with one hash at the same index outvotes a node', () => {
  const [own, other] = [
    { index: 5, hash: 1 },
    { index: 5, hash: 2 },
  ];
  const judge = (third?: ScrubResult) =>
    isOutvoted(own, membershipOf(['a', 'b', 'c']), (node) => ({ a: own, b: other, c: third })[node]);
  expect(judge(other)).toBe(true);
  expect([own, undefined, { index: 5, hash: 3 }, { index: 4, hash: 2 }].filter(judge)).toEqual([]);
});
