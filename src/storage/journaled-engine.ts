import type { DiskFailure } from '../runtime/ports.ts';
import type { Engine, Key, Put } from './engine.ts';
import { type Frame, readFrames, serializeFrame } from './journal.ts';
import { Layer, Layered } from './memory-engine.ts';
import { CheckedRecords } from './records.ts';
import { checkFormat } from './recovery.ts';
import { corrupt, RESTORE, StorageError } from './storage-error.ts';

type Bytes = Uint8Array;
type Done = (failure: DiskFailure | null) => void;

/** The two files of a journal, real or simulated. A change is durable at its callback, which may come at once. */
export type JournalFiles = {
  readonly paths: readonly [string, string];
  /** When a file has this many bytes, its batches are moved to the inner engine. */
  readonly flushBytes: number;
  /** The memory up to which a defragmentation lets the batches of one file grow. */
  readonly maxMemoryBytes: number;
  /** The bytes of a file; null if it does not exist. */
  read(path: string): Bytes | null;
  /** Creates each file that does not exist. */
  create(done: Done): void;
  /** Replaces the content of a file by zeros. The next frame is its first. */
  clear(path: string, done: Done): void;
  /** Appends to a cleared file. The caller waits for the callback before the next frame, and stops after a failure. */
  append(path: string, frame: Bytes, done: Done): void;
};

/** The batches are also moved to the inner engine when the memory has this many records. */
const FLUSH_RECORDS = 20_000;
/** A batch waits for the inner engine when the journal has so many times the bytes or records that start a move. */
const MAX_BACKLOG = 16;
/** About the memory that a record takes during a restart, besides its key and its value. */
const RECORD_BYTES = 400;
/** One commit to the inner engine has at most so many. Passing them on blocks the node for some milliseconds. */
const COMMIT_RECORDS = 2000;
/**
 * The key under which the inner engine stores the number of its last batch. It is lower than all keys of records. The
 * value has a checksum.
 */
const APPLIED_KEY = '\0applied';
const RECORDS = new CheckedRecords();

/**
 * A storage engine with a journal in front of it. One write and one sync make a batch durable, where LMDB needs two
 * syncs and writes pages in many places. The latest batches are kept in memory, and are moved to the inner engine
 * many at a time. There are two journals. While the batches of one are moved, new batches go to the other. Then the
 * first one is cleared.
 */
export class JournaledEngine implements Engine<Bytes> {
  readonly #inner: Engine<Bytes>;
  readonly #files: JournalFiles;
  readonly #reads: Layered;
  /** The path of the journal in use, and the bytes of its frames. */
  #journal: string;
  #journalBytes = 0;
  /** The journal that is used next; null until it is cleared. */
  #standby: string | null = null;
  #top = new Layer();
  /** The batches that are being moved to the inner engine. They are in the journal that is not in use. */
  #flushing: Layer | null = null;
  #topBytes = 0;
  #flushingBytes = 0;
  /** The number of the last batch. */
  #number: number;
  #failure: DiskFailure | null = null;
  /** The number of writes that have not ended. */
  #writes = 0;
  #isAppending = false;
  /** The backlog that a defragmentation has caused. It falls as the inner engine catches up. */
  #toleratedBacklog = 0;
  /** Repeats the commit that waits for the inner engine. */
  #retryCommit: (() => void) | null = null;
  /** The callbacks of `flush` that wait for the next move to the inner engine. */
  readonly #flushes: Done[] = [];
  /** The callback of `stop`; null before that call. */
  #onStopped: (() => void) | null = null;

  private constructor(files: JournalFiles, inner: Engine<Bytes>, number: number) {
    this.#inner = inner;
    this.#files = files;
    this.#number = number;
    this.#journal = files.paths[0];
    this.#reads = new Layered(() =>
      [this.#top.records, this.#flushing?.records ?? null, inner].filter((layer) => layer !== null),
    );
  }

  /**
   * Moves the batches in existing journals to the inner engine, and starts new journals.
   * @param opened called with the engine, or with the failure of a write
   * @param accept sees the data before anything is written, and may throw
   * @throws StorageError when a batch is corrupt or missing
   */
  static open(
    files: JournalFiles,
    inner: Engine<Bytes>,
    opened: (result: JournaledEngine | DiskFailure) => void,
    accept: (view: Engine<Bytes>) => void = () => {},
  ): void {
    const { layer, number } = replay(files, inner);
    accept(readOnly(layer, inner));
    const then =
      (next: () => void): Done =>
      (failure) =>
        failure === null ? next() : opened(failure);
    const start = () => {
      const engine = new JournaledEngine(files, inner, number);
      engine.#prepare(files.paths[1]);
      opened(engine);
    };
    const clear = () => files.clear(files.paths[0], then(start));
    // Needed even without any batches: it makes the files of the inner engine durable before the first batch counts.
    const move = () => flushLayer(inner, layer, number, then(clear));
    // Both journals must exist after the first commit to the inner engine. A missing one then means lost batches.
    if (inner.get(APPLIED_KEY) === null) files.create(then(move));
    else move();
  }

  /**
   * Opens the same data for reading only, and writes nothing.
   * @throws StorageError as `open` does
   */
  static view(files: JournalFiles, inner: Engine<Bytes>): Engine<Bytes> {
    return readOnly(replay(files, inner).layer, inner);
  }

  /** The size of the values that the inner engine has yet to take. */
  get journaledBytes(): number {
    return this.#topBytes + this.#flushingBytes;
  }

  get isBehind(): boolean {
    return this.#standby === null && this.#top.size >= FLUSH_RECORDS / 2;
  }

  get(key: Key): Bytes | null {
    return this.#reads.get(key);
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    return this.#reads.last(from, to);
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    return this.#reads.range(from, to);
  }

  keys(from: Key, to: Key): Iterable<Key> {
    return this.#reads.keys(from, to);
  }

  commit(batch: readonly Put<Bytes>[], done: Done): void {
    // The node has synced everything that it has acknowledged before it closes the directory.
    if (this.#onStopped !== null) return;
    if (this.#failure !== null) return done(this.#failure);
    this.#limitBacklog();
    if (this.#standby === null && this.#backlog >= MAX_BACKLOG + this.#toleratedBacklog) {
      this.#retryCommit = () => this.commit(batch, done);
      return;
    }
    this.#number += 1;
    const frame = serializeFrame({ number: this.#number, batch });
    this.#journalBytes += frame.length;
    this.#isAppending = true;
    const appended = () => {
      this.#isAppending = false;
      this.#top.put(batch);
      for (const [, value] of batch) this.#topBytes += value?.length ?? 0;
      this.#flushIfDue();
      done(null);
    };
    this.#files.append(this.#journal, frame, this.#afterWrite(appended, done));
  }

  /** Moves all committed batches to the inner engine now, however few they are. */
  flush(done: Done): void {
    if (this.#failure !== null) return done(this.#failure);
    this.#flushes.push(done);
    this.#flushIfRequested();
  }

  /** Calls back after the current commit and all work in the background. Later commits are ignored. */
  stop(stopped: () => void): void {
    this.#onStopped = stopped;
    if (this.#writes === 0) stopped();
  }

  /** The callback for a write that begins now. After one failure, every write counts as failed. */
  #afterWrite(succeeded: () => void, failed: Done = () => {}): Done {
    this.#writes += 1;
    return (failure) => {
      this.#failure ??= failure;
      if (this.#failure === null) succeeded();
      else failed(this.#failure);
      const retry = this.#retryCommit;
      this.#retryCommit = null;
      retry?.();
      this.#writes -= 1;
      if (this.#writes === 0) this.#onStopped?.();
    };
  }

  /** The journals cannot change while a frame is being appended. Its end calls `#flushIfDue`. */
  #flushIfRequested(): void {
    if (this.#flushes.length > 0 && !this.#isAppending && this.#onStopped === null) this.#flushIfDue();
  }

  /** The size of the journal in use, where 1 is enough to move it to the inner engine. */
  get #backlog(): number {
    return Math.max(this.#journalBytes / this.#files.flushBytes, this.#top.size / FLUSH_RECORDS);
  }

  /**
   * Waiting for a defragmentation, or for the batches that it has delayed, would depose a healthy leader. But a journal that
   * exhausts the memory would end the node, and again at each restart. So the defragmentation is aborted in time.
   */
  #limitBacklog(): void {
    const { defragmentation } = this.#inner;
    const memoryShare = (this.#journalBytes + RECORD_BYTES * this.#top.size) / this.#files.maxMemoryBytes;
    if (defragmentation) this.#toleratedBacklog = this.#backlog;
    if (memoryShare >= 1 / 2) defragmentation?.abort();
    if (memoryShare >= 1) this.#toleratedBacklog = 0;
  }

  #flushIfDue(): void {
    const isDue = this.#flushes.length > 0 || this.#backlog >= 1;
    if (!isDue || this.#standby === null) return;
    const full = this.#journal;
    this.#toleratedBacklog = Math.min(this.#toleratedBacklog, this.#backlog);
    this.#flushing = this.#top;
    this.#flushingBytes = this.#topBytes;
    this.#top = new Layer();
    this.#topBytes = 0;
    this.#journal = this.#standby;
    this.#journalBytes = 0;
    this.#standby = null;
    const flushes = this.#flushes.splice(0);
    const notifyWaiters: Done = (failure) => {
      for (const done of flushes) done(failure);
    };
    const flushed = () => {
      this.#flushingBytes = 0;
      this.#flushing = null;
      this.#prepare(full);
      notifyWaiters(null);
    };
    flushLayer(this.#inner, this.#flushing, this.#number, this.#afterWrite(flushed, notifyWaiters));
  }

  /** Clears the journal that is used next. Until then, the current one grows. */
  #prepare(path: string): void {
    const cleared = () => {
      this.#standby = path;
      this.#flushIfRequested();
    };
    this.#files.clear(path, this.#afterWrite(cleared));
  }
}

function readOnly(layer: Layer, inner: Engine<Bytes>): Engine<Bytes> {
  return Object.assign(new Layered(() => [layer.records, inner]), {
    commit: () => {
      throw new Error('this engine was opened for reading only');
    },
  });
}

const MISSING_ADVICE = `acknowledged data is lost on this node; ${RESTORE}`;

/** Reads the batches that are in the journals and not yet in the inner engine. */
function replay(files: JournalFiles, inner: Engine<Bytes>) {
  let number = appliedNumber(inner);
  const layer = new Layer();
  const journals = files.paths.map((path): readonly Frame[] => {
    const bytes = files.read(path);
    if (bytes !== null) return readFrames(bytes, path);
    if (inner.get(APPLIED_KEY) === null) return [];
    throw new StorageError('corrupt', `${path} is missing, and with it the latest writes`, MISSING_ADVICE);
  });
  const frames = journals.sort((a, b) => (a[0]?.number ?? 0) - (b[0]?.number ?? 0)).flat();
  for (const frame of frames) {
    if (frame.number <= number) continue;
    if (frame.number > number + 1) {
      throw new StorageError(
        'corrupt',
        `batch ${number + 1} is missing: the database ends at batch ${number}, and the journal begins at batch ${frame.number}`,
        MISSING_ADVICE,
      );
    }
    number = frame.number;
    layer.put(frame.batch);
  }
  return { layer, number };
}

/** The number of the last batch in the inner engine. A wrong number would skip acknowledged batches. */
function appliedNumber(inner: Engine<Bytes>): number {
  const record = inner.get(APPLIED_KEY);
  if (record === null) return 0;
  const number = RECORDS.open(APPLIED_KEY, record);
  if (typeof number === 'number') return number;
  // A newer format may encode this record differently, which is not corruption.
  checkFormat(inner, RECORDS);
  throw corrupt('the record that says which batches the database contains is corrupt');
}

/** The number comes last. After a crash before it, the journal still has all these batches. */
function flushLayer(inner: Engine<Bytes>, layer: Layer, number: number, done: Done, from: Key = ''): void {
  const puts = layer.puts(from, COMMIT_RECORDS + 1);
  const [next] = puts.splice(COMMIT_RECORDS)[0] ?? [];
  if (next === undefined)
    return inner.commit([...puts, [APPLIED_KEY, RECORDS.seal(APPLIED_KEY, number)]], done);
  inner.commit(puts, (failure) =>
    failure === null ? flushLayer(inner, layer, number, done, next) : done(failure),
  );
}
