import { expect, test } from 'vitest';
import { SOAK } from '../../support/more.ts';
import { faultsIn, injectedFaults, unpaired } from './faults-in.ts';
import { type Ran, ran } from './ran.ts';

// Short runs against our own nodes, on real disks. What takes longer is for `actorum test` by hand.

async function runTest(args: readonly string[]): Promise<Ran> {
  const run = await ran([
    '--rate',
    SOAK ? '300' : '100',
    '--nemesis-interval',
    '0.5',
    '--no-report',
    ...args,
  ]);
  const { results, history } = run;
  expect(results.anomalies).toEqual([]);
  // On a busy machine the cluster may serve nothing in this short time, which is unknown. The last reads are checked.
  expect([true, 'unknown']).toContain(results.valid);
  expect(results.headlines.join()).toContain('LINEARIZABLE');
  expect(unpaired(history)).toEqual([]);
  expect(faultsIn(history).at(-1)).toBe('heal');
  return run;
}

/** The log is compacted all the time, so that a node that returns or joins is sent a snapshot. */
const SHORT_LOGS = ['--', '--checkpoint-entries', '20', '--trailing-entries', '2'];

test.runIf(SOAK)('nodes stay linearizable under simultaneous kills and partitions', async () => {
  const { history, results } = await runTest(['--time-limit', '2.5', '--nemesis', 'kill,partition']);
  expect(injectedFaults(history)).toEqual(new Set(['kill', 'partition']));
  expect(results.messages.lost).toBeGreaterThan(0);
});

test.runIf(SOAK)('acknowledged writes survive a power failure of all nodes during snapshots', async () => {
  const { history } = await runTest(['--time-limit', '2.5', '--nemesis', 'kill-all', ...SHORT_LOGS]);
  expect(faultsIn(history)).toContain('kill-all n1 n2 n3');
});

test.runIf(SOAK)(
  'membership changes during kills cause no anomaly, also in the replies of a removed node',
  async () => {
    const args = ['--nemesis', 'membership@10,kill', '--time-limit', '6', ...SHORT_LOGS];
    const faults: string[] = [];
    // A change needs a leader, which is rare between kills on a busy machine.
    for (let runs = 0; runs < 10 && !faults.includes('membership'); runs += 1)
      faults.push(...(await runTest(args)).results.faults.map(({ fault }) => fault));
    expect(faults).toContain('membership');
  },
);

test.runIf(SOAK)('a paused leader, slow disks and clock jumps cause no anomaly', async () => {
  const faults = ['--nemesis', 'pause:leader,slow-disk,clock-skew@2', '--time-limit', '2'];
  const { results } = await runTest(['-w', 'ryw-kv', ...faults]);
  expect(new Set(results.faults.map(({ fault }) => fault))).toEqual(
    new Set(['pause', 'slow-disk', 'clock-skew']),
  );
});

// The test ended with an error at the first response of a leader, because this reply was unknown.
test('leaders transfer their leadership on request', async () => {
  const { results } = await runTest(['--nemesis', 'transfer@4', '--time-limit', '2']);
  expect(results.faults.map(({ fault }) => fault)).toContain('transfer');
});
