import { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../machines/operations.ts';
import { HttpError } from '../actors/errors.ts';
import { monotonicMs } from '../host/clock.ts';
import { type ClientToken, isToken, type Rights } from '../host/token.ts';

/** Decides who may use the node. */

export type AccessOptions = {
  /** The tokens of clients; null lets everybody in. */
  readonly tokens: readonly ClientToken[] | null;
  /** Names of this node, besides IP addresses, names without a dot, and those of the certificate. Their pages may use it. */
  readonly hosts: readonly string[];
  /** The origins of other pages that may use this node; `*` for all, without their cookies. */
  readonly origins: readonly string[];
  /** Whether a hook may let clients without a token in. */
  hasHook(): boolean;
  /** The name or address at which the node listens. Other programs there may have pages, too. */
  readonly host: string;
  /** The certificate of the node in PEM; null without TLS. */
  readonly certificate: string | Buffer | null;
};

const RANKS: { readonly [rights in Rights]: number } = { read: 0, write: 1, admin: 2 };

function bearerIn({ headers }: IncomingMessage): string | undefined {
  return /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1];
}

/** The rights of the request's token; null unless the token file has it. */
export function rightsOf({ tokens }: AccessOptions, request: IncomingMessage): Rights | null {
  if (tokens === null) return null;
  const given = bearerIn(request);
  let rights: Rights | null = null;
  // Compares with all tokens, so that the time does not tell which one is similar.
  for (const token of tokens) if (isToken(given, token.text)) rights = token.rights;
  return rights;
}

/**
 * @param isOptional a request without a known token passes
 * @throws HttpError 401 or 403 unless the request has a token with these rights
 */
export function checkToken(
  access: AccessOptions,
  { raw }: FastifyRequest,
  needed: Rights,
  isOptional = false,
): void {
  if (access.tokens === null) return;
  const rights = rightsOf(access, raw);
  if (rights === null) {
    if (isOptional) return;
    const text = bearerIn(raw) === undefined ? 'a token is missing' : 'the token is unknown';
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

/** The headers of answers that pages of other origins may read. */
const EXPOSED = 'ETag, Actorum-Index, Actorum-Mode, Actorum-Forwarded, Retry-After, WWW-Authenticate, Allow';
/** Chromium keeps the answer to a preflight request for at most two hours. */
const PREFLIGHT_SECONDS = 7200;

/**
 * Returns a check that keeps pages of other origins away from the node, and gives the allowed ones the headers of CORS
 * (Fetch Standard, section 3.3). It returns true if it has answered a preflight request.
 *
 * A browser names the origin of the page. DNS rebinding, where the name of an attacker's page resolves to this node,
 * needs a name that the attacker controls. So only names are accepted that nobody else can own. If each request needs a
 * token, any name is accepted, because a page of an attacker has none.
 */
export function originCheck({
  hosts,
  host: place,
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
    name === place ||
    !name.includes('.') ||
    isIP(name) !== 0 ||
    name.endsWith('.localhost') ||
    x509?.checkHost(name) !== undefined;
  /** The latest host that was accepted whatever the hook is. Nearly all requests have the same. */
  let accepted: string | undefined;
  return ({ headers, method }, reply) => {
    const { host = '', origin } = headers;
    if (origin === undefined && host === accepted) return false;
    const name = nameOf(host);
    if (!name.startsWith('[') && !isOwn(name)) {
      const text = `this node is not called ${JSON.stringify(name)}; use its IP address, or start it with --allow-host ${name} (allowHost)`;
      throw new HttpError(403, ERROR.abort, text);
    }
    if (tokens === null || hasHook()) accepted = host;
    if (origin === undefined) return false;
    const page = origin.replace(/^https?:\/\//, '').toLowerCase();
    const isListed = origins.includes(origin);
    if (!isListed && (page === host.toLowerCase() || (own.has(nameOf(page)) && !origins.includes('*'))))
      return false;
    if (!isListed && !origins.includes('*')) {
      const text = `requests from pages of other sites are refused; start the node with --allow-origin ${origin.slice(0, 200)} (allowOrigin) to allow this one`;
      throw new HttpError(403, ERROR.abort, text);
    }
    // Streams write their own headers, and keep those of the raw response.
    const { raw } = reply;
    raw.setHeader('access-control-allow-origin', isListed ? origin : '*');
    raw.setHeader('access-control-expose-headers', EXPOSED);
    raw.appendHeader('vary', 'Origin');
    if (isListed) raw.setHeader('access-control-allow-credentials', 'true');
    // A form of any site can make a browser send its cookies.
    else if (headers.cookie !== undefined && !own.has(nameOf(page)))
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

/** A host without its port. */
function nameOf(host: string): string {
  return host.replace(/:\d*$/, '').toLowerCase();
}

/** Returns a function that counts a request of an address, and tells whether it is one of the first in this second. */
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
