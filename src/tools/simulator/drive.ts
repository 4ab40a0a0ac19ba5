import type { Disk, DiskFailure, Restored } from '../../core/runtime/ports.ts';
import { openDisk } from '../../core/storage/durable-disk.ts';
import type { Engine, Key, Put } from '../../core/storage/engine.ts';
import { MemoryEngine } from '../../core/storage/memory-engine.ts';
import { ChecksumCodec, type Codec, PlainCodec } from '../../core/storage/records.ts';
import { recover } from '../../core/storage/recovery.ts';
import { StorageError } from '../../core/storage/storage-error.ts';
import type { Identity } from '../../core/storage/superblock.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { DiskCopy, WriteOutcome } from '../faults/fault.ts';

/** What a node has restored at its start, or why it cannot start. */
export type Opening = { readonly disk: Disk; readonly restored: Restored } | StartRefusal;
/** Why a node cannot start: an error of the storage code, such as `corrupt`, a failure of the drive, or a diverged log. */
export type StartRefusal = {
  readonly refused: StorageError['kind'] | DiskFailure['kind'] | 'diverged';
  readonly text: string;
};

/** How records are stored, and how corruption changes the value of one. */
export type Records<V> = {
  readonly codec: Codec<V>;
  /** The value after only a part of it was written. */
  torn(value: V, prng: Prng): V;
  /** The value with one flipped bit. */
  flipped(value: V, prng: Prng): V;
};

/**
 * Records with checksums, as on a real disk. Values are never changed in place, because they may be shared.
 */
export const CHECKED: Records<Uint8Array> = {
  codec: new ChecksumCodec(),
  torn(value, prng) {
    const kept = prng.below(value.length);
    if (prng.chance(0.5)) return value.slice(0, kept);
    // The space was allocated before, and still contains zeros.
    return value.slice().fill(0, kept);
  },
  flipped(value, prng) {
    const bit = prng.below(value.length * 8);
    const corrupt = value.slice();
    corrupt[bit >>> 3] = corrupt[bit >>> 3]! ^ (1 << (bit & 7));
    return corrupt;
  },
};

/** Plain values in memory, which cannot be corrupt. They are faster. */
export const PLAIN: Records<never> = {
  codec: new PlainCodec() as Codec<never>,
  torn() {
    throw new Error('a record in memory cannot be torn: give the node checked records');
  },
  flipped() {
    throw new Error('a record in memory has no bits: give the node checked records');
  },
};

/** Greater than every key. */
const LAST = '\u0100';

/** Called when a write has ended. */
export type Done = (failure: DiskFailure | null) => void;

/** A change of a drive that takes one sync. */
export type DriveWrite = {
  readonly needsSpace: boolean;
  /** Leaves all of it on the drive, or a random part. @returns how many records */
  leave(outcome: Exclude<WriteOutcome, 'lost'>): number;
};

/**
 * The drive of a simulated machine, with every failure that a node must expect. Commits take time. If the machine
 * crashes before a batch is synced, any first part of the batch may remain, and the last record of that part may be
 * torn. A write or a sync can fail, the drive can be full, and a bit of a record can flip. The drive never loses synced
 * records otherwise, and never reorders writes: nodes rely on that (docs/durability.md).
 */
export class SimulatedDrive<V> {
  /** The records that survive a crash. */
  content = new MemoryEngine<V>();
  protected readonly prng: Prng;
  readonly #records: Records<V>;
  readonly #later: (run: () => void) => void;
  /** Called before every commit. @returns whether the commit never completes, because the machine is about to crash */
  readonly #onCommit: (number: number) => boolean;
  /** The writes that are not synced yet. */
  readonly #writes = new Set<DriveWrite>();
  /** How the next commit fails; null if it does not. */
  #failing: 'io' | 'sync' | null = null;
  /** The number of crashes. */
  protected crashes = 0;
  /** A write has failed since the last crash. If it ran in the background, the node stops at its next commit. */
  hasFailed = false;
  /** The drive is full: commits that write records fail. */
  isFull = false;
  /** After this many commits, no commit completes until the machine crashes. */
  sticksAfter = Number.POSITIVE_INFINITY;
  /** The number of commits so far, across all restarts. */
  commits = 0;

  /** @param later runs a callback when a sync is complete; never if the machine has crashed by then */
  constructor(
    prng: Prng,
    records: Records<V>,
    later: (run: () => void) => void,
    onCommit: (number: number) => boolean = () => false,
  ) {
    this.#onCommit = onCommit;
    this.prng = prng;
    this.#records = records;
    this.#later = later;
  }

  /**
   * Opens the drive for a start of the node, as a real node does.
   * @param opened called when the restored state is durable, or refused
   */
  open(identity: Identity, nowMs: number, opened: (opening: Opening) => void): void {
    const { codec } = this.#records;
    const refuse = ({ kind, text }: DiskFailure) => opened({ refused: kind, text });
    const attempt = (act: () => void) => {
      try {
        act();
      } catch (error) {
        if (!(error instanceof StorageError)) throw error;
        opened({ refused: error.kind, text: error.message });
      }
    };
    const restore = (engine: Engine<V>) =>
      openDisk(engine, codec, recover(engine, codec), { identity, nowMs }, (result) =>
        'disk' in result ? opened(result) : refuse(result),
      );
    attempt(() =>
      this.mount((result) => ('kind' in result ? refuse(result) : attempt(() => restore(result)))),
    );
  }

  /** Provides the storage engine for one start of the node. @throws StorageError if its data is corrupt */
  protected mount(mounted: (engine: Engine<V> | DiskFailure) => void): void {
    mounted(this.untilCrash());
  }

  /**
   * The drive for one start of the node. A node may crash in the middle of an event; what it then still writes until the
   * end of that event never happened.
   */
  untilCrash(): Engine<V> {
    const crashes = this.crashes;
    return {
      get: (key) => this.content.get(key),
      slice: (key, start, end) => this.content.slice(key, start, end),
      last: (from, to) => this.content.last(from, to),
      range: (from, to) => this.content.range(from, to),
      keys: (from, to) => this.content.keys(from, to),
      commit: (batch, done) => {
        if (crashes === this.crashes) this.commit(batch, done);
      },
    };
  }

  commit(batch: readonly Put<V>[], done: Done): void {
    if (this.#writes.size > 0) throw new Error('a commit was requested before the previous one had ended');
    const leave = (outcome: WriteOutcome) => {
      if (outcome === 'torn') return this.#applySome(batch);
      for (const [key, value] of batch) this.content.set(key, value);
      return batch.length;
    };
    this.write({ needsSpace: batch.some(([, value]) => value !== null), leave }, done);
  }

  /** Begins a write, which counts as a commit. `done` is never called after a crash. */
  protected write(write: DriveWrite, done: Done): void {
    this.commits += 1;
    this.#writes.add(write);
    this.sticksAfter -= 1;
    if (this.#onCommit(this.commits) || this.sticksAfter < 0) return;
    this.#later(() => {
      if (!this.#writes.delete(write)) return;
      const failure = this.#fail(write);
      if (failure === null) write.leave('kept');
      else this.hasFailed = true;
      done(failure);
    });
  }

  /**
   * Crashes the machine: unsynced writes are lost, unless `outcome` keeps them.
   * @returns how many puts of the unfinished batch remain; null if there was no batch
   */
  crash(outcome: WriteOutcome): number | null {
    const writes = [...this.#writes];
    this.crashes += 1;
    this.#writes.clear();
    this.hasFailed = false;
    this.#failing = null;
    this.sticksAfter = Number.POSITIVE_INFINITY;
    if (writes.length === 0) return null;
    return outcome === 'lost' ? 0 : writes.reduce((sum, write) => sum + write.leave(outcome), 0);
  }

  /** Makes the next commit fail; null cancels this. */
  failNext(kind: 'io' | 'sync' | null): void {
    this.#failing = kind;
  }

  /** Whether the drive has free space, and the next commit will succeed. */
  get isSound(): boolean {
    return (
      !this.isFull &&
      !this.hasFailed &&
      this.sticksAfter === Number.POSITIVE_INFINITY &&
      this.#failing === null
    );
  }

  /** Flips a bit of a synced record. @returns the record's key; null if there is none */
  flipBit(): Key | null {
    const keys = [...this.content.keys('', LAST)];
    if (keys.length === 0) return null;
    const key = this.prng.pick(keys);
    this.content.set(key, this.#records.flipped(this.content.get(key)!, this.prng));
    return key;
  }

  /** All records, for `replace`. */
  copy(): DiskCopy {
    return [...this.content.range('', LAST)];
  }

  /** Replaces the drive. @param records the content of the new one */
  replace(records: DiskCopy): void {
    this.content = new MemoryEngine<V>();
    for (const [key, value] of records) this.content.set(key, value as V);
  }

  #fail(write: DriveWrite): DiskFailure | null {
    if (this.isFull && write.needsSpace) {
      return { kind: 'full', text: 'no space left on the simulated drive; free some space and start again' };
    }
    const kind = this.#failing;
    if (kind === null) return null;
    this.#failing = null;
    // A failed commit may have written any part of the batch.
    write.leave('torn');
    const what = kind === 'io' ? 'a write to' : 'a sync of';
    return { kind, text: `${what} the simulated drive failed; check the drive and start again` };
  }

  /** Applies a random first part of the batch, often with a torn last record. @returns how many puts */
  #applySome(batch: readonly Put<V>[]): number {
    const count = this.prng.below(batch.length + 1);
    for (let i = 0; i < count; i += 1) {
      const [key, value] = batch[i]!;
      const isTorn = i === count - 1 && value !== null && this.prng.chance(0.5);
      this.content.set(key, isTorn ? this.#records.torn(value, this.prng) : value);
    }
    return count;
  }
}
