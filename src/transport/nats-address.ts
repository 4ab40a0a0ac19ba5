import { rootCertificates } from 'node:tls';
import type { Tls } from './sockets.ts';

/** Where NATS servers are, and how to log in. */
export type NatsAddress = {
  /** Each as `host:port`. */
  readonly servers: readonly string[];
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
  readonly needsTls: boolean;
};

const SCHEMES: readonly string[] = ['nats:', 'tls:'];
const DEFAULT_PORT = '4222';
export const NATS_RULE =
  'nats://HOST:PORT, or several servers separated by commas; nats://USER:PASSWORD@HOST:PORT or nats://TOKEN@HOST:PORT to log in; tls:// to insist on TLS';

/** @returns null unless the text follows `NATS_RULE` */
export function readNatsAddress(text: string): NatsAddress | null {
  const servers: string[] = [];
  let login: { user?: string; pass?: string; token?: string } = {};
  let needsTls = false;
  for (const part of text.split(',')) {
    const written = part.trim();
    const whole = written.includes('://') ? written : `nats://${written}`;
    const url = URL.canParse(whole) ? new URL(whole) : null;
    if (url === null || !SCHEMES.includes(url.protocol) || url.hostname === '') return null;
    if (url.search !== '' || url.hash !== '' || !['', '/'].includes(url.pathname)) return null;
    servers.push(`${url.hostname}:${url.port || DEFAULT_PORT}`);
    needsTls ||= url.protocol === 'tls:';
    const [user, pass] = [decodeURIComponent(url.username), decodeURIComponent(url.password)];
    if (user !== '') login = pass === '' ? { token: user } : { user, pass };
  }
  return { servers, ...login, needsTls };
}

/**
 * The options for TLS with a NATS server. Its certificate may be of the CA of the nodes or of a well-known one. With
 * `nats://`, the server decides whether there is TLS, and gets no certificate.
 */
export function natsTls(tls: Tls | null, needsTls: boolean) {
  if (!needsTls) return {};
  return { tls: tls === null ? {} : { ...tls, ca: [tls.ca, ...rootCertificates].join('\n') } };
}
