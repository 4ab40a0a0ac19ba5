import assert from 'node:assert/strict';
import type { Progress, RaftContext } from '../../../machines/raft/context.ts';
import type { RaftEvent } from '../../../machines/raft/events.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Part } from './raft.parts.ts';
import type { Seen } from './raft.rules.ts';

/** The rules of chapter 4 of the thesis for any single step of one node. */

type Of<T extends RaftEvent['type']> = Extract<RaftEvent, { type: T }>;
type Change = Of<'change.requested'>;
type Transfer = Of<'transfer.requested'>;

const leads = (part: Part) => part.startsWith('leader');

/**
 * The expected result of a request to change members: an appended membership, no change, no reply (for a
 * copy, or a request to another leader), or an error code.
 */
export type Verdict = 'made' | 'no change' | 'ignored' | 11 | 14 | 22;

/** The index of the entry with the membership that the node uses. */
function since({ memberships }: RaftContext): number {
  return memberships.at(-1)?.index ?? 0;
}

/** A change is complete when the latest membership is committed and has no outgoing voters. */
export function isSettled(context: RaftContext): boolean {
  return context.membership.outgoing.length === 0 && since(context) <= context.commitIndex;
}

/**
 * Whether the leader of this term receives the request for the first time. The network may duplicate
 * requests.
 */
function isFirst({ term, adminRequests }: RaftContext, { by }: Change | Transfer): boolean {
  if (by?.term !== term) return false;
  return by.number > (adminRequests[`${by.incarnation} ${by.node}`] ?? 0);
}

/**
 * 4.1 and 4.2.1: one change at a time, after an entry of this term. New voters must be learners that are
 * almost up to date. A majority of the new voters must be able to vote.
 */
export function verdictOn(part: Part, context: RaftContext, event: Change): Verdict {
  if (!leads(part) || !isFirst(context, event)) return 'ignored';
  if (part !== 'leader.serving') return 11;
  const { membership, commitIndex, settings, progress } = context;
  const { add, learners, ifIndex } = event.change;
  if (ifIndex !== null && since(context) > ifIndex) return 22;
  const isNew = add.filter((node) => !membership.voters.includes(node));
  if (!isNew.every((node) => membership.learners.includes(node))) return 14;
  if (learners.some((node) => membership.voters.includes(node))) return 14;
  const next = wished(membership, event.change);
  if (next.voters.length === 0) return 14;
  const needed = Math.max(since(context), commitIndex - settings.promotionLagEntries);
  const isReady = (node: string) => progress[node]?.active && progress[node].match >= needed;
  if (!isNew.every(isReady)) return 11;
  const isSame = (a: readonly string[], b: readonly string[]) => a.join() === b.join();
  if (isSame(next.voters, membership.voters))
    return isSame(next.learners, membership.learners) ? 'no change' : 'made';
  const present = next.voters.filter((node) => node === settings.id || isPresent(progress[node]));
  return 2 * present.length > next.voters.length ? 'made' : 11;
}

/** Whether a follower has acknowledged an entry, has answered lately, and is not suspected of a loss. */
function isPresent(known: Progress | undefined): boolean {
  if (known === undefined || known.match === 0 || !(known.active || known.wasActive)) return false;
  return known.recovery === null || (known.recovery.incarnation > 0 && known.recovery.since === 0);
}

function wished(membership: Membership, { add, learners, remove }: Change['change']): Membership {
  const without = (nodes: readonly string[], others: readonly string[]) =>
    [...new Set(nodes)].filter((node) => !others.includes(node)).sort();
  const voters = without([...membership.voters, ...add], remove);
  const receiving = without([...membership.learners, ...learners], [...remove, ...voters]);
  return { voters, outgoing: [], learners: receiving };
}

/** 3.10: a leader without a change or transfer in progress transfers its leadership, and only to a voter. */
export function isHandedOver(context: RaftContext, event: Transfer): boolean {
  const { membership, settings } = context;
  const isVoter = [...membership.voters, ...membership.outgoing].includes(event.to);
  return isVoter && event.to !== settings.id && (event.by === undefined || isFirst(context, event));
}

/**
 * The membership entries that a leader appends in a step: a requested change, or the end of a joint
 * membership.
 */
export function membershipsAppended({ before, event, from }: Seen): readonly Membership[] {
  const { context } = before;
  const { membership } = context;
  if (event.type === 'change.requested' && verdictOn(from, context, event) === 'made') {
    const next = wished(membership, event.change);
    const isJoint = next.voters.join() !== membership.voters.join();
    return [{ ...next, outgoing: isJoint ? membership.voters : [] }];
  }
  const isJoint = membership.outgoing.length > 0 && since(context) <= context.commitIndex;
  const leavesJoint = event.type === 'turn.ended' && from === 'leader.changing' && isJoint;
  return leavesJoint ? [{ ...membership, outgoing: [] }] : [];
}

/**
 * 4.1: a node uses the latest membership in its log, committed or not, and the previous one after a
 * truncation.
 */
export function usesLatestMembership({ after: { context } }: Seen): void {
  const { log, memberships, membership, peers, settings } = context;
  const inLog = log.entries
    .slice(0, log.length - log.base.index)
    .flatMap(({ op }, i) =>
      op?.type === 'members' ? [{ index: log.base.index + i + 1, membership: op.membership }] : [],
    );
  // The first known membership is the one at the start of the log. It is committed and never truncated.
  const [first, ...later] = memberships;
  assert.ok(first !== undefined && first.index <= context.commitIndex);
  assert.deepEqual(
    later,
    inLog.filter(({ index }) => index > first.index),
  );
  assert.deepEqual(membership, memberships.at(-1)?.membership);
  const all = [...membership.voters, ...membership.outgoing, ...membership.learners];
  assert.deepEqual(peers, [...new Set(all)].filter((node) => node !== settings.id).sort());
}

/** A refused change or transfer gets one error. A change that is made gets its reply when it is applied. */
export function answersOperators({ before, event, after, effects, from, to }: Seen): void {
  const answered = effects.flatMap((effect) => (effect.type === 'request.settled' ? [effect] : []));
  const codes = answered.map(({ outcome }) => (outcome.type === 'error' ? outcome.code : outcome.type));
  if (!leads(to)) assert.deepEqual(after.context.adminRequests, {});
  if (event.type !== 'change.requested' && event.type !== 'transfer.requested') {
    return assert.deepEqual(codes, []);
  }
  const { by } = event;
  for (const { origin, number } of answered) {
    assert.deepEqual([origin.node, origin.incarnation, number], [by?.node, by?.incarnation, by?.number]);
  }
  const isHeard = leads(from) && isFirst(before.context, event);
  const expected =
    event.type === 'change.requested'
      ? verdictOn(from, before.context, event)
      : refusal(from, before.context, event);
  assert.deepEqual(codes, isHeard && expected !== 'made' && expected !== 'no change' ? [expected] : []);
  if (isHeard) assert.equal(isFirst(after.context, event), false, 'a copy of the request is recognised');
  else assert.deepEqual(after.context.adminRequests, before.context.adminRequests);
}

function refusal(part: Part, context: RaftContext, event: Transfer): Verdict {
  const { membership, settings } = context;
  if (event.to === settings.id) return 'no change';
  if (![...membership.voters, ...membership.outgoing].includes(event.to)) return 14;
  return part === 'leader.serving' ? 'made' : 11;
}
