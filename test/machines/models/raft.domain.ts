import type { EventFromLogic, SnapshotFrom } from 'xstate';
import type { ChangeMembersOperation } from '../../../machines/raft/admin.ts';
import type { RaftContext, RaftInput } from '../../../machines/raft/context.ts';
import type {
  AppendRequest,
  AppendResponse,
  Entry,
  SnapshotResponse,
} from '../../../machines/raft/events.ts';
import { lastIndex, lastTerm, termAt } from '../../../machines/raft/log.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Model } from '../../../src/tools/paths/index.ts';

/** The limits of the model of a raft node. */
export type Bounds = {
  readonly maxTerm: number;
  readonly maxIndex: number;
  readonly maxRound: number;
  /** The nodes that send messages about logs. Votes can come from any node. */
  readonly speakers: readonly string[];
  /**
   * The requested changes of members, and the memberships that leaders append. Without them, the membership
   * never changes.
   */
  readonly changes?: readonly ChangeMembersOperation[];
  readonly memberships?: readonly Membership[];
};

/**
 * The events that can reach one node of a cluster in its current state, with every message that another
 * correct node could send. There is one leader per term, only sent entries are acknowledged, and committed
 * entries are never contradicted.
 */
export function raftDomain(bounds: Bounds, inputs: readonly RaftInput[]): Model<typeof raftMachine> {
  return {
    machine: raftMachine,
    inputs,
    *events(snapshot) {
      for (const event of possible(snapshot, bounds)) {
        if (snapshot.context.term < bounds.maxTerm || !campaigns(event)) yield event;
      }
    },
    serialize,
  };
}

function* possible(snapshot: Snapshot, bounds: Bounds): Iterable<Event> {
  yield* timers();
  yield* laterTerms(snapshot, bounds);
  yield* stale(snapshot);
  yield* ballots(snapshot);
  yield* appends(snapshot, bounds);
  yield* acknowledgements(snapshot, bounds);
  yield* wishes(snapshot, bounds);
  yield* chunks(snapshot, bounds);
  yield* disk(snapshot);
  yield* adminRequests(snapshot, bounds);
}

/**
 * The snapshot chunks that the leader of the term may send. The snapshot contains entries committed there,
 * whatever this node has.
 */
function chunks({ context }: Snapshot, { speakers, maxIndex }: Bounds): Event[] {
  const { settings, peers, term, leader, log, commitIndex, snapshots, membership } = context;
  const { incoming } = snapshots;
  if (term === 0 || leader === settings.id) return [];
  const last = lastIndex(log);
  // A snapshot cannot contradict entries that the same leader has sent.
  const isOther = last > commitIndex && lastTerm(log) < term;
  const offers = [
    { index: commitIndex, term: knownTerm(context, commitIndex) },
    { index: last, term: lastTerm(log) },
    { index: last + 1, term },
    { index: last + 2, term },
    ...(isOther ? [{ index: last, term }] : []),
    ...(incoming === null ? [] : [{ index: incoming.index, term: incoming.term }]),
  ].filter(({ index }) => index > 0 && index <= maxIndex);
  const places = [
    { after: null, next: 'a' },
    { after: null, next: null },
    { after: 'a', next: null },
    { after: 'b', next: 'c' },
  ];
  const said = new Set(offers.map(({ index, term: of }) => `${index} ${of}`));
  return speakers
    .filter((from) => peers.includes(from) && (leader === null || leader === from))
    .flatMap((from) =>
      [...said].flatMap((offer) => {
        const [index, of] = offer.split(' ').map(Number) as [number, number];
        const checkpoint = { index, term: of, membership };
        return places.map(
          ({ after, next }): Event => ({
            type: 'snapshot.request',
            from,
            term,
            checkpoint,
            after,
            items: [[next ?? 'z', 1]],
            next,
            round: 0,
          }),
        );
      }),
    );
}

/** Events of the node's own disk, and of the code that reads snapshots from it. */
function disk({ context }: Snapshot): Event[] {
  const { log, term, ownLog, snapshots } = context;
  const { checkpointing } = snapshots;
  // Writes become durable in order, and several can complete at once. The completion of a write from an
  // earlier term may be late.
  const written = [ownLog.writtenIndex - 1, ownLog.writtenIndex].filter((index) => index > log.base.index);
  return [
    ...written.map((index) => ({ type: 'log.durable', index, term: termAt(log, index) }) as const),
    { type: 'log.durable', index: lastIndex(log) + 1, term: term - 1 },
    { type: 'checkpoint.durable', index: checkpointing?.index ?? 0 },
    { type: 'checkpoint.durable', index: 99 },
    { type: 'snapshot.unavailable', to: 'n2' },
    { type: 'snapshot.unavailable', to: 'n9' },
  ];
}

/** Whether the event may start a new term. */
function campaigns({ type }: Event): boolean {
  return type === 'election.timeout' || type === 'campaign.request' || type === 'prevote.response';
}

type Snapshot = SnapshotFrom<typeof raftMachine>;
type Event = EventFromLogic<typeof raftMachine>;

const entry = (term: number): Entry => ({
  term,
  op: { type: 'write', key: 'x', value: term },
  origin: { node: 'n2', incarnation: 1, floor: 1 },
  number: 1,
  bytes: 100,
});

const memberEntry = (term: number, membership: Membership): Entry => ({
  term,
  op: { type: 'members', membership },
  origin: null,
  number: 0,
  bytes: 150,
});

function timers(): Event[] {
  const names = ['election', 'heartbeat', 'batch', 'quorum', 'transfer'] as const;
  return [{ type: 'turn.ended' }, ...names.map((name) => ({ type: `${name}.timeout` }) as const)];
}

function laterTerms({ context }: Snapshot, { maxTerm }: Bounds): Event[] {
  const term = context.term + 1;
  if (term > maxTerm) return [];
  const by = ['append.request', 'prevote.request', 'prevote.response'] as const;
  return [
    ...by.map((type) => ({ type: 'term.seen', from: 'n2', term, by: type, transfer: false }) as const),
    ...[true, false].map(
      (transfer) => ({ type: 'term.seen', from: 'n3', term, by: 'vote.request', transfer }) as const,
    ),
  ];
}

function stale({ context }: Snapshot): Event[] {
  if (context.term === 0) return [];
  const by = [
    'append.request',
    'append.response',
    'vote.request',
    'prevote.request',
    'snapshot.request',
  ] as const;
  return by.map((type) => ({ type: 'message.stale', from: 'n2', term: context.term - 1, by: type }));
}

function ballots({ context }: Snapshot): Event[] {
  const { term, log } = context;
  const own = { lastIndex: lastIndex(log), lastTerm: lastTerm(log) };
  const behind = { lastIndex: Math.max(0, own.lastIndex - 1), lastTerm: Math.max(0, own.lastTerm - 1) };
  return [own, behind].flatMap((candidate) => [
    { type: 'vote.request', from: 'n2', term, ...candidate, transfer: false } as const,
    // This node is n1. With an equal log, it lets only n0 go first.
    ...['n0', 'n3'].map((from) => ({ type: 'prevote.request', from, term, ...candidate }) as const),
  ]);
}

/**
 * The append requests that the leader of the term may send. They agree with all committed entries of this
 * node.
 */
function appends({ context, value }: Snapshot, { speakers, maxIndex, memberships = [] }: Bounds): Event[] {
  const { settings, peers, term, leader, log, commitIndex } = context;
  if (term === 0 || leader === settings.id || typeof value !== 'object') return [];
  const last = lastIndex(log);
  const events: Event[] = [];
  for (const from of speakers.filter((one) => peers.includes(one))) {
    if (leader !== null && leader !== from) continue;
    for (const prevIndex of new Set([0, commitIndex, last - 1, last, last + 1])) {
      if (prevIndex < 0 || prevIndex > maxIndex) continue;
      for (const count of [0, 1, 2]) {
        if (prevIndex + count > maxIndex) continue;
        events.push(appendRequest(context, from, prevIndex, count));
      }
    }
    if (last < maxIndex) {
      const message = appendRequest(context, from, last, 0);
      for (const membership of memberships) {
        events.push({ ...message, entries: [memberEntry(term, membership)], commitIndex });
      }
    }
    // The leader has other entries after the commit index, so this node has to truncate its own.
    if (last > commitIndex && lastTerm(log) < term) {
      const message = { type: 'append.request', from, term, commitIndex, round: 0 } as const;
      events.push(
        { ...message, prevIndex: last, prevTerm: term, entries: [] },
        {
          ...message,
          prevIndex: commitIndex,
          prevTerm: knownTerm(context, commitIndex),
          entries: [entry(term)],
        },
      );
    }
  }
  return events;
}

function appendRequest(context: RaftContext, from: string, prevIndex: number, count: number): AppendRequest {
  const { log, term, commitIndex } = context;
  const termOf = (index: number) => (index <= lastIndex(log) ? knownTerm(context, index) : term);
  const entries = Array.from({ length: count }, (_, i) => entry(termOf(prevIndex + 1 + i)));
  return {
    type: 'append.request',
    from,
    term,
    prevIndex,
    prevTerm: prevIndex === 0 ? 0 : termOf(prevIndex),
    entries,
    // The leader's commit index may be higher than the entries that this message verifies.
    commitIndex: Math.max(commitIndex, count === 0 ? lastIndex(log) : prevIndex + count),
    round: 0,
  };
}

/** The term of the entry at an index. For truncated entries, any term that is possible there is enough. */
function knownTerm({ log }: RaftContext, index: number): number {
  return termAt(log, index === 0 ? 0 : Math.max(index, log.base.index));
}

function acknowledgements(snapshot: Snapshot, { speakers }: Bounds): Event[] {
  const { term, log, ownLog, progress, reads, peers } = snapshot.context;
  const votes = peers.flatMap((from) =>
    [true, false].flatMap((granted) => [
      { type: 'vote.response', from, term, granted } as const,
      { type: 'prevote.response', from, term, granted } as const,
    ]),
  );
  const responses = ['n9', ...speakers].flatMap((from): AppendResponse[] => {
    const known = progress[from];
    const told = Math.min(ownLog.writtenIndex, (known?.next ?? 1) - 1);
    const response = (
      index: number,
      round: number,
      conflict: AppendResponse['conflict'],
    ): AppendResponse => ({
      type: 'append.response',
      from,
      term,
      success: conflict === null,
      conflict,
      index,
      round,
    });
    return [
      response(Math.max(told, known?.match ?? 0), reads.round, null),
      response(known?.match ?? 0, 0, null),
      response(told, 0, { term: 0, index: Math.min(told, lastIndex(log)) }),
      // A follower with an empty log. The leader may have truncated the entries that it needs.
      ...(log.base.index === 0 ? [] : [response(told, 0, { term: 0, index: 1 })]),
    ];
  });
  return [...votes, ...responses, ...['n9', ...speakers].flatMap((from) => answersToChunks(snapshot, from))];
}

/**
 * A follower names the next chunk that it needs, of the current snapshot or of an earlier one, or says that
 * it has the whole snapshot.
 */
function answersToChunks({ context: { term, progress, reads } }: Snapshot, from: string): SnapshotResponse[] {
  const known = progress[from];
  const sent = known?.snapshot?.checkpoint ?? { index: known?.match ?? 0, term: 0 };
  const response = (
    index: number,
    snapshotTerm: number,
    next: string | null,
    done: boolean,
    round = 0,
  ): SnapshotResponse => ({ type: 'snapshot.response', from, term, index, snapshotTerm, next, done, round });
  return [
    response(sent.index, sent.term, null, false, reads.round),
    response(sent.index, sent.term, 'a', false),
    response(sent.index, sent.term + 1, 'a', false),
    response(sent.index, sent.term, null, true),
    response(sent.index + 1, sent.term, 'a', false),
  ];
}

/** Requests of clients and operators, and of a leader that asks this node to campaign. */
function wishes({ context }: Snapshot, { maxIndex, maxRound }: Bounds): Event[] {
  const { term, log, reads, leader } = context;
  const origin = { node: 'n1', incarnation: 1, floor: 1 };
  const number = lastIndex(log) + 1;
  const write = (of: number, ...numbers: readonly number[]): Event => {
    const op = { type: 'write', key: 'x', value: 1 } as const;
    const entries = numbers.map((one) => ({ term: of, op, origin, number: one, bytes: 100 }));
    return { type: 'requests.proposed', from: 'n1', term: of, entries, reads: [] };
  };
  const reading = [{ origin, number: 2, op: { type: 'read', key: 'x' } }] as const;
  const read: Event = { type: 'requests.proposed', from: 'n1', term, entries: [], reads: reading };
  const events: Event[] = ['n1', 'n2', 'n9'].map((to) => ({ type: 'transfer.requested', to }));
  if (leader !== context.settings.id) events.push({ type: 'campaign.request', from: leader ?? 'n2', term });
  events.push(write(term + 1, number));
  // Each request gets the number of its index in the log. So the request before it is a copy if that entry is
  // a request of this node.
  if (lastIndex(log) < maxIndex) events.push(write(term, number), write(term, number - 1, number));
  if (reads.round + reads.waiting.length < maxRound) events.push(read);
  return events;
}

/** Requests of operators: a new one, a copy of an earlier one, and one for another leadership. */
function adminRequests({ context }: Snapshot, { maxIndex, changes }: Bounds): Event[] {
  if (changes === undefined) return [];
  const { term, adminRequests, log, memberships } = context;
  const node = 'n2';
  const number = adminRequests[`1 ${node}`] ?? 0;
  const by = { node, term, incarnation: 1, number: number + 1 };
  const [change] = changes;
  const events: Event[] = ['n1', 'n2', 'n4', 'n9'].map((to) => ({ type: 'transfer.requested', to, by }));
  if (change === undefined) return events;
  const request = { type: 'change.requested', floor: 1 } as const;
  events.push({ ...request, by: { ...by, term: term + 1 }, change });
  if (number > 0) {
    events.push({ ...request, by: { ...by, number }, change });
    events.push({ type: 'transfer.requested', to: 'n2', by: { ...by, number } });
  }
  if (lastIndex(log) >= maxIndex) return events;
  const outdated = { ...change, ifIndex: Math.max(0, (memberships.at(-1)?.index ?? 0) - 1) };
  return [...events, ...[...changes, outdated].map((one) => ({ ...request, by, change: one }))];
}

/**
 * Identifies a state, without the random generator, the timeout drawn from it, the counters, temporary
 * decisions, and unconfirmed writes, which change nothing in clusters of one or two.
 */
function serialize({ value, context }: Snapshot): string {
  const { term, votedFor, leader, log, ownLog, commitIndex, votes, progress, reads, transferee } = context;
  const { checkpoint, checkpointing, stateBytes, appliedBytes, isRequested, incoming } = context.snapshots;
  const terms = log.entries
    .slice(0, log.length - log.base.index)
    .map((one) => `${one.term}${one.op === null ? 'n' : ''}${one.origin?.node === 'n1' ? one.number : ''}`);
  const ballots = Object.entries(votes).sort();
  const { round, pending, waiting } = reads;
  const { writtenIndex, durableIndex, requests } = ownLog;
  return JSON.stringify([
    value,
    [term, votedFor, leader, transferee],
    [log.base, terms.join(), [writtenIndex, durableIndex, requests], commitIndex],
    [checkpoint?.index, checkpointing?.index, stateBytes, appliedBytes, isRequested, incoming],
    ballots,
    Object.values(progress),
    [round, pending.map((one) => [one.round, one.index, one.reads.length]), waiting.length],
    [context.adminRequests, context.memberships],
  ]);
}
