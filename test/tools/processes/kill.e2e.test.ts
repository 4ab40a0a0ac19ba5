import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { operations } from '../../../src/tools/histories/index.ts';
import { SOAK } from '../../support/more.ts';
import { faultsIn, injectedFaults, unpaired } from './faults-in.ts';
import { caught, LOW_RATE, type Ran, ran, TWO_NODES } from './ran.ts';

// Whole runs against small nodes with known behaviour: how faults affect processes, and how the run reports them.

const NODE = fileURLToPath(new URL('./nodes/durable.mjs', import.meta.url));
const DURABLE = ['--durable-args', '--data {dir}.jsonl'];

function tested(fault: string | null, args: readonly string[], durable = DURABLE): Promise<Ran> {
  const load = ['--bin', NODE, '--rate', '300', '--time-limit', '1.6', '--nemesis-interval', '0.4'];
  const forNode = fault === null ? [] : ['--', '--fault', fault];
  return ran([...load, ...LOW_RATE, '--no-report', ...durable, ...args, ...forNode]);
}

describe.concurrent('nodes that are killed', () => {
  test('restart with their stored data, and the history records the start and end of every fault', async () => {
    const { code, history, results, text } = await tested(null, [
      '--nemesis',
      'kill:leader',
      ...TWO_NODES,
      '--concurrency',
      '24',
    ]);
    expect(results.anomalies).toEqual([]);
    expect(code).toBe(0);
    const faults = faultsIn(history);
    expect(faults.slice(0, 2)).toEqual(['kill n1', 'kill-end n1']);
    expect(faults.at(-1)).toBe('heal');
    expect(faults.filter((fault) => fault.startsWith('kill ')).length).toBe(results.faults.length);
    expect(results.faults.every(({ fault, fromMs, toMs }) => fault === 'kill' && Number(toMs) > fromMs)).toBe(
      true,
    );
    expect(text).toContain('kill: n1 (leader)');
    // A client that asked a node that was down does not know whether its write happened.
    const writes = history.filter(
      ({ f, type, error }) => f !== 'read' && type !== 'ok' && error === 'no reply',
    );
    expect(writes.length).toBeGreaterThan(0);
    expect(new Set(writes.map(({ type }) => type))).toEqual(new Set(['info']));
  });

  test('are not linearizable when they lose their data', async () => {
    // A write after the restart hides the loss, so there are several keys.
    const args = ['--nemesis', 'kill:leader', '--key-count', '4', ...TWO_NODES];
    const { code, results, text } = await caught((seconds) =>
      tested('forgets', [...args, '--time-limit', String(4 * seconds)]),
    );
    expect(results.anomalies.every(({ type }) => type === 'not-linearizable')).toBe(true);
    expect(code).toBe(1);
    expect(text).toContain('NOT LINEARIZABLE');
  });

  // The crash ends the run. Otherwise this test would time out.
  test('are reported as crashed if they fail to restart, with the end of their stderr', async () => {
    const { code, results, text } = await tested('stays-away', [
      '--nemesis',
      'kill:leader',
      '--time-limit',
      '1000',
      ...TWO_NODES,
    ]);
    expect(code).toBe(1);
    expect(results.anomalies.map(({ type, node }) => [type, node])).toContainEqual(['crash', 'n1']);
    expect(text).toContain(
      'n1 did not come back after kill -9: it exited with status 4; its stderr ends with:',
    );
    expect(text).toContain('cannot read my log');
  });

  test('all at once, at a given rate: every node restarts, and no data is lost', async () => {
    const { code, history, results } = await tested(null, ['--nemesis', 'kill-all@3']);
    expect(results.anomalies).toEqual([]);
    expect(code).toBe(0);
    expect(faultsIn(history)).toContain('kill-all n1 n2 n3');
    expect(faultsIn(history)).toContain('kill-all-end n1 n2 n3');
  });

  test.runIf(SOAK)('while others are partitioned and paused: every fault is healed in the end', async () => {
    const together = ['--nemesis', 'kill@2,partition,pause@2,partition:one-way'];
    const { code, history, results } = await tested(null, together);
    expect(results.anomalies).toEqual([]);
    expect(code).toBe(0);
    expect(unpaired(history)).toEqual([]);
    expect(injectedFaults(history).size).toBeGreaterThanOrEqual(2);
    expect(results.recoveryMs).not.toBeNull();
  });
});

test('a paused node replies to no client until it resumes', async () => {
  const { code, history, results } = await tested(null, ['--nemesis', 'pause:leader', ...TWO_NODES], []);
  expect(code).toBe(0);
  expect(results.anomalies).toEqual([]);
  expect(faultsIn(history).slice(0, 2)).toEqual(['pause n1', 'pause-end n1']);
  const [pause] = results.faults;
  // A reply from before the pause may be read during it.
  const served = operations(history).filter(
    ({ invocation, completion }) =>
      completion?.type === 'ok' &&
      invocation.timeMs > (pause?.fromMs ?? 0) + 20 &&
      completion.timeMs < (pause?.toMs ?? 0),
  );
  expect(served).toEqual([]);
});
