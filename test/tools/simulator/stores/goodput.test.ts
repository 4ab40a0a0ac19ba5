import { expect, it } from 'vitest';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { CALM, drawOptions, replayCommand } from '../../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import { MORE } from '../../../support/more.ts';

const NEMESIS = 'slow-link@0.5,burst:50@0.5';
const seeds = Array.from({ length: MORE }, (_, position) => position + 1);

function createRun(seed: number) {
  const load = { nodes: 3, seconds: 6, opsPerSecond: 20, concurrency: 5, keys: 20 };
  const options = { ...drawOptions(seed, 'ryw-kv'), ...CALM, ...load, nemesis: readNemesis(NEMESIS) };
  return new LogRun(options, () => {}, null);
}

it.each(seeds)('goodput returns after slow links and bursts (seed %i)', (seed) => {
  const { failure, stats, options } = createRun(seed).run();
  expect(failure, replayCommand(options)).toBeNull();
  expect(Object.keys(stats.faults)).toEqual(expect.arrayContaining(['slow-link', 'burst']));
  expect(stats.info + stats.fail).toBeGreaterThan(0);
});

it('a run fails if its cluster stays slow', () => {
  const run = createRun(1);
  run.advance(7000);
  run.network.links.disturb({ delayMs: 350 });
  expect(run.run().failure).toContain('goodput returns');
});
