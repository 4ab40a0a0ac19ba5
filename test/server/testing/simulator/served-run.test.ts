import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { ReadGate } from '../../../../src/core/replica/raft/read-gate.ts';
import { HealthMonitor } from '../../../../src/server/stores/raft/health.ts';
import { QuorumSpace } from '../../../../src/server/stores/raft/quorum-space.ts';
import type { Fault } from '../../../../src/tools/faults/fault.ts';
import { ALL_FAULTS, FAULTS } from '../../../../src/tools/faults/index.ts';
import { givenOf } from '../../../../src/tools/simulator/options.ts';
import { optionsFor, readFixed } from '../../../../src/tools/simulator/read-options.ts';
import { MORE, soakOnly } from '../../../support/more.ts';
import { MEMBER_FAULTS } from './member-faults.ts';
import { ServedRun } from './served-run.ts';

const ALL = 'frozen-member,removed-member,full-member';

/** These faults need a majority beside the member, and a long run. */
function readOptions(seed: number, given: { readonly [option: string]: string }) {
  const drawn = optionsFor({ fixed: {} }, seed);
  const fitted = {
    nodes: Math.max(3, drawn.nodes),
    seconds: 60,
    opsPerSecond: 5,
    valueBytes: 0,
    checkpointEntries: Math.max(50, drawn.checkpointEntries),
  };
  return optionsFor({ fixed: { ...fitted, ...readFixed(given) } }, seed);
}

const REGISTRIES = [FAULTS, ALL_FAULTS] as Fault[][];
beforeAll(() => {
  for (const faults of REGISTRIES) faults.push(...MEMBER_FAULTS);
});
afterAll(() => {
  for (const faults of REGISTRIES) faults.length -= MEMBER_FAULTS.length;
});
afterEach(() => {
  vi.restoreAllMocks();
});

it('served nodes keep their leases, watches and locks under the faults of a member', () => {
  const { failure, figures } = new ServedRun(readOptions(2, { nemesis: ALL, 'time-limit': '5' })).run();
  expect(String(figures)).toMatch(/lease clients,[1-9]\d* acknowledged writes, [1-9]\d* lock/);
  expect(failure).toBeNull();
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
    plant: () => vi.spyOn(QuorumSpace.prototype, 'isClusterFull', 'get').mockReturnValue(true),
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
