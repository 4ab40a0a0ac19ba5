import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { FastifyRequest } from 'fastify';
import { ERROR } from '../../machines/operations.ts';
import { monotonicMs } from '../host/clock.ts';
import { type ClientToken, isToken, type Rights } from '../host/token.ts';
import { HttpError } from './errors.ts';

/** Decides who may use the node. */

export type AccessOptions = {
  /** The tokens of clients; null lets everybody in. */
  readonly tokens: readonly ClientToken[] | null;
  /** Names of this node, besides IP addresses, names without a dot, and those of the certificate. Their pages may use it. */
  readonly hosts: readonly string[];
  /** The name or address at which the node listens. Other programs there may have pages, too. */
  readonly host: string;
  /** The certificate of the node in PEM; null without TLS. */
  readonly certificate: string | Buffer | null;
};

const RANKS: { readonly [rights in Rights]: number } = { read: 0, write: 1, admin: 2 };

/** @throws HttpError 401 or 403 unless the request has a token with these rights */
export function checkToken({ tokens }: AccessOptions, request: FastifyRequest, needed: Rights): void {
  if (tokens === null) return;
  const [, given] = /^Bearer +(\S+) *$/i.exec(request.headers.authorization ?? '') ?? [];
  let rights: Rights | null = null;
  // Compares with all tokens, so that the time does not tell which one is similar.
  for (const token of tokens) if (isToken(given, token.text)) rights = token.rights;
  if (rights === null) {
    const text = given === undefined ? 'a token is missing' : 'the token is unknown';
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

/**
 * Returns a check that keeps pages of other origins away from the node.
 *
 * A browser names the origin of the page. DNS rebinding, where the name of an attacker's page resolves to this node,
 * needs a name that the attacker controls. So only names are accepted that nobody else can own. With tokens, any name
 * is accepted, because a page of an attacker has none.
 */
export function originCheck({
  hosts,
  host: place,
  certificate,
  tokens,
}: AccessOptions): (request: FastifyRequest) => void {
  const own = new Set(hosts.map((host) => host.toLowerCase()));
  const x509 = certificate === null ? null : new X509Certificate(certificate);
  const isOwn = (name: string) =>
    tokens !== null ||
    own.has(name) ||
    name === place ||
    !name.includes('.') ||
    isIP(name) !== 0 ||
    name.endsWith('.localhost') ||
    x509?.checkHost(name) !== undefined;
  return ({ headers: { host = '', origin } }) => {
    const name = nameOf(host);
    if (!name.startsWith('[') && !isOwn(name)) {
      const text = `this node is not called ${JSON.stringify(name)}; use its IP address, or start it with this name`;
      throw new HttpError(403, ERROR.abort, text);
    }
    if (origin === undefined) return;
    const page = origin.replace(/^https?:\/\//, '').toLowerCase();
    if (page !== host.toLowerCase() && !own.has(nameOf(page))) {
      throw new HttpError(403, ERROR.abort, 'requests from pages of other sites are refused');
    }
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
