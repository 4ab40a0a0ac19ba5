import type pg from 'pg';
import type { Logger } from '../../../host/log.ts';
import { Host, isAway, type Use } from './host.ts';
import type { HostConfigs } from './url.ts';

/** A server that accepts writes. Each promotion raises the `timeline` of a `system`. Both are 0 if the server hides them. */
type Candidate = { readonly host: Host; readonly system: string; readonly timeline: number };

/** The SQLSTATE of a server that cannot be used yet. */
const CANNOT_CONNECT_NOW = '57P03';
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
  readonly #hosts: readonly Host[];
  readonly #timeoutMs: number;
  readonly #log: Logger;
  /** The newest timeline that each system has shown. A host with an older one is a former primary. */
  readonly #newestTimelines = new Map<string, number>();
  #current: Host | undefined;
  #search: Promise<Host> | null = null;

  /** @param timeoutMs how long a host may take to connect, and to respond to a probe */
  constructor(configs: readonly HostConfigs[], timeoutMs: number, log: Logger) {
    this.#hosts = configs.map((one) => new Host(one, timeoutMs));
    this.#timeoutMs = timeoutMs;
    this.#log = log;
    if (this.#hosts.length === 1) this.#current = this.#hosts[0];
    const addresses = this.#hosts.map(({ address }) => address).join();
    this.title = `the database ${this.#hosts[0]!.database ?? 'without a name'} at ${addresses}`;
  }

  async connect(use: Use): Promise<pg.PoolClient> {
    return (this.#current ?? (await this.#find())).connect(use);
  }

  /** Looks for a new primary after a failure. Statements go to the present one until there is another. */
  recheck(): void {
    if (this.#hosts.length > 1 && this.#current !== undefined) this.#find().catch(() => {});
  }

  async close(): Promise<void> {
    await Promise.all(this.#hosts.map((host) => host.close()));
  }

  #find(): Promise<Host> {
    this.#search ??= this.#choose().finally(() => {
      this.#search = null;
    });
    return this.#search;
  }

  async #choose(): Promise<Host> {
    const results = await Promise.allSettled(this.#hosts.map((host) => this.#probe(host)));
    const candidates = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
    const newest = this.#newestTimelines;
    for (const { system, timeline } of candidates)
      newest.set(system, Math.max(timeline, newest.get(system) ?? 0));
    const host = candidates.find(({ system, timeline }) => timeline === newest.get(system))?.host;
    if (host === undefined) throw this.#explain(results);
    if (host !== this.#current) this.#log.info(`the primary of ${this.title} is ${host.address}`);
    this.#current = host;
    return host;
  }

  /** @throws Error if the host is unreachable or read-only */
  async #probe(host: Host): Promise<Candidate> {
    const client = await host.connect('probes');
    client.on('error', () => {});
    const ask = async (text: string) =>
      (await client.query({ text, query_timeout: this.#timeoutMs } as pg.QueryConfig)).rows[0];
    try {
      if ((await ask(IS_READ_ONLY)).value === 'on') throw createAwayError('it is read-only');
      const { system, timeline } = await ask(HISTORY).catch((error) => {
        // A managed service may deny these functions, or lack them.
        if (!/^(?:42|0A)/.test(error.code)) throw error;
        return { system: '0', timeline: '0' };
      });
      return { host, system, timeline: Number.parseInt(timeline, 16) };
    } finally {
      client.release(true);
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
