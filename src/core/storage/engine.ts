import type { DiskFailure } from '../runtime/ports.ts';

/**
 * The interface of storage engines: ordered records, changed in batches. It is implemented by LMDB, by a map in
 * memory, and by the simulator's faulty disk. Everything that makes state survive a crash is built on top of it
 * (durable-disk.ts), so the simulator runs the same code as a real node.
 */

/**
 * 1 to MAX_KEY_BYTES characters from U+0001 to U+00FF, each of which stands for one byte. Keys are ordered by these
 * bytes.
 */
export type Key = string;

/** The limit of lmdb-js is 1,978 bytes. */
export const MAX_KEY_BYTES = 1950;

/** A change of one key: its new value, or null for its removal. */
export type Put<V> = readonly [key: Key, value: V | null];

/** A read of a range throws `StorageError` rather than return a corrupt key, or miss a record because of one. */
export type Engine<V> = {
  /** True while committed records pile up in memory. Background work should then add no records. */
  readonly isBehind?: boolean;
  /** The running defragmentation, which blocks all commits until it ends or is aborted. */
  readonly defragmentation?: { abort(): void } | null;
  get(key: Key): V | null;
  /** A part of a value that consists of bytes; null if there is no record. The next read may overwrite the result. */
  slice(key: Key, start: number, end: number): Uint8Array | null;
  /** The record with the greatest key in [from, to); null if there is none. It may read all keys of the range. */
  last(from: Key, to: Key): readonly [key: Key, value: V] | null;
  /** The records in [from, to), in ascending order. The caller must finish the iteration before the next commit. */
  range(from: Key, to: Key): Iterable<readonly [key: Key, value: V]>;
  /** The keys in [from, to), in ascending order. Does not read the values. */
  keys(from: Key, to: Key): Iterable<Key>;
  /**
   * Applies the puts in order, makes them durable with one sync, and calls back, possibly before it returns. The
   * caller must wait for the callback before the next commit. Until then, reads may return the earlier records.
   *
   * After a crash before the callback, the first puts of the batch may be there without the others, and the last of
   * them may be incomplete. After a failure, any of the puts may be there.
   */
  commit(batch: readonly Put<V>[], done: (failure: DiskFailure | null) => void): void;
};
