import { describe, expect, it } from 'vitest';
import type { IndicesResult, SessionsResult } from '../../../../src/tools/histories/index.ts';
import { CALM, drawOptions, replayCommand } from '../../../../src/tools/simulator/options.ts';
import { LogRun, type SimulationResult } from '../../../../src/tools/simulator/stores/log-run.ts';
import { MORE, SOAK, soakOnly } from '../../../support/more.ts';

/** Short runs of a cluster whose clients move between nodes and read from followers by token. */
const SEEDS = SOAK ? 40 * MORE : 25;
const GROUP = SOAK ? 20 : 5;
const SECONDS = 1.5;

/** The cases of reads with a token that these runs have covered. */
const met = new Set<string>();

function note({ history }: SimulationResult): void {
  for (const { f, type, node, servedBy, error, token } of history) {
    if (f !== 'ryw_read') continue;
    if (type === 'invoke') met.add(token === undefined ? 'relied on the node' : 'sent a token');
    else if (type === 'ok') met.add(servedBy === node ? 'served where it was asked' : 'served by the leader');
    else if (error?.includes('the log reached only')) met.add('a token out of reach');
  }
}

describe('sessions keep their four guarantees', () => {
  for (let first = SOAK ? 1 : 21; first <= SEEDS; first += GROUP) {
    it(`under the faults of seeds ${first} to ${first + GROUP - 1}`, () => {
      for (let seed = first; seed < first + GROUP; seed += 1) {
        const options = { ...drawOptions(seed, 'ryw-kv'), seconds: SECONDS };
        const result = new LogRun(options).run();
        const told = [
          `replay: ${replayCommand(options)}`,
          ...result.verdict.anomalies.map(({ text }) => text),
        ];
        expect(result.failure, told.join('\n')).toBeNull();
        note(result);
      }
    });
  }

  it('in runs that together cover every case of a read with a token', () => {
    expect([...met].sort()).toEqual([
      'a token out of reach',
      'relied on the node',
      'sent a token',
      'served by the leader',
      'served where it was asked',
    ]);
  });

  it('without faults, in a run where each guarantee is checked often and every node serves reads', () => {
    const options = { ...drawOptions(1, 'ryw-kv'), nodes: 5, seconds: 5, concurrency: 10, opsPerSecond: 60 };
    const { failure, verdict, history } = new LogRun({ ...options, ...CALM, maxDelayMs: 60 }).run();
    expect(failure).toBeNull();
    const { indices, sessions } = verdict.details as { indices: IndicesResult; sessions: SessionsResult };
    expect(indices.verdict).toBe('ok');
    for (const [name, { checked }] of Object.entries(sessions.guarantees)) {
      expect(checked, name).toBeGreaterThan(10);
    }
    const served = history.filter(({ f, type }) => f === 'ryw_read' && type === 'ok');
    expect(new Set(served.map(({ servedBy }) => servedBy)).size).toBe(5);
  });
});

describe('a seed determines its run, also with sessions', () => {
  for (const seed of [2, ...soakOnly(3, 58)]) {
    it(`seed ${seed} gives the same trace and history twice`, () => {
      const options = { ...drawOptions(seed, 'ryw-kv'), seconds: 2 };
      const [first, second] = [new LogRun(options).run(), new LogRun(options).run()];
      expect(second.traceHash).toBe(first.traceHash);
      expect(second.history).toEqual(first.history);
    });
  }

  it('a seed gives the same options for both workloads', () => {
    expect({ ...drawOptions(7, 'ryw-kv'), workload: 'lin-kv' }).toEqual(drawOptions(7, 'lin-kv'));
  });

  it('a lin-kv run does not depend on the timeout of reads with a token', () => {
    const options = { ...drawOptions(7, 'lin-kv'), seconds: 1 };
    expect(new LogRun({ ...options, rywWaitMs: 1 }).run().traceHash).toBe(
      new LogRun(options).run().traceHash,
    );
  });
});
