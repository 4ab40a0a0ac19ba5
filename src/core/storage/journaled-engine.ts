import { invariant } from '../../../machines/util/assert.ts';
import type { DiskFailure } from '../runtime/ports.ts';
import type { Engine, Key, Put } from './engine.ts';
import { type Frame, readFrames, serializeFrame } from './journal.ts';
import { Layer, LayeredReader } from './memory-engine.ts';
import { ChecksumCodec } from './records.ts';
import { checkFormat } from './recovery.ts';
import { createCorruptionError, RESTORE_ADVICE, StorageError } from './storage-error.ts';

type Bytes = Uint8Array;
type Done = (failure: DiskFailure | null) => void;

/**
 * The two files of a journal, real or simulated. A change is durable at its callback, which may be called
 * synchronously.
 */
export type JournalFiles = {
  readonly paths: readonly [string, string];
  /** When a file has this many bytes, its batches are flushed to the inner engine. */
  readonly flushBytes: number;
  /** The limit for the memory that the batches of one file may take while a defragmentation blocks the flush. */
  readonly maxMemoryBytes: number;
  /** The bytes of a file; null if it does not exist. */
  read(path: string): Bytes | null;
  /** Creates each file that does not exist. */
  create(done: Done): void;
  /** Replaces the content of a file by zeros. The next frame is its first. */
  clear(path: string, done: Done): void;
  /**
   * Appends to a cleared file. The caller waits for a callback before the next frame, and stops after a failure.
   * @param onNoSpace is called instead of `done` if the file cannot grow. It then has no part of the frame, and takes
   *   no other frame until it is cleared
   */
  append(path: string, frame: Bytes, done: Done, onNoSpace: () => void): void;
};

/** The batches are also flushed when this many records are in memory. */
const FLUSH_RECORDS = 20_000;
/** A commit waits for the inner engine when the journal has this many times the bytes or records that start a flush. */
const MAX_BACKLOG = 16;
/** The approximate memory that a record takes during a restart, in addition to its key and value. */
const RECORD_OVERHEAD_BYTES = 400;
/** The limit for one commit to the inner engine. Passing this many records blocks the node for a few milliseconds. */
const MAX_RECORDS_PER_COMMIT = 2000;
/**
 * The key under which the inner engine stores the number of its last batch. It is lower than all keys of records. The
 * value has a checksum.
 */
const APPLIED_BATCH_KEY = '\0applied';
const CODEC = new ChecksumCodec();

/**
 * A storage engine with a journal in front of it. One write and one sync make a batch durable, where LMDB needs two
 * syncs and writes pages in many places. The latest batches are kept in memory, and are flushed to the inner engine
 * many at a time. There are two journals. While the batches of one are flushed, new batches go to the other. Then the
 * first one is cleared.
 */
export class JournaledEngine implements Engine<Bytes> {
  readonly #innerEngine: Engine<Bytes>;
  readonly #files: JournalFiles;
  readonly #layeredReader: LayeredReader;
  /** The path of the journal in use, and the bytes of its frames. */
  #activePath: string;
  #activeJournalBytes = 0;
  /** The journal that is used next; null until it is cleared. */
  #standbyPath: string | null = null;
  #activeLayer = new Layer();
  /** The batches that are being flushed to the inner engine. They are in the journal that is not in use. */
  #flushingLayer: Layer | null = null;
  #activeLayerBytes = 0;
  #flushingLayerBytes = 0;
  /** The number of the last batch. */
  #lastBatchNumber: number;
  #failure: DiskFailure | null = null;
  /** The number of writes that have not ended. */
  #pendingWriteCount = 0;
  #isAppending = false;
  /** The backlog that a defragmentation has caused. It falls as the inner engine catches up. */
  #toleratedBacklog = 0;
  /** Repeats the commit that waits for the inner engine. */
  #retryCommit: (() => void) | null = null;
  /** The callbacks of `flush` that wait for the next flush. */
  readonly #flushCallbacks: Done[] = [];
  /** The callback of `stop`; null before that call. */
  #onStopped: (() => void) | null = null;

  private constructor(files: JournalFiles, inner: Engine<Bytes>, lastBatchNumber: number) {
    this.#innerEngine = inner;
    this.#files = files;
    this.#lastBatchNumber = lastBatchNumber;
    this.#activePath = files.paths[0];
    this.#layeredReader = new LayeredReader(() =>
      [this.#activeLayer.records, this.#flushingLayer?.records ?? null, inner].filter(
        (layer) => layer !== null,
      ),
    );
  }

  /**
   * Moves the batches in existing journals to the inner engine, and starts new journals.
   * @param onOpened called with the engine, or with the failure of a write
   * @param validate is called with the data before anything is written, and may throw
   * @throws StorageError when a batch is corrupt or missing
   */
  static open(
    files: JournalFiles,
    inner: Engine<Bytes>,
    onOpened: (result: JournaledEngine | DiskFailure) => void,
    validate: (view: Engine<Bytes>) => void = () => {},
  ): void {
    const { layer, number } = replayJournals(files, inner);
    validate(createReadOnlyEngine(layer, inner));
    const continueWith =
      (next: () => void): Done =>
      (failure) =>
        failure === null ? next() : onOpened(failure);
    const startEngine = () => {
      const engine = new JournaledEngine(files, inner, number);
      engine.#prepareStandby(files.paths[1]);
      onOpened(engine);
    };
    const clearJournal = () => files.clear(files.paths[0], continueWith(startEngine));
    // Needed even without any batches: it makes the files of the inner engine durable before the first batch is
    // acknowledged.
    const flushReplayed = () => flushLayer(inner, layer, number, continueWith(clearJournal));
    // Both journals must exist after the first commit to the inner engine. A missing one then means lost batches.
    if (inner.get(APPLIED_BATCH_KEY) === null) files.create(continueWith(flushReplayed));
    else flushReplayed();
  }

  /**
   * Opens the same data for reading only, and writes nothing.
   * @throws StorageError as `open` does
   */
  static view(files: JournalFiles, inner: Engine<Bytes>): Engine<Bytes> {
    return createReadOnlyEngine(replayJournals(files, inner).layer, inner);
  }

  /** The size of the values that have not been flushed to the inner engine yet. */
  get journaledBytes(): number {
    return this.#activeLayerBytes + this.#flushingLayerBytes;
  }

  get isBehind(): boolean {
    return this.#standbyPath === null && this.#activeLayer.size >= FLUSH_RECORDS / 2;
  }

  get(key: Key): Bytes | null {
    return this.#layeredReader.get(key);
  }

  slice(key: Key, start: number, end: number): Bytes | null {
    return this.#layeredReader.slice(key, start, end);
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    return this.#layeredReader.last(from, to);
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    return this.#layeredReader.range(from, to);
  }

  keys(from: Key, to: Key): Iterable<Key> {
    return this.#layeredReader.keys(from, to);
  }

  commit(batch: readonly Put<Bytes>[], done: Done): void {
    // The node has synced everything that it has acknowledged before it closes the directory.
    if (this.#onStopped !== null) return;
    if (this.#failure !== null) return done(this.#failure);
    invariant(!this.#isAppending && this.#retryCommit === null, 'a commit waits for the previous one');
    this.#limitBacklog();
    if (this.#standbyPath === null && this.#backlog >= MAX_BACKLOG + this.#toleratedBacklog) {
      this.#retryCommit = () => this.commit(batch, done);
      return;
    }
    const frame = serializeFrame({ number: this.#lastBatchNumber + 1, batch });
    this.#isAppending = true;
    let hasSpace = true;
    const onAppended = () => {
      this.#isAppending = false;
      if (!hasSpace) return this.#commitWithoutJournal(batch, done);
      this.#lastBatchNumber += 1;
      this.#activeJournalBytes += frame.length;
      this.#activeLayer.put(batch);
      for (const [, value] of batch) this.#activeLayerBytes += value?.length ?? 0;
      this.#flushIfDue();
      done(null);
    };
    const onWritten = this.#trackWrite(onAppended, done);
    this.#files.append(this.#activePath, frame, onWritten, () => {
      hasSpace = false;
      onWritten(null);
    });
  }

  /** Moves all committed batches to the inner engine now, however few they are. */
  flush(done: Done): void {
    if (this.#failure !== null) return done(this.#failure);
    this.#flushCallbacks.push(done);
    this.#flushIfRequested();
  }

  /** Calls back after the current commit and all work in the background. Later commits are ignored. */
  stop(onStopped: () => void): void {
    this.#onStopped = onStopped;
    if (this.#pendingWriteCount === 0) onStopped();
  }

  /**
   * Writes a batch to the inner engine, after all earlier ones. The unused pages of a database may be the only space
   * that is left on its file system.
   */
  #commitWithoutJournal(batch: readonly Put<Bytes>[], done: Done): void {
    this.flush((failure) => {
      if (failure !== null) return done(failure);
      this.#innerEngine.commit(
        batch,
        this.#trackWrite(() => done(null), done),
      );
    });
  }

  /** Counts a write as pending, and returns its callback. After one failure, every write counts as failed. */
  #trackWrite(onSuccess: () => void, onFailure: Done = () => {}): Done {
    this.#pendingWriteCount += 1;
    return (failure) => {
      invariant(this.#pendingWriteCount > 0, 'each write calls back once');
      this.#failure ??= failure;
      if (this.#failure === null) onSuccess();
      else for (const fail of [onFailure, ...this.#flushCallbacks.splice(0)]) fail(this.#failure);
      const retry = this.#retryCommit;
      this.#retryCommit = null;
      retry?.();
      this.#pendingWriteCount -= 1;
      if (this.#pendingWriteCount === 0) this.#onStopped?.();
    };
  }

  /** The journals cannot be swapped during an append, which calls `#flushIfDue` itself when it ends. */
  #flushIfRequested(): void {
    if (this.#flushCallbacks.length > 0 && !this.#isAppending && this.#onStopped === null) this.#flushIfDue();
  }

  /** The size of the active journal, relative to the size that starts a flush. */
  get #backlog(): number {
    return Math.max(
      this.#activeJournalBytes / this.#files.flushBytes,
      this.#activeLayer.size / FLUSH_RECORDS,
    );
  }

  /**
   * Tolerates the backlog that a defragmentation causes, because blocked commits would depose a healthy leader. A
   * journal that exhausts the memory would crash the node at every restart, so the defragmentation is aborted before
   * that.
   */
  #limitBacklog(): void {
    const { defragmentation } = this.#innerEngine;
    const memoryShare =
      (this.#activeJournalBytes + RECORD_OVERHEAD_BYTES * this.#activeLayer.size) /
      this.#files.maxMemoryBytes;
    if (defragmentation) this.#toleratedBacklog = this.#backlog;
    if (memoryShare >= 1 / 2) defragmentation?.abort();
    if (memoryShare >= 1) this.#toleratedBacklog = 0;
  }

  #flushIfDue(): void {
    const isDue = this.#flushCallbacks.length > 0 || this.#backlog >= 1;
    if (!isDue || this.#standbyPath === null) return;
    invariant(!this.#isAppending, 'the journals are not swapped during an append');
    invariant(this.#flushingLayer === null, 'only one journal is flushed at a time');
    const fullPath = this.#activePath;
    this.#toleratedBacklog = Math.min(this.#toleratedBacklog, this.#backlog);
    this.#flushingLayer = this.#activeLayer;
    this.#flushingLayerBytes = this.#activeLayerBytes;
    this.#activeLayer = new Layer();
    this.#activeLayerBytes = 0;
    this.#activePath = this.#standbyPath;
    this.#activeJournalBytes = 0;
    this.#standbyPath = null;
    const callbacks = this.#flushCallbacks.splice(0);
    const notifyWaiters: Done = (failure) => {
      for (const done of callbacks) done(failure);
    };
    const onFlushed = () => {
      this.#flushingLayerBytes = 0;
      this.#flushingLayer = null;
      this.#prepareStandby(fullPath);
      notifyWaiters(null);
    };
    flushLayer(
      this.#innerEngine,
      this.#flushingLayer,
      this.#lastBatchNumber,
      this.#trackWrite(onFlushed, notifyWaiters),
    );
  }

  /** Clears the journal that is used next. Until then, the current one grows. */
  #prepareStandby(path: string): void {
    invariant(path !== this.#activePath && this.#flushingLayer === null, 'only a flushed journal is cleared');
    const onCleared = () => {
      this.#standbyPath = path;
      this.#flushIfRequested();
    };
    this.#files.clear(path, this.#trackWrite(onCleared));
  }
}

function createReadOnlyEngine(layer: Layer, inner: Engine<Bytes>): Engine<Bytes> {
  return Object.assign(new LayeredReader(() => [layer.records, inner]), {
    commit: () => {
      throw new Error('this engine was opened for reading only');
    },
  });
}

const MISSING_ADVICE = `acknowledged data is lost on this node; ${RESTORE_ADVICE}`;

/** Reads the batches that are in the journals and not yet in the inner engine. */
function replayJournals(files: JournalFiles, inner: Engine<Bytes>) {
  let number = readAppliedBatchNumber(inner);
  const layer = new Layer();
  const journals = files.paths.map((path): readonly Frame[] => {
    const bytes = files.read(path);
    if (bytes !== null) return readFrames(bytes, path);
    if (inner.get(APPLIED_BATCH_KEY) === null) return [];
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
function readAppliedBatchNumber(inner: Engine<Bytes>): number {
  const record = inner.get(APPLIED_BATCH_KEY);
  if (record === null) return 0;
  const number = CODEC.decode(APPLIED_BATCH_KEY, record);
  if (typeof number === 'number') return number;
  // A newer format may encode this record differently, which is not corruption.
  checkFormat(inner, CODEC);
  throw createCorruptionError('the record that says which batches the database contains is corrupt');
}

/**
 * Writes a layer to the inner engine, and the batch number last. After an earlier crash, the journal still has all
 * batches.
 */
function flushLayer(
  inner: Engine<Bytes>,
  layer: Layer,
  lastBatchNumber: number,
  done: Done,
  from: Key = '',
): void {
  const puts = layer.listPuts(from, MAX_RECORDS_PER_COMMIT + 1);
  const [nextKey] = puts.splice(MAX_RECORDS_PER_COMMIT)[0] ?? [];
  if (nextKey === undefined)
    return inner.commit(
      [...puts, [APPLIED_BATCH_KEY, CODEC.encode(APPLIED_BATCH_KEY, lastBatchNumber)]],
      done,
    );
  inner.commit(puts, (failure) =>
    failure === null ? flushLayer(inner, layer, lastBatchNumber, done, nextKey) : done(failure),
  );
}
