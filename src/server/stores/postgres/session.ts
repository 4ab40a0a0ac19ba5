import type { Claim } from '../../../../machines/durable/ownership.machine.ts';
import { monotonicMs, NamedTimers, pause } from '../../../host/clock.ts';
import { type Database, DatabaseFailure, type Query, underLease } from './database.ts';

export type SessionHost = {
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
  readonly #host: SessionHost;
  #leaseEndMs = 0;

  /** @param sentMs when the worker sent the statement that created the session, on the monotonic clock */
  constructor(id: string, index: number, sentMs: number, host: SessionHost) {
    this.id = id;
    this.database = host.database;
    this.query = underLease(host.database.query, id);
    this.read = underLease(host.database.read, id);
    this.confirmedIndex = index;
    this.#host = host;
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
    this.#host.onStatement(failure);
    if (failure !== null) onFailure?.(failure);
    return result;
  }

  /**
   * Retries a SQL statement with exponential backoff until it succeeds. The session is lost if the statement keeps
   * failing for a full lease duration. Must be called inside `run`.
   */
  async retry<T>(statement: () => Promise<T>, onFailure?: (failure: DatabaseFailure) => void): Promise<T> {
    const endMs = monotonicMs() + this.#host.leaseMs;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(LONGEST_PAUSE_MS, 2 * pauseMs)) {
      const result = await this.attempt(statement, onFailure);
      if (result !== undefined) return result;
      if (monotonicMs() > endMs) this.#lose(`a statement has failed for ${this.#host.leaseMs} ms`);
      await pause(pauseMs);
      if (this.isClosed) throw CLOSED;
    }
  }

  /**
   * Calls a SQL function that renews the lease as a side effect, and extends the local lease to match. A result of null
   * or false means that the database has ended the session, so the session is lost.
   */
  async callAndRenew<T>(
    call: () => Promise<T | null | false>,
    onFailure?: (failure: DatabaseFailure) => void,
  ): Promise<T> {
    let sentMs = 0;
    const result = await this.retry(() => {
      sentMs = monotonicMs();
      return call();
    }, onFailure);
    if (result === null || result === false) return this.refused();
    this.#extend(sentMs);
    return result;
  }

  /**
   * Commits the writes with indexes in the range (`confirmedIndex`, `latest`].
   * @param doubt an output parameter: `isInDoubt` is set to true if the commit may have taken effect. The caller can
   * still read it after the session is lost
   */
  async commit(
    latest: number,
    claims: readonly Claim[],
    lists: readonly unknown[],
    doubt: { isInDoubt: boolean },
  ): Promise<void> {
    const fence = [this.id, this.#host.leaseMs, this.confirmedIndex, latest, ...splitClaims(claims)];
    let wasInDoubt = false;
    await this.callAndRenew(
      async () => {
        doubt.isInDoubt = true;
        const isCommitted = await this.database.call<boolean>('commit_changes', ...fence, ...lists);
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
    const { leaseMs, onLost } = this.#host;
    this.#leaseEndMs = Math.max(this.#leaseEndMs, sentMs + leaseMs);
    this.timers.set('lease', this.#leaseEndMs - monotonicMs(), () =>
      onLost(`it could not renew its lease within ${leaseMs} ms`),
    );
  }

  #lose(reason: string): never {
    if (!this.isClosed) this.#host.onLost(reason);
    throw CLOSED;
  }
}

/** Splits `[partition, epoch]` pairs into two parallel arrays, for use as SQL parameters. */
export function splitClaims(claims: readonly Claim[]): readonly [number[], number[]] {
  return [claims.map(([partition]) => partition), claims.map(([, epoch]) => epoch)];
}
