import { expect, it } from 'vitest';
import { apply, emptyWorld } from '../../src/core/trace/world.ts';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { drawOptions } from '../../src/tools/simulator/options.ts';
import { LogRun } from '../../src/tools/simulator/stores/log-run.ts';
import { soakOnly } from '../support/more.ts';

/**
 * Found in the live view of `sim --seed 7`. n2 had led term 3. Its disk was corrupt, so every later start was
 * refused. The live view still showed n2 as running.
 *
 * Cause: the simulator traced the attempt to start as `restart`, and did not trace that the start was
 * refused.
 */
it('a node that cannot start because of its disk is down in the trace', () => {
  const options = { ...drawOptions(7, 'lin-kv'), nodes: 3, nemesis: readNemesis('bit-flip@0.5') };
  // Seed 5 has a refused start. If a change of the simulator moves it, the soak shows another one.
  const refusals = [5, ...soakOnly(1, 2, 3, 4, 6, 7, 8)].flatMap((seed) => {
    const world = emptyWorld([]);
    const result = new LogRun({ ...options, seed }, undefined, (record) => {
      apply(world, record);
      return true;
    }).run();
    const down = [...world.nodes].filter(([, { up }]) => !up).map(([name]) => name);
    expect(down.sort()).toEqual([...result.stats.refused].sort());
    return down.map((name) => world.nodes.get(name)?.reason);
  });
  expect(refusals.length).toBeGreaterThan(0);
  for (const reason of refusals) expect(reason).toMatch(/^n\d does not run: .+/);
});
