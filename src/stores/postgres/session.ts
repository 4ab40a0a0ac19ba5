import type { Claim } from '../../../machines/durable/ownership.machine.ts';
import { monotonicMs, NamedTimers, pause } from '../../host/clock.ts';
import { type Database, DatabaseFailure } from './database.ts';

export type SessionHost = {
  readonly database: Database;
  readonly leaseMs: number;
  /** Takes the reason for which the session cannot go on. Called at most once. */
  onLost(reason: string): void;
  /** Takes the end of each statement: its failure, or null. */
  onStatement(failure: DatabaseFailure | null): void;
};

/** Ends the work of a session that is closed. */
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
  /** They all end with the session. */
  readonly timers = new NamedTimers();
  /** The index of the latest commit that the database has confirmed. */
  confirmedIndex: number;
  hasCommitted = false;
  isClosed = false;
  readonly #host: SessionHost;
  #leaseEndMs = 0;

  /** @param sentMs when the statement that has begun it was sent, on the monotonic clock */
  constructor(id: string, index: number, sentMs: number, host: SessionHost) {
    this.id = id;
    this.database = host.database;
    this.confirmedIndex = index;
    this.#host = host;
    this.#extend(sentMs);
  }

  /** Whether the lease lasts. The clock of the database counts from a later moment, so it ends the lease no sooner. */
  get isLive(): boolean {
    return !this.isClosed && monotonicMs() < this.#leaseEndMs;
  }

  /** Runs work that waits for this session. It stops silently when the session is closed. */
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

  /** Repeats a statement until it succeeds. After the length of a lease, the session is lost. Only for use within `run`. */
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

  /** Calls a function of the schema that extends the lease, and returns null or false if the session has ended. */
  async extending<T>(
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
   * @param doubt tells, also after the loss of the session, whether the changes may be committed
   */
  async commit(
    latest: number,
    claims: readonly Claim[],
    lists: readonly unknown[],
    doubt: { isInDoubt: boolean },
  ): Promise<void> {
    const fence = [this.id, this.#host.leaseMs, this.confirmedIndex, latest, ...columnsOf(claims)];
    let wasInDoubt = false;
    await this.extending(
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

  /** The database has refused a statement of this session. Only for use within `run`. */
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
export function columnsOf(claims: readonly Claim[]): readonly [number[], number[]] {
  return [claims.map(([partition]) => partition), claims.map(([, epoch]) => epoch)];
}
