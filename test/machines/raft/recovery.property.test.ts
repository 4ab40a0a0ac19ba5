import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { RaftEffect } from '../../../machines/raft/events.ts';
import { lastIndex } from '../../../machines/raft/log.ts';
import { accepted, proposal, READ, write } from '../../support/messages.ts';
import { MORE } from '../../support/more.ts';
import { effectsOf, type RaftChart, sent, servingLeader } from '../../support/raft-chart.ts';

/**
 * Each rule of a leader that needs a majority, while followers lose their disks at any moment
 * (docs/raft.md#recovering-nodes).
 */

type Follower = {
  /** 0 until the follower has lost its disk. */
  incarnation: number;
  /** The entry that the leader has appended when it learned of the loss. */
  fenceIndex: number;
  match: number;
  round: number;
  hasResponded: boolean;
};

/** What a leader may conclude from the responses that it has received. */
class Reference {
  commitIndex: number;
  readonly followers: ReadonlyMap<string, Follower>;

  constructor({ context }: RaftChart) {
    this.commitIndex = context.commitIndex;
    const intact = {
      incarnation: 0,
      fenceIndex: 0,
      match: context.commitIndex,
      round: 0,
      hasResponded: true,
    };
    this.followers = new Map(context.peers.map((peer) => [peer, { ...intact }]));
  }

  counts({ fenceIndex, match }: Follower): boolean {
    return this.commitIndex >= fenceIndex && match >= fenceIndex;
  }

  /** Whether the leader is a majority together with the counted followers that fulfil a condition. */
  hasMajority(holds: (follower: Follower) => boolean): boolean {
    const supporters = [...this.followers.values()].filter((one) => this.counts(one) && holds(one));
    return 2 * (1 + supporters.length) > 1 + this.followers.size;
  }

  commit(): void {
    while (this.hasMajority(({ match }) => match > this.commitIndex)) this.commitIndex += 1;
  }
}

const command = fc.record({
  type: fc.constantFrom(
    'respond',
    'respond',
    'respond',
    'respond',
    'lose disk',
    'write',
    'read',
    'forward read',
    'check quorum',
  ),
  peer: fc.nat(3),
  /** How many entries the follower still lacks when it responds. */
  lag: fc.constantFrom(0, 0, 1, 2),
});
type Command = typeof command extends fc.Arbitrary<infer T> ? T : never;

class Run {
  readonly chart: RaftChart;
  readonly #reference: Reference;
  /** The follower that has forwarded each read that is not confirmed yet, or the leader itself. */
  readonly #senderByRead = new Map<number, string>();
  readonly #roundByRead = new Map<number, number>();
  #requestCount = 0;

  constructor(voters: readonly string[]) {
    this.chart = servingLeader({ voters });
    this.#reference = new Reference(this.chart);
  }

  perform(command: Command): void {
    const effects = this.#send(command);
    if (!this.chart.state.startsWith('leader')) return;
    const reference = this.#reference;
    const allEffects = [...effects, ...this.chart.endTurn()];
    reference.commit();
    expect(this.chart.context.commitIndex).toBe(reference.commitIndex);
    for (const { to, message } of sent(allEffects, 'append.request')) {
      const follower = reference.followers.get(to)!;
      if (message.readmits !== undefined)
        expect(reference.counts(follower), `${to} is readmitted`).toBe(true);
    }
    this.#checkReads(allEffects);
  }

  #send({ type, peer, lag }: Command): readonly RaftEffect[] {
    const { term, peers, log, reads } = this.chart.context;
    const from = peers[peer % peers.length]!;
    const follower = this.#reference.followers.get(from)!;
    this.#requestCount += 1;
    const first = this.#requestCount;
    switch (type) {
      case 'write':
        return this.chart.step(proposal({ from: 'a', term, first }, write(first)));
      case 'read':
      case 'forward read':
        this.#senderByRead.set(first, type === 'read' ? 'a' : from);
        return this.chart.step(proposal({ from: type === 'read' ? 'a' : from, term, first }, READ));
      case 'lose disk':
        Object.assign(follower, { incarnation: first, fenceIndex: lastIndex(log) + 1, match: 0, round: 0 });
        return this.chart.hear(accepted({ from, term, recovering: first }));
      case 'respond': {
        const index = Math.max(follower.match, lastIndex(log) - lag);
        Object.assign(follower, { match: index, round: reads.round, hasResponded: true });
        return this.chart.hear(
          accepted({ from, term, index, round: reads.round, recovering: follower.incarnation }),
        );
      }
      case 'check quorum':
        return this.#checkQuorum();
    }
  }

  #checkQuorum(): readonly RaftEffect[] {
    const keepsQuorum = this.#reference.hasMajority(({ hasResponded }) => hasResponded);
    const effects = this.chart.step({ type: 'quorum.timeout' });
    expect(this.chart.state.startsWith('leader'), 'the node still leads').toBe(keepsQuorum);
    for (const follower of this.#reference.followers.values()) follower.hasResponded = false;
    return effects;
  }

  /** A read needs a majority that has responded to its round, or has forwarded it. */
  #checkReads(effects: readonly RaftEffect[]): void {
    const reference = this.#reference;
    const { pending, round: latestRound } = this.chart.context.reads;
    for (const { number } of effectsOf(effects, 'reads.confirmed').flatMap(({ reads }) => reads)) {
      const sender = reference.followers.get(this.#senderByRead.get(number)!);
      const round = this.#roundByRead.get(number) ?? latestRound + 1;
      const isConfirmed = reference.hasMajority((follower) => follower === sender || follower.round >= round);
      expect(isConfirmed, `a majority has confirmed read ${number}`).toBe(true);
    }
    for (const { round, reads } of pending) {
      expect(
        reference.hasMajority((follower) => follower.round >= round),
        `round ${round} is open`,
      ).toBe(false);
      for (const { number } of reads) this.#roundByRead.set(number, round);
    }
  }
}

it.each([[['a', 'b', 'c']], [['a', 'b', 'c', 'd', 'e']]])(
  'a leader of %j commits, confirms reads and keeps its quorum only through followers that count',
  async (voters) => {
    const property = fc.property(fc.array(command, { maxLength: 40, size: 'max' }), (commands) => {
      const run = new Run(voters);
      for (const command of commands) if (run.chart.state.startsWith('leader')) run.perform(command);
    });
    await fc.assert(property, { numRuns: 300 * MORE });
  },
);
