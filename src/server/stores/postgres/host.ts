import pg from 'pg';
import { monotonicMs } from '../../../core/platform/index.ts';
import { enforce } from './security.ts';
import type { HostConfigs } from './url.ts';

/**
 * The sizes of the connection pools. `owner` serves lease renewals, actor loads and commits. `reads` serves client
 * reads, which have their own pool so that they cannot starve lease renewals. `transactions` has capacity for eight
 * backups and one restore; a backup holds its connection until the client has downloaded it. `probes` looks for the
 * primary among several hosts.
 */
const CONNECTIONS = { owner: 4, reads: 6, transactions: 9, probes: 1 } as const;
export type Use = keyof typeof CONNECTIONS;

/**
 * With `sslmode=prefer` or `allow`, a rejected connection is retried with TLS toggled. New connections then keep using
 * that fallback setting for this long.
 */
const FALLBACK_MS = 10_000;
/**
 * Matches the connection errors that trigger a retry with TLS toggled: no TLS support on the server, a failed
 * handshake, or rejected authentication.
 */
const REFUSED_WAY = /^28|^08P01|^EPROTO|SSL|TLS/;
/** Matches the error codes which mean that the server is unreachable, starting, stopping or out of connections. */
const AWAY_CODE =
  /^(?:ECONN|ENOTFOUND|EAI_AGAIN|E(?:HOST|NET)(?:UNREACH|DOWN)|ETIMEDOUT|EPIPE|ENOENT|57P0|53300)/;
/** Matches the error messages with which the `pg` driver and PgBouncer report an unavailable server. */
const AWAY_TEXT =
  /^Connection terminated|timeout|has not responded|server login has been failing|server conn crashed/;

/** One host of a connection URL, with its connection pools. They connect on demand. */
export class DatabaseHost {
  /** As `HOST:PORT`. */
  readonly address: string;
  readonly database: string | undefined;
  readonly #pools: { readonly [use in Use]: pg.Pool };
  /** True if `sslmode` is `prefer` or `allow`, so that a rejected connection can be retried with TLS toggled. */
  readonly #hasFallback: boolean;
  #fallbackUntilMs = 0;

  constructor([config, fallback]: HostConfigs, connectionTimeoutMillis: number) {
    const { host, port, database } = new pg.Client(config);
    this.address = `${host}:${port}`;
    this.database = database;
    this.#hasFallback = fallback !== undefined;
    const next = () => (this.#isFallingBack ? fallback : config);
    class Client extends pg.Client {
      constructor() {
        super({ ...next(), connectionTimeoutMillis });
        enforce(this, config);
        // Close the socket on error. The driver leaks it after client-side errors, such as a missing password.
        // See test/project/library-workarounds.test.ts.
        this.connection.once('error', () => this.connection.stream.destroy());
      }
    }
    // Ignore errors on idle connections. If the problem persists, the next statement fails and reports it.
    const createPool = (max: number) =>
      new pg.Pool({ Client, max, connectionTimeoutMillis }).on('error', () => {});
    this.#pools = {
      owner: createPool(CONNECTIONS.owner),
      reads: createPool(CONNECTIONS.reads),
      transactions: createPool(CONNECTIONS.transactions),
      probes: createPool(CONNECTIONS.probes),
    };
  }

  get #isFallingBack(): boolean {
    return monotonicMs() < this.#fallbackUntilMs;
  }

  /** Checks out a connection. With `sslmode=prefer` or `allow`, a rejected attempt is retried once with TLS toggled. */
  async connect(use: Use): Promise<pg.PoolClient> {
    const [pool, wasFallingBack] = [this.#pools[use], this.#isFallingBack];
    try {
      return await pool.connect();
    } catch (first) {
      if (!this.#hasFallback || !REFUSED_WAY.test(getErrorCode(first))) throw first;
      this.#fallbackUntilMs = wasFallingBack ? 0 : monotonicMs() + FALLBACK_MS;
      return pool.connect().catch((second) => {
        this.#fallbackUntilMs = 0;
        // Both attempts failed, so throw the more useful error. For example, prefer "wrong password" to an error that
        // only says that the server rejects the other TLS setting.
        throw /^28000|does not support SSL/.test(getErrorCode(second)) &&
          !/does not support SSL/.test(getErrorCode(first))
          ? first
          : second;
      });
    }
  }

  async close(): Promise<void> {
    await Promise.all(Object.values(this.#pools).map((pool) => pool.end()));
  }
}

/** Reports whether an error means that the server is unavailable for now, so that a retry may succeed. */
export function isAway({
  code = '',
  message,
}: {
  readonly code?: string;
  readonly message: string;
}): boolean {
  return AWAY_CODE.test(code) || AWAY_TEXT.test(message);
}

/** Returns the code of a driver error, or its message if it has no code. */
function getErrorCode(error: unknown): string {
  const { code, message } = error as Error & { code?: string };
  return code ?? message;
}
