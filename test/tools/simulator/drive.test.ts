import { describe, expect, it } from 'vitest';
import type { DiskFailure } from '../../../src/core/runtime/ports.ts';
import type { Put } from '../../../src/core/storage/engine.ts';
import { PlainCodec } from '../../../src/core/storage/records.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import { CHECKED, type Records, SimulatedDrive } from '../../../src/tools/simulator/drive.ts';

const RECORDS: Records<string> = {
  codec: new PlainCodec() as never,
  torn: (value) => `${value} torn`,
  flipped: (value) => `${value} flipped`,
};
const BATCH: readonly Put<string>[] = [
  ['a', '1'],
  ['b', '2'],
  ['c', '3'],
];

/** A drive whose syncs complete on demand. */
function driveWith(seed: number) {
  const waiting: (() => void)[] = [];
  const drive = new SimulatedDrive<string>(new Prng(seed), RECORDS, (run) => waiting.push(run));
  const sync = () =>
    waiting.splice(0).forEach((run) => {
      run();
    });
  const commit = (batch: readonly Put<string>[]): (DiskFailure | null)[] => {
    const ends: (DiskFailure | null)[] = [];
    drive.commit(batch, (failure) => ends.push(failure));
    return ends;
  };
  return {
    drive,
    sync,
    commit,
    holds: () => [...drive.content.range('', '~')].map(([key, value]) => key + value).join(' '),
  };
}

describe('a simulated drive', () => {
  it('ignores what a crashed node still writes in the same event (lww-kv, seed 1000486)', () => {
    const { drive, commit, sync, holds } = driveWith(1);
    const beforeCrash = drive.untilCrash();
    drive.crash('lost');
    beforeCrash.commit([['a', 'late']], () => {});
    // The next start of the node commits at once.
    commit(BATCH);
    sync();
    expect(holds()).toBe('a1 b2 c3');
  });

  it('makes a batch visible atomically when it is synced, and not before', () => {
    const { drive, sync, commit, holds } = driveWith(1);
    const ends = commit(BATCH);
    expect([holds(), ends]).toEqual(['', []]);
    sync();
    expect([holds(), ends]).toEqual(['a1 b2 c3', [null]]);
    commit([['b', null]]);
    sync();
    expect([holds(), [...drive.content.keys('b', '~')], drive.content.last('', 'c')]).toEqual([
      'a1 c3',
      ['c'],
      ['a', '1'],
    ]);
  });

  it('loses unsynced writes in a crash, and never completes their sync', () => {
    const { drive, sync, commit, holds } = driveWith(1);
    const ends = commit(BATCH);
    expect(drive.crash('lost')).toBe(0);
    sync();
    expect([holds(), ends, drive.crash('lost')]).toEqual(['', [], null]);
  });

  it('completes no commit after it hangs, until the machine has crashed', () => {
    const { drive, sync, commit, holds } = driveWith(1);
    drive.sticksAfter = 1;
    commit([['a', '1']]);
    sync();
    const stuck = commit([['b', '2']]);
    sync();
    expect([holds(), stuck, drive.isSound]).toEqual(['a1', [], false]);
    drive.crash('lost');
    commit([['c', '3']]);
    sync();
    expect([holds(), drive.isSound]).toEqual(['a1 c3', true]);
  });

  it('keeps any prefix of a batch in a torn crash, with the last put torn or intact', () => {
    const met = new Set<string>();
    for (let seed = 1; seed <= 200; seed += 1) {
      const { drive, commit, holds } = driveWith(seed);
      commit(BATCH);
      drive.crash('torn');
      met.add(holds());
    }
    expect([...met].sort()).toEqual(
      ['', 'a1', 'a1 torn', 'a1 b2', 'a1 b2 torn', 'a1 b2 c3', 'a1 b2 c3 torn'].sort(),
    );
  });

  it.each(['io', 'sync'] as const)('fails one commit (%s), and may keep any prefix of it', (kind) => {
    const met = new Set<string>();
    for (let seed = 1; seed <= 100; seed += 1) {
      const { drive, sync, commit, holds } = driveWith(seed);
      drive.failNext(kind);
      const ends = commit(BATCH);
      sync();
      expect(ends).toMatchObject([{ kind }]);
      met.add(holds().split(' ').length.toString() + holds().includes('torn'));
      const after = commit([['z', '9']]);
      sync();
      expect(after).toEqual([null]);
    }
    expect(met.size).toBeGreaterThan(4);
  });

  it('refuses new data while it is full, but allows deletions', () => {
    const { drive, sync, commit, holds } = driveWith(1);
    commit(BATCH);
    sync();
    drive.isFull = true;
    const ends = [commit([['d', '4']])];
    sync();
    ends.push(commit([['a', null]]));
    sync();
    drive.isFull = false;
    ends.push(commit([['d', '4']]));
    sync();
    expect(ends).toMatchObject([[{ kind: 'full' }], [null], [null]]);
    expect(holds()).toBe('b2 c3 d4');
  });

  it('flips one bit of one record', () => {
    const { drive, sync, commit, holds } = driveWith(1);
    expect(drive.flipBit()).toBeNull();
    commit(BATCH);
    sync();
    const key = drive.flipBit();
    expect(holds().match(/flipped/g)).toHaveLength(1);
    expect(drive.content.get(key ?? '')).toMatch(/flipped/);
  });
});

describe('corruption of bytes', () => {
  const value = Uint8Array.from({ length: 40 }, (_, i) => i + 1);

  it('flips exactly one bit of a copy, and does not change the original', () => {
    for (let seed = 1; seed <= 50; seed += 1) {
      const flipped = CHECKED.flipped(value, new Prng(seed));
      const bits = [...flipped].map((byte, i) => (byte ^ value[i]!).toString(2).replace(/0/g, '').length);
      expect(bits.reduce((sum, count) => sum + count, 0)).toBe(1);
    }
    expect(value[0]).toBe(1);
  });

  it('simulates a torn write as a prefix, followed by nothing or by zeros', () => {
    const met = new Set<string>();
    for (let seed = 1; seed <= 50; seed += 1) {
      const torn = CHECKED.torn(value, new Prng(seed));
      const kept = [...torn].findIndex((byte, i) => byte !== value[i]);
      met.add(torn.length < value.length ? 'shorter' : 'zeros');
      expect(
        kept === -1 ? torn.length < value.length : [...torn.slice(kept)].every((byte) => byte === 0),
      ).toBe(true);
    }
    expect(met.size).toBe(2);
  });
});
