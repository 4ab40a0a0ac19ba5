import { expect, it } from 'vitest';
import { always, type ProtocolDefinition } from '../../../../src/core/maelstrom/protocol/index.ts';
import { findBrokenAssumption, readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { drawProtocolOptions } from '../../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../../src/tools/simulator/read-options.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { generateProtocol, viewOf } from './random-protocol.ts';

/** The search must finish for these seeds. The soak adds more seeds, and skips charts that are too large. */
const GATE_SEEDS = [1, 2, 3];
const SEEDS = SOAK ? Array.from({ length: 6 * MORE }, (_, index) => index + 1) : GATE_SEEDS;
const RUNS = 10;
/** Some random charts never stop sending. */
const MAX_STEPS = 100;
const MAX_STATES = 3000;
/** The timers of these charts take a few milliseconds, so the faults must be frequent. */
const FAULTS = readNemesis('kill:sender@0.02,pause@0.02,partition@0.02,loss:0.2,duplicate:0.3,reorder:0.3');

function withInvariant(
  definition: ProtocolDefinition,
  holds: (view: string, down: readonly string[]) => boolean,
): ProtocolDefinition {
  return {
    ...definition,
    properties: [
      always('the invariant', (nodes, { down }) =>
        holds(`${Object.values(nodes).map(viewOf)} ${down}`, down),
      ),
    ],
  };
}

/** The views of one run until it exceeds the bound on crashes. Each violates the invariant that excludes it. */
function simulate({ definition, bounds }: ReturnType<typeof generateProtocol>, seed: number): string[] {
  const views: string[] = [];
  let crashes = 0;
  let wereDown = 0;
  const observed = withInvariant(definition, (view, down) => {
    if (down.length > wereDown) crashes += 1;
    wereDown = down.length;
    return crashes <= bounds.crashes && views.push(view) < MAX_STEPS;
  });
  const drawn = drawProtocolOptions(seed, {
    ...summarizeProtocol(definition),
    nodes: bounds.nodes,
    nodeCount: bounds.nodes,
  });
  const nemesis = FAULTS.filter(
    (fault, index) => (seed >> index) % 2 === 1 && findBrokenAssumption(definition, fault) === null,
  );
  const { failure } = new ProtocolRun(observed, { ...drawn, seconds: 0.1, maxDelayMs: 5, nemesis }).run();
  if (failure !== null) expect(failure).toContain('"the invariant" does not hold');
  return views;
}

it.for(SEEDS)(
  'check finds every violation that sim finds in the random protocol of seed %i',
  (seed, { skip }) => {
    const generated = generateProtocol(seed);
    const { definition, bounds, prng } = generated;
    const missing = new Set(
      Array.from({ length: RUNS }, () => simulate(generated, prng.seed() >>> 1)).flat(),
    );
    const last = [...missing].at(-1);
    const options = { nodes: bounds.nodes, crashes: bounds.crashes, maxStates: MAX_STATES };
    const collecting = withInvariant(definition, (view) => {
      missing.delete(view);
      return true;
    });
    const { complete } = check(collecting, { ...options, onProgress: () => missing.size === 0 });
    if (!GATE_SEEDS.includes(seed) && !complete && missing.size > 0) skip('too large for a complete search');
    expect([...missing]).toEqual([]);
    expect(
      check(
        withInvariant(definition, (view) => view !== last),
        options,
      ).verdict,
    ).toBe('violated');
  },
);
