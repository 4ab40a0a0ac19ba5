import { describe, expect, it } from 'vitest';
import lww from '../../../examples/protocols/lww.ts';
import raft from '../../../examples/protocols/raft.ts';
import readYourWrites from '../../../examples/protocols/read-your-writes.ts';
import versionVectors from '../../../examples/protocols/version-vectors.ts';
import { SOLUTIONS } from '../../../src/core/maelstrom/solutions.ts';
import { MORE } from '../../support/more.ts';
import { findFailure } from './campaign.ts';
import { mutate } from './mutants/mutate.ts';
import { STALE_MATCH_INDEX, SURVIVORS } from './mutants/survivors.ts';

/** A campaign ends at its first failure, which is nearly always in its first run. */
const RUNS = 100;
const PROTOCOLS = {
  ...SOLUTIONS,
  raft,
  'read-your-writes': readYourWrites,
  lww,
  'version-vectors': versionVectors,
};

describe.each(Object.entries(PROTOCOLS))('a default campaign on %s', (solution, protocol) => {
  const mutants = mutate(protocol);
  const survivors = Object.values(SURVIVORS[solution] ?? {}).flat();

  it.each(mutants.filter(([name]) => !survivors.includes(name)))('rejects %s', (_, mutant) => {
    expect(findFailure(mutant, RUNS)).not.toBeNull();
  });

  // Most survivors are correct protocols, so a failure is a false alarm, or else shows that the list is out of date.
  it.each(survivors)('passes %s', (name) => {
    expect(findFailure(new Map(mutants).get(name)!, MORE)).toBeNull();
  });
});

it('a campaign on five nodes rejects a Raft leader that keeps its match indexes', () => {
  const mutant = new Map(mutate(raft)).get(STALE_MATCH_INDEX)!;
  // Only one run in some hundreds finds this bug, so a change of the faults can need another first seed.
  expect(findFailure(mutant, RUNS, { nodes: 5 }, 2001)).toContain('NOT LINEARIZABLE');
});
