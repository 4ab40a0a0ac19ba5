import type { Json } from '../../machines/json.ts';
import type { CallOperation, Outcome } from '../../machines/operations.ts';

/** The persistent state of a register (a single named value). */
export type StoredRegister = {
  /** The index of the log entry that last changed the register. */
  readonly written: number;
  readonly value: Json;
};

/** The encoding of a `StoredRegister` in checkpoints and snapshots. */
export type RegisterItem = readonly [written: number, value: Json];

export function encodeRegister({ written, value }: StoredRegister): RegisterItem {
  return [written, value];
}

export function decodeRegister([written, value]: RegisterItem): StoredRegister {
  return { written, value };
}

/** Reads and writes registers by name. Checkpoints and snapshots are built from this store. */
export type RegisterStore = {
  get(name: string): StoredRegister | undefined;
  /** Writes a register, or deletes it if `stored` is undefined. */
  set(name: string, stored: StoredRegister | undefined): void;
};

/**
 * Implements the operations of one kind of register, such as a kafka log. For each operation it
 * loads the register from the `RegisterStore`, runs the register's statechart, and stores the new value. Ordering,
 * deduplication and checkpoints are left to `ReplicatedState`.
 */
export type RegisterType = {
  /** Executes a call. `index` is the index of its log entry. */
  perform(op: CallOperation, index: number): Outcome;
};
