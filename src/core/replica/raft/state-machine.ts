import type { Opaque } from '../../../../machines/operations.ts';
import type { QueuedRead } from '../../../../machines/raft/events.ts';
import type { OperationKind } from '../../../../machines/requests/events.ts';
import type { Json } from '../../../../machines/util/json.ts';
import type { Sliced } from '../../util/sliced.ts';
import type { ItemReader, StateItems } from './state-items.ts';

/**
 * The result of applying a command: the outcome for the client, and the revision (`index`) that the outcome reflects.
 */
export type CommandResult = { readonly index: number; readonly outcome: Opaque };

/**
 * The interface of the application that Raft replicates (Raft paper, section 2). Raft knows nothing else about it.
 * `RegisterStore` implements it for a Maelstrom node, and `ServedState` for `actorum serve`.
 *
 * Raft itself keeps the applied index and the membership, skips duplicate requests, and writes and transfers `items`.
 *
 * Requests and outcomes are opaque to Raft. An implementation declares its methods with its own types, and its
 * `StateMachineShapes` reject peer messages that contain any others. The types in `machines/raft/admin.ts`, `ryw_read`,
 * `read_large` and `error` belong to Raft.
 *
 * Any method may throw a `StorageError` that it has passed to `items.reportCorruption`. The node has then stopped.
 */
export interface StateMachine {
  /**
   * The storage for all replicated data. Checkpoints and snapshots contain only the data that is here when `flush`
   * returns. Names that begin with `origin/` are reserved for Raft.
   */
  readonly items: StateItems;

  /**
   * Classifies a request for the node that has received it: a command enters the log, a query only reads, and a call is
   * executed by the application on the leader. Returns undefined for an unknown request.
   */
  kindOf(op: Opaque): OperationKind | undefined;

  /**
   * Applies a committed entry. Raft calls this for every index, in order, and each call ends before the next begins.
   * After a restart, it repeats the entries that follow the checkpoint.
   *
   * The new state and the result must depend only on the state and the arguments, so that all nodes agree. Reads may
   * run while the work pauses, so it must not pause once any of its writes is visible (see `StateItems.isolate`).
   * @param command null if the entry is a leader's no-op, a membership change or a duplicate
   * @returns null if no client waits for a result
   */
  apply(command: Opaque | null, index: number, term: number): Sliced<CommandResult | null>;

  /**
   * Executes a query on the applied state, and changes no item. Raft has already made sure that the state is recent
   * enough for the client.
   * @param source the client's request, if the leader has confirmed this read; undefined for a local session read
   * @returns the outcome, or null if it follows later through `RaftReplica.reportResults`, which requires `source`
   */
  read(query: Opaque, source?: QueuedRead): Opaque | null;

  /**
   * The remaining members are optional. A small state machine that keeps all its state in `items` needs none of them.
   */

  /**
   * The index of the last applied entry as clients see it, in tokens and ETags. By default it is the log index. A
   * recovery or a restore raises it above every revision that an earlier cluster has used.
   */
  readonly revision?: number;
  /** True while a restore from a backup has left the state incomplete. The node then serves no local reads. */
  readonly isRestoring?: boolean;
  /**
   * The size in bytes of the changed items that the next checkpoint must write. Raft cannot infer it from the size of
   * the log, because a small write changes an item that holds dozens of keys.
   */
  readonly changedBytes?: number;
  /** The most memory for the parsed values of reads that are served together. Further reads get error 11. */
  readonly maxReadBytes?: number;

  /** Writes all buffered changes to `items`. Raft calls this between two entries, as a checkpoint begins. */
  flush?(): void;

  /**
   * Prepares to continue from the checkpoint at `index`, at a start or after a snapshot has arrived. No entry is applied
   * meanwhile, but reads must still see the present state.
   * @returns a function that switches to the new state. Raft calls it as soon as `items` are those of the checkpoint
   */
  load?(checkpoint: ItemReader, index: number): Sliced<() => void>;

  /**
   * Adds what only the leader knows, such as its time, to a client's command before it enters the log in `term`. Raft
   * calls this before it checks that the node still leads, so the command may never enter the log. It must change no item.
   */
  stamp?(command: Opaque, term: number): Opaque;
  /** Returns about how many bytes of data an outcome has, or 0 for a small one. It also gets Raft's own outcomes. */
  sizeOf?(outcome: Opaque): number;
  /** Returns whether the heap has room for the changes of this command. If not, Raft first takes a checkpoint. */
  fitsHeap?(command: Opaque): boolean;
  /** Called when the checkpoint that began with the latest `flush` is durable. */
  onCheckpoint?(): void;
  /**
   * Returns the work (see `Sliced`) spent on notifying this node's subscribers, such as watches, since the last call.
   * It counts towards the turn's budget of work, but not towards the next checkpoint, because a restart does not repeat
   * it.
   */
  takeNotificationCost?(): number;
}

/** A state machine whose data the simulator can check. */
export interface CheckableStateMachine extends StateMachine {
  /** The name prefixes of the items that must be identical on all nodes after each entry. `hashState` hashes these. */
  readonly hashedPrefixes: readonly string[];
  /** Returns the values that the simulator compares with its reference, each with the index of its latest write. */
  listValues(): ReadonlyMap<string, readonly [written: number, value: Json]>;
  /** Checks the invariants of the stored data. @throws InvariantViolation */
  validate(): void;
}
