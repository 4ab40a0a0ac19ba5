import type { Json } from '../../machines/json.ts';
import type { LoggedOperation, Outcome, UnloggedOperation } from '../../machines/operations.ts';

/** An actor between its events: the index of its latest change in the log, and its state. */
export type Stored = readonly [written: number, value: Json];

/** The states of all actors, by their names. Checkpoints, snapshots and streams of changes are made from them. */
export type ActorStore = {
  get(name: string): Stored | undefined;
  /** @param stored undefined deletes the actor */
  set(name: string, stored: Stored | undefined): void;
};

/**
 * A type of virtual actors that the log drives, such as the registers of the keys or the logs of kafka. It takes
 * an actor's state from the `ActorStore`, steps its chart, and puts the new state back. `ReplicatedState` does the rest for all
 * types alike: the order of entries, repeated requests and checkpoints.
 */
export type ActorType<Op extends { readonly type: string } = LoggedOperation | UnloggedOperation> = {
  /** The types of the operations that it performs. */
  readonly operations: readonly Op['type'][];
  /** @param index the index of the operation's entry; for a read, the last index that was applied */
  perform(op: Op, index: number): Outcome;
};
