import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Source } from '../../../src/server/actors/model/sources.ts';
import { isAwaited, type RunningPromise, WindDown } from '../../../src/server/actors/owner/wind-down.ts';
import { MORE } from '../../support/more.ts';

/** The rules of a handover, with calls in every phase: running, ended but not committed, and about to start. */

const TIMEOUT_MS = 10_000;
const SOURCES = ['quick', 'slow', 'new'].map((name) => ({ name }) as unknown as Source);
/** The actors a and b move with parts of their own, and c stays. */
const partOf = (name: string) => ({ a: 0, b: 1 })[name] ?? null;

const name = fc.constantFrom('a', 'b', 'c');
const source = fc.constantFrom(...SOURCES);
const ms = fc.oneof(fc.nat(1500), fc.nat(2 * TIMEOUT_MS));
const promise: fc.Arbitrary<RunningPromise> = fc.record({ name, source, ageMs: ms, hasEnded: fc.boolean() });
const situation = fc.record({
  durations: fc.array(fc.tuple(source, ms), { maxLength: 3 }),
  running: fc.array(promise, { maxLength: 4 }),
  leftMs: fc.oneof(fc.constant(TIMEOUT_MS), fc.integer({ min: -TIMEOUT_MS, max: TIMEOUT_MS })),
  source,
});
type Situation = typeof situation extends fc.Arbitrary<infer T> ? T : never;

function holdsBack({ durations, running, leftMs, source }: Situation, actor = 'a'): boolean {
  const windDown = new WindDown();
  for (const duration of durations) windDown.noteDuration(...duration);
  // An earlier poll must leave no trace.
  windDown.update({ timeoutMs: TIMEOUT_MS, leftMs, partOf }, [
    { name: actor, source, ageMs: TIMEOUT_MS, hasEnded: false },
  ]);
  windDown.update({ timeoutMs: TIMEOUT_MS, leftMs, partOf }, running);
  return windDown.holdsBack(actor, source);
}

const OPTIONS = { numRuns: 1000 * MORE };

it('a call starts during a handover only if a long one keeps its part, and it can end in time', async () => {
  const property = fc.property(situation, (given) => {
    expect(holdsBack(given, 'c'), 'an actor that stays').toBe(false);
    if (holdsBack(given)) return;
    const ages = given.running.flatMap(({ name, ageMs, hasEnded }) =>
      name === 'a' && !hasEnded ? [ageMs] : [],
    );
    expect(Math.max(...ages)).toBeGreaterThanOrEqual(1000);
    const lastMs = given.durations.findLast(([source]) => source === given.source)?.[1];
    // The handover still waits for the call when it has taken twice its last duration, or else the whole timeout.
    const ageMs = lastMs === undefined ? TIMEOUT_MS - 1 : 2 * lastMs;
    const started = { name: 'a', source: given.source, ageMs, hasEnded: false };
    expect(isAwaited(started, { timeoutMs: TIMEOUT_MS, leftMs: given.leftMs - ageMs })).toBe(true);
    if (lastMs !== undefined) expect(ageMs).toBeLessThan(Math.max(...ages));
  });
  await fc.assert(property, OPTIONS);
});

it('a call that has ended does not decide whether another one starts', async () => {
  const property = fc.property(situation, (given) => {
    const running = given.running.filter(({ hasEnded }) => !hasEnded);
    expect(holdsBack(given)).toBe(holdsBack({ ...given, running }));
  });
  await fc.assert(property, OPTIONS);
});

it('a quick call does not wait for a long one of its part', async () => {
  const property = fc.property(situation, fc.nat(400), (given, quickMs) => {
    const long = { name: 'a', source: SOURCES[1]!, ageMs: 1000, hasEnded: false };
    const durations: Situation['durations'] = [[given.source, quickMs]];
    expect(holdsBack({ ...given, durations, running: [long, ...given.running], leftMs: 1000 })).toBe(false);
  });
  await fc.assert(property, OPTIONS);
});

it('a handover waits for each call until its timeout, and for none beyond one and a half times that', async () => {
  const property = fc.property(promise, fc.nat(2 * TIMEOUT_MS), (running, passedMs) => {
    const awaits = isAwaited(running, { timeoutMs: TIMEOUT_MS, leftMs: TIMEOUT_MS - passedMs });
    if (passedMs < TIMEOUT_MS) expect(awaits).toBe(true);
    if (passedMs >= 1.5 * TIMEOUT_MS || (passedMs >= TIMEOUT_MS && running.ageMs >= TIMEOUT_MS))
      expect(awaits).toBe(false);
  });
  await fc.assert(property, OPTIONS);
});
