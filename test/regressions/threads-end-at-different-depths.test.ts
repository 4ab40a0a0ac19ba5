import { expect, it } from 'vitest';
import { Barrier, barrierMemory, type Share } from '../../src/testing/model-check/barrier.ts';
import type { Model } from '../../src/testing/model-check/model.ts';
import { PROTOCOLS } from '../../src/testing/model-check/protocols/index.ts';
import { Search } from '../../src/testing/model-check/search.ts';

// A fast thread began the next depth and stopped the search there. A slow one saw that and left one depth too early.
// The fast thread then waited for it until its timeout, and the command failed without a result.
it('a thread ends the depth in which another one has stopped the search', () => {
  let endedDepths = 0;
  class Overtaken extends Barrier {
    override endDepth(found: number, share: Share) {
      const all = super.endDepth(found, share);
      endedDepths += 1;
      this.stop();
      return all;
    }
  }
  const ownership = PROTOCOLS.find(({ name }) => name === 'ownership');
  const model = ownership?.modelOf({ nodes: 4, partitions: 3, writes: 3, timeouts: 2 }) as Model;
  new Search(model, { barrier: (states) => new Overtaken(barrierMemory(1, 30_000), 0, states) }).run();
  expect(endedDepths).toBe(2);
});
