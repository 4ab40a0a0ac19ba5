import type { Claim } from '../../../machines/durable/ownership.machine.ts';
import { monotonicMs, NamedTimers, pause } from '../../host/clock.ts';
import { type Database, DatabaseFailure } from './database.ts';

export type SessionHost = {
  readonly database: Database;
  readonly leaseMs: number;
  /** Called at most once, when the session cannot go on. */
  onLost(reason: string): void;
  /** Called after each statement, with its failure or null. */
  onStatement(failure: DatabaseFailure | null): void;
};

/** Thrown to abort the work of a closed session. `run` catches it. */
const CLOSED = Symbol('closed');
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 200;

/**
 * One session of a worker, as the worker sees it. All its statements are idempotent, so it repeats them until the database
 * answers. A connection that breaks during a commit therefore costs no request and no partition.
 */
export class Session {
  readonly id: string;
  readonly database: Database;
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
    this.confirmedIndex = index;
    this.#host = host;
    this.#extend(sentMs);
  }

  /**
   * Whether the lease is still valid. The database starts counting it later than this worker, so it never expires there
   * first.
   */
  get isLive(): boolean {
    return !this.isClosed && monotonicMs() < this.#leaseEndMs;
  }

  /** Runs work that uses this session. The work stops silently when the session is closed. */
  async run(work: () => Promise<void>): Promise<void> {
    try {
      if (!this.isClosed) await work();
    } catch (error) {
      if (error !== CLOSED) throw error;
    }
  }

  /** Sends a statement once. Only for use within `run`. @returns undefined if it has failed */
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
   * Repeats a statement until it succeeds. If it fails for as long as a lease, the session is lost. Only for use within
   * `run`.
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

  /** Calls a function of the schema that also renews the lease. If it returns null or false, the session is lost. */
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
   * Commits the changes after the confirmed index, up to `latest`.
   * @param doubt its field is true while the changes may have been committed. It stays valid after the session is lost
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

  /** Gives up the session, because the database has refused one of its statements. Only for use within `run`. */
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

/** The partitions and the epochs of claims, as two lists. */
export function splitClaims(claims: readonly Claim[]): readonly [number[], number[]] {
  return [claims.map(([partition]) => partition), claims.map(([, epoch]) => epoch)];
}
