import { afterEach, describe, expect, it, vi } from 'vitest';
import { hasLog, WORKLOADS, type Workload } from '../../../machines/workloads.ts';
import { HANDLERS } from '../../../src/maelstrom/handlers/index.ts';
import { Gossip } from '../../../src/replica/gossip/gossip.ts';
import { ItemJournal } from '../../../src/replica/gossip/item-journal.ts';
import type { LeaderlessHandler, LogHandler } from '../../../src/replica/handler.ts';
import { ReplicatedState } from '../../../src/replica/raft/state-machine.ts';
import { readNemesis } from '../../../src/testing/faults/grammar.ts';
import type { SimulationStats } from '../../../src/testing/simulator/log-run.ts';
import {
  CALM,
  drawOptions,
  replayCommand,
  type SimulationOptions,
} from '../../../src/testing/simulator/options.ts';
import { createRun } from '../../../src/testing/simulator/task.ts';
import { MORE, SOAK } from '../../support/more.ts';

/** In the run of seed 2, each workload with a log restores a snapshot. */
const SEEDS = SOAK ? Array.from({ length: 2 * MORE }, (_, i) => i + 1) : [2];

function run(workload: Workload, seed: number, more: Partial<SimulationOptions> = {}) {
  return createRun({ ...drawOptions(seed, workload), ...more }).run();
}

afterEach(() => vi.restoreAllMocks());

it.each(WORKLOADS.filter((name) => name in HANDLERS))(
  '%s is valid under random faults',
  (workload) => {
    expect(HANDLERS[workload]?.replication === 'log').toBe(hasLog(workload));
    let [checked, restores] = [0, 0];
    for (const seed of SEEDS) {
      const { failure, options, verdict, stats } = run(workload, seed);
      expect(failure, replayCommand(options)).toBeNull();
      if (verdict.valid === true) checked += 1;
      restores += (stats as Partial<SimulationStats>).restores ?? 0;
    }
    expect(checked).toBeGreaterThan(SEEDS.length / 2);
    expect(restores > 0).toBe(hasLog(workload));
  },
  120_000 * MORE,
);

it.each(['unique-ids', 'broadcast', 'g-set', 'pn-counter', 'txn-read-committed'] as const)(
  '%s serves every request in a partition',
  (workload) => {
    const { stats } = run(workload, 1, {
      ...CALM,
      nodes: 5,
      seconds: 5,
      nemesis: readNemesis('partition@2'),
    });
    expect(stats.faults.partition).toBeGreaterThan(0);
    expect(stats).toMatchObject({ fail: 0, info: 0 });
  },
);

it('unique-ids sends nothing to other nodes, and syncs only at its start', () => {
  const { stats } = run('unique-ids', 1, { ...CALM, nodes: 3 });
  expect([stats.messages, stats.syncs]).toEqual([{}, 3]);
});

it('g-set pushes its first elements before slow peers have answered', () => {
  expect(
    run('g-set', 1, { ...CALM, nodes: 3, minDelayMs: 1500, maxDelayMs: 1500, clientDelayMs: 0 }).failure,
  ).toBeNull();
});

describe('broadcast on 25 nodes with a latency of 100 ms', () => {
  const load = { nodes: 25, concurrency: 25, opsPerSecond: 100, seconds: 8, gossipIntervalMs: 500 };
  const setting = { ...CALM, ...load, minDelayMs: 100, maxDelayMs: 100, clientDelayMs: 0 };

  it.runIf(SOAK)('meets both targets of Gossip Glomers at once', () => {
    const { verdict } = run('broadcast', 1, setting);
    const { stableLatencyMs } = verdict.details.checker as {
      stableLatencyMs: { p50: number; max: number };
    };
    expect(verdict.valid).toBe(true);
    expect(verdict.messagesPerOperation).toBeLessThan(20);
    expect(stableLatencyMs.p50).toBeLessThan(400);
    expect(stableLatencyMs.max).toBeLessThan(600);
  });

  it.runIf(SOAK)('repairs partitions within the 10 s that Maelstrom waits', () => {
    const { failure, stats } = run('broadcast', 1, { ...setting, nemesis: readNemesis('partition@2') });
    expect(failure).toBeNull();
    expect(stats.lost).toBeGreaterThan(0);
    expect(stats.recoveryMs).toBeLessThan(10_000);
  });
});

describe('the simulator finds', () => {
  function firstFailure(workload: Workload): string | null {
    const faults = {
      nodes: 3,
      seconds: 5,
      checkpointEntries: 5,
      nemesis: readNemesis('kill-all@0.5,partition@1'),
    };
    for (let seed = 1; seed <= 12; seed += 1) {
      const { failure } = run(workload, seed, faults);
      if (failure !== null) return failure;
    }
    return null;
  }

  it('ids that repeat after a restart', () => {
    const handler = HANDLERS['unique-ids'] as LeaderlessHandler;
    const { start } = handler;
    vi.spyOn(handler, 'start').mockImplementation((node) => start({ ...node, incarnation: node.id }));
    expect(firstFailure('unique-ids')).toMatch(/^NOT VALID/);
  });

  it.each(['broadcast', 'g-set', 'g-counter'] as const)(
    'a %s that does not write to its disk',
    (workload) => {
      vi.spyOn(ItemJournal.prototype, 'note').mockImplementation(() => {});
      expect(firstFailure(workload)).toMatch(/^NOT VALID/);
    },
  );

  it('nodes that do not replicate', () => {
    vi.spyOn(Gossip.prototype, 'deliver').mockImplementation(() => {});
    expect(firstFailure('pn-counter')).toContain('all nodes hold the same');
  });

  it('checkpoints without the messages of kafka', () => {
    const { takeChanges } = ReplicatedState.prototype;
    vi.spyOn(ReplicatedState.prototype, 'takeChanges').mockImplementation(function (this: ReplicatedState) {
      return takeChanges.call(this).filter(({ name }) => !name.includes('message'));
    });
    expect(firstFailure('kafka')).toContain('the result of the committed log');
  });

  it('read-committed transactions whose registers do not converge', () => {
    const handler = HANDLERS['txn-read-committed'] as LeaderlessHandler;
    const { start } = handler;
    vi.spyOn(handler, 'start').mockImplementation((node) =>
      start({ ...node, incarnation: 'the same at all nodes' }),
    );
    expect(firstFailure('txn-read-committed')).toContain('all nodes hold the same');
  });

  it('transactions whose writes are lost', () => {
    const handler = HANDLERS['txn-list-append'] as LogHandler;
    const { apply } = handler;
    vi.spyOn(handler, 'apply').mockImplementation((request, state, charts) =>
      apply(request, { ...state, set() {} }, charts),
    );
    expect(firstFailure('txn-list-append')).toMatch(/^NOT VALID/);
  });
});
