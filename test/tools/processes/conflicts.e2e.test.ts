import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { checkLostWrites, type LostWritesResult, parseHistory } from '../../../src/tools/histories/index.ts';
import type { RunResults } from '../../../src/tools/processes/results.ts';
import { SOAK } from '../../support/more.ts';
import { faultsIn, injectedFaults } from './faults-in.ts';
import { caught, LOW_RATE, type Ran, ran, TWO_NODES } from './ran.ts';

// Whole runs of lww-kv: against small nodes with known behaviour, and against the real ones.

const NODE = fileURLToPath(new URL('./nodes/conflicts.mjs', import.meta.url));

function tested(fault: string | null, args: readonly string[] = []): Promise<Ran> {
  const forNode = fault === null ? [] : ['--', '--fault', fault];
  const load = ['-w', 'lww-kv', '--bin', NODE, '--rate', '300', '--time-limit', '0.6', '--key-count', '2'];
  return ran([...load, '--recovery-timeout', '20', ...args, ...forNode]);
}

const refuted = (fault: string, args: readonly string[]) =>
  caught((seconds) => tested(fault, [...args, ...TWO_NODES, '--time-limit', String(seconds)]));

const survivalOf = (results: RunResults | undefined) => results?.survival as LostWritesResult;

/** All at once and one by one, to test the durability of unreplicated writes. */
const KILLED = [
  '--nemesis',
  'kill-all@3,kill@3',
  '--time-limit',
  '1.5',
  '--durable-args',
  '--data {dir}.jsonl',
];

describe.concurrent('a correct conflict store', () => {
  test('loses no write in vv when its nodes are killed and restart with their data', async () => {
    const { code, results, history } = await tested(null, [
      ...KILLED,
      ...TWO_NODES,
      ...LOW_RATE,
      '--mode',
      'vv',
    ]);
    expect(results.anomalies).toEqual([]);
    expect(code).toBe(0);
    expect(survivalOf(results)).toMatchObject({ lost: 0, converged: true });
    expect(injectedFaults(history)).toContain('kill-all');
    expect(results.faults.every(({ fromMs, toMs }) => toMs !== null && toMs > fromMs)).toBe(true);
  });

  test.runIf(SOAK)(
    'loses no write in vv when messages are lost, duplicated and delayed, and nodes are paused',
    async () => {
      const faults = ['--nemesis', 'loss:0.5,duplicate,reorder,pause@3', '--time-limit', '1.2'];
      const { code, results, history } = await tested(null, [...faults, '--mode', 'vv']);
      expect(code).toBe(0);
      expect(results.messages.lost).toBeGreaterThan(0);
      expect(injectedFaults(history).size).toBe(4);
      expect(faultsIn(history).at(-1)).toBe('heal');
    },
  );

  test('is reported in both modes, with the writes that lww lost, and its histories are saved', async () => {
    const faults = ['--nemesis', 'partition', '--nemesis-interval', '0.2'];
    const { code, text, runs, files } = await tested(null, faults);
    expect(code).toBe(0);
    expect(JSON.parse(files.get('results.json') ?? '')).toMatchObject({ valid: true, workload: 'lww-kv' });
    const [lww, vv] = runs;
    expect(lww).toMatchObject({ mode: 'lww', valid: true, survival: { converged: true } });
    expect(survivalOf(lww).lost).toBeGreaterThan(0);
    expect(vv).toMatchObject({ mode: 'vv', valid: true, survival: { lost: 0, converged: true } });
    expect(survivalOf(vv).acknowledged).toBeGreaterThan(0);
    expect(text).toMatch(/^WRITES LOST: lww lost \d+ of \d+ acknowledged writes \(/m);
    expect(text).toMatch(/^OK: .*lww lost \d+ of \d+ acknowledged writes .*, as its rule allows/m);
    // On a busy machine, no partition may end within so short a load. The line then says so.
    expect(text).toMatch(/^NOTHING LOST: vv lost none of \d+ acknowledged writes\.$/m);
    expect(text).toMatch(/^ {4}LOST +\d+ +0$/m);
    for (const mode of ['lww', 'vv'] as const) {
      const history = parseHistory(files.get(`history-${mode}.jsonl`) ?? '');
      const survival = survivalOf(runs.find((run) => run.mode === mode));
      // Network faults explain losses, and change no count.
      expect({ ...checkLostWrites(history, { mode }), losses: [], lostTo: {} }).toEqual({
        ...survival,
        losses: [],
        lostTo: {},
      });
    }
  });

  test('runs in a single mode on request, with the given clocks', async () => {
    const { code, results } = await tested(null, [
      ...['--mode', 'lww', '--clock-offset-ms', 'n1=600000,n2=-600000'],
      ...TWO_NODES,
    ]);
    expect(code).toBe(0);
    expect(results.mode).toBe('lww');
    // A client that writes at n1 wins, and no other write lasts.
    expect(survivalOf(results).lost).toBeGreaterThan(0);
  });
});

describe.concurrent('a faulty conflict store', () => {
  test('does not converge when nodes do not replicate their writes', async () => {
    const args = ['--mode', 'vv', '--recovery-timeout', '1', ...TWO_NODES];
    const { code, text, results } = await tested('local', args);
    expect(code).toBe(1);
    expect(survivalOf(results).converged).toBe(false);
    expect(text).toContain('did not hold the same data within 1 s after the last fault');
    expect(text).toMatch(/^FAILED: vv: /m);
    expect(text).toContain('FAILED: the nodes did not converge.');
  });

  test.runIf(SOAK)(
    'loses acknowledged writes when a write replaces what its client has not seen',
    async () => {
      const { code, text, results } = await refuted('overwrite', ['--mode', 'vv']);
      expect(code).toBe(1);
      expect(survivalOf(results).lost).toBeGreaterThan(0);
      expect(text).toMatch(/^FAILED: vv: the write of \d+ to key "k\d+" at n\d .* is lost: /m);
    },
  );

  test('loses acknowledged writes when its nodes lose their state', async () => {
    const { code, results } = await refuted('forgets', [...KILLED, '--mode', 'vv']);
    expect(code).toBe(1);
    expect(survivalOf(results).lost).toBeGreaterThan(0);
    expect(results.anomalies.map(({ type }) => type)).toContain('lost-write');
  });

  test.runIf(SOAK)('is invalid in lww when an earlier timestamp wins', async () => {
    // The earliest entry of a key may be a deletion, and then nothing is held: one of several keys shows it.
    const { code, text } = await refuted('oldest', ['--mode', 'lww', '--key-count', '8']);
    expect(code).toBe(1);
    expect(text).toMatch(/^FAILED: lww: \d+ is held with ts .* has ts /m);
  });
});

test.runIf(SOAK)('real nodes lose no write in vv under partitions and clock skew', async () => {
  const load = ['-w', 'lww-kv', '--rate', '300', '--time-limit', '1.5', '--key-count', '3'];
  const faults = ['--nemesis', 'partition', '--nemesis-interval', '0.4'];
  const { code, runs } = await ran([...load, ...faults, '--clock-offset-ms', 'n1=300,n3=-300']);
  expect(runs.map((run) => [run.mode, survivalOf(run).converged])).toEqual([
    ['lww', true],
    ['vv', true],
  ]);
  expect(survivalOf(runs[0]).lost).toBeGreaterThan(0);
  expect(survivalOf(runs[1]).lost).toBe(0);
  expect(code).toBe(0);
});

test.runIf(SOAK)(
  'real nodes lose no write in vv when they are killed, one by one and all at once',
  async () => {
    const load = ['-w', 'lww-kv', '--rate', '300', '--time-limit', '2', '--key-count', '3', '--mode', 'vv'];
    const { code, results, history } = await ran([...load, '--nemesis', 'kill@1,kill-all@1']);
    expect(results.anomalies).toEqual([]);
    expect(survivalOf(results)).toMatchObject({ lost: 0, forgotten: 0, converged: true });
    expect(survivalOf(results).acknowledged).toBeGreaterThan(0);
    expect(injectedFaults(history).size).toBeGreaterThan(0);
    expect(code).toBe(0);
  },
);
