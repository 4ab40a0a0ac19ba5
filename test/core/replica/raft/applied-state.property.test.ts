import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Entry } from '../../../../machines/raft/events.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import type { Checkpoint, StateItem } from '../../../../machines/raft/types.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { AppliedState } from '../../../../src/core/replica/raft/applied-state.ts';
import { RegisterStore } from '../../../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../../../src/core/replica/raft/replicated-state.ts';
import type { Disk, DiskFailure, SnapshotReader, StateChange } from '../../../../src/core/runtime/ports.ts';
import { DurableDisk } from '../../../../src/core/storage/durable-disk.ts';
import { MemoryEngine } from '../../../../src/core/storage/memory-engine.ts';
import { PlainCodec } from '../../../../src/core/storage/records.ts';
import { emptySuperblock } from '../../../../src/core/storage/superblock.ts';
import { runToEnd } from '../../../../src/core/util/sliced.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 5, numRuns: 300 });

const membership = membershipOf(['n1', 'n2']);
const at = (index: number): Checkpoint => ({ index, term: 1, membership });

/** A disk that keeps only the latest checkpoint, and counts the items that it receives. */
class CheckpointDisk implements Disk {
  checkpoint_: Checkpoint | null = null;
  state: ReadonlyMap<string, Json> = new Map();
  readonly given: number[] = [];
  open = 0;
  failure: DiskFailure | null = null;
  isCorrupt = false;

  write(): void {
    throw new Error('the applied state writes only checkpoints');
  }

  sync(): void {
    throw new Error('a checkpoint needs no sync');
  }

  checkpoint(
    checkpoint: Checkpoint,
    changes: readonly StateChange[],
    done: (failure: DiskFailure | null) => void,
  ): void {
    if (this.failure !== null) return done(this.failure);
    this.given.push(changes.length);
    this.checkpoint_ = checkpoint;
    this.state = new Map([
      ...this.state,
      ...changes.map(({ name, value }) => [name, value as Json] as const),
    ]);
    done(null);
  }

  openSnapshot(): SnapshotReader | null {
    const { checkpoint_: checkpoint, state, isCorrupt } = this;
    if (checkpoint === null) return null;
    this.open += 1;
    const all = [...state].sort(([a], [b]) => (a < b ? -1 : 1));
    return {
      checkpoint,
      count: all.length,
      bytes: JSON.stringify(all).length,
      get: (key) => state.get(key),
      getElement: (key, position) => (state.get(key) as Json[] | undefined)?.[position],
      scan: (prefix, from) => all.filter(([key]) => key >= from && key.startsWith(prefix)),
      readAll: () => [all],
      read: (after, maxBytes) => {
        if (isCorrupt)
          throw Object.assign(new Error('state record "x" is corrupt'), { name: 'StorageError' });
        const rest = all.filter(([key]) => after === null || key > after);
        const items = rest.slice(0, Math.max(1, Math.floor(maxBytes / 100)));
        return { items, next: items.length < rest.length ? (items.at(-1)?.[0] ?? null) : null };
      },
      close: () => {
        this.open -= 1;
      },
    };
  }
}

function apply(state: AppliedState, firstIndex: number, entries: readonly Entry[]) {
  runToEnd(state.apply(firstIndex, entries));
  return state.takeApplied().results;
}

function stateOn(disk: Disk) {
  const told: (number | DiskFailure)[] = [];
  const registers = new ReplicatedState(new RegisterStore(), membership);
  const state = new AppliedState(registers, disk, {
    onCheckpoint: (index) => told.push(index),
    endTurn: () => {},
    onFailure: (failure) => told.push(failure),
  });
  return { state, registers, told };
}

const key = fc.constantFrom<Json>('a', 'b', 1, { a: 1 }, '__proto__');
const entry: fc.Arbitrary<Entry> = fc
  .record({
    node: fc.constantFrom('n1', 'n2', '__proto__'),
    start: fc.constantFrom({ incarnation: 1 }, { incarnation: 1 }, { incarnation: 2, previous: 1 }),
    number: fc.integer({ min: 1, max: 12 }),
    below: fc.nat(4),
    op: fc.oneof(
      fc.record({ type: fc.constant('write' as const), key, value: fc.nat(3) }),
      fc.record({
        type: fc.constant('cas' as const),
        key,
        from: fc.nat(3),
        to: fc.nat(3),
        createIfNotExists: fc.boolean(),
      }),
    ),
  })
  .map(({ op, below, number, node, start }) => ({
    term: 1,
    op,
    origin: { node, ...start, floor: Math.max(1, number - below) },
    number,
    bytes: 60,
  }));

describe('the applied state', () => {
  it('is identical after a restore from a checkpoint, and applies later entries identically', async () => {
    const pieces = fc.array(fc.array(entry, { maxLength: 10 }), { minLength: 1, maxLength: 8 });
    await fc.assert(
      fc.property(pieces, fc.array(entry, { maxLength: 20 }), (before, after) => {
        const disk = new CheckpointDisk();
        const first = stateOn(disk);
        let index = 0;
        for (const piece of before) {
          apply(first.state, index + 1, piece);
          index += piece.length;
          first.state.checkpoint(at(index));
        }
        const second = stateOn(disk);
        runToEnd(second.state.restore(at(index)));
        expect(second.registers.stateMachine.keyTable.listValues()).toEqual(
          first.registers.stateMachine.keyTable.listValues(),
        );
        expect(second.registers.appliedIndex).toBe(index);
        // Entries in the checkpoint are not applied again. New entries are applied with the same outcome.
        const next = [...before.flat(), ...after];
        expect(apply(second.state, index + 1, next)).toEqual(apply(first.state, index + 1, next));
        expect(disk.open).toBe(index === 0 ? 1 : 2);
        // Checkpoints of the same state are equal on all nodes.
        second.state.checkpoint(at(index + next.length));
        const bySecond = disk.state;
        first.state.checkpoint(at(index + next.length));
        expect([...disk.state].sort()).toEqual([...bySecond].sort());
      }),
    );
  });

  it('writes only the changes since the last checkpoint to the next one', () => {
    const disk = new CheckpointDisk();
    const { state, told } = stateOn(disk);
    const write = (number: number, name: Json): Entry => ({
      term: 1,
      op: { type: 'write', key: name, value: number },
      origin: { node: 'n1', incarnation: 1, floor: number },
      number,
      bytes: 60,
    });
    apply(
      state,
      1,
      Array.from({ length: 1000 }, (_, i) => write(i + 1, i)),
    );
    state.checkpoint(at(1000));
    apply(state, 1001, [write(1001, 7), write(1002, 7), write(1003, 8)]);
    state.checkpoint(at(1003));
    // Two keys, and the requests of n1.
    expect(disk.given).toEqual([1001, 3]);
    expect(told).toEqual([1000, 1003]);
  });

  it('sends each follower one consistent checkpoint, even while newer checkpoints are taken', () => {
    const disk = new CheckpointDisk();
    const { state } = stateOn(disk);
    const write = (number: number): Entry => ({
      term: 1,
      op: { type: 'write', key: number, value: number },
      origin: { node: 'n1', incarnation: 1, floor: number },
      number,
      bytes: 60,
    });
    apply(state, 1, [1, 2, 3].map(write));
    state.checkpoint(at(3));
    const [first] = state.readNextChunk('n2', at(3), null, 100)?.items ?? [];
    apply(state, 4, [4, 5].map(write));
    state.checkpoint(at(5));
    // n2 continues with its checkpoint. n3 cannot start with that one any more.
    expect(state.readNextChunk('n3', at(3), null, 1000)).toBe(null);
    expect(state.readNextChunk('n2', at(3), first?.[0] ?? null, 1000)?.items).toHaveLength(3);
    expect(state.readNextChunk('n3', at(5), null, 1000)?.items).toHaveLength(6);
    expect(state.openReaderCount).toBe(2);
    // n2 may also start again, with the checkpoint that is on the disk now.
    expect(state.readNextChunk('n2', at(5), null, 1000)?.items).toHaveLength(6);
    expect([disk.open, state.openReaderCount]).toEqual([3, 2]);
    state.endTransfer('n2');
    expect(disk.open).toBe(2);
    state.endAllTransfers();
    expect([disk.open, state.openReaderCount]).toEqual([1, 0]);
  });

  it('sends a large snapshot in few round trips, even if clients write more than one message per round trip', () => {
    const superblock = emptySuperblock({ node: 'n1', cluster: membership.voters });
    const disk = new DurableDisk(new MemoryEngine<Json>(), new PlainCodec(), superblock);
    const { state } = stateOn(disk);
    const value = 'x'.repeat(2000);
    function writeAndCheckpoint(count: number): void {
      const from = state.state.appliedIndex + 1;
      const entries = Array.from({ length: count }, (_, offset): Entry => {
        const number = from + offset;
        const origin = { node: 'n1', incarnation: 1, floor: number };
        return { term: 1, op: { type: 'write', key: `${number}`, value }, origin, number, bytes: 2000 };
      });
      disk.write({ type: 'persist', hardState: null, log: { from, entries } });
      disk.sync(() => {});
      apply(state, from, entries);
      state.checkpoint(at(from + count - 1));
    }
    writeAndCheckpoint(1000);
    const expected = disk.openSnapshot()?.read(null, Number.POSITIVE_INFINITY).items;
    const received: StateItem[] = [];
    let after: string | null = null;
    for (let trips = 0; trips === 0 || after !== null; trips += 1) {
      expect(trips).toBeLessThan(6);
      const chunk = state.readNextChunk('n2', at(1000), after, 256 * 1024);
      received.push(...(chunk?.items ?? []));
      after = chunk?.next ?? null;
      writeAndCheckpoint(300);
    }
    expect(received).toEqual(expected);
  });

  it('rarely retransmits a large snapshot item, even if the leader restarts the transfer', () => {
    const { state } = stateOn(new CheckpointDisk());
    const op = { type: 'write', key: 1, value: 'x'.repeat(20_000) } as const;
    apply(state, 1, [
      { term: 1, op, origin: { node: 'n1', incarnation: 1, floor: 1 }, number: 1, bytes: 20_000 },
    ]);
    state.checkpoint(at(1));
    const chunks = Array.from({ length: 7 }, () => {
      state.endTransfer('n2');
      return state.readNextChunk('n2', at(1), null, 1000);
    });
    expect(chunks.map((chunk) => chunk?.items.length)).toEqual([2, 0, 0, 2, 0, 0, 2]);
    // A null would start or end the snapshot.
    expect(chunks[1]).toEqual({ after: '', items: [], next: '' });
  });

  it('restores the newer snapshot if two were installed before the first was restored', () => {
    const disk = new CheckpointDisk();
    const write = (number: number): Entry => ({
      term: 1,
      op: { type: 'write', key: number, value: number },
      origin: { node: 'n1', incarnation: 1, floor: number },
      number,
      bytes: 60,
    });
    const other = stateOn(disk);
    apply(other.state, 1, [1, 2, 3, 4, 5].map(write));
    other.state.checkpoint(at(5));
    const { state, registers } = stateOn(disk);
    runToEnd(state.restore(at(3)));
    expect(registers.appliedIndex).toBe(5);
    // The snapshot contains the entries up to 5, and not the later ones.
    expect(apply(state, 4, [4, 5].map(write))).toEqual([]);
    runToEnd(state.restore(at(5)));
    expect(apply(state, 6, [write(6)])).toHaveLength(1);
    expect(disk.open).toBe(2);
  });

  it('reports only corruption and disk failures as disk failures', () => {
    const disk = new CheckpointDisk();
    const { state, told } = stateOn(disk);
    apply(state, 1, [{ term: 1, op: null, origin: null, number: 0, bytes: 64 }]);
    state.checkpoint(at(1));
    disk.isCorrupt = true;
    expect(state.readNextChunk('n2', at(1), null, 1000)).toBe(null);
    disk.failure = { kind: 'full', text: 'no space is left' };
    state.checkpoint(at(1));
    expect(told).toEqual([1, { kind: 'corrupt', text: 'state record "x" is corrupt' }, disk.failure]);
    expect(() => state.checkpoint(at(2))).toThrow('a checkpoint is what is applied');
  });
});
