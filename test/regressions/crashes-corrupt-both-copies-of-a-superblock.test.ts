import { expect, it } from 'vitest';
import { CrashEngine } from '../support/crash-engine.ts';
import { readAll, start } from '../support/disk-model.ts';

/**
 * Found by the simulator (seed 7310108: 70% of crashes tear a write, and all nodes crash often). Three
 * crashes in a row corrupted both copies of a superblock, and the node refused to start: "superblock 1 (both
 * copies) is corrupt". No acknowledged write was corrupt.
 *
 * Cause: a superblock has two copies, and the first was always written first. If the second copy was already
 * corrupt, a crash during the write of the first left no intact copy. Now a corrupt copy is written first.
 */
it('a node starts with its durable state after crashes during the first batches of several starts', () => {
  const first = new CrashEngine();
  const started = start(first);
  first.complete();
  started.opened?.disk.write({ type: 'persist', hardState: { term: 7, votedFor: 'b' }, log: null });
  started.opened?.disk.sync(() => {});
  first.complete();

  const seen = { starts: 0 };
  const crash = (engine: CrashEngine, timesLeft: number): void => {
    seen.starts += 1;
    // Throws when it finds corruption.
    const { opened } = start(engine);
    if (timesLeft > 0) {
      const puts = engine.inFlight?.length ?? 0;
      for (let put = 0; put < puts; put += 1) crash(engine.crashed(put, 5), timesLeft - 1);
      return;
    }
    expect(opened).toBe(null);
    const last = engine.crashed(0, null);
    const begun = start(last);
    last.complete();
    expect(begun.opened === null ? null : readAll(begun.opened)).toMatchObject({ term: 7, votedFor: 'b' });
  };
  crash(first.crashed(0, null), 5);
  expect(seen.starts).toBe(1 + 4 + 4 ** 2 + 4 ** 3 + 4 ** 4 + 4 ** 5);
});
