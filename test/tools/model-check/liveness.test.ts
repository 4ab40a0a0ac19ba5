import { expect, it } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { searchLiveness } from '../../../src/tools/model-check/liveness.ts';
import { type Model, symmetries } from '../../../src/tools/model-check/model.ts';
import { MORE } from '../../support/more.ts';

// Random graphs whose edges are timeouts, and so weakly fair. A naive search tries every set of states as the one in
// which a run stays for ever.

const SEEDS = 1500 * MORE;
const EVENTS = ['a', 'b', 'c'];

type Edge = { readonly from: number; readonly event: string; readonly to: number };
type Graph = { readonly size: number; readonly edges: readonly Edge[] };

/** The state with the number `size` is the goal. Most states can reach it, so that a verdict depends on the cycles. */
function drawGraph(prng: Prng): Graph {
  const size = 2 + prng.below(7);
  const edges: Edge[] = [];
  for (let from = 0; from < size; from += 1) {
    for (const event of EVENTS.filter(() => prng.chance(0.8))) {
      const isExit = prng.chance(event === 'a' ? 0.7 : 0.15);
      edges.push({ from, event, to: isExit ? size : prng.below(size) });
    }
  }
  return { size, edges };
}

function listReached(start: number, edges: readonly Edge[]): Set<number> {
  const reached = new Set([start]);
  for (const state of reached) for (const { from, to } of edges) if (from === state) reached.add(to);
  return reached;
}

/** The states of all sets in which a fair run can stay. */
function listTraps({ size, edges }: Graph): Set<number> {
  const reachable = [...listReached(0, edges)].filter((state) => state !== size);
  const traps = new Set<number>();
  for (let bits = 1; bits < 2 ** reachable.length; bits += 1) {
    const states = reachable.filter((_, index) => (bits >> index) & 1);
    const inside = edges.filter(({ from, to }) => states.includes(from) && states.includes(to));
    const isAlwaysEnabled = (event: string) =>
      states.every((state) => edges.some((edge) => edge.from === state && edge.event === event));
    const isFair = EVENTS.filter(isAlwaysEnabled).every((event) =>
      inside.some((edge) => edge.event === event),
    );
    if (isFair && states.every((state) => listReached(state, inside).size === states.length))
      for (const state of states) traps.add(state);
  }
  return traps;
}

function search({ size, edges }: Graph) {
  const goal = {
    kind: 'eventually',
    name: 'goal',
    holds: ({ actors }) => actors.only === size,
  } satisfies Model<number>['properties'][0];
  const model: Model<number, string, number> = {
    actors: ['only'],
    symmetries: symmetries([]),
    shared: 0,
    start: () => ({ local: 0, sent: [], note: null }),
    step: (_, state, type) =>
      edges.flatMap(({ from, event, to }) =>
        from === state && event === type ? { local: to, sent: [], note: null } : [],
      ),
    timeouts: (_, state) => edges.flatMap(({ from, event }) => (from === state ? event : [])),
    externalEvents: () => [],
    record: (shared) => shared,
    view: (state) => state,
    show: String,
    isRepeatable: () => false,
    properties: [goal],
  };
  return searchLiveness(model, goal, 1000);
}

it(`finds a fair run without the goal exactly if a naive search does, in ${SEEDS} random graphs`, () => {
  let violations = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const graph = drawGraph(new Prng(seed));
    const traps = listTraps(graph);
    const { violation } = search(graph);
    expect(violation !== null, `seed ${seed}`).toBe(traps.size > 0);
    if (violation === null) continue;
    violations += 1;
    const entry = violation.trace.at(-1)?.world.actors.only ?? 0;
    expect([...traps], `seed ${seed}`).toContain(entry);
    expect(violation.cycle.at(-1)?.world.actors.only ?? entry, `seed ${seed}`).toBe(entry);
  }
  expect(violations / SEEDS).toBeGreaterThan(0.2);
  expect(violations / SEEDS).toBeLessThan(0.8);
});
