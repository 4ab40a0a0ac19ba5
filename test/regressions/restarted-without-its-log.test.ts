import { describe, expect, it } from 'vitest';
import { lastIndex } from '../../machines/raft/log.ts';
import { accepted, proposal, write } from '../support/messages.ts';
import { effectsOf } from '../support/raft-chart.ts';
import { partition, RaftNetwork } from '../support/raft-network.ts';

/**
 * A follower was restarted without its data directory. It rejected entries that it had acknowledged before,
 * so the leader ignored its rejections as late replies. The follower never got its log back, and no log line
 * said so. After a second such restart, no majority was left. All writes failed, although all nodes were up.
 *
 * Cause: Raft assumes that a node never forgets its log and its vote, and nothing checked this assumption.
 * Such a node also voted. It could elect a leader that lacked acknowledged writes.
 */

const IDS = ['a', 'b', 'c'];

/** A cluster that `a` leads. Its nodes know each other's incarnations. */
function cluster(): RaftNetwork {
  const inputs = Object.fromEntries(IDS.map((id) => [id, { incarnation: 1 }]));
  const network = new RaftNetwork(IDS, inputs);
  network.elect('a');
  return network;
}

let number = 0;
function put(network: RaftNetwork, isCut?: (from: string, to: string) => boolean): void {
  number += 1;
  const { term } = network.node('a').context;
  network.step('a', proposal({ from: 'a', term, first: number }, write(number)));
  network.settle(isCut);
}

/** The number of entries in the leader's log that are not committed. */
function waiting(network: RaftNetwork): number {
  const { log, commitIndex } = network.node('a').context;
  return lastIndex(log) - commitIndex;
}

/** Sends a few heartbeats. The leader notices the lost log, and sends the missing entries. */
function heartbeats(network: RaftNetwork): void {
  for (let i = 0; i < 4; i += 1) network.heartbeat('a');
}

describe('a node that has lost its log', () => {
  it('recovers its log, and writes succeed after every node has lost its log in turn', () => {
    const network = cluster();
    for (const [i, id] of ['b', 'c', 'b'].entries()) {
      for (let n = 0; n < 3; n += 1) put(network);
      network.restartWith(id, null, i + 2);
      heartbeats(network);
      expect(network.node(id).terms, id).toEqual(network.node('a').terms);
      expect(network.node(id).context.snapshots.recovering).toBe(0);
      expect(network.node(id).disk.recovering).toBe(false);
    }
    put(network, partition(['a', 'b']));
    expect(waiting(network), 'b counts again').toBe(0);
  });

  it('detects that its disk is an old copy', () => {
    const network = cluster();
    put(network);
    const copy = network.node('c').disk;
    for (let n = 0; n < 3; n += 1) put(network);
    network.restartWith('c', copy, 2);
    network.heartbeat('a');
    const told = network.step('a', { type: 'heartbeat.timeout' });
    expect(effectsOf(told, 'send').find(({ to }) => to === 'c')?.message).toMatchObject({ match: 5 });
    network.settle();
    heartbeats(network);
    expect(network.node('c').terms).toEqual(network.node('a').terms);
    expect(network.node('c').disk.recovering).toBe(false);
  });

  it('counts towards a majority only after an entry appended since its return is committed', () => {
    const network = cluster();
    put(network);
    network.restartWith('c', null, 2);
    const withoutB = partition(['a', 'c']);
    for (let i = 0; i < 4; i += 1) network.heartbeat('a', withoutB);
    put(network, withoutB);
    expect(network.node('c').terms, 'it has the whole log').toEqual(network.node('a').terms);
    expect(waiting(network), 'it still does not count').toBeGreaterThan(0);
    expect(network.step('a', { type: 'quorum.timeout' })).toBeDefined();
    network.step('a', { type: 'quorum.timeout' });
    expect(network.node('a').state, 'its responses do not count either').toBe('follower.waiting');
  });

  it('does not vote for a candidate that lacks committed entries', () => {
    const network = cluster();
    put(network, partition(['a', 'c']));
    expect(waiting(network)).toBe(0);
    network.restartWith('c', null, 2);
    // Node a fails. Apart from it, only c had the entry.
    network.elect('b', partition(['b', 'c']));
    expect(network.node('b').state).toBe('candidate.preVote');
    network.elect('c', partition(['b', 'c']));
    expect(network.node('c').state).not.toMatch(/leader/);
    network.elect('a');
    put(network);
    expect(waiting(network)).toBe(0);
  });

  it('cannot elect another node that has lost its log while the third still has the log', () => {
    const network = cluster();
    put(network);
    network.restartWith('b', null, 2);
    network.restartWith('c', null, 2);
    // Both learn that there is a leader, and still have no entries.
    network.heartbeat('a', (_, to) => to === 'a');
    expect(network.node('b').terms).toEqual([]);
    network.elect('b');
    expect(network.node('b').state).not.toMatch(/leader/);
    expect(network.node('a').terms).toHaveLength(lastIndex(network.node('a').context.log));
  });
});

it('the first election of a cluster needs only a majority, and a late node soon counts', () => {
  const inputs = Object.fromEntries(IDS.map((id) => [id, { incarnation: 1 }]));
  const network = new RaftNetwork(IDS, inputs);
  network.elect('a', partition(['a', 'b']));
  expect(network.node('a').state, 'it waits for the third node').toBe('candidate.preVote');
  network.elect('a', partition(['a', 'b']));
  expect(network.node('a').state).toBe('leader.serving');
  heartbeats(network);
  put(network, partition(['a', 'c']));
  expect(waiting(network)).toBe(0);
});

it('a late acknowledgement of an earlier incarnation does not count', () => {
  const network = cluster();
  for (let n = 0; n < 3; n += 1) put(network);
  const { term, log } = network.node('a').context;
  const late = accepted({ from: 'c', term, index: lastIndex(log) });
  network.restartWith('c', null, 2);
  network.heartbeat('a', partition(['a', 'c']));
  put(network, partition(['a']));
  network.deliver({ to: 'a', message: late });
  expect(waiting(network)).toBeGreaterThan(0);
  heartbeats(network);
  expect(waiting(network)).toBe(0);
  expect(network.node('c').terms).toEqual(network.node('a').terms);
});
