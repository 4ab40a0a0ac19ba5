import { Cluster } from './cluster.ts';
import { ClientConnection } from './connection.ts';
import { type ConnectOptions, settingsOf } from './options.ts';
import { ConnectionPool } from './pool.ts';
import { checkArguments } from './signatures.ts';
import type { Machines } from './wire/machine-types.ts';

/**
 * Creates a client for a cluster that runs `actorum serve`. It needs only `fetch`, so it works in Node and in browsers.
 *
 * - Each operation is retried on other nodes until it succeeds or its deadline passes. Writes are still applied only
 *   once.
 * - Reads reflect all of this client's earlier writes and never go back in time, whichever node serves them. If
 *   no reachable node of the conflict store can ensure that, the result has `stale: true`.
 *
 * @example
 * const cluster = connect(['https://n1:7070', 'https://n2:7070', 'https://n3:7070']);
 * await cluster.put('greeting', 'hello');
 * console.log((await cluster.get('greeting')).value);
 *
 * @typeParam A the machines by their actor types, such as `{ order: typeof order }`. `actor` and `actors` check calls with it
 * @param urls some or all nodes; by default the node on this machine, or the server of the page in a browser
 * @throws TypeError that names the wrong URL or option
 */
export function connect<A extends Machines = Machines>(
  urls: string | readonly string[] = homeUrl(),
  options: ConnectOptions = {},
): Cluster<A> {
  const given = [urls].flat();
  checkArguments('connect', { urls: given, options });
  const pool = new ConnectionPool([...new Set(given.map(baseOf))], settingsOf(options));
  return new Cluster(new ClientConnection(pool));
}

function homeUrl(): string {
  const { location } = globalThis as { readonly location?: { readonly origin: string } };
  return location?.origin ?? 'http://127.0.0.1:7070';
}

/** The URL without a slash at its end. */
function baseOf(url: string): string {
  return new URL(url).href.replace(/\/+$/, '');
}
