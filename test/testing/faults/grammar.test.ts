import { describe, expect, it } from 'vitest';
import {
  checkTargets,
  drawInjections,
  formatNemesis,
  readNemesis,
} from '../../../src/testing/faults/grammar.ts';
import { FAULTS } from '../../../src/testing/faults/index.ts';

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
    [
      'partition:n1+n3',
      '--nemesis contains "partition:n1+n3"',
      'partition takes one-way, leader, responder, n1 or n2',
    ],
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
