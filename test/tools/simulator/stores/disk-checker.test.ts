import { describe, expect, it } from 'vitest';
import type { RestoredState } from '../../../../machines/raft/context.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { NO_BASE } from '../../../../machines/raft/log.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import type { Disk, DiskFailure, Restored } from '../../../../src/core/runtime/ports.ts';
import { DiskChecker } from '../../../../src/tools/simulator/stores/disk-checker.ts';

/** Each test gives the disk checker a disk that violates one guarantee. */

type Done = (failure: DiskFailure | null) => void;

function entry(term: number, value: number): Entry {
  return { term, op: { type: 'write', key: 'x', value }, origin: null, number: 0, bytes: 10 };
}

const [FIRST, SECOND] = [entry(1, 1), entry(1, 2)];
const CHECKPOINT = { index: 1, term: 1, membership: membershipOf(['n1']) };

/** A disk that stores nothing and acknowledges on demand, wrapped in the disk checker. */
function checkedDisk() {
  const syncs: Done[] = [];
  const checkpoints: Done[] = [];
  const bare: Disk = {
    write: () => {},
    sync: (done) => syncs.push(done),
    checkpoint: (_checkpoint, _changes, done) => checkpoints.push(done),
    openSnapshot: () => null,
  };
  const checker = new DiskChecker('n1');
  checker.restarted(found(1, null));
  const disk = checker.before(bare, { checkpoint: () => {} });
  const vote = (term: number, votedFor: string | null) =>
    disk.write({ type: 'persist', hardState: { term, votedFor }, log: null });
  const append = (from: number, ...entries: Entry[]) =>
    disk.write({ type: 'persist', hardState: null, log: { from, entries } });
  const sync = () => {
    disk.sync(() => {});
    for (const done of syncs.splice(0)) done(null);
  };
  return { checker, disk, vote, append, sync, checkpoints };
}

function found(
  incarnation: number,
  raft: Partial<RestoredState> | null,
  store: Restored['store'] = null,
): Restored {
  const fresh = { term: 0, votedFor: null, base: NO_BASE, entries: [], checkpoint: null, incoming: null };
  return { incarnation, raft: raft === null ? null : { ...fresh, ...raft }, store };
}

const LOST = /acknowledged writes survive a crash/;

describe('the disk checker', () => {
  it('allows each unacknowledged write to be present or absent', () => {
    for (const raft of [
      { term: 1, votedFor: 'n2', entries: [FIRST] },
      { term: 2, entries: [FIRST] },
      { term: 2, entries: [FIRST, SECOND] },
    ]) {
      const { checker, vote, append, sync } = checkedDisk();
      vote(1, 'n2');
      append(1, FIRST);
      sync();
      vote(2, null);
      append(2, SECOND);
      checker.restarted(found(2, raft));
    }
  });

  it.each<[string, Partial<RestoredState> | null]>([
    ['all of it', null],
    ['a vote', { term: 1, entries: [FIRST] }],
    ['a term', { term: 0, votedFor: 'n2', entries: [FIRST] }],
    ['an entry', { term: 1, votedFor: 'n2' }],
    ['what an entry was', { term: 1, votedFor: 'n2', entries: [SECOND] }],
    [
      'that no entry was written without the one before it',
      { term: 1, votedFor: 'n2', entries: [FIRST, FIRST] },
    ],
  ])('detects a disk that loses %s', (_what, raft) => {
    const { checker, vote, append, sync } = checkedDisk();
    vote(1, 'n2');
    append(1, FIRST);
    sync();
    append(2, SECOND);
    expect(() => checker.restarted(found(2, raft))).toThrow(LOST);
  });

  it('detects a disk that loses data which it had already recovered', () => {
    const { checker, append } = checkedDisk();
    append(1, FIRST);
    checker.restarted(found(2, { entries: [FIRST] }));
    expect(() => checker.restarted(found(3, null))).toThrow(LOST);
  });

  it('detects a checkpoint that regresses, and one that was never requested', () => {
    const { checker, disk, append, sync, checkpoints } = checkedDisk();
    append(1, FIRST);
    sync();
    disk.checkpoint(CHECKPOINT, [], () => {});
    for (const done of checkpoints) done(null);
    checker.restarted(found(2, { entries: [FIRST], checkpoint: CHECKPOINT }));
    expect(() => checker.restarted(found(3, { entries: [FIRST] }))).toThrow(/checkpoint never goes back/);
    const other = { ...CHECKPOINT, term: 2 };
    expect(() => checker.restarted(found(4, { entries: [FIRST], checkpoint: other }))).toThrow(
      /never goes back/,
    );
  });

  it('accounts for the data that an installed snapshot replaces', () => {
    const { checker, disk, append, sync } = checkedDisk();
    append(1, FIRST, SECOND);
    const checkpoint = { ...CHECKPOINT, index: 7, term: 3 };
    disk.write({ type: 'snapshot.stage', checkpoint, after: null, items: [], next: null });
    disk.write({ type: 'snapshot.install', checkpoint });
    sync();
    expect(() => checker.restarted(found(2, { entries: [FIRST, SECOND] }))).toThrow(LOST);
    checker.restarted(found(3, { base: { index: 7, term: 3 }, checkpoint }));
  });

  it('detects an incarnation that does not increase', () => {
    expect(() => checkedDisk().checker.restarted(found(1, null))).toThrow(/greater incarnation/);
  });

  it('detects missing items and counters of the conflict store', () => {
    const store = (items: [string, string][], count: number) => ({ items, counters: { count } });
    const { checker, disk, sync } = checkedDisk();
    disk.write({
      type: 'store',
      changes: [
        ['a', '1'],
        ['b', '2'],
      ],
      counters: { count: 1 },
    });
    sync();
    disk.write({ type: 'store', changes: [['a', null]], counters: { count: 2 } });
    checker.restarted(
      found(
        2,
        null,
        store(
          [
            ['a', '1'],
            ['b', '2'],
          ],
          1,
        ),
      ),
    );
    expect(() => checker.restarted(found(3, null, store([['b', '2']], 2)))).toThrow(LOST);
    expect(() => checker.restarted(found(4, null, store([['a', '1']], 1)))).toThrow(LOST);
  });

  it.each([
    ['a vote', { type: 'vote.response', term: 2, granted: true }],
    ['a vote for itself', { type: 'vote.request', term: 1 }],
    ['the term of a leader', { type: 'append.request', term: 2 }],
    ['entries', { type: 'append.response', term: 1, success: true, index: 2 }],
    ['a term', { type: 'append.response', term: 2, success: false, index: 9 }],
    ['a snapshot', { type: 'snapshot.response', term: 1, done: true, index: 7 }],
  ])('detects a message that is sent before its data (%s) is durable', (_what, body) => {
    const { checker, disk, vote, append, sync } = checkedDisk();
    vote(1, 'n2');
    append(1, FIRST);
    sync();
    append(2, SECOND);
    vote(2, 'n3');
    const checkpoint = { ...CHECKPOINT, index: 7, term: 1 };
    expect(() => checker.sends('n3', body)).toThrow(/only after it is durable/);
    disk.write({ type: 'snapshot.install', checkpoint });
    sync();
    checker.sends('n3', body);
  });
});
