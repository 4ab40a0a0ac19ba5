import { afterEach, describe, expect, it, vi } from 'vitest';
import { Timestamps } from '../../../../src/core/replica/gossip/item-journal.ts';
import { TokenWaits } from '../../../../src/core/replica/gossip/token-waits.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import type { LostWritesResult } from '../../../../src/tools/histories/index.ts';
import { readMoves } from '../../../../src/tools/simulator/moves.ts';
import {
  drawOptions,
  faultsFor,
  replayCommand,
  type SimulationOptions,
} from '../../../../src/tools/simulator/options.ts';
import { ConflictStoreRun } from '../../../../src/tools/simulator/stores/conflict-store-run.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';

// `npx tsx src/tools/cli/main.ts sim --workload lww-kv --test-count 2000` does the same with any number of seeds.
const FIRST_SEED = 24;
const SEEDS = 24;
const drawn = (seed: number, more: Partial<SimulationOptions> = {}): SimulationOptions => ({
  ...drawOptions(seed, 'lww-kv'),
  seconds: 3,
  ...more,
});

describe('the conflict store under every fault', () => {
  it('counts the lost writes in the verdict of its trace', () => {
    let last: unknown;
    const { verdict } = new ConflictStoreRun(drawn(FIRST_SEED, { mode: 'lww' }), undefined, (record) => {
      last = record;
      return true;
    }).run();
    const { lost } = verdict.details.survival as LostWritesResult;
    expect(lost).toBeGreaterThan(0);
    expect(last).toMatchObject({ kind: 'verdict', verdict: 'ok', lostWrites: lost });
  });

  it('keeps its guarantees for the first seeds', () => {
    for (const options of [1, 2, ...soakOnly(3, 4, 5, 6)].map((seed) => drawn(seed)))
      expect(new ConflictStoreRun(options).run().failure, replayCommand(options)).toBeNull();
  });

  if (SOAK)
    it(`keeps its guarantees for ${SEEDS} seeds, which cover conflicts, tombstones and every fault`, () => {
      const met = new Set<string>();
      const lost = { lww: 0, vv: 0 };
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
        const { failure, options, stats, verdict } = new ConflictStoreRun(drawn(seed)).run();
        expect(failure, replayCommand(options)).toBeNull();
        const { mode } = options;
        const survival = verdict.details.survival as LostWritesResult;
        lost[mode] += survival.lost;
        for (const fault of Object.keys(stats.faults)) met.add(fault);
        if (stats.mostSiblings > 2) met.add('conflicts');
        if (survival.covered > 0) met.add('replaced writes');
        if (stats.info > 0) met.add('unknown outcomes');
        if (stats.tombstones[0] > 0) met.add('tombstones');
        if (stats.tombstones[1] < stats.tombstones[0]) met.add('forgotten tombstones');
      }
      expect(lost.vv).toBe(0);
      expect(lost.lww).toBeGreaterThan(50);
      expect([...met].filter((name) => !/-end$|^refused$/.test(name)).sort()).toEqual(
        [
          'conflicts',
          'forgotten tombstones',
          'heal',
          'replaced writes',
          'tombstones',
          'unknown outcomes',
          ...faultsFor('lww-kv')
            .filter(({ drawn }) => drawn.share > 0)
            .map(({ name }) => name),
        ].sort(),
      );
    }, 120_000);

  it.each(['replace@2', 'rollback@2,partition@0.5'])(
    'keeps its guarantees under operator actions: %s',
    (faults) => {
      for (const seed of [1, 2, 3]) {
        const small = { nodes: 3, opsPerSecond: 20, keys: 10, seconds: 6, tombstoneGraceMs: 100 };
        const options = drawn(seed, { ...small, mode: 'vv', nemesis: readNemesis(faults) });
        expect(new ConflictStoreRun(options).run().failure, replayCommand(options)).toBeNull();
      }
    },
  );

  it('is deterministic, down to every message', () => {
    const [first, again, other] = [7, 7, 8].map((seed) =>
      new ConflictStoreRun(drawn(seed, { nodes: 3, seconds: 2 })).run(),
    );
    expect(again?.traceHash).toBe(first?.traceHash);
    expect(other?.traceHash).not.toBe(first?.traceHash);
  });

  it('purges every tombstone once all nodes have it and its grace period has passed', () => {
    const options = drawn(11, {
      nodes: 3,
      nemesis: readNemesis('partition@1,loss:0.1,pause@0.2'),
      mode: 'vv',
      tombstoneGraceMs: 100,
      gossipIntervalMs: 50,
    });
    const { failure, stats } = new ConflictStoreRun(options).run();
    expect(failure, replayCommand(options)).toBeNull();
    expect(stats.tombstones[1]).toBe(0);
  });
});

describe.each(['lww', 'vv'] as const)('sessions in mode %s', (mode) => {
  afterEach(() => vi.restoreAllMocks());
  const fast = { syncMs: 1, minDelayMs: 1, maxDelayMs: 3, gossipIntervalMs: 500, seconds: 10 };
  const lossy = drawn(1, {
    ...fast,
    mode,
    nodes: 3,
    keys: 1,
    opsPerSecond: 30,
    nemesis: readNemesis('loss:0.2,clock-skew:2000@1'),
  });

  it('read their writes while messages are lost and clocks jump', () => {
    const { failure, stats } = new ConflictStoreRun(lossy).run();
    expect(failure, replayCommand(lossy)).toBeNull();
    expect(stats.sessionChecks).toBeGreaterThan(10);
  });

  it('write nothing in a run of moves alone', () => {
    const moves = readMoves('700:writer:100');
    const { failure, stats } = new ConflictStoreRun({ ...lossy, seconds: 3, opsPerSecond: 0, moves }).run();
    expect(stats.ok).toBeGreaterThan(10);
    expect([failure, stats.sessionChecks]).toEqual([null, 0]);
  });

  const bugs = {
    'ignores tokens': () =>
      vi
        .spyOn(TokenWaits.prototype, 'begin')
        .mockImplementation((_events, _hasTime, done) => done('covered')),
    ...(mode === 'lww' && {
      'stamps their writes with its wall clock': () =>
        vi.spyOn(Timestamps.prototype, 'issueAbove').mockImplementation((nowMs) => nowMs / 1000),
    }),
  };

  it.each(Object.entries(bugs))('fail if a node %s', (_bug, plant) => {
    plant();
    let failure: string | null = null;
    for (let seed = 1; seed <= 30 && failure === null; seed += 1)
      failure = new ConflictStoreRun({ ...lossy, seed }).run().failure;
    expect(failure).toMatch(/a session reads its latest write/);
  });
});

describe('actorum sim --workload lww-kv', () => {
  afterEach(() => vi.restoreAllMocks());

  async function run(...args: string[]): Promise<{ code: number; printed: string }> {
    let printed = '';
    vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
      printed += String(text);
      return true;
    });
    const code = await simCommand(['--workload', 'lww-kv', ...args]);
    vi.restoreAllMocks();
    return { code, printed };
  }

  it('reports the writes that the mode lost, and prints a command that replays the run', async () => {
    const args = ['--mode', 'lww', '--seed', '5', '--time-limit', '2', '--nodes', '3'];
    const { code, printed } = await run(...args);
    expect(code).toBe(0);
    expect(printed).toMatch(/^seed 5: lww-kv in mode lww, 3 nodes, .*, faults /m);
    expect(printed).toMatch(/^(?:WRITES LOST|NOTHING LOST): lww lost \w+ of \d+ acknowledged writes/m);
    expect(printed).toMatch(/^ {2}recovery +complete at every node [\d.]+ m?s after the faults ended$/m);
    expect(printed).toMatch(/^ {2}tombstones +\d+ when the nodes agreed, \d+ at the end$/m);
    const first = JSON.parse((await run(...args, '--json')).printed);
    expect(first).toMatchObject({ valid: true, survival: { verdict: 'ok', converged: true } });
    const replay = (first.replay as string).split(' ').slice(3, -1);
    const again = JSON.parse((await run(...replay, '--json')).printed);
    expect(again.traceHash).toBe(first.traceHash);
  });

  it('sums the results of many seeds', async () => {
    const { code, printed } = await run(
      '--seed',
      '3',
      '--test-count',
      '4',
      '--jobs',
      '1',
      '--time-limit',
      '1',
      '--mode',
      'vv',
    );
    expect(code).toBe(0);
    expect(printed).toMatch(/\nOK: no violation in 4 runs \(seeds 3 to 6\).*\n$/);
    expect(printed).toMatch(/^vv: 0 of \d+ acknowledged writes lost/m);
  });

  it.each([
    [['--mode', 'both'], '--mode is "both"'],
    [['--nemesis', 'membership'], '--nemesis contains "membership"'],
    [['--gossip-interval-ms', '0'], '--gossip-interval-ms is "0"'],
  ])('refuses %j', async (args, message) => {
    await expect(run(...args)).rejects.toThrow(message);
  });
});
