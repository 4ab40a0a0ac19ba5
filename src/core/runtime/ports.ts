import { Observable } from 'rxjs';
import type { RestoredState } from '../../../machines/raft/context.ts';
import type { Entry, RaftEffect } from '../../../machines/raft/events.ts';
import type { Checkpoint, StateItem } from '../../../machines/raft/types.ts';
import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';

/**
 * This file declares the ports through which a node reaches the outside world: clocks, timers, disk and network. A real
 * node connects them to the operating system, and the simulator to simulated ones in virtual time.
 */

/** Named one-shot timers. Setting a name again replaces its timer; a cleared or replaced timer never fires. */
export type Timers = {
  set(name: string, delayMs: number, fire: () => void): void;
  clear(name: string): void;
};

/**
 * Returns an observable that emits once after `delayMs`, like RxJS's `timer`, but runs on a node's `Timers`. It
 * supports one subscriber at a time, because a second subscription would replace the timer of the same name.
 */
export function timerOf(timers: Timers, name: string, delayMs: number): Observable<void> {
  return new Observable((subscriber) => {
    let hasFired = false;
    timers.set(name, delayMs, () => {
      hasFired = true;
      subscriber.next();
      subscriber.complete();
    });
    // Do not clear a timer that has fired, because the subscriber may since have set a new one with the same name.
    return () => {
      if (!hasFired) timers.clear(name);
    };
  });
}

/**
 * The names of the timers that detect silent peers: a follower's election timeout, and the leader's quorum check. A
 * node postpones them while it has unread input, because the awaited message may be in that input.
 */
export const FAILURE_DETECTOR_TIMERS: ReadonlySet<string> = new Set(['election', 'quorum']);

/** A write to a node's disk. The writes between two syncs are atomic: either all of them become durable, or none. */
export type DiskWrite =
  /** The writes of Raft: its term and vote, log entries, log compaction, and snapshots from the leader. */
  | Extract<
      RaftEffect,
      { type: 'persist' | 'compact' | 'snapshot.stage' | 'snapshot.install' | 'snapshot.abandon' }
    >
  /**
   * This write deletes the log and the state, to make room for a snapshot that the node is receiving. The disk records
   * the snapshot's checkpoint as `discardedFor`, unless it has already recorded a later one. The node must restart
   * after this write, and a checkpoint that is in progress never calls back.
   */
  | { readonly type: 'discard' }
  /** This write updates the given items and counters of the conflict store, and leaves all others unchanged. */
  | {
      readonly type: 'store';
      readonly changes: readonly StoreChange[];
      readonly counters: { readonly [name: string]: Json };
    };

/** A change to one item of the conflict store: its id, and its new serialized content, or null to delete it. */
export type StoreChange = readonly [id: string, text: string | null];

/** A change to one item (a named value) of Raft's replicated state, which the next checkpoint writes to disk. */
export type StateChange = {
  readonly name: string;
  /** The item's new value; undefined if the item was removed. */
  readonly value: Json | undefined;
  /** True if the previous checkpoint does not contain the item, so the disk need not search for an old version. */
  readonly isNew?: boolean;
  /** True if `value` is a string with the serialized JSON of the value, instead of the value itself. */
  readonly isText?: boolean;
};

/** Returns the new value of a changed item, and parses it if it is held as text. Undefined for a removed item. */
export function readChangedValue({ value, isText }: StateChange): Json | undefined {
  return isText ? (fromJson(value as string) as Json) : value;
}

/** Describes a failure of a node's disk. A failure is permanent: no later write becomes durable. */
export type DiskFailure = {
  /**
   * - `full`: the device has no space left.
   * - `io`: a write failed.
   * - `sync`: a sync failed. The data may be lost, even if a second sync reports success.
   * - `corrupt`: a record differs from what was written.
   */
  readonly kind: 'full' | 'io' | 'sync' | 'corrupt';
  /** A message for the operator that says what failed, where, and what to do. */
  readonly text: string;
};

/**
 * A node's durable storage. Writes become durable in order. While one sync is running, later writes wait for the next
 * one (group commit). After its first failure, the disk accepts nothing more.
 */
export type Disk = {
  write(write: DiskWrite): void;
  /**
   * Makes all earlier writes durable, and calls back with null; or with the failure of the disk. Callbacks keep the
   * order of the calls, and may come before `sync` returns.
   */
  sync(done: (failure: DiskFailure | null) => void): void;
  /**
   * Writes a checkpoint in the background. Writes and syncs do not wait for it. Only one checkpoint may be in progress.
   * @param changes the items that have changed since the last call
   * @param done called once, when this checkpoint or a later one is durable, or with the failure of the disk
   */
  checkpoint(
    checkpoint: Checkpoint,
    changes: readonly StateChange[],
    done: (failure: DiskFailure | null) => void,
  ): void;
  /**
   * Opens the latest durable checkpoint. Later writes do not change what the reader sees. Returns null without a
   * checkpoint.
   */
  openSnapshot(): SnapshotReader | null;
  /**
   * Reads a durable entry of the log. A disk that does not store the log leaves this out.
   * @throws StorageError when its record is corrupt or missing
   */
  readonly readEntry?: ((index: number, term: number) => Entry) | undefined;
  /**
   * Reads the latest text of an item of the conflict store, durable or not; null if there is none. A disk that does not
   * store items leaves this out.
   * @throws StorageError when its record is corrupt
   */
  readonly readItem?: ((id: string) => string | null) | undefined;
  /**
   * The disk space of outdated records that are kept only for open checkpoint readers, in bytes. It is infinite if a
   * snapshot from the leader has since replaced the whole state.
   */
  readonly pinnedBytes?: number;
};

export type ScannedItem<T = Json> = readonly [key: string, value: T | undefined];

/**
 * A placeholder that a scan yields while it is still sorting items with long names, so that its caller can pause. It
 * looks like a removed item, but its name is no position from which to resume. The reader keeps what it has sorted, so
 * a new scan from the same position gets further.
 */
export const STILL_SORTING: ScannedItem<never> = ['', undefined];

/**
 * One element of a stored list; undefined if it does not exist. A byte string may be returned as a `Uint8Array`, which
 * is valid only until the next read overwrites it.
 */
export type ListElement = Json | Uint8Array | undefined;

/** A read-only view of one checkpoint of the replicated state. The disk keeps that checkpoint until this is closed. */
export type SnapshotReader = {
  readonly checkpoint: Checkpoint;
  /** The number of items (named values) in the checkpoint. */
  readonly count: number;
  /** The total size of the checkpoint's items in bytes, including their names. */
  readonly bytes: number;
  /** The value of one item; undefined if it does not exist. @throws StorageError when its record is corrupt */
  get(key: string): Json | undefined;
  /**
   * Reads one element of an item whose value is a list. If the list holds only strings, a long element is read without
   * loading the others.
   * @throws StorageError when the record is corrupt
   */
  getElement(key: string, position: number): ListElement;
  /**
   * Iterates over the items whose keys begin with `prefix`, starting at the key `from`, in UTF-16 code unit order. The
   * caller must finish iterating within the current turn of the event loop. A removed item whose record is still on
   * disk is yielded with the value undefined, so that the caller can count it as work and stop early.
   * @throws StorageError when a record is corrupt
   */
  scan(prefix: string, from: string): Iterable<ScannedItem>;
  /**
   * Reads the next chunk of the checkpoint: about `maxBytes` of items, or less if it has to skip many removed ones.
   * Keys ascend, except that keys of more than 1,900 bytes with the same beginning are in another order, which is the
   * same on all nodes.
   * @param after the last key of the previous chunk; null for the first chunk
   * @returns the items, and in `next` the key at which this chunk ends; null if it is the last chunk
   * @throws StorageError when a record is corrupt
   */
  read(
    after: string | null,
    maxBytes: number,
  ): { readonly items: readonly StateItem[]; readonly next: string | null };
  /**
   * Yields all items in small chunks, between which the caller may pause.
   * @throws StorageError when a record is corrupt, or at the end if one is missing
   */
  readAll(): Iterable<readonly StateItem[]>;
  close(): void;
};

/** The state that a node reads from its disk when it starts. */
export type Restored = {
  /** The number of this run of the node. It is higher than that of every earlier run from the same disk. */
  readonly incarnation: number;
  /** True if the node is known to have had no other disk, so that an empty log has lost nothing. */
  readonly isOriginal?: boolean | undefined;
  /**
   * Raft's stored term, vote and log; null if there are none. `Disk.openSnapshot` reads the state at its checkpoint.
   */
  readonly raft: RestoredState | null;
  /** The conflict store's data; null if it has never written anything. `items` can be iterated only once. */
  readonly store: {
    readonly items: Iterable<readonly [id: string, text: string]>;
    readonly counters: { readonly [name: string]: Json };
  } | null;
};

export type Wire = { send(src: string, dest: string, body: { readonly [name: string]: Json }): void };

export type Ports = {
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Milliseconds since 1970 by the clock of this node, which may stop, jump and go back. */
  wallMs(): number;
  readonly timers: Timers;
  readonly disk: Disk;
  readonly wire: Wire;
};
