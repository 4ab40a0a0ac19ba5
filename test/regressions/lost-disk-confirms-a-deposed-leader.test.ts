import { describe, expect, it } from 'vitest';
import { hasStalledDisk } from '../../machines/raft/changes.ts';
import type { QueuedRead } from '../../machines/raft/events.ts';
import { markForwarded } from '../../machines/raft/reads.ts';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { CALM, drawOptions, replayCommand } from '../../src/tools/simulator/options.ts';
import { LogRun } from '../../src/tools/simulator/stores/log-run.ts';
import { appendRequest, entry, proposal, READ, write } from '../support/messages.ts';
import { effectsOf, RaftChart, sent } from '../support/raft-chart.ts';
import { type Envelope, partition, RaftNetwork } from '../support/raft-network.ts';

/**
 * A node voted for a new leader, lost its directory, and then reached only the old leader. A linearizable read at that
 * node returned an overwritten value.
 *
 * Cause: only an `append.response` said that its sender was recovering. A forwarded read, an operator's request and the
 * response to a snapshot counted as well. So did late copies of votes and of vote requests
 * (docs/raft.md#recovering-nodes).
 */

const IDS = ['a', 'b', 'c'];

/** Nodes with incarnations, before their first election. */
function createCluster(settings = {}): RaftNetwork {
  return new RaftNetwork(IDS, Object.fromEntries(IDS.map((id) => [id, { incarnation: 1, settings }])));
}

/** `b` and `c` elect `b`, and `a` does not learn of it. Then `c` loses its disk. */
function deposeAndWipe(network: RaftNetwork): RaftNetwork {
  network.elect('b', partition(['b', 'c']));
  expect(network.node('b').state).toBe('leader.serving');
  network.restartWith('c', null, 2);
  return network;
}

function electFirst(network: RaftNetwork): RaftNetwork {
  network.elect('a');
  return network;
}

/** Elects `id`. @returns all messages of that election */
function recordElection(network: RaftNetwork, id: string): Envelope[] {
  const messages: Envelope[] = [];
  network.step(id, { type: 'election.timeout' });
  for (let next = network.wire.shift(); next !== undefined; next = network.wire.shift()) {
    messages.push(next);
    network.deliver(next);
  }
  return messages;
}

describe('a deposed leader does not count a node that has lost its disk towards a quorum', () => {
  it('for a read that it forwards, also if all its other messages are lost', () => {
    const network = deposeAndWipe(electFirst(createCluster()));
    network.heartbeat('a', (from, to) => from !== 'a' || to !== 'c');
    expect(network.node('c').context.leader).toBe('a');
    const read: QueuedRead = { origin: { node: 'c', incarnation: 2, floor: 1 }, number: 1, op: READ };
    const reads = markForwarded(network.node('c').context, 1, [read]);
    const effects = network.step('a', { type: 'requests.proposed', from: 'c', term: 1, entries: [], reads });
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
  });

  it('for a change of members that changes nothing', () => {
    const network = deposeAndWipe(electFirst(createCluster()));
    const effects = network.step('a', {
      type: 'change.requested',
      by: { node: 'c', term: 1, incarnation: 2, number: 1 },
      floor: 1,
      change: { type: 'change_members', add: [], learners: [], remove: ['d'], ifIndex: null },
    });
    expect(effectsOf(effects, 'reads.confirmed')).toEqual([]);
    expect(network.node('a').context.reads.pending).toHaveLength(1);
  });

  it('for a transfer to the deposed leader itself', () => {
    const network = deposeAndWipe(electFirst(createCluster()));
    const by = { node: 'c', term: 1, incarnation: 2, number: 1 };
    const effects = network.step('a', { type: 'transfer.requested', to: 'a', by });
    expect([...effectsOf(effects, 'request.settled'), ...effectsOf(effects, 'reads.confirmed')]).toEqual([]);
    expect(network.node('a').context.reads.pending).toHaveLength(1);
  });

  it('for its response to a snapshot', () => {
    const network = electFirst(createCluster({ checkpointEntries: 2, trailingEntries: 0, retainedBytes: 0 }));
    const withoutC = partition(['a', 'b']);
    for (let number = 1; number <= 4; number += 1) {
      network.step('a', proposal({ from: 'a', term: 1, first: number }, write(number)));
      network.settle(withoutC);
      if (network.node('a').checkpointing !== null) network.completeCheckpoint('a');
    }
    // The leader learns that `c` needs a snapshot, but no chunk arrives.
    network.step('a', { type: 'heartbeat.timeout' });
    for (let next = network.wire.shift(); next !== undefined; next = network.wire.shift()) {
      if (next.message.type !== 'snapshot.request') network.deliver(next);
    }
    expect(network.node('a').context.progress.c?.state).toBe('snapshot');
    deposeAndWipe(network);

    network.node('a').step(proposal({ from: 'a', term: 1, first: 5 }, READ));
    network.heartbeat('a', partition(['a', 'c']));
    expect(network.node('a').context.reads.pending).toHaveLength(1);
  });

  it('in the simulator', () => {
    const nemesis = readNemesis('false-majority@5');
    for (let seed = 1; seed <= 5; seed += 1) {
      const options = { ...drawOptions(seed), ...CALM, nodes: 3, seconds: 4, valueBytes: 0, nemesis };
      const { failure, stats } = new LogRun(options).run();
      expect(failure, `replay: ${replayCommand(options)}`).toBeNull();
      expect(stats.faults['false-majority']).toBeGreaterThan(0);
    }
  });
});

it('a recovering node does not elect itself when its partial log lists it as the only voter', () => {
  const chart = new RaftChart({ id: 'a', voters: [], incarnation: 2 });
  const alone = { voters: ['a'], outgoing: [], learners: ['b'] };
  const first = { ...entry(1), op: { type: 'members', membership: alone } } as const;
  chart.hear(appendRequest({ from: 'b', term: 3, entries: [first], commitIndex: 1 }));
  for (let i = 0; i < 3; i += 1) chart.step({ type: 'election.timeout' });
  expect([chart.state, chart.context.snapshots.recovering]).toEqual(['follower.waiting', 2]);
});

it('a recovering node reports that it is recovering in its response to a message of an earlier term', () => {
  const chart = new RaftChart({ id: 'c', incarnation: 2 });
  chart.hear(appendRequest({ from: 'a', term: 3 }));
  const [answer] = sent(chart.hear(appendRequest({ from: 'a', term: 1 })), 'append.response');
  expect(answer?.message).toMatchObject({ term: 3, recovering: 2 });
});

describe('late duplicates of messages from the first election', () => {
  it('do not end the recovery of a voter', () => {
    const network = createCluster();
    const late = recordElection(network, 'a').filter(({ to }) => to === 'c');
    expect(network.node('c').context.snapshots.recovering).toBe(0);
    network.restartWith('c', null, 2);
    for (const envelope of late) network.deliver(envelope);
    expect(network.node('c').context.snapshots.recovering).toBe(2);
  });

  it('do not elect its winner again with an empty log', () => {
    const network = createCluster();
    const late = recordElection(network, 'a').filter(({ message }) => message.type.includes('vote.response'));
    network.restartWith('a', null, 2);
    network.step('a', { type: 'election.timeout' });
    for (const envelope of late) network.deliver(envelope);
    expect(network.node('a').state).not.toMatch(/leader/);
    expect(network.node('a').context.snapshots.recovering).toBe(2);
  });
});

describe('a recovering node does not take over the leadership', () => {
  /** `a` leads, and `c` has all entries again. It does not count yet, because `b` is cut off. */
  function whileRecovering(): RaftNetwork {
    const network = electFirst(createCluster());
    network.restartWith('c', null, 2);
    for (let i = 0; i < 4; i += 1) network.heartbeat('a', partition(['a', 'c']));
    return network;
  }

  it('at the request of an operator', () => {
    const network = whileRecovering();
    const by = { node: 'a', term: 1, incarnation: 1, number: 1 };
    const effects = network.step('a', { type: 'transfer.requested', to: 'c', by });
    expect(network.node('a').state).toBe('leader.serving');
    expect(effectsOf(effects, 'request.settled')).toMatchObject([
      { outcome: { code: 11, text: expect.stringContaining('c is recovering') } },
    ]);
  });

  it('from a leader with a stalled disk', () => {
    const network = whileRecovering();
    const { context } = network.node('a');
    const { commitIndex } = context;
    const ownLog = {
      ...context.ownLog,
      durableIndex: 0,
      unconfirmed: { writtenIndex: commitIndex, commitIndex },
    };
    expect(hasStalledDisk({ ...context, ownLog })).toBe(false);
  });
});
