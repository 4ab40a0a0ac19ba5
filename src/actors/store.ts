import type { ActorChange, ActorRow, OutboxMessage } from '../../machines/durable/changes.ts';
import type { IdempotencyKey } from '../../machines/operations.ts';
import type { StoredResult } from '../protocol/idempotency.ts';

/**
 * Where an owner keeps its actors. One object serves one ownership: a term of a Raft leader, or a session of a worker on
 * PostgreSQL. It shows everything that earlier owners have committed. When the ownership ends, it calls back no more.
 *
 * The callbacks of each method keep the order of the calls. Those of reads may come before the method returns.
 */
export type ActorStore = {
  /** Differs from that of every other ownership of this actor, also in other clusters. */
  epochOf(name: string): string;
  /** Left out if the owner has all actors. Otherwise all messages reach it through `scan`, also those that it has sent. */
  readonly share?: {
    /** Whether the owner may begin work for this actor. */
    holds(name: string): boolean;
    /** The owner has no job and no uncommitted change of this actor any more. */
    forget(name: string): void;
    /** Whether too many messages wait for an actor of another owner. */
    isFull(name: string): boolean;
  };
  /** Reads an actor, and the idempotency record of a request for it. The owner uses the row only if it has none itself. */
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
   * Finds at most `limit` actors with a timer that is due at `nowMs`. It names an actor once, until its row is written again.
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
  /** The index of its latest step; 0 if it does not exist. */
  readonly index: number;
  /** The first result of the request. `expired`: its client has declared it answered. Null for a new request. */
  readonly storedResult: StoredResult | 'expired' | null;
};
