import type { Claim } from '../../../../machines/server/index.ts';
import { monotonicMs, NamedTimers, pause } from '../../../core/platform/index.ts';
import { type Database, DatabaseFailure, type Query, underLease } from './database.ts';

export type SessionDependencies = {
  readonly database: Database;
  readonly leaseMs: number;
  /** Called at most once, when the session is lost, for example because its lease has expired. */
  onLost(reason: string): void;
  /** Called after each SQL statement, with the error if it failed, or null if it succeeded. */
  onStatement(failure: DatabaseFailure | null): void;
};

/** A sentinel that is thrown to abort pending work once the session is closed. `Session.run` catches it. */
const CLOSED = Symbol('closed');
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 200;
/** With the default lease, a statement gets up to 13 minutes. That carries the largest commit at 32 kB/s. */
const MAX_PATIENCE = 256;

/**
 * The worker's side of a session. A session is a lease in the database, and a worker owns partitions only while it
 * holds one. All SQL statements of a session are idempotent and are retried on failure. A connection that breaks during
 * a commit therefore does not fail requests or make the worker lose its partitions.
 */
export class Session {
  readonly id: string;
  readonly database: Database;
  /** Like `Database.query` and `Database.read`, but they fail on any server except the one that granted the lease. */
  readonly query: Query;
  readonly read: Query;
  /** Timers that are cleared when the session closes. */
  readonly timers = new NamedTimers();
  /** The index of the latest commit that the database has confirmed. */
  confirmedIndex: number;
  hasCommitted = false;
  isClosed = false;
  readonly #deps: SessionDependencies;
  #leaseEndMs = 0;

  /** @param sentMs when the worker sent the statement that created the session, on the monotonic clock */
  constructor(id: string, index: number, sentMs: number, deps: SessionDependencies) {
    this.id = id;
    this.database = deps.database;
    this.query = underLease(deps.database.query, id);
    this.read = underLease(deps.database.read, id);
    this.confirmedIndex = index;
    this.#deps = deps;
    this.#extend(sentMs);
  }

  /**
   * Whether the lease is still valid, which it can be even after the session has closed. The worker starts timing the
   * lease before the database does, so the lease always expires on the worker first.
   */
  get leaseHolds(): boolean {
    return monotonicMs() < this.#leaseEndMs;
  }

  /** Runs work that uses this session. The work stops silently when the session is closed. */
  async run(work: () => Promise<void>): Promise<void> {
    try {
      if (!this.isClosed) await work();
    } catch (error) {
      if (error !== CLOSED) throw error;
    }
  }

  /** Runs a SQL statement once, without retrying. Returns undefined if it fails. Must be called inside `run`. */
  async attempt<T>(
    statement: () => Promise<T>,
    onFailure?: (failure: DatabaseFailure) => void,
  ): Promise<T | undefined> {
    let [result, failure] = [undefined as T | undefined, null as DatabaseFailure | null];
    try {
      result = await statement();
    } catch (error) {
      if (!(error instanceof DatabaseFailure)) throw error;
      failure = error;
    }
    if (this.isClosed) throw CLOSED;
    this.#deps.onStatement(failure);
    if (failure !== null) onFailure?.(failure);
    return result;
  }

  /**
   * Retries a SQL statement with exponential backoff until it succeeds. Must be called inside `run`.
   *
   * The session is lost if the statement gets errors for a full lease duration. A timeout does not end it, because the
   * renewals show whether the database is there. It doubles the `patience` of the next attempt instead.
   */
  async retry<T>(
    statement: (patience: number) => Promise<T>,
    onFailure?: (failure: DatabaseFailure) => void,
  ): Promise<T> {
    const { leaseMs } = this.#deps;
    let [endMs, patience] = [monotonicMs() + leaseMs, 1];
    const noteFailure = (failure: DatabaseFailure) => {
      if (failure.isTimeout)
        [endMs, patience] = [monotonicMs() + leaseMs, Math.min(MAX_PATIENCE, 2 * patience)];
      onFailure?.(failure);
    };
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(LONGEST_PAUSE_MS, 2 * pauseMs)) {
      const result = await this.attempt(() => statement(patience), noteFailure);
      if (result !== undefined) return result;
      if (monotonicMs() > endMs) this.#lose(`a statement has failed for ${leaseMs} ms`);
      await pause(pauseMs);
      if (this.isClosed) throw CLOSED;
    }
  }

  /**
   * Calls a SQL function that renews the lease as a side effect, and extends the local lease to match. A result of null
   * or false means that the database has ended the session, so the session is lost.
   */
  async callAndRenew<T>(
    call: (patience: number) => Promise<T | null | false>,
    onFailure?: (failure: DatabaseFailure) => void,
  ): Promise<T> {
    let sentMs = 0;
    const result = await this.retry((patience) => {
      sentMs = monotonicMs();
      return call(patience);
    }, onFailure);
    if (result === null || result === false) return this.refused();
    this.#extend(sentMs);
    return result;
  }

  /**
   * Commits the writes with indexes in the range (`confirmedIndex`, `latest`].
   * @param doubt an output parameter: `isInDoubt` is set to true if the commit may have taken effect. The caller can
   * still read it after the session is lost
   * @param leastPatience the multiple of the timeout that a commit of this size is expected to need
   */
  async commit(
    latest: number,
    claims: readonly Claim[],
    lists: readonly unknown[],
    doubt: { isInDoubt: boolean },
    leastPatience = 1,
  ): Promise<void> {
    const fence = [this.id, this.#deps.leaseMs, this.confirmedIndex, latest, ...splitClaims(claims)];
    let wasInDoubt = false;
    await this.callAndRenew(
      async (patience) => {
        doubt.isInDoubt = true;
        const values = [...fence, ...lists];
        const isCommitted = await this.database.callPatiently<boolean>(
          leastPatience * patience,
          'commit_changes',
          values,
        );
        if (!isCommitted) doubt.isInDoubt = wasInDoubt;
        return isCommitted;
      },
      ({ isDefinite }) => {
        wasInDoubt ||= !isDefinite;
        doubt.isInDoubt = wasInDoubt;
      },
    );
    this.confirmedIndex = latest;
    this.hasCommitted = true;
  }

  /**
   * Marks the session as lost after the database has rejected it, and aborts the caller. Must be called inside `run`.
   */
  refused(): never {
    return this.#lose('the database has ended its session');
  }

  close(): void {
    this.isClosed = true;
    this.timers.clearAll();
  }

  #extend(sentMs: number): void {
    const { leaseMs, onLost } = this.#deps;
    this.#leaseEndMs = Math.max(this.#leaseEndMs, sentMs + leaseMs);
    this.timers.set('lease', this.#leaseEndMs - monotonicMs(), () =>
      onLost(`it could not renew its lease within ${leaseMs} ms`),
    );
  }

  #lose(reason: string): never {
    if (!this.isClosed) this.#deps.onLost(reason);
    throw CLOSED;
  }
}

/** Splits `[partition, epoch]` pairs into two parallel arrays, for use as SQL parameters. */
export function splitClaims(claims: readonly Claim[]): readonly [number[], number[]] {
  return [claims.map(([partition]) => partition), claims.map(([, epoch]) => epoch)];
}
