import assert from 'node:assert/strict';
import type { RaftContext } from '../../../machines/raft/context.ts';
import type { Entry, QueuedRead, RaftEffect, RaftEvent } from '../../../machines/raft/events.ts';
import type { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { ObservedStep } from '../../../src/tools/paths/index.ts';
import {
  answersOperators,
  isHandedOver,
  isSettled,
  membershipsAppended,
  usesLatestMembership,
  verdictOn,
} from './raft.changes.ts';
import {
  askedRound,
  decides,
  defers,
  entriesBetween,
  entriesOf,
  fast,
  isDefended,
  isGranted,
  isMatching,
  nonceFields,
  type Part,
  termOf,
  voters,
  votes,
} from './raft.parts.ts';
import { answerToChunk, receiptOf, SNAPSHOT_RULES } from './raft.snapshots.ts';

/** One step of one node, with its roles before and after the step. */
export type Seen = ObservedStep<typeof raftMachine> & { readonly from: Part; readonly to: Part };
type Sent = Extract<RaftEffect, { type: 'send' }>;

/**
 * The rules of the paper and the thesis for any single step of one node. Each function throws an error if its
 * rule is broken.
 */
export const RULES: readonly ((seen: Seen) => void)[] = [
  keepsTermVoteAndLeader,
  answersRequests,
  asksForVotes,
  sendsItsLog,
  countsIgnoredMessages,
  acceptsRequests,
  takesEntriesOfItsLeader,
  countsItsOwnCopy,
  watchesItsDisk,
  commitsWhatAMajorityHolds,
  clearsLeadershipState,
  readsInRounds,
  checksItsQuorum,
  isNotMovedByCampaigns,
  countsAnew,
  usesLatestMembership,
  answersOperators,
  ...SNAPSHOT_RULES,
];

const leads = (part: Part) => part.startsWith('leader');

function sends(effects: readonly RaftEffect[]): readonly Sent[] {
  return effects.filter((effect): effect is Sent => effect.type === 'send');
}

function isAdopting({ from, event }: Seen): boolean {
  return event.type === 'term.seen' && !isDefended(from, event);
}

/** A campaign starts a new term. In a cluster of one, it is won at once. */
function opensTerm({ from, to, event }: Seen): boolean {
  if (from === to || event.type === 'vote.response') return false;
  return to === 'candidate.vote' || to === 'leader.establishing';
}

/** Paper 5.1 and 5.2: terms only grow, and each term has one vote per node and one leader. */
function keepsTermVoteAndLeader(seen: Seen): void {
  const { before, event, after, from, to } = seen;
  const { settings, term, votedFor, leader } = before.context;
  const expected = { term, votedFor, leader };
  if (event.type === 'term.seen' && isAdopting(seen)) {
    Object.assign(expected, { term: event.term, votedFor: null, leader: null });
  } else if (from !== to) expected.leader = null;
  if (opensTerm(seen)) Object.assign(expected, { term: term + 1, votedFor: settings.id });
  if (event.type === 'vote.request' && isGranted(from, before.context, event)) expected.votedFor = event.from;
  if (event.type === 'append.request' || event.type === 'snapshot.request') expected.leader = event.from;
  if (leads(to)) expected.leader = settings.id;
  const { context } = after;
  assert.deepEqual({ term: context.term, votedFor: context.votedFor, leader: context.leader }, expected);
}

/** Every request gets one response, in the current term. No other node gets a response. */
function answersRequests({ before, event, after, effects, from }: Seen): void {
  const said = sends(effects)
    .filter(({ message }) => message.type.endsWith('.response'))
    .map(({ to, message }) => ({ to, ...message, ...('conflict' in message ? { conflict: null } : {}) }));
  assert.deepEqual(said, expectedAnswers(before.context, event, from, after.context.term));
}

function expectedAnswers(context: RaftContext, event: RaftEvent, part: Part, term: number): unknown[] {
  const ballot = { 'vote.request': 'vote.response', 'prevote.request': 'prevote.response' } as const;
  switch (event.type) {
    case 'vote.request':
    case 'prevote.request': {
      const granted = isGranted(part, context, event);
      const nonce = event.nonce === undefined ? {} : { nonce: event.nonce };
      return [{ to: event.from, type: ballot[event.type], term, granted, ...nonce }];
    }
    case 'append.request': {
      const success = isMatching(context, event);
      const index = event.prevIndex + (success ? event.entries.length : 0);
      return [
        { to: event.from, type: 'append.response', term, success, index, conflict: null, round: event.round },
      ];
    }
    case 'snapshot.request':
      return [answerToChunk(context, event, term)];
    case 'message.stale': {
      const to = event.from;
      if (event.by === 'append.request') {
        return [{ to, type: 'append.response', term, success: false, index: 0, conflict: null, round: 0 }];
      }
      if (event.by === 'snapshot.request') {
        const nothing = { index: 0, snapshotTerm: 0, next: null, done: false, round: 0 };
        return [{ to, type: 'snapshot.response', term, ...nothing }];
      }
      if (event.by !== 'vote.request' && event.by !== 'prevote.request') return [];
      return [{ to, type: ballot[event.by], term, granted: false }];
    }
    default:
      return [];
  }
}

/** A node asks for pre-votes when it enters that state, and again after each timeout. */
function asksAnew({ from, to, event }: Seen): boolean {
  return to === 'candidate.preVote' && (from !== to || event.type === 'election.timeout');
}

/** Each campaign counts only its own votes. */
function countsAnew(seen: Seen): void {
  const { after, to } = seen;
  const { votes, settings } = after.context;
  if (asksAnew(seen) || (opensTerm(seen) && !leads(to))) assert.deepEqual(votes, { [settings.id]: true });
}

/** Thesis 4.2.2: a leader steps down when a membership without it is committed. */
function isResigning({ before, event, from }: Seen): boolean {
  const { context } = before;
  return event.type === 'turn.ended' && from === 'leader.changing' && isSettled(context) && !votes(context);
}

/**
 * Paper 5.2, thesis 9.6 and 3.10: a candidate asks all voters once per campaign. A leader that transfers its
 * leadership asks its successor.
 */
function asksForVotes(seen: Seen): void {
  const { before, event, after, effects, from } = seen;
  const { log, settings, transferee, progress, membership } = before.context;
  const { term } = after.context;
  const last = {
    lastIndex: log.length,
    lastTerm: termOf(before.context, log.length),
    ...nonceFields(before.context),
  };
  const expected: unknown[] = [];
  const asksAhead = asksAnew(seen);
  for (const peer of voters(before.context).filter((node) => node !== settings.id)) {
    if (asksAhead) expected.push([peer, { type: 'prevote.request', term, ...last }]);
    const transfer = event.type === 'campaign.request';
    if (opensTerm(seen)) expected.push([peer, { type: 'vote.request', term, ...last, transfer }]);
  }
  const handsOver = event.type === 'turn.ended' && from === 'leader.transferring' && transferee !== null;
  if (handsOver && progress[transferee]?.match === log.length) {
    expected.push([transferee, { type: 'campaign.request', term }]);
  }
  if (isResigning(seen)) {
    const match = (node: string) => progress[node]?.match ?? 0;
    const best = Math.max(...membership.voters.map(match));
    const heir = membership.voters.find((node) => match(node) === best);
    expected.push([heir, { type: 'campaign.request', term: before.context.term }]);
  }
  const asks = ['prevote.request', 'vote.request', 'campaign.request'];
  const said = sends(effects).filter(({ message }) => asks.includes(message.type));
  assert.deepEqual(
    said.map((one) => [one.to, one.message]),
    expected,
  );
}

/** Paper 5.3: a leader sends entries of its log at the end of a turn. A heartbeat goes to every follower. */
function sendsItsLog({ before, event, after, effects, from, to: part }: Seen): void {
  const { term } = after.context;
  // A leader that steps down in this turn has already cleared its reads.
  const { reads } = leads(part) ? after.context : before.context;
  const asked = askedRound(before.context.reads, reads);
  const told = new Set(effects.flatMap((effect) => (effect.type === 'snapshot.send' ? [effect.to] : [])));
  for (const { to, message } of sends(effects)) {
    if (message.type !== 'append.request') continue;
    told.add(to);
    assert.ok(leads(from) && event.type === 'turn.ended', 'only a leader sends its log, when its turn ends');
    const { prevIndex, prevTerm, entries, round } = message;
    assert.deepEqual([message.term, round], [term, asked]);
    assert.equal(prevTerm, termOf(after.context, prevIndex));
    assert.deepEqual(entries, entriesBetween(after.context, prevIndex + 1, prevIndex + entries.length));
  }
  const due = (context: RaftContext) => context.peers.filter((peer) => context.progress[peer]?.due === 'now');
  if (leads(from) && event.type === 'turn.ended') {
    for (const peer of due(before.context)) assert.ok(told.has(peer), `${peer} is due a message`);
    assert.deepEqual(due(after.context), []);
    // A commit caused by the end of a joint membership is announced with the next message.
    const isSettled = after.context.commitIndex === before.context.commitIndex;
    for (const peer of after.context.peers) {
      if (isSettled && lacksNews(after.context, peer))
        assert.equal(after.context.progress[peer]?.due, 'soon', peer);
    }
  }
  if (leads(from) && event.type === 'heartbeat.timeout') {
    assert.deepEqual(due(after.context), after.context.peers);
  }
  if (leads(from) && event.type === 'batch.timeout') {
    for (const peer of before.context.peers) {
      const was = before.context.progress[peer]?.due;
      const isSent = was === 'now' || (was === 'soon' && lacksNews(before.context, peer));
      assert.equal(after.context.progress[peer]?.due, isSent ? 'now' : 'later', peer);
    }
  }
}

/** Whether there is anything new to send to a follower whose log matches. */
function lacksNews({ progress, log, commitIndex, reads, settings }: RaftContext, peer: string): boolean {
  const known = progress[peer];
  if (known?.state !== 'replicating') return false;
  const bytes = known.inflight.reduce((sum, message) => sum + message.bytes, 0);
  const isFull =
    known.inflight.length >= settings.maxInflightMessages ||
    bytes >= settings.maxInflightBytes ||
    bytes >= (known.windowBytes ?? Infinity);
  return (
    (known.next <= log.length && !isFull) ||
    known.sentCommit < Math.min(commitIndex, known.next - 1) ||
    reads.pending.some(({ round }) => round > known.sentRound)
  );
}

/** Ignored messages are counted. */
function countsIgnoredMessages({ before, event, after, from }: Seen): void {
  const expected = { ...before.context.dropped };
  if (event.type === 'message.stale') expected.stale += 1;
  if (event.type === 'term.seen' && isDefended(from, event)) expected.disruptive += 1;
  if (isUnexpected(event, from, before.context)) expected.unexpected += 1;
  assert.deepEqual(after.context.dropped, expected);
}

function isUnexpected(event: RaftEvent, part: Part, context: RaftContext): boolean {
  switch (event.type) {
    case 'requests.proposed':
      return !isTaken(event, part, context);
    case 'append.response':
    case 'snapshot.response':
      return !leads(part) || !context.peers.includes(event.from);
    case 'vote.response':
      return part !== 'candidate.vote';
    case 'prevote.response':
      return part !== 'candidate.preVote';
    case 'campaign.request':
      return !part.startsWith('follower') || !votes(context);
    case 'transfer.requested':
      if (part === 'leader.serving' && isHandedOver(context, event)) return false;
      return !leads(part) || isCopy(context, event);
    case 'change.requested':
      return verdictOn(part, context, event) === 'ignored';
    case 'election.timeout':
      return leads(part);
    case 'heartbeat.timeout':
    case 'batch.timeout':
    case 'quorum.timeout':
      return !leads(part);
    case 'transfer.timeout':
      return part !== 'leader.transferring';
    case 'snapshot.unavailable':
      return !leads(part) || !context.progress[event.to]?.snapshot;
    case 'checkpoint.durable':
    case 'checkpoint.skipped':
      return context.snapshots.checkpointing?.index !== event.index;
    default:
      return false;
  }
}

function isCopy(context: RaftContext, event: Extract<RaftEvent, { type: 'transfer.requested' }>): boolean {
  const { by } = event;
  const last = by === undefined ? undefined : context.adminRequests[`${by.incarnation} ${by.node}`];
  return by?.term !== context.term || (last !== undefined && by.number <= last);
}

/** Thesis 3.10: a leader accepts requests for its term, except during a transfer. */
function isTaken(
  event: Extract<RaftEvent, { type: 'requests.proposed' }>,
  part: Part,
  { term }: RaftContext,
) {
  return leads(part) && part !== 'leader.transferring' && event.term === term;
}

/**
 * Each write is appended once, and each read is queued. A new leader starts its term with an entry of its own
 * (paper 8).
 */
function acceptsRequests(seen: Seen): void {
  const { before, event, after, from, to } = seen;
  if (event.type === 'append.request' || event.type === 'snapshot.request') return;
  const { log, term } = after.context;
  const grown = entriesBetween(after.context, before.context.log.length + 1, log.length).map((entry) => [
    entry.term,
    entry.op,
  ]);
  const taken =
    event.type === 'requests.proposed' && isTaken(event, from, before.context)
      ? event
      : { entries: [], reads: [] };
  const isHeld = ({ origin, number }: Entry) =>
    entriesOf(before.context).some(
      (one) =>
        one.number === number &&
        one.origin?.node === origin?.node &&
        one.origin?.incarnation === origin?.incarnation,
    );
  const writes = taken.entries.filter((entry) => !isHeld(entry)).map(({ op }) => [term, op]);
  const changes = membershipsAppended(seen).map((membership) => [term, { type: 'members', membership }]);
  assert.deepEqual(grown, leads(to) && !leads(from) ? [[term, null]] : [...writes, ...changes]);
  if (
    leads(from) &&
    leads(to) &&
    ['requests.proposed', 'change.requested', 'transfer.requested'].includes(event.type)
  ) {
    const isConfirmed =
      event.type === 'transfer.requested'
        ? event.to === before.context.settings.id && !isCopy(before.context, event)
        : event.type === 'change.requested' && verdictOn(from, before.context, event) === 'no change';
    const reads = taken.reads.length + (isConfirmed ? 1 : 0);
    assert.equal(after.context.reads.waiting.length, before.context.reads.waiting.length + reads);
  }
  if (from !== to && event.type === 'transfer.requested') {
    assert.equal(after.context.transferee, event.to);
  } else if (from !== to && event.type === 'quorum.timeout' && leads(to)) {
    const { progress, membership, transferee } = before.context;
    assert.equal(transferee, null);
    const candidates = fast(before.context).filter((peer) => membership.voters.includes(peer));
    const best = Math.max(...candidates.map((peer) => progress[peer]?.match ?? 0));
    const first = candidates.sort().find((peer) => progress[peer]?.match === best);
    assert.equal(after.context.transferee, first);
  } else if (to !== 'leader.transferring') assert.equal(after.context.transferee, null);
}

/** Paper figure 2, AppendEntries 3 and 4: only conflicting entries are truncated. */
function takesEntriesOfItsLeader({ before, event, after }: Seen): void {
  if (event.type !== 'append.request') return;
  const { prevIndex, entries } = event;
  const { index: base } = before.context.log.base;
  // Entries that were truncated after a checkpoint are committed, so they are the same on all nodes.
  const differs = entries.findIndex(({ term }, i) => {
    const index = prevIndex + 1 + i;
    return index > base && termOf(before.context, index) !== term;
  });
  const isKept = !isMatching(before.context, event) || differs < 0;
  const kept = isKept ? before.context.log.length : prevIndex + differs;
  const rest = isKept ? [] : entries.slice(differs);
  assert.deepEqual(entriesOf(after.context), [...entriesBetween(before.context, base + 1, kept), ...rest]);
}

/**
 * Thesis 10.2.1: a leader counts its own copy of an entry when it is durable, and only for entries of its own
 * term.
 */
function countsItsOwnCopy({ before, event, after, from, to }: Seen): void {
  const { term, ownLog } = before.context;
  const isOwn = event.type === 'log.durable' && event.term === term;
  const counted = leads(from) ? (isOwn ? event.index : ownLog.durableIndex) : 0;
  assert.equal(after.context.ownLog.durableIndex, leads(to) ? counted : 0);
}

/** At each check of the quorum, a leader notes what its disk still has to confirm. Any confirmation deletes the note. */
function watchesItsDisk({ before, event, after, from, to }: Seen): void {
  const { term, ownLog, commitIndex } = before.context;
  const { writtenIndex, durableIndex } = ownLog;
  let { unconfirmed } = ownLog;
  if (event.type === 'quorum.timeout' && from === to) {
    unconfirmed = durableIndex < writtenIndex ? { writtenIndex, commitIndex } : null;
  }
  const isConfirmed = event.type === 'log.durable' && event.term === term;
  if (isConfirmed || !leads(from) || !leads(to)) unconfirmed = null;
  assert.deepEqual(after.context.ownLog.unconfirmed, unconfirmed);
}

/**
 * Paper 5.3 and 5.4.2: a leader commits entries of its own term that a majority holds. A follower commits
 * what its leader has committed, as far as its log matches.
 */
function commitsWhatAMajorityHolds({ before, event, after, from }: Seen): void {
  const { commitIndex: committed } = before.context;
  const { log, term, progress, ownLog, commitIndex } = after.context;
  // A snapshot contains only committed entries, whether it is installed now or was not needed.
  if (event.type === 'snapshot.request') {
    const told = receiptOf(before.context, event).done ? event.checkpoint.index : 0;
    return assert.equal(commitIndex, Math.max(committed, told));
  }
  if (event.type === 'append.request') {
    const held = event.prevIndex + event.entries.length;
    const told = isMatching(before.context, event) ? Math.min(event.commitIndex, held) : 0;
    return assert.equal(commitIndex, Math.max(committed, told));
  }
  const isSettled = event.type === 'append.response' || event.type === 'snapshot.response';
  if (!leads(from) || (!isSettled && event.type !== 'turn.ended' && event.type !== 'log.durable')) {
    return assert.equal(commitIndex, committed);
  }
  const { settings } = after.context;
  const holders = (index: number) => [
    ...(ownLog.durableIndex >= index ? [settings.id] : []),
    ...Object.keys(progress).filter((peer) => (progress[peer]?.match ?? 0) >= index),
  ];
  const committable = entriesOf(after.context)
    .map((entry, i) => ({ index: log.base.index + i + 1, isOwn: entry.term === term }))
    .filter(({ index, isOwn }) => isOwn && decides(after.context, holders(index)));
  assert.equal(commitIndex, Math.max(committed, committable.at(-1)?.index ?? 0));
  if (isSettled && progress[event.from] !== undefined) {
    assert.equal(progress[event.from]?.active, true);
    for (const [peer, known] of Object.entries(progress)) {
      const { quick } = known;
      if (peer !== event.from)
        assert.deepEqual(
          known,
          { ...before.context.progress[peer], quick },
          'a response changes the progress only of its sender',
        );
    }
  }
  if (commitIndex > committed) {
    for (const { quick, match } of Object.values(progress)) {
      assert.equal(
        quick,
        match >= commitIndex,
        'the followers of the last majority get the next entries first',
      );
    }
  }
}

/** A node that stops leading clears the state of its leadership. */
function clearsLeadershipState({ after, to }: Seen): void {
  const { progress, reads, settings, peers, votes } = after.context;
  assert.deepEqual(Object.keys(progress), leads(to) ? peers : []);
  if (!leads(to)) assert.deepEqual(reads, { round: 0, pending: [], waiting: [] });
  if (to.startsWith('candidate')) assert.equal(votes[settings.id], true);
  else assert.deepEqual(votes, {});
}

/** Thesis 6.4: a read waits for a round, a round waits for a majority, and each read is served once. */
function readsInRounds({ before, event, after, effects, from, to }: Seen): void {
  const served = effects.flatMap((effect) => (effect.type === 'reads.confirmed' ? effect.reads : []));
  if (!leads(from) || !leads(to)) return assert.deepEqual(served, []);
  const [was, is] = [before.context.reads, after.context.reads];
  const serves = event.type === 'turn.ended' && (from === 'leader.serving' || from === 'leader.changing');
  // A node that forwards a read follows this leader. The two may already be a majority, or both majorities
  // during joint consensus. docs/raft.md#recovering-nodes: the node counts only after its first acknowledgement, and
  // not if the read needs a round.
  const isForwarded = ({ origin, needsRound }: QueuedRead) => {
    const { settings, progress } = before.context;
    const confirming = (progress[origin.node]?.match ?? 0) > 0 ? [origin.node] : [];
    return serves && needsRound !== true && decides(before.context, [settings.id, ...confirming]);
  };
  const atOnce = was.waiting.filter(isForwarded);
  const others = was.waiting.filter((read) => !isForwarded(read));
  const opens = serves && others.length > 0 && was.pending.length === 0;
  assert.equal(is.round, was.round + (opens ? 1 : 0));
  const out = opens ? others : was.pending.flatMap(({ reads }) => reads);
  const isConfirmed = isRoundConfirmed(after.context);
  const isAsked = ['append.response', 'snapshot.response', 'turn.ended'].includes(event.type);
  assert.deepEqual(served, isConfirmed && isAsked ? [...atOnce, ...out] : atOnce);
  if (isAsked)
    assert.deepEqual(
      is.pending.flatMap(({ reads }) => reads),
      isConfirmed ? [] : out,
    );
}

/** Whether a majority, including the leader, has acknowledged the latest round. */
function isRoundConfirmed(context: RaftContext): boolean {
  const { progress, reads, settings } = context;
  const acked = Object.keys(progress).filter((peer) => (progress[peer]?.ackedRound ?? 0) >= reads.round);
  return decides(context, [settings.id, ...acked]);
}

/** Thesis 6.2: a leader that a majority has answered continues, and starts to count responses again. */
function checksItsQuorum({ before, event, after, from, to }: Seen): void {
  // A leader that starts a transfer at this check keeps its counts.
  if (event.type !== 'quorum.timeout' || !leads(to) || from !== to) return;
  for (const [peer, { active, wasActive }] of Object.entries(after.context.progress))
    assert.deepEqual([active, wasActive], [false, before.context.progress[peer]?.active]);
}

/** Thesis 9.6 and 4.2.3: a pre-vote costs nothing but its answer, and a campaign against a live leader not even that. */
function isNotMovedByCampaigns({ before, event, after, effects, from }: Seen): void {
  if (event.type === 'prevote.request' && !defers(from, before.context, event)) {
    assert.deepEqual(after.context, before.context);
    assert.deepEqual(
      effects.map(({ type }) => type),
      ['send'],
    );
  }
  if (event.type === 'term.seen' && isDefended(from, event)) assert.deepEqual(effects, []);
}
