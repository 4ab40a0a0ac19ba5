import { expect, it } from 'vitest';
import { SOLUTIONS } from '../../../src/core/maelstrom/solutions.ts';
import { replayCommand } from '../../../src/tools/simulator/options.ts';
import { optionsFor, readFixed } from '../../../src/tools/simulator/read-options.ts';
import { createRun } from '../../../src/tools/simulator/task.ts';
import { MORE, SOAK } from '../../support/more.ts';

/** Simulates a workload, and expects no failure. @param given options in the format of a link */
function simulate(workload: string, seed: number, given = '') {
  const fixed = readFixed({ workload, ...Object.fromEntries(new URLSearchParams(given)) });
  const result = createRun(optionsFor({ fixed }, seed)).run();
  expect(result.failure, replayCommand(result.options)).toBeNull();
  return result;
}

it.each(Object.keys(SOLUTIONS))('our solution of %s is valid under random faults', (workload) => {
  const verdicts = Array.from(
    { length: MORE },
    (_, i) => simulate(workload, i + 1, 'time-limit=3').verdict.valid,
  );
  expect(verdicts).toContain(true);
});

it.each(SOAK ? Object.keys(SOLUTIONS) : ['txn-read-committed'])(
  'our solution of %s serves every request in a partition',
  (workload) => {
    const { stats, history } = simulate(
      workload,
      1,
      'time-limit=2&min-delay-ms=1&max-delay-ms=3&sync-ms=0&nemesis=partition@2',
    );
    expect(stats.faults.partition).toBeGreaterThan(0);
    expect(stats.fail).toBe(0);
    // After the partitions, the run takes the tolerated nodes away. Each may have a request in flight at that moment.
    const away = history.filter(({ f }) => f === 'pause').flatMap(({ value }) => value as string[]);
    const unknown = history.filter(({ process, type }) => process !== 'nemesis' && type === 'info');
    expect(unknown.filter(({ node }) => !away.includes(node!))).toEqual([]);
    expect(unknown.length).toBeLessThanOrEqual(away.length);
  },
);

it('replays a solution by the name of its workload', () => {
  expect(replayCommand(simulate('echo', 5).options)).toBe(
    'npx actorum sim --workload echo --seed 5 --verbose',
  );
});

it('our broadcast backs off while its hub does not respond, and then delivers everything', () => {
  const cuts = ['n2', 'n3', 'n4', 'n5'].map((node) => `100:cut:n1:${node}`);
  const load = 'nodes=5&concurrency=5&rate=2&time-limit=20&nemesis=none';
  const { verdict, stats } = simulate('broadcast', 1, `${load}&moves=${cuts}`);
  expect(verdict.valid).toBe(true);
  // Resending with each batch would take about 2,500 messages.
  expect(stats.messages.gossip).toBeLessThan(200);
});

if (SOAK)
  it('our broadcast meets both targets of Gossip Glomers at once', () => {
    const load = 'nodes=25&concurrency=25&rate=100&time-limit=8';
    const { verdict } = simulate(
      'broadcast',
      1,
      `${load}&min-delay-ms=100&max-delay-ms=100&sync-ms=0&nemesis=none`,
    );
    const { stableLatencyMs } = verdict.details.checker as { stableLatencyMs: { p50: number; max: number } };
    expect(verdict.messagesPerOperation).toBeLessThan(20);
    expect(stableLatencyMs.p50).toBeLessThan(400);
    expect(stableLatencyMs.max).toBeLessThan(600);
  });
