import { describe, expect, it } from 'vitest';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { FAULTS } from '../../../src/tools/faults/index.ts';
import { drawOptions, replayCommand } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { MORE, SOAK } from '../../support/more.ts';

/**
 * What `actorum sim --seed N` runs. Every property of the paper is checked after every step, recovery and linearizability
 * at the end. It has to notice the bugs that scripts/mutants.list.ts plants.
 */
const SEEDS = SOAK ? 40 * MORE : 5;
const GROUP = Math.min(SEEDS, 20);
/**
 * Seeds that together find all of those bugs. A change of the simulator can move them:
 * `npm run mutants -- --only "sim by default"` detects that, and `actorum sim` with the bug finds new ones.
 */
const RARE = [28, 29, 32, 142, 189, 341];

describe('a simulated cluster keeps every property', () => {
  const groups = Array.from({ length: SEEDS / GROUP }, (_, group) =>
    Array.from({ length: GROUP }, (_, at) => group * GROUP + at + 1),
  );
  it.each([RARE, ...groups].map((seeds) => [seeds.join(), seeds] as const))(
    'under the faults of seeds %s',
    (_, seeds) => {
      for (const seed of seeds) {
        const options = drawOptions(seed);
        expect(new LogRun(options).run().failure, `replay: ${replayCommand(options)}`).toBeNull();
      }
    },
  );

  it.each(['lin-kv', 'ryw-kv'] as const)(
    'and gives %s a verdict although the faults let no request through',
    (workload) => {
      const options = {
        ...drawOptions(1, workload),
        nodes: 3,
        seconds: 1,
        nemesis: readNemesis('loss:0.99'),
      };
      expect(new LogRun(options).run().verdict.valid, `replay: ${replayCommand(options)}`).toBe(true);
    },
  );

  it('although a late write is committed just before the nodes are compared', () => {
    const options = drawOptions(4002699);
    expect(new LogRun(options).run().failure, `replay: ${replayCommand(options)}`).toBeNull();
  });

  it('although a node returns with an old copy of its disk', () => {
    // The copy once lacked acknowledged writes that only a node without contact knew of: see
    // docs/raft.md#recovering-nodes.
    const nemesis = readNemesis(
      'kill@0.1,partition:one-way@1,duplicate:0.2,reorder:0.2,bad-link:lossy@0.5,io-error:sync@0.3,clock-skew:20@1,' +
        'lost-disk:old-copy@0.5',
    );
    const options = { ...drawOptions(242), nemesis, seconds: 20 };
    const { failure, stats } = new LogRun(options).run();
    expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
    expect(stats.faults['lost-disk']).toBeGreaterThan(0);
  });

  it('under frequent faults of many kinds at once', () => {
    const options = {
      ...drawOptions(4),
      nodes: 5,
      seconds: 30,
      opsPerSecond: 40,
      minDelayMs: 1,
      maxDelayMs: 100,
      syncMs: 30,
      nemesis: readNemesis(
        'kill:torn@0.5,kill-all:torn@0.1,pause@0.5,partition@0.5,partition:one-way@0.5,loss:0.15,duplicate:0.3,' +
          'reorder:0.1,slow-disk@0.5,io-error@0.1,io-error:sync@0.1,disk-full@0.1,bit-flip@0.05,transfer@1',
      ),
    };
    const { failure, stats } = new LogRun(options).run();
    expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
    // The run is not trivial: leaders changed, messages were lost, and some operations succeeded.
    expect(stats.termsLed).toBeGreaterThan(5);
    expect(stats.lost).toBeGreaterThan(100);
    expect(stats.ok).toBeGreaterThan(0);
    expect(stats.invariantChecks).toBeGreaterThan(100);
  });
});

if (SOAK)
  describe('the options that the seeds generate', () => {
    it('cover every fault, every cluster size, leader changes, failures and unknown outcomes', () => {
      const met = new Set<string>();
      for (let seed = 1; seed <= 60; seed += 1) {
        const { options, stats, leaderships } = new LogRun({ ...drawOptions(seed), seconds: 2 }).run();
        // The report counts the leaders of its own record: the count must match that of the command line.
        expect(leaderships.length, `seed ${seed}`).toBe(stats.termsLed);
        for (const fault of Object.keys(stats.faults)) met.add(fault);
        met.add(`${options.nodes} nodes`);
        if (stats.info > 0) met.add('unknown outcomes');
        if (stats.fail > 0) met.add('failures');
        if (stats.termsLed > 1) met.add('changes of leader');
      }
      // These faults wait for a moment that most of these short runs do not reach.
      for (const [faults, nodes] of Object.entries({ 'lost-disk@1': 3, 'no-space@2,kill-minority': 5 })) {
        const { stats } = new LogRun({
          ...drawOptions(1),
          nodes,
          seconds: 5,
          nemesis: readNemesis(faults),
        }).run();
        for (const fault of Object.keys(stats.faults)) met.add(fault);
      }
      expect([...met].filter((name) => !name.endsWith('-end')).sort()).toEqual(
        [
          ...['1 nodes', '2 nodes', '3 nodes', '4 nodes', '5 nodes', 'changes of leader', 'failures', 'heal'],
          ...[
            'refused',
            'unknown outcomes',
            ...FAULTS.filter(
              ({ drawn, needsActors, needsConflictStore }) =>
                drawn.share > 0 && !needsActors && !needsConflictStore,
            ).map(({ name }) => name),
          ],
        ].sort(),
      );
    });
  });
