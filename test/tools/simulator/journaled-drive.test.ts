import { expect, it } from 'vitest';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { CALM, drawOptions, replayCommand } from '../../../src/tools/simulator/options.ts';
import { createRun } from '../../../src/tools/simulator/task.ts';

function run(seed: number, faults: string, others = {}) {
  const options = {
    ...drawOptions(seed, seed % 2 === 0 ? 'lin-kv' : 'lww-kv'),
    ...CALM,
    ...{
      nodes: 3,
      seconds: 4,
      opsPerSecond: 60,
      concurrency: 30,
      valueBytes: 0,
      syncMs: 20,
      journalBytes: 8192,
    },
    nemesis: readNemesis(faults),
    ...others,
  };
  const result = createRun(options).run();
  expect(result.failure, replayCommand(options)).toBeNull();
  return result;
}

// This test has to notice the bugs that scripts/mutants.list.ts plants in the journal.
it('the journal keeps every acknowledged write through crashes, torn frames and failed writes', () => {
  let restarts = 0;
  for (let seed = 1; seed <= 12; seed += 1) {
    restarts += run(seed, 'kill:torn@2,stuck-disk@1,io-error@0.3,disk-full@0.2').stats.restarts;
  }
  expect(restarts).toBeGreaterThan(72);
});

it('a flipped bit in a frame prevents its node from starting', () => {
  const isRefused = (seed: number) =>
    run(seed, 'bit-flip@5', { seconds: 1, journalBytes: 1_000_000 }).faults.some(({ text }) =>
      /of the journal \(journal\.[01], byte \d+\) is corrupt/.test(text),
    );
  expect(Array.from({ length: 10 }, (_, i) => i).some(isRefused)).toBe(true);
});
