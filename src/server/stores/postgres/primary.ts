import type pg from 'pg';
import { type Logger, monotonicMs } from '../../../core/platform/index.ts';
import { DatabaseHost, isAway, type Use } from './host.ts';
import type { HostConfigs } from './url.ts';

/** Each promotion raises the `timeline` of a `system`. */
type History = { readonly system: string; readonly timeline: number };
/** A server that accepts writes. */
type Candidate = History & { readonly host: DatabaseHost };

/** The history of a server that hides it, and of a single host. */
const UNKNOWN: History = { system: '0', timeline: 0 };
/** The shortest interval between two rounds of probes. Statements start them, and a worker renews its lease as often. */
const WATCH_MS = 500;
/** The SQLSTATE of a server that cannot be used yet. */
const CANNOT_CONNECT_NOW = '57P03';
const READ_ONLY = 'it is read-only';
const IS_READ_ONLY = "select current_setting('transaction_read_only') as value";
const HISTORY = `select system_identifier::text as system, left(pg_walfile_name(pg_current_wal_lsn()), 8) as timeline
  from pg_control_system()`;

/**
 * Connects to the primary among the hosts of a URL. That is the host that accepts writes and has the newest timeline,
 * because a former primary may still run. A single host is used as it is.
 */
export class Primary {
  /** The name of the database and its hosts, for messages. */
  readonly title: string;
  readonly #hosts: readonly DatabaseHost[];
  readonly #timeoutMs: number;
  readonly #log: Logger;
  /** The newest timeline that each system has shown. A host with an older one is a former primary. */
  readonly #newestTimelines = new Map<string, number>();
  /** The probes that are in progress. */
  readonly #probes = new Map<DatabaseHost, Promise<Candidate>>();
  #current: Candidate | undefined;
  #nextWatchMs = 0;
  #search: Promise<DatabaseHost> | null = null;

  /** @param timeoutMs how long a host may take to connect, and to respond to a probe */
  constructor(configs: readonly HostConfigs[], timeoutMs: number, log: Logger) {
    this.#hosts = configs.map((one) => new DatabaseHost(one, timeoutMs));
    this.#timeoutMs = timeoutMs;
    this.#log = log;
    if (this.#hosts.length === 1) this.#current = { host: this.#hosts[0]!, ...UNKNOWN };
    const addresses = this.#hosts.map(({ address }) => address).join();
    this.title = `the database ${this.#hosts[0]!.database ?? 'without a name'} at ${addresses}`;
  }

  async connect(use: Use): Promise<pg.PoolClient> {
    if (this.#current === undefined) return (await this.#find()).connect(use);
    this.#watch(this.#current);
    return this.#current.host.connect(use);
  }

  /** Looks for a new primary after a failure. Statements go to the present one until there is another. */
  recheck(): void {
    if (this.#hosts.length > 1 && this.#current !== undefined) this.#find().catch(ignore);
  }

  async close(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.close()));
  }

  #find(): Promise<DatabaseHost> {
    this.#search ??= this.#choose().finally(() => {
      this.#search = null;
    });
    return this.#search;
  }

  async #choose(): Promise<DatabaseHost> {
    const results = await Promise.allSettled(this.#hosts.map((host) => this.#probe(host)));
    const candidates = results
      .flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
      .filter(({ system, timeline }) => timeline === this.#newestTimelines.get(system));
    // If the timelines do not decide, an earlier host in the list may be a former primary that has come back.
    const chosen = candidates.find(({ host }) => host === this.#current?.host) ?? candidates[0];
    if (chosen === undefined) throw this.#explain(results);
    if (this.#current === undefined) this.#warnOfUnusable(results);
    this.#use(chosen);
    return chosen.host;
  }

  /** A mistake in the address of a standby would otherwise show only in a failover. */
  #warnOfUnusable(results: readonly PromiseSettledResult<Candidate>[]): void {
    for (const [at, result] of results.entries()) {
      if (result.status === 'fulfilled' || result.reason.message === READ_ONLY) continue;
      const [address, { message, code }] = [JSON.stringify(this.#hosts[at]!.address), result.reason];
      this.#log.warn(
        `this worker cannot use the host ${address}, and needs it after a failover: ${message || code}`,
      );
    }
  }

  #use(candidate: Candidate): void {
    if (candidate.host !== this.#current?.host)
      this.#log.info(`the primary of ${this.title} is ${candidate.host.address}`);
    this.#current = candidate;
  }

  /** Looks for a promotion. No statement fails on a former primary that keeps running without a synchronous standby. */
  #watch({ system }: Candidate): void {
    if (system === UNKNOWN.system || monotonicMs() < this.#nextWatchMs) return;
    this.#nextWatchMs = monotonicMs() + WATCH_MS;
    for (const host of this.#hosts) this.#probe(host).catch(ignore);
  }

  /**
   * Asks a host for its timeline. If that is newer than the primary's, the host replaces it without a wait for others.
   * @throws Error if the host is unreachable or read-only
   */
  #probe(host: DatabaseHost): Promise<Candidate> {
    return this.#probes.getOrInsertComputed(host, () =>
      this.#readHistory(host)
        .then((history) => {
          if (history === null) throw createAwayError(READ_ONLY);
          const candidate = { host, ...history };
          if (history.timeline > (this.#newestTimelines.get(history.system) ?? -1)) {
            this.#newestTimelines.set(history.system, history.timeline);
            if (history.system === this.#current?.system) this.#use(candidate);
          }
          return candidate;
        })
        .finally(() => this.#probes.delete(host)),
    );
  }

  /** Returns null if the host is read-only. */
  async #readHistory(host: DatabaseHost): Promise<History | null> {
    const client = await host.connect('probes');
    client.on('error', ignore);
    const ask = async (text: string) =>
      (await client.query({ text, query_timeout: this.#timeoutMs } as pg.QueryConfig)).rows[0];
    try {
      const row = (await ask(IS_READ_ONLY)).value === 'on' ? null : await ask(HISTORY);
      client.off('error', ignore).release();
      return row && { system: row.system, timeline: Number.parseInt(row.timeline, 16) };
    } catch (error) {
      client.release(true);
      // A managed service may deny these functions, or lack them.
      if (/^(?:42|0A)/.test((error as pg.DatabaseError).code ?? '')) return UNKNOWN;
      throw error;
    }
  }

  /** Returns an error that waiting cannot repair, such as a wrong password, or else the problem of each host. */
  #explain(results: readonly PromiseSettledResult<Candidate>[]): Error {
    const errors = results.map((result): Error & { code?: string } =>
      result.status === 'rejected' ? result.reason : createAwayError('it is a former primary'),
    );
    const problems = errors.map(({ message, code }, at) => `${this.#hosts[at]!.address}: ${message || code}`);
    return (
      errors.find((error) => !isAway(error)) ??
      createAwayError(`no host is the primary (${problems.join('; ')})`)
    );
  }
}

function createAwayError(message: string): Error {
  return Object.assign(new Error(message), { code: CANNOT_CONNECT_NOW });
}

function ignore(): void {}
