import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { interval } from 'rxjs';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import { randomId } from '../../../core/platform/entropy.ts';
import { packageRoot } from '../../../core/platform/package.ts';
import type { Feed } from '../../../core/trace/feed.ts';

/** Serves the page and the events, only to browsers on this machine. */
export type InspectServer = {
  /** The address of the page: `http://127.0.0.1:PORT/`, followed by a secret if the page has events. */
  readonly url: string;
  /** Closes all connections. */
  close(): Promise<void>;
};

const HOST = '127.0.0.1';
/** An empty line is sent this often, so that the page can tell a quiet run from a frozen server. */
const PULSE_MS = 2000;

export type ServerOptions = {
  /** Absent for a page without events. */
  readonly feed?: Pick<Feed, 'attach'>;
  /** Answers `POST steps?QUERY` with JSON. Absent if the viewer cannot choose steps. */
  readonly answer?: (query: URLSearchParams) => Promise<object>;
  /** Reads the page, which is self-contained HTML. */
  readonly page: () => string;
  /** 0 for any free port. */
  readonly port: number;
};

const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
} as const;

/**
 * Starts the server. It listens only on the loopback interface, and only serves requests whose `Host` is a loopback
 * name. So a page of another site cannot read the events through DNS rebinding.
 *
 * @throws Error when the port is in use
 */
export async function startServer(options: ServerOptions): Promise<InspectServer> {
  const { feed, answer, page, port } = options;
  const home = feed === undefined ? '/' : `/${randomId()}${randomId()}/`;
  // Loaded only when it is needed, so that nodes start faster.
  const { createServer } = await import('node:http');
  const server = createServer((request, response) => {
    const path = request.url ?? '';
    const isQuery = answer !== undefined && path.startsWith(`${home}steps?`);
    const refusal = refusalOf(request, request.socket.localPort!, isQuery ? 'POST' : 'GET');
    if (refusal === null && isQuery) {
      void answer(new URLSearchParams(path.slice(path.indexOf('?')))).then((result) =>
        beginResponse(response, 200, 'application/json').end(JSON.stringify(result)),
      );
    } else if (refusal === null && path === home) {
      beginResponse(response, 200, 'text/html').end(page());
    } else if (refusal === null && feed !== undefined && path === `${home}events`) {
      const following = interval(PULSE_MS).subscribe(() => response.write('\n'));
      following.add(feed.attach(beginResponse(response, 200, 'application/jsonl')));
      request.on('close', () => following.unsubscribe());
      response.on('error', () => following.unsubscribe());
    } else {
      const lost = `there is no ${path}; the page has the address that was printed at the start`;
      const [status, reason] = refusal ?? [404, lost];
      beginResponse(response, status, 'text/plain').end(`${reason}\n`);
    }
  });
  await once(server.listen(port, HOST), 'listening');
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}${home}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** The status and the reason for refusing a request; null if it is allowed. */
function refusalOf(
  { method, headers }: IncomingMessage,
  port: number,
  allowed: 'GET' | 'POST',
): [number, string] | null {
  const names = [`${HOST}:${port}`, `localhost:${port}`];
  if (headers.host === undefined || !names.includes(headers.host)) {
    return [403, `the host must be ${names.join(' or ')}`];
  }
  const { origin } = headers;
  if (origin !== undefined && !names.includes(origin.replace(/^http:\/\//, ''))) {
    return [403, 'cross-origin requests are refused'];
  }
  if (method !== allowed) return [405, `only ${allowed}`];
  return null;
}

function beginResponse(response: ServerResponse, status: number, type: string): ServerResponse {
  const headers = { ...HEADERS, 'content-type': `${type}; charset=utf-8` };
  return response.writeHead(status, headers);
}

/**
 * Reads the page. Its script that draws charts is large, and is left out if possible.
 * @param draws whether the page can draw charts that are not ours
 */
export function readPage(draws: boolean): string {
  const file = join(packageRoot(fileURLToPath(import.meta.url)), 'dist/inspect-page.json');
  const { start, drawing, end } = fromJson(readFileSync(file, 'utf8')) as Record<
    'start' | 'drawing' | 'end',
    string
  >;
  return start + (draws ? drawing : '') + end;
}
