import { X509Certificate } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import {
  type ClientToken,
  includesRights,
  isToken,
  monotonicMs,
  parseTime,
  type Rights,
  utcText,
  wallMs,
} from '../../core/platform/index.ts';
import { HttpError, unavailable } from '../util/http-error.ts';
import type { Live } from '../util/live.ts';
import type { NodeCredentials } from './credential-files.ts';
import { describeProxy } from './proxies.ts';

/** Access control for HTTP requests: tokens, host names, CORS and the rate limit. */

export type AccessOptions = {
  readonly credentials: Live<NodeCredentials>;
  /**
   * Host names to accept in the `Host` header. Web pages served from these hosts may also call this node. IP addresses,
   * names without a dot, and the names in the TLS certificate are always accepted in the `Host` header.
   */
  readonly hosts: readonly string[];
  /** The origins that may make cross-origin (CORS) requests. `*` allows every origin, but only without cookies. */
  readonly origins: readonly string[];
  /** Whether the application has an `authorize` hook, which may admit clients without a token. */
  hasHook(): boolean;
  /**
   * The host that the node listens on. It is accepted in the `Host` header. Unlike an entry in `hosts`, it does not
   * allow web pages served from other ports of that host to call the node.
   */
  readonly host: string;
};

function readBearerToken({ headers }: IncomingMessage): string | undefined {
  return /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1];
}

/** Each request is checked several times, and a lookup hashes every token. */
const lookups = new WeakMap<
  IncomingMessage,
  { readonly tokens: object; readonly found: ClientToken | null }
>();

/** Looks up the request's bearer token; null if it is missing or is not in the token file. */
export function findToken({ credentials }: AccessOptions, request: IncomingMessage): ClientToken | null {
  const { tokens } = credentials.current;
  if (tokens === null) return null;
  const given = readBearerToken(request);
  if (given === undefined) return null;
  const known = lookups.get(request);
  if (known?.tokens === tokens) return known.found;
  let found: ClientToken | null = null;
  // Compare with every token, so that the response time does not reveal which one matched.
  for (const token of tokens) if (isToken(given, token.text)) found = token;
  lookups.set(request, { tokens, found });
  return found;
}

/** @throws HttpError 503 if the node's certificate has expired. Probes often skip that check, but clients do not */
export function checkOwnCertificate({ credentials }: AccessOptions): void {
  const { tls } = credentials.current;
  if (tls === null) return;
  const endMs = parseTime(new X509Certificate(tls.cert).validTo);
  if (endMs < wallMs()) throw unavailable(`the certificate of this node expired at ${utcText(endMs)}`);
}

/**
 * Checks that the request's bearer token grants the `needed` rights.
 * @param isOptional true to let the request pass if its token is missing or unknown
 * @throws HttpError 401 if the token is missing or unknown, and 403 if its rights are insufficient
 */
export function checkToken(
  access: AccessOptions,
  { raw }: FastifyRequest,
  needed: Rights,
  isOptional = false,
): void {
  if (access.credentials.current.tokens === null) return;
  const rights = findToken(access, raw)?.rights;
  if (rights === undefined) {
    if (isOptional) return;
    const text = readBearerToken(raw) === undefined ? 'a token is missing' : 'the token is unknown';
    throw new HttpError(
      401,
      ERROR.abort,
      `${text}; send "Authorization: Bearer TOKEN", or pass --token-file to the actorum command`,
      {
        'www-authenticate': 'Bearer',
      },
    );
  }
  if (includesRights(rights, needed)) return;
  throw new HttpError(403, ERROR.abort, `this token allows "${rights}", and the request needs "${needed}"`);
}

/** Checks a request to a node without credentials. @throws HttpError 403 if it shows a proxy, and is no health check */
export function checkProxy(request: FastifyRequest): void {
  // The message names the command, because `actorum dev` has no such option.
  const remedy = 'an authorize hook (docs/access.md) or "actorum serve --token-file"';
  const problem = describeProxy(request.raw, remedy);
  if (problem !== null && !['/health', '/ready'].includes(request.routeOptions.url ?? ''))
    throw new HttpError(403, ERROR.abort, problem);
}

/** The response headers that scripts on other origins may read. */
const EXPOSED =
  'ETag, Actorum-Written, Actorum-Index, Actorum-Session, Actorum-Stamp, Actorum-Cursor, Actorum-Mode, Actorum-Forwarded, Retry-After, WWW-Authenticate, Allow';
/** How long browsers may cache a CORS preflight response. Two hours is the maximum that Chromium allows. */
const PREFLIGHT_SECONDS = 7200;

/**
 * Returns a function that checks the `Origin` and `Host` headers of a request. The function rejects origins that are
 * not allowed, and adds CORS headers for the others (Fetch Standard, section 3.3). It returns true if it has already
 * responded, which it does for preflight requests.
 *
 * The `Host` check prevents DNS rebinding, in which an attacker's domain resolves to this node. The check accepts only
 * names that an attacker cannot own. If every request needs a token, any name is safe, as the attacker has no token.
 */
export function createOriginCheck({
  hosts,
  host: listenHost,
  credentials,
  origins,
  hasHook,
}: AccessOptions): (request: FastifyRequest, reply: FastifyReply) => boolean {
  const own = new Set(hosts.map((host) => host.toLowerCase()));
  const hasTokens = credentials.current.tokens !== null;
  const parseCertificate = () => credentials.current.tls && new X509Certificate(credentials.current.tls.cert);
  let x509 = parseCertificate();
  /** Caches the last accepted `Host` header, because nearly all requests send the same one. */
  let accepted: string | undefined;
  credentials.changes.subscribe(() => {
    accepted = undefined;
    x509 = parseCertificate();
  });
  const isOwn = (name: string) =>
    (hasTokens && !hasHook()) ||
    own.has(name) ||
    name === listenHost ||
    !name.includes('.') ||
    isIP(name) !== 0 ||
    name.endsWith('.localhost') ||
    x509?.checkHost(name) !== undefined;
  return (request, reply) => {
    const { headers, method } = request;
    const { host = '', origin } = headers;
    if (isCrossSiteLoad(headers) && !isConsoleVisit(headers, request.routeOptions.url))
      throw new HttpError(403, ERROR.abort, CROSS_SITE);
    if (origin === undefined && host === accepted) return false;
    const name = stripPort(host);
    if (!name.startsWith('[') && !isOwn(name)) {
      const text = `the host name ${JSON.stringify(name)} is not allowed; use the node's IP address, or start it with --allow-host ${name} (allowHost) and tokens or a hook`;
      throw new HttpError(403, ERROR.abort, text);
    }
    if (!hasTokens || hasHook()) accepted = host;
    if (origin === undefined) return false;
    const page = origin.replace(/^https?:\/\//, '').toLowerCase();
    const isListed = origins.includes(origin);
    if (!isListed && (page === host.toLowerCase() || (own.has(stripPort(page)) && !origins.includes('*'))))
      return false;
    if (!isListed && !origins.includes('*')) {
      const text = `cross-origin requests are refused; start the node with --allow-origin ${origin.slice(0, 200)} (allowOrigin) to allow this one`;
      throw new HttpError(403, ERROR.abort, text);
    }
    // Set the CORS headers on the raw response, because event streams bypass Fastify's reply headers.
    const { raw } = reply;
    raw.setHeader('access-control-allow-origin', isListed ? origin : '*');
    raw.setHeader('access-control-expose-headers', EXPOSED);
    raw.appendHeader('vary', 'Origin');
    if (isListed) raw.setHeader('access-control-allow-credentials', 'true');
    // If the origin is allowed only by `*`, reject requests with cookies, so that an HTML form on another site cannot
    // act as the logged-in user (cross-site request forgery).
    else if (headers.cookie !== undefined && !own.has(stripPort(page)))
      throw new HttpError(
        403,
        ERROR.abort,
        'a request with cookies needs its own origin in --allow-origin, not *',
      );
    if (method !== 'OPTIONS' || headers['access-control-request-method'] === undefined) return false;
    reply.code(204).headers({
      'access-control-allow-methods': 'GET, HEAD, PUT, POST, DELETE',
      'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
      'access-control-max-age': PREFLIGHT_SECONDS,
    });
    reply.send();
    return true;
  };
}

const CROSS_SITE =
  'a page of another origin may not embed or open this address; use fetch with --allow-origin (allowOrigin), or enter the address yourself';

/**
 * Whether a page of another origin embeds or opens the URL (Fetch Metadata Request Headers). Such requests have no
 * `Origin`, and the page learns from their `load` and `error` events whether a key exists.
 */
export function isCrossSiteLoad({ origin, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  return origin === undefined && (site === 'cross-site' || site === 'same-site');
}

/** Other sites may link to the console. Its page contains no data. */
function isConsoleVisit(headers: IncomingHttpHeaders, route = ''): boolean {
  return headers['sec-fetch-dest'] === 'document' && ['/', '/ui', '/ui/'].includes(route);
}

function stripPort(host: string): string {
  return host.replace(/:\d*$/, '').toLowerCase();
}

/**
 * Creates a fixed-window rate limiter. The returned function counts one request from an IP address, and returns false
 * if that address has sent more than `perSecond` requests in the current second.
 */
export function createRateLimit(
  perSecond: number,
  nowMs: () => number = monotonicMs,
): (address: string) => boolean {
  const counts = new Map<string, number>();
  let second = 0;
  return (address) => {
    if (perSecond === Number.POSITIVE_INFINITY) return true;
    const now = Math.floor(nowMs() / 1000);
    if (now !== second) counts.clear();
    second = now;
    const count = (counts.get(address) ?? 0) + 1;
    counts.set(address, count);
    return count <= perSecond;
  };
}
