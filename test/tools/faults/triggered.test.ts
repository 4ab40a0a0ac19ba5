import { describe, expect, it } from 'vitest';
import { formatTimedFaults, readNemesis, readTimedFaults } from '../../../src/tools/faults/grammar.ts';
import { SendClassifier } from '../../../src/tools/faults/sends.ts';
import { isTriggered } from '../../../src/tools/faults/triggered.ts';
import {
  drawOptions,
  drawProtocolOptions,
  givenOf,
  replayCommand,
} from '../../../src/tools/simulator/options.ts';
import { optionsFor, readFixed } from '../../../src/tools/simulator/read-options.ts';
import { createRun } from '../../../src/tools/simulator/task.ts';
import { MORE, SOAK } from '../../support/more.ts';

const nemesis = readNemesis('isolate,isolate:coordinator,bridge,reboot,replay');

it('tells an election from the heartbeats after it', () => {
  const sends = new SendClassifier();
  const broadcast = (type: string, atMs: number) =>
    [1, 2, 3].flatMap(() => sends.classify('n1', type, false, atMs) ?? []);
  const rare = { kind: 'message', isRare: true };
  expect(broadcast('ask', 0)).toEqual([rare]);
  expect(broadcast('lead', 20)).toEqual([rare, { kind: 'next round', isRare: true }]);
  expect(broadcast('lead', 120)).toEqual([{ kind: 'message', isRare: false }]);
  expect(broadcast('ask', 900)).toEqual([rare]);
  expect(sends.classify('n1', 'error', true, 950)).toBeNull();
  expect(sends.classify('n1', 'done', true, 950)).toEqual({ kind: 'response', isRare: true });
});

describe('triggered faults', () => {
  it.each(['lin-kv', 'ryw-kv', 'lww-kv'] as const)('break no property of %s', (workload) => {
    for (let seed = 1; seed <= (SOAK ? 20 * MORE : 1); seed += 1) {
      const options = { ...drawOptions(seed, workload), nemesis };
      expect(createRun(options).run().failure, replayCommand(options)).toBeNull();
    }
  });

  it('repeat from their list, also without one of them', () => {
    const options = { ...drawOptions(1, 'lww-kv'), nodes: 3, seconds: 3, opsPerSecond: 10, nemesis };
    const first = createRun(options).run();
    const timedFaults = readTimedFaults(formatTimedFaults(first.timedFaults));
    expect(new Set(timedFaults.map(({ fault }) => fault)).size).toBe(4);
    expect(createRun({ ...options, timedFaults }).run().traceHash).toBe(first.traceHash);
    const fewer = timedFaults.slice(0, -1);
    expect(createRun({ ...options, timedFaults: fewer }).run().timedFaults).toEqual(fewer);
  });

  it.each([
    [{}, 'bridge isolate reboot replay'],
    [{ duplicating: false }, 'bridge isolate reboot'],
    [{ ordered: true }, 'bridge isolate reboot'],
    [{ synchronous: true, lossy: false }, 'reboot'],
  ])('of four seeds keep to the network %j', (assumed, expected) => {
    const protocol = readFixed({ workload: 'g-set' }).protocol!;
    const network = { ...protocol.network, ...assumed };
    const drawn = [5, 6, 7, 8].flatMap((seed) => drawProtocolOptions(seed, { ...protocol, network }).nemesis);
    expect(new Set(drawn.filter(isTriggered).map(({ fault }) => fault))).toEqual(
      new Set(expected.split(' ')),
    );
  });

  it.each([undefined, 'none', 'reboot'])('have the same load in a replay of --nemesis %s', (given) => {
    for (const seed of [1, 2, 3, 4]) {
      const options = optionsFor({ fixed: readFixed({ workload: 'g-set', nemesis: given }) }, seed);
      expect(optionsFor({ fixed: readFixed(Object.fromEntries(givenOf(options))) }, seed)).toEqual(options);
    }
  });

  it('take no rate, and need a sender in a list', () => {
    expect(() => readNemesis('reboot@2')).toThrow('reboot follows messages, and has no rate');
    expect(() => readTimedFaults('5:reboot~7')).toThrow('--fault-times contains "5:reboot~7"');
  });
});
