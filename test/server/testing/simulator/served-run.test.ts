import { afterEach, expect, it, vi } from 'vitest';
import { simCommand } from '../../../../src/cli/sim.ts';
import { ReadGate } from '../../../../src/replica/raft/read-gate.ts';
import { HealthMonitor } from '../../../../src/server/stores/raft/health.ts';
import { ServedRun } from '../../../../src/server/testing/simulator/served-run.ts';
import { givenOf } from '../../../../src/testing/simulator/options.ts';
import { optionsFor, readFixed } from '../../../../src/testing/simulator/read-options.ts';
import { runCommand, withServer } from '../../../support/command.ts';
import { MORE, soakOnly } from '../../../support/more.ts';

const ALL = 'frozen-member,removed-member,full-member';

function readOptions(seed: number, given: { readonly [option: string]: string }) {
  return optionsFor({ fixed: readFixed(given) }, seed);
}

afterEach(() => {
  vi.restoreAllMocks();
});

it('"actorum sim" runs served nodes with leases, watches and locks for the faults of a member', async () => {
  const args = ['--seed', '2', '--time-limit', '5', '--nemesis', ALL];
  const { status, stdout } = await runCommand(withServer(simCommand), args);
  expect(stdout).toMatch(/lease clients +[1-9]\d* acknowledged writes, [1-9]\d* lock/);
  expect(status).toBe(0);
});

it('the printed options repeat such a run exactly', () => {
  const options = readOptions(7, { nemesis: ALL, 'time-limit': '3' });
  const repeated = readOptions(7, Object.fromEntries(givenOf(options)));
  expect(new ServedRun(repeated).run().traceHash).toBe(new ServedRun(options).run().traceHash);
});

const BUGS = soakOnly(
  {
    fault: 'full-member',
    rule: 'a cluster counts as full only if no majority has space',
    plant: () => vi.spyOn(HealthMonitor.prototype, 'isClusterFull', 'get').mockReturnValue(true),
  },
  {
    fault: 'frozen-member',
    rule: 'a watch delivers an acknowledged write',
    plant: () => vi.spyOn(HealthMonitor.prototype, 'isStalled', 'get').mockReturnValue(false),
  },
  {
    fault: 'removed-member',
    rule: 'a watch delivers an acknowledged write',
    plant: () => vi.spyOn(ReadGate.prototype, 'obstacle', 'get').mockReturnValue(null),
  },
);

it.each(BUGS)(
  '$fault passes, and finds a node that keeps or misleads its clients',
  ({ fault, rule, plant }) => {
    const given = { nemesis: `${fault}@2`, nodes: '3', 'time-limit': '20', rate: '0' };
    const optionsOf = (seed: number) => readOptions(seed, given);
    const planted = plant();
    const seeds = Array.from({ length: 40 }, (_, i) => i + 1);
    const seed = seeds.find((one) => new ServedRun(optionsOf(one)).run().failure?.includes(rule));
    planted.mockRestore();
    expect(seed).toBeDefined();
    expect(new ServedRun(optionsOf(seed!)).run().failure).toBeNull();
  },
);

for (const nemesis of soakOnly(ALL, `${ALL},kill@0.1,partition@0.1,slow-disk@0.1,loss:0.02`))
  it(`every property holds under ${nemesis}`, () => {
    for (let seed = 1; seed <= 5 * MORE; seed += 1)
      expect(new ServedRun(readOptions(seed, { nemesis })).run().failure, `seed ${seed}`).toBeNull();
  });
