import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ChangeMembersOperation } from '../../../machines/raft/admin.ts';
import type { TimerName } from '../../../machines/raft/events.ts';
import { lastIndex, termAt } from '../../../machines/raft/log.ts';
import { isQuorum } from '../../../machines/raft/membership.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import { proposal, READ, write } from '../../support/messages.ts';
import { MORE } from '../../support/more.ts';
import type { RaftChart } from '../../support/raft-chart.ts';
import { RaftNetwork } from '../../support/raft-network.ts';

/**
 * A leader checks for a quorum only after events that can change the result. So it must not miss any such
 * event: changes of members, and progress of followers, snapshots or transfers.
 */

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 12 });

const NAMES = ['a', 'b', 'c', 'd'];
const TIMERS: readonly TimerName[] = ['election', 'heartbeat', 'batch', 'quorum', 'transfer'];

/** Returns what a leader could still do if it checked everything again. */
function overlooked({ id, context }: RaftChart): string[] {
  const { log, term, commitIndex, ownLog, membership, progress, reads } = context;
  const known = (node: string) => progress[node]!;
  const left: string[] = [];
  for (let index = commitIndex + 1; index <= lastIndex(log); index += 1) {
    const has = (node: string) => (node === id ? ownLog.durableIndex : known(node).match) >= index;
    if (termAt(log, index) === term && isQuorum(membership, has)) left.push(`entry ${index}`);
  }
  for (const { round } of reads.pending) {
    const acknowledges = (node: string) => node === id || known(node).ackedRound >= round;
    if (isQuorum(membership, acknowledges)) left.push(`round ${round}`);
  }
  return left;
}

/** A few nodes with random events. */
class Walk {
  readonly network: RaftNetwork;
  readonly #prng: Prng;
  #number = 0;

  constructor(voters: number, prng: Prng) {
    const settings = { checkpointEntries: 6, trailingEntries: 1, retainedBytes: 24 * 64 };
    const inputs = Object.fromEntries(
      NAMES.map((id, i) => [id, { settings, voters: i < voters ? NAMES.slice(0, voters) : [] }]),
    );
    this.network = new RaftNetwork(NAMES, inputs);
    this.#prng = prng;
  }

  step(): void {
    const { wire } = this.network;
    const what = this.#prng.below(100);
    if (wire.length > 0 && what < 70) {
      const [message] = wire.splice(what < 50 ? 0 : this.#prng.below(wire.length), 1);
      if (message === undefined || what >= 66) return;
      if (what >= 64) wire.push(message);
      this.network.deliver(message);
    } else this.#happen(what % 30, this.network.node(this.#prng.pick(NAMES)));
  }

  #happen(what: number, { id, timers, context, checkpointing, state }: RaftChart): void {
    const leads = state.startsWith('leader');
    if (what < 1) return this.network.restart(id);
    if (checkpointing !== null) return void this.network.completeCheckpoint(id);
    if (what < 8 || !leads) {
      const timer = this.#prng.pick(TIMERS);
      // With frequent elections, entries are rarely committed.
      if (!timers.has(timer) || (timer === 'election' && this.#prng.below(3) > 0)) return;
      return void this.network.step(id, { type: `${timer}.timeout` });
    }
    const { term } = context;
    this.#number += 1;
    const by = { node: 'x', term, incarnation: 1, number: this.#number };
    if (what < 19) {
      const from = { from: 'x', term, first: this.#number };
      return void this.network.step(id, proposal(from, what < 14 ? write(this.#number) : READ));
    }
    if (what < 21)
      return void this.network.step(id, { type: 'transfer.requested', to: this.#prng.pick(NAMES), by });
    this.network.step(id, { type: 'change.requested', by, floor: 1, change: this.#change() });
  }

  #change(): ChangeMembersOperation {
    const kinds = NAMES.map((node) => ({ node, kind: this.#prng.below(5) }));
    const of = (wanted: number) => kinds.flatMap(({ node, kind }) => (kind === wanted ? [node] : []));
    return { type: 'change_members', add: of(0), learners: of(1), remove: of(2), ifIndex: null };
  }
}

it('a leader commits entries and confirms reads in the turn in which it learns of the quorum', async () => {
  const seen = { joint: 0, learners: 0, alone: 0, rounds: 0, snapshots: 0 };
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 3 }), fc.nat(), (voters, seed) => {
      const walk = new Walk(voters, new Prng(seed));
      for (let i = 0; i < 300; i += 1) {
        walk.step();
        for (const node of walk.network.nodes.values()) {
          if (!node.state.startsWith('leader')) continue;
          expect(overlooked(node)).toEqual([]);
          const { membership, reads, progress } = node.context;
          if (membership.outgoing.length > 0) seen.joint += 1;
          if (membership.learners.length > 0) seen.learners += 1;
          if (membership.voters.length === 1) seen.alone += 1;
          if (reads.pending.length > 0) seen.rounds += 1;
          if (Object.values(progress).some(({ snapshot }) => snapshot !== null)) seen.snapshots += 1;
        }
      }
    }),
    { numRuns: 50 * MORE },
  );
  for (const [what, times] of Object.entries(seen)) expect([what, times > 100]).toEqual([what, true]);
});
