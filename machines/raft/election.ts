import type { EventOf } from '../chart.ts';
import { invariant } from '../util/assert.ts';
import {
  type DropReason,
  NO_ADMIN_REQUESTS,
  NO_READS,
  NOTHING_DECIDED,
  NOTHING_OWN,
  type RaftContext,
} from './context.ts';
import { isAwaitingSnapshot, reachesDiscardPoint } from './discard.ts';
import { drawElectionTimeout, type ElectionTimeout } from './election-timeout.ts';
import type { RaftEffect, RaftEvent, RaftMessage } from './events.ts';
import { isUpToDate, lastIndex, lastTerm } from './log.ts';
import { allVoters, isQuorum, isQuorumLost, isVoter } from './membership.ts';
import { endRecoveryAtBootstrap, isReadmitted, isRecovering, mayParticipate } from './recovery.ts';

/** This file implements leader election (paper sections 5.1, 5.2 and 5.4.1), with PreVote (thesis section 9.6). */

type ContextPatch = Partial<RaftContext>;
type VoteRequestEvent = EventOf<RaftEvent, 'vote.request' | 'prevote.request'>;

/** The fields that every change of role resets. */
function resetRole(context: RaftContext): ContextPatch & Pick<RaftContext, 'electionTimeout'> {
  return {
    electionTimeout: drawElectionTimeout(context, context.electionTimeout.random),
    votes: {},
    bootstrapVoters: {},
    progress: {},
    reads: NO_READS,
    adminRequests: NO_ADMIN_REQUESTS,
    transferee: null,
    ownLog: NOTHING_OWN,
    decided: NOTHING_DECIDED,
  };
}

/** Adopts a later term. This node has not voted in it, and does not know its leader. */
export function adoptTerm(context: RaftContext, event: EventOf<RaftEvent, 'term.seen'>): ContextPatch {
  invariant(event.term > context.term, 'terms never decrease', () => ({
    own: context.term,
    seen: event.term,
  }));
  const { term } = event;
  return { ...resetRole({ ...context, term }), term, votedFor: null, leader: null };
}

/** Becomes a follower without a leader, in the same term. */
export function stepDown(context: RaftContext): ContextPatch {
  return { ...resetRole(context), leader: null };
}

/**
 * Makes a follower forget its leader, which has been silent for `electionTimeoutMs`. The follower then waits only for
 * the random part of an election timeout. So it campaigns one to two timeouts after the leader's last message.
 */
export function loseLeader(context: RaftContext): ContextPatch {
  return { ...stepDown(context), electionTimeout: drawShortTimeout(context, 0) };
}

/**
 * Whether this pre-candidate should yield to another one that campaigns at the same time. Otherwise both would win
 * their pre-votes and split the vote, repeatedly if messages are slow.
 *
 * The node with the more up-to-date log goes first. With equal logs, it is the one whose name sorts first. Each node
 * defers only once in a term, because the other one may not reach a majority.
 */
export function defersTo(context: RaftContext, event: EventOf<RaftEvent, 'prevote.request'>): boolean {
  const { deferredIn, term, log, settings } = context;
  if (deferredIn === term || !isCandidateUpToDate(context, event)) return false;
  const isSameLog = event.lastTerm === lastTerm(log) && event.lastIndex === lastIndex(log);
  return !isSameLog || event.from < settings.id;
}

/**
 * Gives up this node's pre-vote in favour of another candidate. The node becomes a follower for a full election
 * timeout.
 */
export function defer(context: RaftContext): ContextPatch {
  return { ...stepDown(context), deferredIn: context.term };
}

/**
 * Asks for pre-votes again. A pre-vote starts no new term and disturbs no other node, so the wait for the next one can
 * be short.
 */
export function retryPreVote(context: RaftContext): ContextPatch {
  return {
    ...startPreVote(context),
    electionTimeout: drawShortTimeout(context, context.settings.heartbeatMs),
  };
}

/** Becomes a follower after a majority has refused the pre-vote. The node may ask again soon. */
export function loseCampaign(context: RaftContext): ContextPatch {
  return { ...stepDown(context), electionTimeout: drawShortTimeout(context, context.settings.heartbeatMs) };
}

/** Draws a timeout of `minimumMs` plus the random part of an election timeout. */
function drawShortTimeout(context: RaftContext, minimumMs: number): ElectionTimeout {
  const { random, ms } = drawElectionTimeout(context, context.electionTimeout.random);
  return { random, ms: minimumMs + Math.max(1, ms - context.settings.electionTimeoutMs) };
}

/** Asks whether this node could win an election, before it starts a new term (thesis section 9.6). */
export function startPreVote(context: RaftContext): ContextPatch {
  return { ...resetRole(context), leader: null, votes: { [context.settings.id]: true } };
}

/** Starts a new term, and votes for this node. */
export function startVote(context: RaftContext): ContextPatch {
  const { id, electionTimeoutMs } = context.settings;
  const term = context.term + 1;
  const { electionTimeout, ...resetFields } = resetRole({ ...context, term });
  return {
    ...resetFields,
    // The only voter wins at once. A timeout of 0 ms would fire when it is the leader already.
    electionTimeout: { random: electionTimeout.random, ms: electionTimeout.ms || electionTimeoutMs },
    term,
    votedFor: id,
    leader: null,
    votes: { [id]: true },
    bootstrapVoters: context.bootstrapVoters,
    snapshots: endRecoveryAtBootstrap(context),
  };
}

/**
 * Whether this node may start an election. It must be a voter, and must not be recovering from lost entries or waiting
 * for the snapshot that replaces its discarded log.
 *
 * A removed voter may still campaign until it knows that its removal is committed. It may be the only node with that
 * entry, and so the only one that can win (thesis section 4.2.2). Its own vote does not count then.
 */
export function mayCampaign(context: RaftContext): boolean {
  const { settings, memberships, commitIndex, log } = context;
  if (!mayParticipate(context, lastIndex(log)) || isAwaitingSnapshot(context)) return false;
  for (let position = memberships.length - 1; position >= 0; position -= 1) {
    const { index, membership } = memberships[position]!;
    if (isVoter(membership, settings.id)) return true;
    if (index <= commitIndex) return false;
  }
  return false;
}

/** Records the response of a voter. */
export function recordVoteResponse(
  context: RaftContext,
  event: EventOf<RaftEvent, 'vote.response' | 'prevote.response'>,
): ContextPatch {
  // Each voter is asked once, so a second response is a duplicate.
  if (Object.hasOwn(context.votes, event.from)) return {};
  if (event.nonce !== withNonce(context, {}).nonce) return {};
  const withVote = (isGranted: boolean) => ({ votes: { ...context.votes, [event.from]: isGranted } });
  if (event.type === 'vote.response' || event.recovering === undefined) return withVote(event.granted);
  // A new node needs only a majority, which therefore must not include a voter that may have lost its disk.
  if (!event.granted || context.settings.bootstrap === 'new') return withVote(false);
  return {
    ...withVote(true),
    bootstrapVoters: { ...context.bootstrapVoters, [event.from]: event.recovering },
  };
}

/**
 * Adds the candidate's incarnation to its request if it may have lost its disk. It must not count late responses that
 * were meant for an earlier incarnation.
 */
function withNonce<Body extends object>(context: RaftContext, body: Body): Body & { nonce?: number } {
  const { incarnation } = context.settings;
  return mayHaveLostDisk(context) && incarnation !== 0 ? { ...body, nonce: incarnation } : body;
}

function mayHaveLostDisk({ log, settings }: RaftContext): boolean {
  return lastIndex(log) === 0 && settings.bootstrap !== 'new';
}

/**
 * Whether this candidate has enough votes or pre-votes, which is normally a majority. A candidate that may have lost its
 * disk needs all voters, because only that shows that every log is empty and the cluster is new. If the setting
 * `bootstrap` is `majority`, that applies only to the pre-vote, and `mayFoundCluster` ends the wait after a timeout.
 */
export function hasMajority(context: RaftContext): boolean {
  const hasNodeGranted = (node: string) => hasGranted(context, node);
  const { membership, settings } = context;
  return isRecovering(context) || (mayHaveLostDisk(context) && settings.bootstrap !== 'majority')
    ? allVoters(membership).every(hasNodeGranted)
    : isQuorum(membership, hasNodeGranted);
}

/**
 * Whether the first election of a cluster may go ahead although some voters have not responded. It may if the setting
 * `bootstrap` allows it, a majority has granted its pre-vote, and no response has revealed an earlier election.
 */
export function mayFoundCluster(context: RaftContext): boolean {
  const { settings, term, membership } = context;
  return (
    settings.bootstrap === 'majority' &&
    term === 0 &&
    isQuorum(membership, (node) => hasGranted(context, node))
  );
}

function hasGranted({ votes }: RaftContext, node: string): boolean {
  return Object.hasOwn(votes, node) && votes[node] === true;
}

/** Whether so many voters have refused that no majority is left. */
export function hasLost({ membership, votes }: RaftContext): boolean {
  return isQuorumLost(membership, (node) => Object.hasOwn(votes, node) && votes[node] === false);
}

/**
 * Whether the candidate's log is at least as up to date as this node's (paper section 5.4.1). A node that has discarded
 * its log compares with the snapshot that it awaits, too. A recovering node accepts no candidate, except in a cluster's
 * first election.
 */
export function isCandidateUpToDate(context: RaftContext, event: VoteRequestEvent): boolean {
  if (!reachesDiscardPoint(context, event.lastTerm, event.lastIndex)) return false;
  return mayParticipate(context, event.lastIndex) && isUpToDate(context.log, event.lastTerm, event.lastIndex);
}

/**
 * Whether this node's log is intact: it has neither lost entries nor discarded them for a snapshot that it still
 * awaits. Only such a node may become a candidate without a pre-vote.
 */
export function hasWholeLog(context: RaftContext): boolean {
  return !isRecovering(context) && !isAwaitingSnapshot(context);
}

/**
 * Whether this node may vote: once in each term, for a candidate whose log is up to date, and not if the term has a
 * leader. In a first election that needs all voters, a recovering node votes only if the request ends its recovery.
 * Otherwise restarts during that election could leave a new cluster without a majority.
 */
export function mayVoteFor(context: RaftContext, event: EventOf<RaftEvent, 'vote.request'>): boolean {
  const { votedFor, leader, settings } = context;
  if (settings.bootstrap !== 'majority' && isRecovering(context) && !isReadmitted(context, event))
    return false;
  const isVoteAvailable = votedFor === event.from || (votedFor === null && leader === null);
  return isVoteAvailable && isCandidateUpToDate(context, event);
}

/** Records the vote, and starts a new election timeout, so that the candidate has time to win. */
export function recordVote(context: RaftContext, event: EventOf<RaftEvent, 'vote.request'>): ContextPatch {
  const { votedFor } = context;
  invariant(votedFor === null || votedFor === event.from, 'a node has one vote in each term', () => ({
    votedFor,
    for: event.from,
  }));
  return {
    electionTimeout: drawElectionTimeout(context, context.electionTimeout.random),
    votedFor: event.from,
    votes: {},
    decided: NOTHING_DECIDED,
    snapshots: isReadmitted(context, event) ? endRecoveryAtBootstrap(context) : context.snapshots,
  };
}

/**
 * Whether a message with a later term is a request for a vote or pre-vote that is not part of a leadership transfer. A
 * node that has a live leader ignores such a request, so that it cannot depose that leader (thesis section 4.2.3).
 */
export function isDisruptive(_context: RaftContext, event: EventOf<RaftEvent, 'term.seen'>): boolean {
  return event.by === 'prevote.request' || (event.by === 'vote.request' && !event.transfer);
}

/** Counts an ignored message. */
export function countDropped(context: RaftContext, reason: DropReason): ContextPatch {
  return { dropped: { ...context.dropped, [reason]: context.dropped[reason] + 1 } };
}

export function requestPreVotes(context: RaftContext): readonly RaftEffect[] {
  const { term, log } = context;
  const message = withNonce(context, {
    type: 'prevote.request',
    term,
    lastIndex: lastIndex(log),
    lastTerm: lastTerm(log),
  } as const);
  return otherVoters(context).map((to) => ({ type: 'send', to, message }));
}

/** Asks for votes. In a leadership transfer, followers vote although they have a live leader. */
export function requestVotes(context: RaftContext, { type }: RaftEvent): readonly RaftEffect[] {
  const { term, log, bootstrapVoters } = context;
  const message = withNonce(context, {
    type: 'vote.request',
    term,
    lastIndex: lastIndex(log),
    lastTerm: lastTerm(log),
    transfer: type === 'campaign.request',
  } as const);
  return otherVoters(context).map((to) => {
    if (!Object.hasOwn(bootstrapVoters, to)) return { type: 'send', to, message };
    return { type: 'send', to, message: { ...message, readmits: bootstrapVoters[to]! } };
  });
}

function otherVoters({ settings, membership }: RaftContext): readonly string[] {
  return allVoters(membership).filter((node) => node !== settings.id);
}
type RaftMessageBody = Extract<RaftEffect, { type: 'send' }>['message'];

export function respondToVote(
  context: RaftContext,
  event: RaftEvent,
  granted: boolean,
): readonly RaftEffect[] {
  const { from, type, nonce } = event as VoteRequestEvent;
  const { term, snapshots } = context;
  const response = nonce === undefined ? { term, granted } : { term, granted, nonce };
  if (type === 'vote.request')
    return [{ type: 'send', to: from, message: { type: 'vote.response', ...response } }];
  const recovery = isRecovering(context) ? { recovering: snapshots.recovering } : {};
  return [{ type: 'send', to: from, message: { type: 'prevote.response', ...response, ...recovery } }];
}

/** The responses to messages of earlier terms. They contain the current term. */
const STALE_RESPONSE_BY_TYPE: { readonly [by in RaftMessage['type']]?: (term: number) => RaftMessageBody } = {
  'append.request': (term) => ({
    type: 'append.response',
    term,
    success: false,
    index: 0,
    conflict: null,
    round: 0,
  }),
  'snapshot.request': (term) => ({
    type: 'snapshot.response',
    term,
    index: 0,
    snapshotTerm: 0,
    next: null,
    done: false,
    round: 0,
  }),
  'vote.request': (term) => ({ type: 'vote.response', term, granted: false }),
  'prevote.request': (term) => ({ type: 'prevote.response', term, granted: false }),
};

/** Responds to a stale message with the current term. Otherwise the sender would keep retransmitting it. */
export function respondWithTerm(
  context: RaftContext,
  event: EventOf<RaftEvent, 'message.stale'>,
): readonly RaftEffect[] {
  const { by } = event;
  const createResponse = Object.hasOwn(STALE_RESPONSE_BY_TYPE, by)
    ? STALE_RESPONSE_BY_TYPE[by as RaftMessage['type']]
    : undefined;
  if (createResponse === undefined) return [];
  const message = createResponse(context.term);
  // The sender may have become the leader of the current term since, and would count this response in its quorum check.
  // So a recovering node must say here, too, that it does not count.
  const countsForQuorumCheck = message.type === 'append.response' || message.type === 'snapshot.response';
  const { recovering } = context.snapshots;
  return [
    {
      type: 'send',
      to: event.from,
      message: countsForQuorumCheck && recovering !== 0 ? { ...message, recovering } : message,
    },
  ];
}
