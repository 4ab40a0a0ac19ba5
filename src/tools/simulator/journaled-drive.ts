import type { DiskFailure } from '../../core/runtime/ports.ts';
import type { Engine, Key, Put } from '../../core/storage/engine.ts';
import { PADDING_BYTE, PAGE_BYTES, SECTOR_BYTES } from '../../core/storage/journal.ts';
import { JournaledEngine, type JournalFiles } from '../../core/storage/journaled-engine.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { DiskCopy, WriteOutcome } from '../faults/fault.ts';
import { CHECKED, type Done, type DriveWrite, PLAIN, SimulatedDrive } from './drive.ts';

type Bytes = Uint8Array;
type Timing = [later: (run: () => void) => void, onCommit: (number: number) => boolean];

/** Which drive a machine has. */
export type DriveOptions = {
  readonly prng: Prng;
  /** Whether records have checksums and can be corrupt. Behind a journal they always have. */
  readonly isChecked?: boolean;
  /** The size at which a journal is moved to the database; 0 or absent for no journal. */
  readonly journalBytes?: number;
};

/** The drive of a machine. @param timing as for the constructor of `SimulatedDrive` */
export function createDrive(
  { prng, isChecked, journalBytes = 0 }: DriveOptions,
  ...timing: Timing
): SimulatedDrive<unknown> {
  if (journalBytes > 0) return new JournaledDrive(prng, journalBytes, ...timing);
  return new SimulatedDrive<unknown>(prng, isChecked ? CHECKED : PLAIN, ...timing);
}

const PATHS: readonly [string, string] = ['journal.0', 'journal.1'];
/** The most syncs that a commit of the database takes. The journal goes on meanwhile. */
const DATABASE_SYNCS = 4;

/**
 * A drive on which the journal of the real node runs. It has two files, and a database that keeps a
 * commit as a whole or not at all, as LMDB does. A crash or a failure may leave any sectors of an unfinished frame.
 */
class JournaledDrive extends SimulatedDrive<Bytes> {
  readonly #journalBytes: number;
  /** The synced frames of each file that exists. The lists are never changed, because copies of the disk share them. */
  #files = new Map<string, readonly Bytes[]>();

  constructor(prng: Prng, journalBytes: number, ...timing: Timing) {
    super(prng, CHECKED, ...timing);
    this.#journalBytes = journalBytes;
  }

  protected override mount(mounted: (engine: Engine<Bytes> | DiskFailure) => void): void {
    const { crashes } = this;
    const write = (what: DriveWrite, done: Done) => {
      if (crashes === this.crashes) this.write(what, done);
    };
    const create = () => {
      for (const path of PATHS) if (!this.#files.has(path)) this.#files.set(path, []);
    };
    const files: JournalFiles = {
      paths: PATHS,
      flushBytes: this.#journalBytes,
      maxMemoryBytes: Number.POSITIVE_INFINITY,
      read: (path) => this.#read(path),
      create: (done) => write(this.#atomic(0, create), done),
      clear: (path, done) =>
        write(
          this.#atomic(0, () => this.#files.set(path, [])),
          done,
        ),
      append: (path, frame, done) => write(this.#frame(path, frame), done),
    };
    JournaledEngine.open(files, this.untilCrash(), mounted);
  }

  /** A commit of the database. Only its last sync changes what a restart finds. */
  override commit(batch: readonly Put<Bytes>[], done: Done): void {
    const sync = (left: number): void => {
      if (left === 0)
        return this.write(
          this.#atomic(batch.length, () => this.content.commit(batch, () => {})),
          done,
        );
      this.write(
        this.#atomic(0, () => {}),
        (failure) => (failure === null ? sync(left - 1) : done(failure)),
      );
    };
    sync(this.prng.below(DATABASE_SYNCS));
  }

  /** Flips a bit of one journal, or of the database if that journal is empty. */
  override flipBit(): Key | null {
    const path = this.prng.pick(PATHS);
    const frames = this.#files.get(path) ?? [];
    if (frames.length === 0) return super.flipBit();
    const position = this.prng.below(frames.length);
    const frame = frames[position]!.slice();
    // Most of a frame is padding, which is never read.
    const usedBytes = frame.findLastIndex((byte) => byte !== PADDING_BYTE) + 1;
    frame.set(CHECKED.flipped(frame.subarray(0, usedBytes), this.prng));
    this.#files.set(path, frames.with(position, frame));
    return path;
  }

  override copy(): DiskCopy {
    return [...super.copy(), ...this.#files];
  }

  override replace(copy: DiskCopy): void {
    super.replace(copy.filter(([key]) => !PATHS.includes(key)));
    this.#files = new Map(copy.filter(([key]) => PATHS.includes(key)) as [string, Bytes[]][]);
  }

  /** The frames of a file, and the zeros behind them. */
  #read(path: string): Bytes | null {
    const frames = this.#files.get(path);
    if (frames === undefined) return null;
    const bytes = new Uint8Array(frames.reduce((sum, { length }) => sum + length, PAGE_BYTES));
    let position = 0;
    for (const frame of frames) {
      bytes.set(frame, position);
      position += frame.length;
    }
    return bytes;
  }

  /** A write that happens as a whole or not at all. */
  #atomic(records: number, apply: () => void): DriveWrite {
    const leave = (outcome: WriteOutcome) => {
      if (outcome === 'torn' && this.prng.chance(0.5)) return 0;
      apply();
      return records;
    };
    return { needsSpace: records > 0, leave };
  }

  /** The write of a frame, which counts as one record. */
  #frame(path: string, frame: Bytes): DriveWrite {
    const leave = (outcome: WriteOutcome) => {
      this.#files.set(path, [
        ...(this.#files.get(path) ?? []),
        outcome === 'torn' ? this.#torn(frame) : frame,
      ]);
      return 1;
    };
    return { needsSpace: true, leave };
  }

  #torn(frame: Bytes): Bytes {
    const torn = frame.slice();
    const lostShare = this.prng.fraction();
    for (let position = 0; position < torn.length; position += SECTOR_BYTES) {
      if (this.prng.chance(lostShare)) torn.fill(0, position, position + SECTOR_BYTES);
    }
    return torn;
  }
}
