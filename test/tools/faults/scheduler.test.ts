import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import type { FaultyCluster } from '../../../src/tools/faults/fault.ts';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { FaultScheduler, turnsOf } from '../../../src/tools/faults/scheduler.ts';
import { CALM, drawOptions } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';

/** What the nemesis did, as `time fault nodes`. */
function injected(nemesis: string): string[] {
  const options = { ...drawOptions(1, 'lin-kv'), ...CALM, nodes: 3, seconds: 10, opsPerSecond: 1 };
  const { history } = new LogRun({ ...options, nemesis: readNemesis(nemesis) }).run();
  return history
    .filter(({ process }) => process === 'nemesis')
    .map(({ timeMs, f, value }) => `${timeMs.toFixed(3)} ${f} ${value}`);
}

describe('the faults of a simulation', () => {
  it('are reported once at their start and once at their end, with the same nodes, and end when the cluster heals', () => {
    const told = injected('kill@1,pause@1,partition@1,loss:0.1').map((line) =>
      line.split(' ').slice(1).join(' '),
    );
    expect(told.length).toBeGreaterThan(20);
    const open: string[] = [];
    for (const line of told) {
      if (line === 'heal ') continue;
      const [fault = '', nodes] = line.split(' ');
      if (!fault.endsWith('-end')) open.push(line);
      else expect(open.splice(open.indexOf(`${fault.slice(0, -4)} ${nodes}`) >>> 0, 1)).toHaveLength(1);
    }
    expect(open).toEqual([]);
    expect(told.at(-1)).toBe('heal ');
  });

  it('ask a leader to transfer its leadership to another node, never to itself', () => {
    const transfers = injected('transfer@5').filter((line) => line.includes('transfer'));
    expect(transfers.length).toBeGreaterThan(20);
    expect(transfers.filter((line) => /(n\d),\1$/.test(line))).toEqual([]);
  });

  it('name only the two nodes of a single link that is cut', () => {
    const options = { ...drawOptions(1, 'lin-kv'), ...CALM, nodes: 5, seconds: 10, opsPerSecond: 1 };
    const { faults } = new LogRun({ ...options, nemesis: readNemesis('partition@5') }).run();
    const links = faults.map(({ text }) => text).filter((text) => /(^|: )n\d \| n\d$/.test(text));
    expect(links.length).toBeGreaterThan(2);
    expect(links.filter((text) => text.includes(':'))).toEqual([]);
  });

  it('wait for a leader if they target it', () => {
    const options = { ...drawOptions(1, 'lin-kv'), ...CALM, nodes: 5, seconds: 10, opsPerSecond: 1 };
    const { faults } = new LogRun({ ...options, nemesis: readNemesis('kill:leader@3,pause:leader@3') }).run();
    expect(faults.length).toBeGreaterThan(5);
    expect(faults.filter(({ text }) => !text.includes('(leader)'))).toEqual([]);
  });

  // A failure can be reduced by leaving out one fault after the other.
  it('occur at the same times when other faults are omitted', () => {
    const alone = injected('clock-skew:20@1');
    const clocks = injected('clock-skew:20@1,loss:0.2,pause@1').filter((line) => line.includes('clock-skew'));
    expect(alone.length).toBeGreaterThan(3);
    expect(clocks).toEqual(alone.filter((line) => line.includes('clock-skew')));
  });
});

it('the first partition of real processes always splits the cluster; later ones may cut a single link', () => {
  const nodes = ['n1', 'n2', 'n3'].map((name) => ({ name, clockOffsetMs: 0 }));
  const namedNodes = (turn: number) =>
    Array.from({ length: 40 }, (_, seed) => {
      const timers: (() => void)[] = [];
      const scheduler = new FaultScheduler({
        clock: { nowMs: 0, after: (_ms, run) => timers.push(run) },
        prng: new Prng(seed),
        cluster: { nodes, cut: () => () => {} } as unknown as FaultyCluster,
        load: { loadMs: 60_000, intervalMs: 10_000 },
        expectsLeader: () => true,
        record: () => {},
        tracer: null,
      });
      scheduler.begin(readNemesis('partition'));
      while (scheduler.bands.length <= turn) timers.shift()?.();
      return new Set(scheduler.bands[turn]?.text.match(/n\d/g)).size;
    });
  expect(new Set(namedNodes(0))).toEqual(new Set([3]));
  expect(namedNodes(1)).toContain(2);
});

describe('the active periods of a fault in real processes', () => {
  it('do not overlap, and the first ends well before the load does', async () => {
    const ms = fc.integer({ min: 100, max: 200_000 });
    await fc.assert(
      fc.property(ms, ms, fc.nat(5), fc.nat(), (loadMs, intervalMs, index, seed) => {
        const turns = turnsOf({ loadMs, intervalMs }, index, new Prng(seed));
        const edges = [0, ...turns.flatMap(({ fromMs, toMs }) => [fromMs, toMs ?? loadMs])];
        expect(edges.every((edge, i) => i === 0 || edge > edges[i - 1]!)).toBe(true);
        expect(turns[0]?.toMs).toBeLessThanOrEqual(0.9 * loadMs);
        expect(turns.map(({ toMs }) => toMs === null)).toEqual(
          turns.map((_, i) => i > 0 && i === turns.length - 1),
        );
      }),
    );
  });

  it('are three with --time-limit 20: one of 9 s, a second that ends, and a third that lasts until the end', () => {
    const turns = turnsOf({ loadMs: 20_000, intervalMs: 10_000 }, 0, new Prng(1));
    expect(turns.map(({ fromMs, toMs }) => toMs && Math.round(toMs - fromMs))).toEqual([
      9000,
      expect.any(Number),
      null,
    ]);
  });

  /** The bands of a nemesis in a load of 10 s. The cluster has only one node, and no leader, until `growsAtMs`. */
  function bandsOf(nemesis: string, growsAtMs = 0) {
    const timers: [dueMs: number, run: () => void][] = [];
    const clock = { nowMs: 0, after: (ms: number, run: () => void) => timers.push([clock.nowMs + ms, run]) };
    const cluster = {
      get nodes() {
        return ['n1', 'n2']
          .slice(0, clock.nowMs < growsAtMs ? 1 : 2)
          .map((name) => ({ name, clockOffsetMs: 0, isRunning: true, leads: name === 'n2' }));
      },
      cut: () => () => {},
      disturb: () => () => {},
      pause: () => () => {},
    } as unknown as FaultyCluster;
    const load = { loadMs: 10_000, intervalMs: 10_000 };
    const scheduler = new FaultScheduler({
      clock,
      prng: new Prng(1),
      cluster,
      load,
      expectsLeader: () => true,
      record: () => {},
      tracer: null,
    });
    scheduler.begin(readNemesis(nemesis));
    while (timers.length > 0) {
      const [dueMs, run] = timers.sort(([a], [b]) => a - b).shift()!;
      clock.nowMs = dueMs;
      run();
    }
    return scheduler.bands.map(({ fromMs, toMs }) => [fromMs, toMs]);
  }

  it('have one gap if the fault is always on', () => {
    expect(bandsOf('loss')).toEqual([
      [0, 6000],
      [7500, null],
    ]);
  });

  it('wait for the leader that they target, and then last for at least half of their time', () => {
    const [[plannedFromMs, plannedToMs]] = bandsOf('pause:leader') as [[number, number]];
    const [[fromMs, toMs]] = bandsOf('pause:leader', plannedToMs) as [[number, number]];
    expect(fromMs).toBeGreaterThanOrEqual(plannedToMs);
    expect(toMs - fromMs).toBeCloseTo((plannedToMs - plannedFromMs) / 2);
  });

  it('begin later if the fault cannot be injected yet, and end as planned', () => {
    const [[fromMs, toMs] = []] = bandsOf('partition', 4000);
    expect(fromMs).toBeCloseTo(4050, -2);
    expect(toMs).toBeCloseTo(bandsOf('partition')[0]?.[1] ?? 0);
  });
});
