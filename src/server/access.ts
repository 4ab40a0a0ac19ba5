import { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../machines/operations.ts';
import { HttpError } from '../actors/errors.ts';
import { monotonicMs } from '../host/clock.ts';
import { type ClientToken, isToken, type Rights } from '../host/token.ts';

/** Access control for HTTP requests: tokens, host names, CORS and the rate limit. */

export type AccessOptions = {
  /** The tokens that clients may use; null if clients need none. */
  readonly tokens: readonly ClientToken[] | null;
  /**
   * Host names of this node. Web pages served under these names may also call it. IP addresses, names without a dot,
   * and the names in the certificate are accepted as hosts without being listed.
   */
  readonly hosts: readonly string[];
  /** The origins of other web pages that may call this node. `*` allows all origins, but without cookies. */
  readonly origins: readonly string[];
  /** Whether the application has an `authorize` hook, which may admit clients without a token. */
  hasHook(): boolean;
  /** The name or address on which the node listens. Unlike `hosts`, it does not admit pages from its other ports. */
  readonly host: string;
  /** The certificate of the node in PEM; null without TLS. */
  readonly certificate: string | Buffer | null;
};

const RANKS: { readonly [rights in Rights]: number } = { read: 0, write: 1, admin: 2 };

function readBearerToken({ headers }: IncomingMessage): string | undefined {
  return /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1];
}

/** The rights of the request's bearer token; null if the token is missing or is not in the token file. */
export function findRights({ tokens }: AccessOptions, request: IncomingMessage): Rights | null {
  if (tokens === null) return null;
  const given = readBearerToken(request);
  let rights: Rights | null = null;
  // Compare with every token, so that the response time does not reveal which one matched.
  for (const token of tokens) if (isToken(given, token.text)) rights = token.rights;
  return rights;
}

/**
 * @param isOptional true to let a request pass if its token is missing or unknown
 * @throws HttpError 401 or 403 unless the request has a token with these rights
 */
export function checkToken(
  access: AccessOptions,
  { raw }: FastifyRequest,
  needed: Rights,
  isOptional = false,
): void {
  if (access.tokens === null) return;
  const rights = findRights(access, raw);
  if (rights === null) {
    if (isOptional) return;
    const text = readBearerToken(raw) === undefined ? 'a token is missing' : 'the token is unknown';
    throw new HttpError(
      401,
      ERROR.abort,
      `${text}; send "Authorization: Bearer TOKEN", or give commands of actorum --token-file`,
      {
        'www-authenticate': 'Bearer',
      },
    );
  }
  if (RANKS[rights] >= RANKS[needed]) return;
  throw new HttpError(403, ERROR.abort, `this token allows "${rights}", and the request needs "${needed}"`);
}

/** The response headers that scripts on other origins may read. */
const EXPOSED = 'ETag, Actorum-Index, Actorum-Mode, Actorum-Forwarded, Retry-After, WWW-Authenticate, Allow';
/** Chromium keeps the answer to a preflight request for at most two hours. */
const PREFLIGHT_SECONDS = 7200;

/**
 * Returns a check that refuses requests from foreign origins, and adds CORS headers for allowed ones (Fetch Standard,
 * section 3.3). The check returns true if it has answered a preflight request.
 *
 * It also checks the `Host` header against DNS rebinding, in which an attacker's domain resolves to this node. Only
 * names that an attacker cannot own are accepted. If every request needs a token, any name is accepted, because the
 * attacker's page has no token.
 */
export function createOriginCheck({
  hosts,
  host: listenHost,
  certificate,
  tokens,
  origins,
  hasHook,
}: AccessOptions): (request: FastifyRequest, reply: FastifyReply) => boolean {
  const own = new Set(hosts.map((host) => host.toLowerCase()));
  const x509 = certificate === null ? null : new X509Certificate(certificate);
  const isOwn = (name: string) =>
    (tokens !== null && !hasHook()) ||
    own.has(name) ||
    name === listenHost ||
    !name.includes('.') ||
    isIP(name) !== 0 ||
    name.endsWith('.localhost') ||
    x509?.checkHost(name) !== undefined;
  /** Caches the last accepted `Host` header, because nearly all requests send the same one. */
  let accepted: string | undefined;
  return ({ headers, method }, reply) => {
    const { host = '', origin } = headers;
    if (origin === undefined && host === accepted) return false;
    const name = stripPort(host);
    if (!name.startsWith('[') && !isOwn(name)) {
      const text = `this node is not called ${JSON.stringify(name)}; use its IP address, or start it with --allow-host ${name} (allowHost)`;
      throw new HttpError(403, ERROR.abort, text);
    }
    if (tokens === null || hasHook()) accepted = host;
    if (origin === undefined) return false;
    const page = origin.replace(/^https?:\/\//, '').toLowerCase();
    const isListed = origins.includes(origin);
    if (!isListed && (page === host.toLowerCase() || (own.has(stripPort(page)) && !origins.includes('*'))))
      return false;
    if (!isListed && !origins.includes('*')) {
      const text = `requests from pages of other sites are refused; start the node with --allow-origin ${origin.slice(0, 200)} (allowOrigin) to allow this one`;
      throw new HttpError(403, ERROR.abort, text);
    }
    // Set these on the raw response, because event streams bypass the headers of Fastify's reply.
    const { raw } = reply;
    raw.setHeader('access-control-allow-origin', isListed ? origin : '*');
    raw.setHeader('access-control-expose-headers', EXPOSED);
    raw.appendHeader('vary', 'Origin');
    if (isListed) raw.setHeader('access-control-allow-credentials', 'true');
    // Prevent cross-site request forgery: a form on any site can make the browser send its cookies.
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

function stripPort(host: string): string {
  return host.replace(/:\d*$/, '').toLowerCase();
}

/** Returns a function that counts a request, and returns false once its address has exceeded `perSecond`. */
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
