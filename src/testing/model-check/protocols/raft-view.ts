import type { Progress, RaftContext } from '../../../../machines/raft/context.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { lastIndex, slice, termAt } from '../../../../machines/raft/log.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import type { NodeEvent, RaftNode } from './raft-world.ts';

/** What decides how a node goes on, and which messages it will not need any more. */

/**
 * Whether the node will ignore the message for ever: it is an answer of an earlier term, or to a campaign of this term that is
 * over. Terms never decrease.
 */
export function isDead({ snapshot }: RaftNode, event: NodeEvent): boolean {
  const { term } = snapshot.context;
  switch (event.type) {
    case 'vote.response':
      return event.term < term || (event.term === term && !snapshot.matches({ candidate: 'vote' }));
    case 'prevote.response':
    case 'append.response':
    case 'requests.proposed':
      return event.term < term;
    default:
      return false;
  }
}

/**
 * What is left of an answered message. Of an earlier term, only its sender matters, which gets this node's term. An
 * `append.request` that brings nothing new still shows that the leader is alive, and after a crash what was committed. An
 * acknowledgement that the leader knows still shows that the follower is alive.
 */
export function remainder(context: RaftContext, event: NodeEvent, mayCrash: boolean): NodeEvent {
  const { term, log, commitIndex, progress } = context;
  if (!('from' in event) || !('term' in event) || event.term > term) return event;
  const { type, from } = event;
  if (event.term < term) return { type, from, term: -1 } as NodeEvent;
  if (event.type === 'append.request') {
    const { match = 0, readmits } = event;
    const through = event.prevIndex + event.entries.length;
    if (through > commitIndex || readmits !== undefined || match > (mayCrash ? 0 : commitIndex)) return event;
    const index = mayCrash ? Math.min(event.commitIndex, through) : 0;
    const shown = { prevIndex: index, prevTerm: termAt(log, index), commitIndex: index };
    return { type, from, term, ...shown, entries: [], round: 0, isAnswered: true } as NodeEvent;
  }
  if (event.type === 'append.response' && event.success && Object.hasOwn(progress, from)) {
    const { match, ackedRound } = progress[from] as Progress;
    if (event.index <= match && event.round <= ackedRound) return { ...event, index: 0, round: 0 };
  }
  return event;
}

/** All that decides what a node does next. Timers, random numbers and statistics do not. */
export function viewOf({ snapshot, disk, incarnation }: RaftNode): unknown {
  const { value, context } = snapshot;
  const {
    log,
    memberships,
    settings: _settings,
    electionTimeout: _timeout,
    decided: _decided,
    dropped: _dropped,
    peers: _peers,
    membership: _membership,
    adminRequests,
    ...rest
  } = context;
  return {
    ...rest,
    value,
    incarnation,
    // Their keys are "incarnation node".
    adminRequests: new Set(Object.entries(adminRequests).map(([key, number]) => [...key.split(' '), number])),
    log: slice(log, 1, lastIndex(log)).map(entryView),
    memberships: memberships.map(({ index, membership }) => [index, membershipView(membership)]),
    disk: [disk.term, disk.votedFor, disk.recovering === true, disk.entries.map(entryView)],
  };
}

const entryView = ({ term, number, origin, op }: Entry) => [
  term,
  number,
  origin?.node ?? null,
  op?.type === 'members' ? membershipView(op.membership) : null,
];

/** The lists of a membership are sorted by name, so an exchange of names changes their order. */
const membershipView = ({ voters, outgoing, learners }: Membership) => [
  new Set(voters),
  new Set(outgoing),
  new Set(learners),
];
