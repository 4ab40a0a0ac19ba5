import type { ActorChange, ActorRow, OutboxMessage } from '../../machines/durable/changes.ts';
import type { IdempotencyKey } from '../../machines/operations.ts';
import type { StoredResult } from '../protocol/idempotency.ts';

/**
 * Where an owner keeps its actors. One object serves one ownership: a term of a Raft leader, or a session of a worker
 * on PostgreSQL. Its reads include everything that earlier owners have committed. It stops calling back when the
 * ownership ends.
 *
 * Each method calls back in the order in which it was called. A read may call back before the method returns.
 */
export type ActorStore = {
  /** The epoch under which this actor is owned. No other ownership of the actor has the same, even in another cluster. */
  epochOf(name: string): string;
  /** Present if this owner has only a share of the actors. It then receives all messages through `scan`, even its own. */
  readonly share?: {
    /** Whether the owner may begin work for this actor. */
    holds(name: string): boolean;
    /** Tells the store that the owner has finished all jobs of this actor. */
    forget(name: string): void;
    /** Whether too many messages wait for an actor of another owner. */
    isFull(name: string): boolean;
  };
  /**
   * Reads an actor, and the idempotency record of a request for it. The owner ignores the row if it has a newer,
   * uncommitted one.
   */
  load(name: string, idempotencyKey: IdempotencyKey | null, done: (loaded: Loaded) => void): void;
  /**
   * Commits changes in order. The commit is fenced: a change counts only if this ownership still holds, and only if all
   * its earlier changes count.
   * @param done called for each change when it is durable, with its index. Indexes grow with each change of an actor
   */
  commit(changes: readonly ActorChange[], done: (index: number) => void): void;
  /**
   * Finds the work that other owners have left: actors that need recovery, and the outbox in the order of its commits.
   * With a `share`, it calls back again for each new partition, and for new messages.
   */
  scan(done: (names: readonly string[], outbox: readonly OutboxMessage[]) => void): void;
  /**
   * Finds at most `limit` actors with a timer that is due at `nowMs`. It reports an actor only once, until that actor's
   * row is written again.
   * @param done also gets the time of the next timer; null without one
   */
  dueTimers(
    nowMs: number,
    limit: number,
    done: (names: readonly string[], nextMs: number | null) => void,
  ): void;
  /** Finds at most `limit` actors of a type that have finished before `beforeMs`, each with the index of its latest step. */
  finished(
    type: string,
    beforeMs: number,
    limit: number,
    done: (actors: readonly { readonly name: string; readonly index: number }[]) => void,
  ): void;
};

export type Loaded = {
  /** Null if the actor does not exist. */
  readonly row: ActorRow | null;
  /** The index of the actor's latest step; 0 if it does not exist. */
  readonly index: number;
  /**
   * The stored result, if the request is a retry; `expired` if its client has acknowledged the answer; null if it is
   * new.
   */
  readonly storedResult: StoredResult | 'expired' | null;
};
