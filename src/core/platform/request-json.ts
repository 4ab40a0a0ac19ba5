import { type IncomingMessage, request as requestHttp } from 'node:http';
import { type RequestOptions, request as requestHttps } from 'node:https';
import { text } from 'node:stream/consumers';
import { parseJson } from '../../../machines/util/parse-json.ts';
import type { HttpAddress } from './http-address.ts';

export type JsonRequest = Omit<HttpAddress, 'url'> & {
  readonly method?: string;
  readonly body?: unknown;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
};

export type JsonResponse = { readonly status: number; readonly body: unknown };

/**
 * Sends one request to the HTTP interface of a node. Unlike `fetch`, it accepts certificates of a private CA.
 * @returns the response, as soon as its headers are there
 * @throws Error when no response comes; the message says why
 */
export async function openRequest(
  url: string,
  { method = 'GET', body, token, ca, cert, key, signal, timeoutMs = 10_000 }: JsonRequest = {},
): Promise<IncomingMessage> {
  const headers = {
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    ...(body === undefined ? {} : { 'content-type': 'application/json' }),
  };
  return send(
    url,
    { method, headers, ca, cert, key, signal, timeout: timeoutMs },
    JSON.stringify(body),
  ).catch((error) => {
    throw error.code === 'ECONNREFUSED'
      ? new Error('no server is listening at that address', { cause: error })
      : error;
  });
}

/** Sends one request, and reads the response. `body` is undefined if it is not JSON. Otherwise like `openRequest`. */
export async function requestJson(url: string, options: JsonRequest = {}): Promise<JsonResponse> {
  const response = await openRequest(url, options);
  // Another program may respond there, with a body that is not JSON.
  return { status: response.statusCode ?? 0, body: parseJson(await text(response)) };
}

/** A `fetch` for the client that trusts this CA. It reads each response to its end, so it cannot follow streams. */
export function fetchTrusting(ca: string | undefined): typeof fetch {
  return async (url, { method, headers, body, signal } = {}) => {
    const response = await send(String(url), { method, headers, signal, ca } as RequestOptions, body);
    const init = { status: response.statusCode ?? 0, headers: response.headers as Record<string, string> };
    return new Response(await text(response), init);
  };
}

function send(url: string, options: RequestOptions, body: unknown): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = (url.startsWith('https:') ? requestHttps : requestHttp)(url, options, resolve);
    // Node's agent also emits `timeout`, after 5 s of silence, for requests without one.
    if (options.timeout)
      request.on('timeout', () => request.destroy(new Error(`no response within ${options.timeout} ms`)));
    request.on('error', reject).end(body);
  });
}
