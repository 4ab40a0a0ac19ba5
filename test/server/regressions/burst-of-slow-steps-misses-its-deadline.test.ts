/**
 * In a burst of slow steps, one started just before its request's deadline, so its client did not learn the outcome.
 * Cause: the latest start of a request was fixed at its arrival, before any step of the burst had been measured.
 */

import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { MemoryOwner } from '../actors/memory-owner.ts';

const DEADLINE_MS = 5000;

it.each([650, 900, 1500])('no step of %d ms ends after the deadline of its request', async (stepMs) => {
  const endTimes: number[] = [];
  const work = () => {
    owner.wallMs += stepMs;
    endTimes.push(owner.wallMs - startMs);
  };
  const slow = createMachine({ id: 'slow', on: { WORK: { actions: work } } });
  const owner: MemoryOwner = new MemoryOwner([slow], { nowMs: () => owner.wallMs });
  const startMs = owner.wallMs;
  const send = { type: 'send', event: owner.types.codec.encode({ type: 'WORK' }, String) };

  const responses = Array.from({ length: 20 }, () => owner.begin('slow/a', send, undefined, DEADLINE_MS));
  await owner.settle(60_000);

  expect(endTimes.at(-1)).toBeLessThan(DEADLINE_MS);
  expect(endTimes.at(-1)).toBeGreaterThanOrEqual(DEADLINE_MS / 2);
  const refused = responses.slice(endTimes.length).flat();
  expect(refused).toEqual(Array(20 - endTimes.length).fill(expect.objectContaining({ code: 11 })));
});
