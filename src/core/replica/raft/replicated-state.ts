import type { ReadOutcome } from '../../../../machines/operations.ts';
import { isAdminOperation } from '../../../../machines/raft/admin.ts';
import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { Entry, QueuedRead } from '../../../../machines/raft/events.ts';
import { membersReply } from '../../../../machines/raft/members-reply.ts';
import { isMembershipOperation, membershipOf } from '../../../../machines/raft/membership.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import type { Result } from '../../../../machines/requests/events.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Json } from '../../../../machines/util/json.ts';
import type { SnapshotReader, StateChange } from '../../runtime/ports.ts';
import { runToEnd, type Sliced } from '../../util/sliced.ts';
import { AppliedLineage } from './applied-lineage.ts';
import { Origins } from './origins.ts';
import { ReadBudget, TOO_MANY_READS } from './read-budget.ts';
import type { StateItems } from './state-items.ts';
import type { StateMachine } from './state-machine.ts';

/** The prefix of each node's deduplication record (see `Origins`). */
const ORIGIN_PREFIX = 'origin/';

/**
 * The state that results from applying the Raft log. It consists of the application's state machine, and of the data
 * that Raft keeps for every state machine: the applied index, the membership, the lineage, and the record of applied
 * requests with which it skips duplicates.
 */
export class ReplicatedState<Machine extends StateMachine = StateMachine> {
  readonly stateMachine: Machine;
  readonly items: StateItems;
  readonly lineage = new AppliedLineage();
  #origins = new Origins();
  /** The term of the last applied entry; 0 until this process has applied an entry. */
  appliedTerm = 0;
  #appliedIndex = 0;
  #membership: Membership;

  /** @param membership the cluster's membership before the first log entry */
  constructor(stateMachine: Machine, membership: Membership = membershipOf([])) {
    this.stateMachine = stateMachine;
    this.items = stateMachine.items;
    this.#membership = membership;
  }

  /** The index of the last entry applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** The index of the last applied entry as clients see it. See `StateMachine.revision`. */
  get revision(): number {
    return this.stateMachine.revision ?? this.#appliedIndex;
  }

  /** Returns the incarnation (run number) of the node's most recently applied request, or null if there is none. */
  incarnationOf(node: string): number | null {
    return this.#origins.incarnationOf(node);
  }

  /** The cluster's membership as of the last applied entry. */
  get membership(): Membership {
    return this.#membership;
  }

  /**
   * Applies committed entries without a pause. For tests only.
   * @returns the results of the operations, excluding duplicates of operations that were applied earlier
   */
  apply(firstIndex: number, entries: readonly Entry[]): readonly Result[] {
    return entries.flatMap((entry, offset) => runToEnd(this.applyEntry(firstIndex + offset, entry)) ?? []);
  }

  /**
   * Applies the next committed entry. While it pauses, readers see the state before the entry.
   * @returns the result of its request; null if it has none, or repeats a request that was applied earlier
   */
  *applyEntry(index: number, entry: Entry): Sliced<Result | null> {
    const { op, origin, number, term } = entry;
    invariant(index === this.#appliedIndex + 1, 'entries are applied in order, each once', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    this.appliedTerm = term;
    this.lineage.add(index, entry);
    if (isMembershipOperation(op)) {
      yield* this.stateMachine.apply(null, index, term);
      // Membership changes are never retried, so they need no check for duplicates.
      const { membership } = op;
      this.#appliedIndex = index;
      this.#membership = membership;
      return origin && { origin, number, index, outcome: { type: 'change_members_ok', membership, index } };
    }
    const isDuplicate = op !== null && origin !== null && !this.#origins.admit(origin, number);
    const result = yield* this.stateMachine.apply(isDuplicate ? null : op, index, term);
    this.#appliedIndex = index;
    return origin && result && { origin, number, index: result.index, outcome: result.outcome };
  }

  /**
   * Executes reads after the leader has confirmed its leadership with `index` as the read index.
   * @param context the Raft state, used to serve membership queries
   */
  read(index: number, reads: readonly QueuedRead[], context: RaftContext): readonly Result[] {
    invariant(
      this.#appliedIndex >= index,
      'a read is served from what was committed when it was confirmed',
      () => ({ index, appliedIndex: this.#appliedIndex }),
    );
    const { stateMachine } = this;
    const results: Result[] = [];
    const { maxReadBytes } = stateMachine;
    const budget = maxReadBytes === undefined || reads.length === 1 ? null : new ReadBudget(maxReadBytes);
    for (const read of reads) {
      const { origin, number, op, bytes = 0 } = read;
      const outcome = isAdminOperation(op)
        ? membersReply(context, op, this.#appliedIndex)
        : budget?.isSpent
          ? TOO_MANY_READS
          : stateMachine.read(op, read);
      if (outcome === null) continue;
      budget?.count(outcome);
      results.push({ origin, number, index: this.revision, outcome, capacity: bytes });
    }
    return results;
  }

  /** Returns the local value of a key. The caller must check the `ReadGate` and the session's token. */
  readLocal(key: Json): ReadOutcome {
    const outcome = this.stateMachine.read({ type: 'read', key });
    invariant(outcome?.type === 'read_ok', 'a register responds to a read with a value', () => outcome);
    return outcome as ReadOutcome;
  }

  /**
   * Returns the items changed since the last call. A checkpoint writes only these, so its cost does not depend on the
   * total size of the state.
   */
  takeChanges(): readonly StateChange[] {
    for (const [node, value] of this.#origins.takeChanges()) this.items.set(ORIGIN_PREFIX + node, value);
    this.lineage.flush(this.items, this.#appliedIndex);
    this.stateMachine.flush?.();
    return this.items.takeChanges();
  }

  /** Like `load`, without a pause. For tests only. */
  restore(reader: SnapshotReader): void {
    runToEnd(this.load(reader));
  }

  /**
   * Replaces the state with a checkpoint. While it pauses, readers see the earlier state. Takes ownership of `reader`
   * and keeps it open for later reads.
   */
  *load(reader: SnapshotReader): Sliced {
    const { index, membership } = reader.checkpoint;
    invariant(index >= this.#appliedIndex, 'the applied index never decreases', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    const loading = this.stateMachine.load?.(this.items.preview(reader), index);
    const switchToCheckpoint = loading && (yield* loading);
    this.items.reset(reader);
    this.#origins = new Origins();
    this.#appliedIndex = index;
    this.#membership = membership;
    for (const [name, value] of this.items.scan(ORIGIN_PREFIX))
      this.#origins.restore(name.slice(ORIGIN_PREFIX.length), value);
    this.lineage.restore(this.items, reader.checkpoint);
    switchToCheckpoint?.();
  }
}
