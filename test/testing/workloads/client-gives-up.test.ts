import { expect, it } from 'vitest';
import readYourWrites from '../../../examples/protocols/read-your-writes.ts';
import { simulate } from '../../../src/main/simulate.ts';
import { mutate } from './mutants/mutate.ts';

const LISTED = 'a reply may be missing, because a client chart gave up without a fault';
const WITHOUT_FAULTS = { seeds: 3, nemesis: 'none', timeLimit: 1 };

it('a verdict lists the reads that a client chart gives up on, because a follower drops them', () => {
  const dropsReads = new Map(mutate(readYourWrites)).get('leader redirect: removed')!;
  expect(simulate(dropsReads, WITHOUT_FAULTS)).toContain(LISTED);
  expect(simulate(readYourWrites, WITHOUT_FAULTS)).not.toContain(LISTED);
});
