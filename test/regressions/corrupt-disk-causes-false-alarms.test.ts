import { expect, it } from 'vitest';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { drawOptions, type SimulationOptions } from '../../src/tools/simulator/options.ts';
import { createRun } from '../../src/tools/simulator/task.ts';
import { soakOnly } from '../support/more.ts';

/** The options that showed the bug, where a seed draws other ones. */
const ORIGINAL: { readonly [seed: number]: Partial<SimulationOptions> } = {
  106117225: {
    seconds: 3,
    nemesis: readNemesis(
      'kill@0.1,partition@0.2,loss:0.2,duplicate:0.02,late:0.01,disk-full@0.1,bit-flip@0.1,transfer@0.1,membership@2,stuck-disk@1',
    ),
  },
};

/**
 * Found by the simulator, after a flipped bit had stopped a node. It reported two failures that were none.
 *
 * Causes:
 * - "The applied index never goes back": the node found the corruption while it ran, and later restarted from a checkpoint.
 *   The invariants were not told of this kind of crash, and compared the two incarnations.
 * - "Without writes no value changes": a late message of the stopped node had the only copy of a write. It arrived after
 *   the other nodes had agreed.
 */
it.each([
  ['ryw-kv', 106117225],
  ['lww-kv', 100911255],
  ['lww-kv', 105709046],
  ...soakOnly(['lww-kv', 106906129] as const),
] as const)('a run of %s with seed %i passes, although a corrupt disk stops a node', (workload, seed) => {
  const { failure, stats } = createRun({ ...drawOptions(seed, workload), ...ORIGINAL[seed] }).run();
  expect(failure).toBeNull();
  expect(stats.refused).not.toEqual([]);
});
