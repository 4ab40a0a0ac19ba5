import { expect, it } from 'vitest';
import { createMachine, emit } from 'xstate';
import { check } from '../../../src/testing/model-check/check.ts';
import type { SearchOptions } from '../../../src/testing/model-check/result.ts';
import { always, system } from '../../../src/testing/model-check/system.ts';
import { Prng } from '../../../src/util/prng.ts';
import { MORE, SOAK } from '../../support/more.ts';

// Random machines that send each other events. The reductions may not hide any combination of their states.

const TYPES = ['A', 'B', 'C'];
const NAMES = ['ann', 'bob', 'cid'];
const SEEDS = 4 * MORE;
/** Larger systems are left out. */
const MAX_STATES = 1500;

function machineOf(prng: Prng) {
  const places = Array.from({ length: 2 + prng.below(3) }, (_, i) => `s${i}`);
  const anyOf = (from: readonly string[]) => from[prng.below(from.length)] as string;
  const transition = () => ({
    target: anyOf(places),
    actions: prng.chance(0.5) ? [emit({ type: anyOf(TYPES) })] : [],
  });
  const states = places.map((place) => {
    const handled = TYPES.filter(() => prng.chance(0.7)).map((type) => [type, transition()]);
    return [place, { on: Object.fromEntries(handled), after: prng.chance(0.5) ? { 1: transition() } : {} }];
  });
  return createMachine({ id: 'any', initial: 's0', states: Object.fromEntries(states) });
}

/** The combinations of states that a search sees; null if there are too many. */
function statesSeen(seed: number, search: SearchOptions): readonly string[] | null {
  const prng = new Prng(seed);
  const [pair, single] = [machineOf(prng), machineOf(prng)];
  const [forPair, forSingle] = [0, 1].map(() => [{ type: TYPES[prng.below(3)] as string }]);
  const seen = new Set<string>();
  const observe = ({
    ann,
    bob,
    cid,
  }: { readonly [name in 'ann' | 'bob' | 'cid']: { readonly value: unknown } }) =>
    Boolean(seen.add(`${[ann.value, bob.value].sort()} ${cid.value}`));
  const model = system({
    actors: { ann: pair, bob: pair, cid: single },
    connect: Object.fromEntries(NAMES.map((name) => [name, NAMES.filter((other) => other !== name)])),
    events: { ann: forPair, bob: forPair, cid: forSingle },
    symmetric: [['ann', 'bob']],
    duplicates: prng.chance(0.7),
    crashes: prng.below(2),
    properties: [always('seen', observe as never)],
  } as never);
  return check(model, { ...search, maxStates: MAX_STATES }).complete ? [...seen].sort() : null;
}

it.runIf(SOAK)(`finds the same states with and without reductions in ${SEEDS} random systems`, () => {
  let compared = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const all = statesSeen(seed, { symmetry: false, partialOrder: false });
    if (all === null) continue;
    compared += all.length;
    for (const search of [{}, { symmetry: false }, { partialOrder: false }]) {
      expect(statesSeen(seed, search), `seed ${seed}, ${JSON.stringify(search)}`).toEqual(all);
    }
  }
  expect(compared).toBeGreaterThan(2 * SEEDS);
});
