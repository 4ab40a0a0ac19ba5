import { describe, expect, it } from 'vitest';
import { ask, formatMembership, told } from '../support/memberships.ts';
import { partition, RaftNetwork } from '../support/raft-network.ts';

/**
 * Found with real processes on a busy machine. One of three nodes started late, and an operator removed another one.
 * From then on the cluster had no leader, although all three nodes ran.
 *
 * Cause: the leader accepted voters that had no majority. The late node could vote only after a commit, and that commit
 * now needed its vote. The simulator's operator never asks for such a change.
 */

const IDS = ['a', 'b', 'c'];
const WITHOUT_B = partition(['a', 'c']);
const REFUSAL =
  '11 the voters a, b would have no majority without b, which must first respond to the leader and catch up';

function createCluster(): RaftNetwork {
  return new RaftNetwork(IDS, Object.fromEntries(IDS.map((id) => [id, { incarnation: 1 }])));
}

/** `a` and `c` start the cluster, after they have waited for `b`. */
function startWithoutB(): RaftNetwork {
  const network = createCluster();
  network.elect('a', WITHOUT_B);
  network.elect('a', WITHOUT_B);
  return network;
}

/** `b` has lost its disk and has the log again, but is not readmitted yet. */
function wipeB(): RaftNetwork {
  const network = createCluster();
  network.elect('a');
  network.restartWith('b', null, 2);
  network.heartbeat('a', partition(['a', 'b']));
  return network;
}

function silenceB(checks: number): RaftNetwork {
  const network = createCluster();
  network.elect('a');
  for (let check = 0; check < checks; check += 1) {
    network.step('a', { type: 'quorum.timeout' });
    network.heartbeat('a', WITHOUT_B);
  }
  return network;
}

describe.each([
  ['has not started yet', startWithoutB],
  ['is recovering', wipeB],
  ['has missed a check of the quorum', () => silenceB(2)],
])('while one of three voters %s', (_, prepare) => {
  it('the removal of another one is refused until it is back', () => {
    const network = prepare();
    expect(told(ask(network, 'a', { remove: ['c'] }))).toEqual([REFUSAL]);
    for (let round = 0; round < 3; round += 1) network.heartbeat('a');
    ask(network, 'a', { remove: ['c'] });
    network.settle();
    expect(formatMembership(network.node('b').context.membership)).toBe('ab');
  });

  it('that voter can be removed', () => {
    const network = prepare();
    ask(network, 'a', { remove: ['b'] });
    network.heartbeat('a', WITHOUT_B);
    expect(formatMembership(network.node('c').context.membership)).toBe('ac');
  });
});

it('a voter counts as available while its response to the latest quorum check is in flight', () => {
  expect(told(ask(silenceB(1), 'a', { remove: ['c'] }))).toEqual([]);
});
