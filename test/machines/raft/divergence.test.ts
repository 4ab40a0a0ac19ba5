import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findDivergence, lacksEvidence } from '../../../machines/raft/divergence.ts';
import type { Entry, RaftMessage } from '../../../machines/raft/events.ts';
import {
  entryId,
  type History,
  joinLineages,
  lineageToKeep,
  listLineage,
} from '../../../machines/raft/lineage.ts';
import { compact, entryAt, logOf, termAt } from '../../../machines/raft/log.ts';
import { membershipOf } from '../../../machines/raft/membership.ts';
import { MORE } from '../../support/more.ts';

const RUNS = { numRuns: 1500 * MORE };
const count = (max: number) => fc.nat({ max });
/** Each element is a term: how many numbers it skips, and how many entries follow its first one. */
const terms = (minLength: number, maxLength = 4) =>
  fc.array(fc.tuple(count(1), count(3)), { minLength, maxLength });

/** Continues a log with terms whose leaders have the incarnation `leader`. */
function extend(log: readonly Entry[], added: readonly (readonly number[])[], leader: number): Entry[] {
  const entries = [...log];
  for (const [skipped, length] of added) {
    const term = (entries.at(-1)?.term ?? 0) + 1 + skipped!;
    for (let i = 0; i <= length!; i += 1)
      entries.push({ term, op: null, origin: null, number: leader, bytes: 1 });
  }
  return entries;
}

/** Takes a checkpoint at each index up to `through`, and keeps no entry before it. */
function compactThrough(entries: readonly Entry[], through: number, hasLineage = true): History {
  let history: History = { log: logOf(entries), checkpoint: null };
  for (let index = 1; index <= through; index += 1) {
    const point = { index, term: termAt(history.log, index), membership: membershipOf([]) };
    const checkpoint = hasLineage ? { ...point, lineage: lineageToKeep(history, index) } : point;
    history = { log: compact(history.log, index), checkpoint };
  }
  return history;
}

type Choices = { readonly leaderBase: number; readonly followerBase: number; readonly prev: number };
const choices = fc.record({ leaderBase: count(50), followerBase: count(50), prev: count(50) });

/** Returns what the follower concludes from a heartbeat, and from a snapshot if the leader has one. */
function judge(own: Entry[], commitIndex: number, leaders: Entry[], pick: Choices, hasLineage = true) {
  const leader = compactThrough(leaders, pick.leaderBase % (leaders.length + 1));
  const { term } = leaders.at(-1)!;
  const history = compactThrough(own, pick.followerBase % (commitIndex + 1), hasLineage);
  const prevIndex = leader.log.base.index + (pick.prev % (leader.log.entries.length + 1));
  const header = { from: 'n1', term, round: 0, lineage: listLineage(leader) };
  const prevTerm = termAt(leader.log, prevIndex);
  const messages: RaftMessage[] = [
    { type: 'append.request', ...header, prevIndex, prevTerm, entries: [], commitIndex: 0 },
  ];
  const { checkpoint } = leader;
  if (checkpoint !== null)
    messages.push({ type: 'snapshot.request', ...header, checkpoint, after: null, items: [], next: null });
  const follower = { ...history, term, commitIndex };
  return messages.map((message) => findDivergence(follower, message, (index) => entryAt(history.log, index)));
}

it('no message of a true leader is a contradiction, however late it is, and whichever release has compacted', async () => {
  const property = fc.property(
    terms(1, 20),
    count(99),
    count(3),
    choices,
    fc.boolean(),
    (all, committed, late, pick, isNew) => {
      const whole = extend([], all, 7);
      const termStart = whole.findIndex(({ term }) => term === whole.at(-1)!.term) + 1;
      const commitIndex = committed % (whole.length + 1);
      const sent = whole.slice(0, termStart + late);
      expect(new Set(judge(whole.slice(0, commitIndex + late), commitIndex, sent, pick, isNew))).toEqual(
        new Set([null]),
      );
    },
  );
  await fc.assert(property, RUNS);
});

it('entries that are not committed may be replaced by those of a later term', async () => {
  const property = fc.property(terms(0), terms(1), terms(1), choices, (shared, stale, later, pick) => {
    const prefix = extend([], shared, 7);
    const leaders = extend(prefix, [[9, 0], ...later], 9);
    expect(new Set(judge(extend(prefix, stale, 8), prefix.length, leaders, pick))).toEqual(new Set([null]));
  });
  await fc.assert(property, RUNS);
});

it('every message of a leader that lacks a committed entry is a contradiction, wherever the logs are compacted', async () => {
  const property = fc.property(
    terms(0),
    count(2),
    terms(1),
    terms(1),
    choices,
    (shared, lost, one, other, pick) => {
      const prefix = extend([], shared, 7);
      const own = extend(prefix, one, 8);
      const leaders = extend(prefix.slice(0, Math.max(0, prefix.length - lost)), other, 9);
      expect(judge(own, own.length, leaders, pick)).not.toContain(null);
    },
  );
  await fc.assert(property, RUNS);
});

/** Returns what a follower does with the first chunk of a snapshot, whose leader has lost its `forgotten` first terms. */
function receiveSnapshot(own: Entry[], leaders: Entry[], followerBase: number, forgotten: number) {
  const leader = compactThrough(leaders, leaders.length);
  const all = listLineage({ log: logOf(leaders), checkpoint: null });
  const lineage = joinLineages(all.slice(forgotten), listLineage(leader));
  const { term } = leaders.at(-1)!;
  const chunk = { after: null, items: [], next: null, checkpoint: leader.checkpoint! };
  const message = { type: 'snapshot.request', from: 'n1', term, round: 0, lineage, ...chunk } as const;
  const follower = { ...compactThrough(own, followerBase % (own.length + 1)), term, commitIndex: own.length };
  if (findDivergence(follower, message, () => null) !== null) return 'diverged';
  return lacksEvidence(follower, message) ? 'unknown' : 'installs';
}

it('a snapshot never replaces a committed entry that it lacks, however many terms its leader has forgotten', async () => {
  const property = fc.property(
    terms(0),
    terms(1),
    terms(17, 30),
    count(50),
    count(20),
    (shared, one, other, base, forgotten) => {
      const prefix = extend([], shared, 7);
      const outcome = receiveSnapshot(extend(prefix, one, 8), extend(prefix, other, 9), base, forgotten);
      expect(forgotten === 0 ? ['diverged'] : ['diverged', 'unknown']).toContain(outcome);
    },
  );
  await fc.assert(property, { numRuns: 300 * MORE });
});

it('a follower that is only behind installs a snapshot if the leader knows the term in which it stopped', async () => {
  const property = fc.property(
    terms(1),
    terms(17, 30),
    count(50),
    count(20),
    (shared, later, base, forgotten) => {
      const own = extend([], shared, 7);
      const outcome = receiveSnapshot(own, extend(own, later, 9), base, forgotten);
      expect(outcome).toBe(forgotten < shared.length ? 'installs' : 'unknown');
    },
  );
  await fc.assert(property, { numRuns: 300 * MORE });
});

it('a checkpoint keeps a bounded number of terms', () => {
  const entries = extend([], Array(100).fill([0, 0]), 7);
  expect(compactThrough(entries, 100).checkpoint!.lineage).toHaveLength(16);
});

it('without a lineage, as from a leader of format 25, the ids of entries and the start of its term are compared', () => {
  const [own, other] = [extend([], [[0, 2]], 8), extend([], [[0, 2]], 9)];
  const follower = { ...compactThrough(own, 0), term: 1, commitIndex: 3 };
  const check = (message: RaftMessage) => findDivergence(follower, message, (index) => own[index - 1]!);
  const append = {
    type: 'append.request',
    from: 'n1',
    term: 1,
    commitIndex: 0,
    round: 0,
    prevTerm: 1,
  } as const;
  expect(check({ ...append, prevIndex: 1, entries: own.slice(1) })).toBeNull();
  expect(check({ ...append, prevIndex: 1, entries: other.slice(1) })).toBe(2);
  expect(check({ ...append, prevIndex: 3, prevId: entryId(other[2]!), entries: [] })).toBe(3);
  const checkpoint = { index: 9, term: 2, membership: membershipOf([]) };
  const chunk = {
    type: 'snapshot.request',
    from: 'n1',
    term: 2,
    round: 0,
    checkpoint,
    after: null,
    items: [],
    next: null,
  } as const;
  expect(check({ ...chunk, termStart: 4 })).toBeNull();
  expect(check({ ...chunk, termStart: 3 })).toBe(3);
});
