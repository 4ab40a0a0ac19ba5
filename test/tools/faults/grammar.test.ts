import { describe, expect, it } from 'vitest';
import type { Failures } from '../../../src/core/maelstrom/protocol/roles.ts';
import {
  checkTargets,
  drawInjections,
  findBrokenAssumption,
  formatNemesis,
  readNemesis,
} from '../../../src/tools/faults/grammar.ts';
import { FAULTS } from '../../../src/tools/faults/index.ts';

describe('--nemesis', () => {
  it('parses faults with parameters and rates, and fills in defaults', () => {
    expect(readNemesis('kill@0.5, partition:one-way@2,loss:0.2,reorder')).toEqual([
      { fault: 'kill', parameter: null, perSecond: 0.5 },
      { fault: 'partition', parameter: 'one-way', perSecond: 2 },
      { fault: 'loss', parameter: 0.2, perSecond: null },
      { fault: 'reorder', parameter: 0.1, perSecond: null },
    ]);
    expect(readNemesis('none')).toEqual([]);
    expect(readNemesis('all').map(({ fault }) => fault)).toEqual(FAULTS.map(({ name }) => name));
  });

  it.each([
    ['kil', '--nemesis contains "kil"', 'kill'],
    ['', '--nemesis contains ""', 'none'],
    ['kill,', '--nemesis contains ""', 'none'],
    ['kill:n1+', '--nemesis contains "kill:n1+"', 'kill takes leader, sender or torn'],
    ['kill:leeder', '--nemesis contains "kill:leeder"', 'kill takes leader, sender, torn, n1 or n2'],
    ['partition:n1+n3', '--nemesis contains "partition:n1+n3"', 'partition takes one-way, leader, n1 or n2'],
    ['transfer:n1', '--nemesis contains "transfer:n1"', 'write transfer alone'],
    ['loss:2', '--nemesis loss: is "2"', 'from 0 to 1'],
    ['kill@0', '--nemesis kill@ is "0"', 'from 0.000001 to 100'],
    ['kill@', '--nemesis kill@ is ""', 'from'],
  ])('refuses %j', (text, message, hint) => {
    expect(() => checkTargets(readNemesis(text), ['n1', 'n2'])).toThrow(
      expect.objectContaining({ message, hint: expect.stringContaining(hint) }),
    );
  });

  // A seed whose faults could not be formatted would have no replay command.
  it('parses its own output, for all randomly generated faults', () => {
    const met = new Set<string>();
    for (let seed = 0; seed < 300; seed += 1) {
      const drawn = drawInjections(seed, FAULTS);
      expect(readNemesis(formatNemesis(drawn))).toEqual(drawn);
      for (const { fault } of drawn) met.add(fault);
    }
    expect(met.size).toBe(FAULTS.filter(({ drawn }) => drawn.share > 0).length);
  });
});

describe('the faults that break an assumption', () => {
  const PROTOCOL_FAULTS = readNemesis(
    'kill,kill-all,pause,partition,loss,duplicate,reorder,late,very-late,bad-link,bad-link:slow,bad-link:lossy,' +
      'bandwidth,client-loss,slow-disk,io-error,disk-full,stuck-disk,clock-skew,slow-link',
  );
  const NETWORK = { lossy: true, duplicating: true, ordered: false, synchronous: false };

  function listBreaking(network: Partial<typeof NETWORK>, failures: Failures = 'crash-recovery'): string {
    const assumptions = { network: { ...NETWORK, ...network }, roles: [{ name: null, count: 3, failures }] };
    const breaking = PROTOCOL_FAULTS.filter((fault) => findBrokenAssumption(assumptions, fault) !== null);
    return formatNemesis(breaking).replace(/:[\d.]+/g, '');
  }

  it.each([
    [{}, 'none'],
    [{ duplicating: false }, 'duplicate'],
    [{ ordered: true }, 'duplicate,reorder'],
    [{ lossy: false }, 'loss,bad-link,bad-link:lossy,io-error,disk-full,stuck-disk'],
    [
      { synchronous: true },
      'pause,reorder,late,very-late,bad-link,bad-link:slow,bandwidth,slow-disk,stuck-disk,slow-link',
    ],
  ])('of the network %j', (network, faults) => {
    expect(listBreaking(network)).toBe(faults);
  });

  it('include a partition if it may neither lose nor delay messages', () => {
    expect(listBreaking({ synchronous: true, lossy: false })).toContain('partition');
  });

  it('of crash-stop failures are those that always restart a node', () => {
    expect(listBreaking({}, 'crash-stop')).toBe('kill-all,io-error,disk-full,stuck-disk');
  });
});
