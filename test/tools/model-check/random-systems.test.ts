import { expect, it } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { check } from '../../../src/tools/model-check/check.ts';
import { type Model, symmetries } from '../../../src/tools/model-check/model.ts';
import type { SearchOptions } from '../../../src/tools/model-check/result.ts';
import { MORE } from '../../support/more.ts';

// Random automata that send each other events. The reductions may not hide any combination of their states.

const TYPES = ['A', 'B', 'C'];
const TIMEOUT = 'timeout';
const NAMES = ['ann', 'bob', 'cid'];
const SEEDS = 8 * MORE;
/** Larger systems are left out. */
const MAX_STATES = 3000;

/** The next state, and the event that all other actors get. */
type Transition = { readonly target: number; readonly sends: string | null };

/** The transitions of each state, by their events. They form a tree, so a state shows the order of its events. */
function drawAutomaton(prng: Prng): readonly ReadonlyMap<string, Transition>[] {
  let latest = 0;
  const draw = () => ({ target: ++latest, sends: prng.chance(0.5) ? prng.pick(TYPES) : null });
  return Array.from({ length: 2 + prng.below(2) }, () => {
    const events = [...TYPES, TIMEOUT].filter(() => prng.chance(0.6));
    return new Map(events.map((event) => [event, draw()]));
  });
}

/** The combinations of states that a search sees; null if there are too many. */
function statesSeen(seed: number, search: SearchOptions): readonly string[] | null {
  const prng = new Prng(seed);
  const [pair, single] = [drawAutomaton(prng), drawAutomaton(prng)];
  const transitionOf = (actor: string, state: number, event: string) =>
    (actor === 'cid' ? single : pair)[state]?.get(event);
  const [request, duplicates] = [prng.pick(TYPES), prng.chance(0.7)];
  const seen = new Set<string>();
  const model: Model<number, string, number> = {
    actors: NAMES,
    symmetries: symmetries([['ann', 'bob']]),
    // The number of requests that clients may still send.
    shared: 1,
    start: () => ({ local: 0, sent: [], note: null }),
    step(actor, state, event) {
      const { target, sends } = transitionOf(actor, state, event) ?? { target: state, sends: null };
      const others = NAMES.filter((name) => name !== actor);
      const sent = sends === null ? [] : others.map((to) => ({ to, event: sends }));
      return [{ local: target, sent, note: null }];
    },
    timeouts: (actor, state) => (transitionOf(actor, state, TIMEOUT) ? [TIMEOUT] : []),
    externalEvents: (left) =>
      left === 0 ? [] : NAMES.map((to) => ({ to, event: request, shared: left - 1 })),
    record: (left) => left,
    view: (state) => state,
    show: String,
    isRepeatable: () => duplicates,
    properties: [
      {
        kind: 'always',
        name: 'seen',
        holds: ({ actors: { ann, bob, cid } }) => Boolean(seen.add(`${[ann, bob].sort()} ${cid}`)),
      },
    ],
  };
  return check(model, { ...search, maxStates: MAX_STATES }).complete ? [...seen].sort() : null;
}

it(`finds the same states with and without reductions in ${SEEDS} random systems`, () => {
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
