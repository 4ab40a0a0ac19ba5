/** The space that a follower frees while it receives a snapshot: see docs/raft.md#snapshots. */

import { expect, it } from 'vitest';
import type { Checkpoint, StateItem } from '../../../machines/raft/types.ts';
import type { DiskFailure, DiskWrite } from '../../../src/core/runtime/ports.ts';
import type { DurableDisk } from '../../../src/core/storage/durable-disk.ts';
import { CrashEngine } from '../../support/crash-engine.ts';
import { readAll, start, toChanges } from '../../support/disk-model.ts';

const at = (index: number): Checkpoint => ({
  index,
  term: 1,
  membership: { voters: ['a', 'b', 'c'], outgoing: [], learners: [] },
});

/** A chunk of `count` items of the snapshot at `index`. Its `part` counts from 0. */
function chunk(index: number, part: number, count: number): DiskWrite {
  const items = Array.from({ length: count }, (_, i): StateItem => [`${part} ${10_000 + i}`, index]);
  const after = part === 0 ? null : `${part - 1} ${10_000 + count - 1}`;
  return { type: 'snapshot.stage', checkpoint: at(index), after, items, next: items.at(-1)![0] };
}

function open(engine: CrashEngine) {
  const result = start(engine);
  while (engine.complete());
  return result.opened!;
}

function store(engine: CrashEngine, disk: DurableDisk<Uint8Array>, write: DiskWrite): void {
  disk.write(write);
  disk.sync(() => {});
  while (engine.complete());
}

/** The disk of a follower with a vote, a log, a checkpoint, and a part of a snapshot. */
function receivingFollower() {
  const engine = new CrashEngine();
  const { disk } = open(engine);
  const entry = { term: 1, op: null, origin: null, number: 0, bytes: 1 };
  const log = { from: 1, entries: [entry, entry] };
  store(engine, disk, { type: 'persist', hardState: { term: 1, votedFor: 'b' }, log });
  disk.checkpoint(at(1), toChanges([['old', 1]]), () => {});
  while (engine.complete());
  store(engine, disk, chunk(9, 0, 5));
  const opened = open(engine);
  return { engine, disk: opened.disk, before: readAll(opened) as object };
}

it('a discard keeps the vote and the received chunks, and records the snapshot', () => {
  const { engine, disk, before } = receivingFollower();
  store(engine, disk, { type: 'discard' });
  const opened = open(engine);
  expect(readAll(opened)).toEqual({ ...before, entries: [], checkpoint: null });
  expect(opened.restored.raft?.discardedFor).toEqual(at(9));
  expect(opened.restored.raft?.recovering).toBeUndefined();
});

it.each([
  { second: 7, recorded: 9 },
  { second: 12, recorded: 12 },
])(
  'a second discard, for the snapshot at $second, leaves $recorded as the recorded one',
  ({ second, recorded }) => {
    const { engine, disk } = receivingFollower();
    store(engine, disk, { type: 'discard' });
    const restarted = open(engine).disk;
    store(engine, restarted, chunk(second, 0, 5));
    store(engine, restarted, { type: 'discard' });
    expect(open(engine).restored.raft?.discardedFor).toEqual(at(recorded));
  },
);

it('a second discard records a snapshot of a later term, even at a lower index, as after "admin recover"', () => {
  const { engine, disk } = receivingFollower();
  store(engine, disk, { type: 'discard' });
  const restarted = open(engine).disk;
  const checkpoint = { ...at(7), term: 2 };
  store(engine, restarted, { type: 'snapshot.stage', checkpoint, after: null, items: [['k', 1]], next: 'k' });
  store(engine, restarted, { type: 'discard' });
  expect(open(engine).restored.raft?.discardedFor).toEqual(checkpoint);
});

it('an abandoned snapshot leaves no records, and the old state stays', () => {
  const { engine, disk, before } = receivingFollower();
  const recordCount = engine.records.size;
  store(engine, disk, { type: 'snapshot.abandon' });
  expect(engine.records.size).toBe(recordCount - 5);
  expect(readAll(open(engine))).toEqual({ ...before, incoming: null });
});

it('a discard whose commit fails changes nothing, and can be repeated after a restart', () => {
  const { engine, disk, before } = receivingFollower();
  const failure: DiskFailure = { kind: 'full', text: 'no space left on device' };
  const results: (DiskFailure | null)[] = [];
  disk.write({ type: 'discard' });
  disk.sync((result) => results.push(result));
  engine.fail(failure);
  expect(results).toEqual([failure]);

  const opened = open(engine);
  expect(readAll(opened)).toEqual(before);
  expect(opened.restored.raft?.discardedFor).toBeUndefined();
  store(engine, opened.disk, { type: 'discard' });
  expect(readAll(open(engine))).toMatchObject({ entries: [], checkpoint: null });
});

it('the records of an abandoned snapshot are removed faster than those of the next one arrive', () => {
  const engine = new CrashEngine();
  const { disk } = open(engine);
  store(engine, disk, chunk(9, 0, 5000));
  const recordCount = engine.records.size;
  for (const part of [0, 1, 2]) {
    disk.write(chunk(20, part, 1000));
    disk.sync(() => {});
    engine.complete();
  }
  expect(engine.records.size).toBeLessThan(recordCount);
});
