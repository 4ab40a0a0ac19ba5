import { Observable } from 'rxjs';
import { fromJson, type Json } from '../../machines/json.ts';
import type { RestoredState } from '../../machines/raft/context.ts';
import type { Entry, RaftEffect } from '../../machines/raft/events.ts';
import type { Checkpoint, StateItem } from '../../machines/raft/types.ts';

/** The ports of a node. `src/cli/node.ts` connects them to the operating system, the simulator to virtual time. */

/** Named one-shot timers. Setting a name again replaces its timer; a cleared or replaced timer never fires. */
export type Timers = {
  set(name: string, delayMs: number, fire: () => void): void;
  clear(name: string): void;
};

/** Like RxJS's `timer`, on a named timer: it emits once after `delayMs`. It takes one subscriber at a time. */
export function timerOf(timers: Timers, name: string, delayMs: number): Observable<void> {
  return new Observable((subscriber) => {
    let hasFired = false;
    timers.set(name, delayMs, () => {
      hasFired = true;
      subscriber.next();
      subscriber.complete();
    });
    // A subscriber may have set the name again in the meantime.
    return () => {
      if (!hasFired) timers.clear(name);
    };
  });
}

/**
 * The names of the timers that fire when a node has not heard from the others. While it has unread input, it cannot know
 * that, so these timers wait.
 */
export const FAILURE_DETECTOR_TIMERS: ReadonlySet<string> = new Set(['election', 'quorum']);

/** One write. All writes between two syncs become durable together, or none of them. */
export type DiskWrite =
  /** The writes of Raft: term, vote, log entries, truncation of the log, and snapshots from the leader. */
  | Extract<
      RaftEffect,
      { type: 'persist' | 'compact' | 'snapshot.stage' | 'snapshot.install' | 'snapshot.abandon' }
    >
  /**
   * Removes the log and the state to make room for the snapshot that is being received, and stores that snapshot's checkpoint as `discardedFor`, unless an earlier discard has stored a later one.
   * It is the last write before a restart. An unfinished checkpoint never calls back.
   */
  | { readonly type: 'discard' }
  /** Changed items and counters of the conflict store. All others stay as they are. */
  | {
      readonly type: 'store';
      readonly changes: readonly StoreChange[];
      readonly counters: { readonly [name: string]: Json };
    };

/** The id of an item and its text; null for a deleted item. */
export type StoreChange = readonly [id: string, text: string | null];

/** An item of the replicated state that has changed. */
export type StateChange = {
  readonly name: string;
  /** Undefined for a removed item. */
  readonly value: Json | undefined;
  /** The previous checkpoint lacks the item, which saves the search for it. */
  readonly isNew?: boolean;
  /** `value` is the JSON text of the value. */
  readonly isText?: boolean;
};

/** The new value of a changed item; undefined for a removed one. */
export function readChangedValue({ value, isText }: StateChange): Json | undefined {
  return isText ? (fromJson(value as string) as Json) : value;
}

/** The failure of a disk. It is final: no later write becomes durable. */
export type DiskFailure = {
  /**
   * - `full`: the device has no space left.
   * - `io`: a write failed.
   * - `sync`: a sync failed. The data may be lost, even if a second sync reports success.
   * - `corrupt`: a record differs from what was written.
   */
  readonly kind: 'full' | 'io' | 'sync' | 'corrupt';
  /** What failed, where, and what to do. */
  readonly text: string;
};

/**
 * Durable state. Writes keep their order. While one sync is running, later writes wait for the next one (group
 * commit). After the first failure the disk accepts nothing more.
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
  /** The size of the replaced records that only open readers need; infinite after a snapshot has replaced all. */
  readonly pinnedBytes?: number;
};

export type ScannedItem<T = Json> = readonly [key: string, value: T | undefined];

/**
 * A scan yields this while it sorts long names. It looks like a removed item, but has no place in the order. The reader
 * keeps what it has sorted, so a new scan from the same place gets further.
 */
export const STILL_SORTING: ScannedItem<never> = ['', undefined];

/** A string of bytes may come as those bytes, which the next read overwrites. Undefined for a missing element. */
export type ListElement = Json | Uint8Array | undefined;

/** Reads a checkpoint. The disk keeps the checkpoint until the reader is closed. */
export type SnapshotReader = {
  readonly checkpoint: Checkpoint;
  /** The number of items. */
  readonly count: number;
  /** The size of all items, with their names. */
  readonly bytes: number;
  /** The value of one item; undefined if it does not exist. @throws StorageError when its record is corrupt */
  get(key: string): Json | undefined;
  /**
   * One element of an item that is a list. In a list of strings, a long one is read without the others.
   * @throws StorageError when the record is corrupt
   */
  getElement(key: string, position: number): ListElement;
  /**
   * The items whose keys begin with `prefix`, from the key `from` on, in the order of their code units. The caller must
   * end the iteration within its turn. A removed item whose record is still there has the value undefined, so that the
   * caller can limit its work.
   * @throws StorageError when a record is corrupt
   */
  scan(prefix: string, from: string): Iterable<ScannedItem>;
  /**
   * Reads about `maxBytes` of items, or fewer among many removed ones, in ascending order of their keys. Keys above 1,900 bytes with
   * the same beginning have another order, which is the same on all nodes.
   * @param after the last key of the previous chunk; null for the first chunk
   * @returns `next`: the key at which this chunk ends; null if it is the last one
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

/** The state on a node's disk at its start. */
export type Restored = {
  /** The number of this incarnation: durable, and higher than all earlier ones. */
  readonly incarnation: number;
  /** Null if Raft has never written anything. Read the state at its checkpoint with `openSnapshot`. */
  readonly raft: RestoredState | null;
  /** Null if the conflict store has never written anything. `items` can be iterated once. */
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
