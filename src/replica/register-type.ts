import type { Json } from '../../machines/json.ts';
import type { LoggedOperation, Outcome, UnloggedOperation } from '../../machines/operations.ts';

/** The persistent state of a register. */
export type StoredRegister = {
  /** The index of the log entry that last changed it. */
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

/** All registers, by their names. Checkpoints, snapshots and change streams are made from them. */
export type RegisterStore = {
  get(name: string): StoredRegister | undefined;
  /** @param stored undefined deletes the register */
  set(name: string, stored: StoredRegister | undefined): void;
};

/**
 * A kind of register that the log drives, such as the keys of the key-value store or the logs of kafka. For each
 * operation it reads a register from the `RegisterStore`, steps its chart, and writes the new value back.
 * `ReplicatedState` does the rest for all kinds: the order of entries, repeated requests and checkpoints.
 */
export type RegisterType<Op extends { readonly type: string } = LoggedOperation | UnloggedOperation> = {
  /** The operation types that `perform` handles. */
  readonly operations: readonly Op['type'][];
  /** @param index the index of the operation's entry; for a read, the last index that was applied */
  perform(op: Op, index: number): Outcome;
};
