import { constants } from 'node:crypto';
import { connect, createServer, isIPv4, type Socket } from 'node:net';
import {
  type ConnectionOptions,
  connect as connectTls,
  createServer as createTlsServer,
  type DetailedPeerCertificate,
  type TLSSocket,
  type TlsOptions,
  type Server as TlsServer,
} from 'node:tls';
import { deriveKey, NamedTimers, parseTime, splitCertificates, wallMs } from '../../core/platform/index.ts';
import type { Live } from '../util/live.ts';

/** TCP connections between nodes, with or without TLS. */

/** The texts of PEM files: the certificate of this node, its key, and the CA that signed the certificates of all nodes. */
export type Tls = { readonly cert: string; readonly key: string; readonly ca: string };

/** How nodes authenticate each other; null if they do not. */
export type Credentials = Tls | SharedKeys | null;

export type HostAndPort = { readonly host: string; readonly port: number };

/** The connections that may wait to be accepted. Beyond Node's default of 511, a client would back off for seconds. */
export const BACKLOG = 4096;
/** More connections than any cluster needs, and few enough for the operating system. */
const MAX_CONNECTIONS = 1024;
/** Beyond this many connections in their handshake, the oldest is closed. So strangers cannot keep a member out. */
const MAX_STRANGERS = 256;
const HANDSHAKE_MS = 5000;
/** The wall clock can jump, so a connection compares it with its certificate's expiry at least this often. */
const EXPIRY_CHECK_MS = 30_000;

/** @returns null unless the text is a host and a port, such as `10.0.0.1:7001` or `[::1]:7001` */
export function readHostAndPort(text: string): HostAndPort | null {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:/\s[\]]+)):(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  const host = bracketed ?? plain;
  return host === undefined || port > 65_535 ? null : { host, port };
}

export function formatHostAndPort({ host, port }: HostAndPort): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/** Whether only this machine can reach the host. Any name but `localhost` may resolve to another address. */
export function isLoopbackHost(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'));
}

/** Like `connectOnce`, but closes the connection when its credentials are no longer valid. */
export function openSocket(
  address: HostAndPort,
  credentials: Live<Credentials>,
  failures: number,
  onOpen: () => void,
): Socket {
  const socket = connectOnce(address, credentials.current, failures, onOpen);
  if (credentials.current === null) return socket;
  closeWhenDistrusted(socket, credentials);
  return socket.once('secureConnect', () => closeAtExpiry(socket as TLSSocket));
}

/**
 * Connects to another node, and with TLS checks that the CA has signed its certificate. Host names in certificates are
 * not checked: addresses change, and a handshake follows that names the node.
 * @param failures how many attempts have failed since the last connection
 */
export function connectOnce(
  address: HostAndPort,
  tls: Credentials,
  failures: number,
  onOpen?: () => void,
): Socket {
  if (tls === null) return connect({ ...address }, onOpen);
  const proof = 'secrets' in tls ? offerKey(tls, failures) : ({ ...tls, minVersion: 'TLSv1.3' } as const);
  return connectTls({ ...address, ...proof, checkServerIdentity: () => undefined }, onOpen);
}

/**
 * Creates a TLS server that authenticates its clients with the current credentials. TLS checks a client only during the
 * handshake, so the server closes each connection whose credentials may no longer be valid.
 */
export function createMutualTlsServer<T extends Tls | SharedKeys>(
  credentials: Live<T>,
  toOptions: (current: T) => TlsOptions,
): TlsServer {
  // A resumed session would skip the check of the certificate.
  const buildOptions = () => ({
    ...toOptions(credentials.current),
    secureOptions: constants.SSL_OP_NO_TICKET,
  });
  const server = createTlsServer(buildOptions());
  // `setSecureContext` resets every option that it is not given, including `ca`.
  const renewals = credentials.changes.subscribe(() => server.setSecureContext(buildOptions()));
  server.on('connection', (socket: Socket) => closeWhenDistrusted(socket, credentials));
  server.on('secureConnection', closeAtExpiry);
  return server.once('close', () => renewals.unsubscribe());
}

/** Closes a new connection when any CA or secret that is trusted now gets removed. A valid peer connects again. */
function closeWhenDistrusted(socket: Socket, credentials: Live<Credentials>): void {
  const initial = credentials.current;
  const changes = credentials.changes.subscribe(() => {
    const trusted = listTrusted(credentials.current);
    if (listTrusted(initial).some((one) => !trusted.includes(one))) socket.destroy();
  });
  socket.once('close', () => changes.unsubscribe());
}

function listTrusted(tls: Credentials): readonly string[] {
  if (tls === null) return [];
  return 'secrets' in tls ? tls.secrets : splitCertificates(tls.ca);
}

/** Closes a connection when a certificate in the chain of its other end expires. */
function closeAtExpiry(socket: TLSSocket): void {
  if (!socket.authorized || socket.destroyed) return;
  const chain = new Set<DetailedPeerCertificate>();
  // A root is its own issuer.
  for (
    let one = socket.getPeerCertificate(true);
    one?.valid_to && !chain.has(one);
    one = one.issuerCertificate
  )
    chain.add(one);
  // An issuer that has expired already is not part of the path that OpenSSL has verified.
  const ends = [...chain].map((one) => parseTime(one.valid_to));
  const expiryMs = Math.min(...ends.filter((endMs, depth) => depth === 0 || endMs > wallMs()));
  const timers = new NamedTimers();
  const check = () => {
    if (wallMs() >= expiryMs) socket.destroy();
    else timers.set('expiry', Math.min(expiryMs - wallMs(), EXPIRY_CHECK_MS), check);
  };
  socket.once('close', () => timers.clearAll());
  check();
}

export type Listener = {
  readonly port: number;
  /** Records that a connection belongs to a node, so that it is never closed to make space for another. */
  identify(socket: Socket): void;
  /** Accepts no more connections. Resolves when all are closed. */
  close(): Promise<void>;
  /** Closes all connections, also those that are still in their TLS handshake. */
  abort(): void;
};

/**
 * Listens for other nodes.
 * @param onSocket called with each connection, and why its certificate is not valid; null if it is, or without TLS
 * @param onFailure called with the host and the reason when a TLS handshake fails
 * @throws Error when the address cannot be used; the message says only why
 */
export async function listenForPeers(
  address: HostAndPort,
  credentials: Live<Credentials>,
  onSocket: (socket: Socket, fault: string | null) => void,
  onFailure: (host: string, reason: string) => void,
): Promise<Listener> {
  const tls = credentials.current;
  const sockets = new Set<Socket>();
  /** By their address, because a TLS server has two sockets for each connection. */
  const strangers = new Map<string, Socket>();
  // Node itself would close a connection without a valid certificate, and tell neither side why.
  const server =
    tls === null
      ? createServer((socket) => onSocket(socket, null))
      : createPeerServer(credentials as Live<Tls | SharedKeys>).on('secureConnection', (socket) =>
          onSocket(socket, 'secrets' in tls ? null : faultOf(socket)),
        );
  server.maxConnections = MAX_CONNECTIONS;
  server.on('connection', (socket: Socket) => {
    const peer = peerOf(socket);
    sockets.add(socket);
    strangers.set(peer, socket);
    socket.on('close', () => {
      sockets.delete(socket);
      if (strangers.get(peer) === socket) strangers.delete(peer);
    });
    for (const [oldest, stranger] of strangers) {
      if (strangers.size <= MAX_STRANGERS) break;
      strangers.delete(oldest);
      stranger.destroy();
    }
  });
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    if (error.code !== 'ECONNRESET')
      onFailure(hostOf(socket), explainSocketError(error.code ?? error.message, tls));
    // Node leaves a connection open after its handshake has timed out.
    socket.destroy();
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) =>
      reject(new Error(explainSocketError(error.code ?? error.message))),
    );
    server.listen(address, resolve);
  });
  server.removeAllListeners('error');
  const bound = server.address();
  return {
    port: typeof bound === 'object' && bound !== null ? bound.port : address.port,
    identify: (socket) => void strangers.delete(peerOf(socket)),
    close: () => new Promise((resolve) => server.close(() => resolve())),
    abort() {
      for (const socket of sockets) socket.destroy();
    },
  };
}

function faultOf(socket: TLSSocket): string | null {
  if (socket.authorized) return null;
  const code = String((socket as { authorizationError: unknown }).authorizationError);
  return `the certificate of ${hostOf(socket)} ${CERTIFICATE_FAULTS[code] ?? `is not valid (${code})`}`;
}

function createPeerServer(credentials: Live<Tls | SharedKeys>): TlsServer {
  return createMutualTlsServer(credentials, (tls) => {
    if ('secrets' in tls)
      return { ...acceptKeys(credentials as Live<SharedKeys>), handshakeTimeout: HANDSHAKE_MS };
    return {
      ...tls,
      minVersion: 'TLSv1.3',
      requestCert: true,
      rejectUnauthorized: false,
      handshakeTimeout: HANDSHAKE_MS,
    };
  });
}

/** The address and the port of the other end of a connection. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/** The other end of a connection, without the port, which differs each time. */
export function hostOf({ remoteAddress = 'a closed connection' }: Socket): string {
  return remoteAddress.replace(/^::ffff:/, '');
}

const NOT_SIGNED = 'is not signed by the CA in --tls-ca: all nodes need certificates of the same CA';

const CERTIFICATE_FAULTS: { readonly [code: string]: string } = {
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: NOT_SIGNED,
  UNABLE_TO_GET_ISSUER_CERT: NOT_SIGNED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: NOT_SIGNED,
  SELF_SIGNED_CERT_IN_CHAIN: NOT_SIGNED,
  DEPTH_ZERO_SELF_SIGNED_CERT: NOT_SIGNED,
  CERT_SIGNATURE_FAILURE: NOT_SIGNED,
  CERT_HAS_EXPIRED: 'has expired: create a new one',
  CERT_NOT_YET_VALID: 'is not valid yet: check the clocks of both machines',
  INVALID_PURPOSE: 'does not allow this use: it needs the extended key usages clientAuth and serverAuth',
};

const NO_TLS = 'it does not use TLS: give all nodes --tls-cert, --tls-key and --tls-ca, or none';
const NO_COMMON_TOKEN =
  'it is not a node, or the nodes share no admin token: give all of them the same --token-file and the same TLS options';

const FAULTS: { readonly [code: string]: string } = {
  ERR_SSL_WRONG_VERSION_NUMBER: NO_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_TLS,
  ERR_SSL_HTTP_REQUEST: NO_TLS,
  EPROTO: NO_TLS,
  ERR_TLS_HANDSHAKE_TIMEOUT: 'it did not finish the TLS handshake',
  ECONNREFUSED: 'no process is listening at that address',
  ENOTFOUND: 'the host name is unknown',
  EAI_AGAIN: 'the host name could not be resolved',
  EHOSTUNREACH: 'there is no route to the host',
  ENETUNREACH: 'there is no route to the host',
  EADDRINUSE: 'another process uses this port',
  EADDRNOTAVAIL: 'this machine does not have the address',
  EACCES: 'this user may not use the port',
};

/** What the code of an error means, and what to do. Returns other texts unchanged. */
export function explainSocketError(code: string, tls: Credentials = null): string {
  if (tls !== null && 'secrets' in tls && /^(ERR_SSL_|EPROTO$)/.test(code)) return NO_COMMON_TOKEN;
  const fault = CERTIFICATE_FAULTS[code];
  return fault === undefined ? (FAULTS[code] ?? code) : `its certificate ${fault}`;
}

/** Whether trying again does not help. */
export function isLasting(code: string | null): boolean {
  return code !== null && code in CERTIFICATE_FAULTS;
}

/** TLS between nodes that have common secrets and no certificates: pre-shared keys (RFC 5489, RFC 7905). */

/** Another node must know one of these secrets. */
type SharedKeys = { readonly secrets: readonly string[] };

/** TLS 1.3 would let a server show a certificate instead of the key. This cipher suite of TLS 1.2 does not. */
const SUITE = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const;

/** A connection can offer one key. So each failed attempt is followed by one with the next secret. */
function offerKey({ secrets }: SharedKeys, failures: number): ConnectionOptions {
  const secret = secrets[failures % secrets.length];
  return { ...SUITE, pskCallback: () => (secret === undefined ? null : keyOf(secret)) };
}

/** The options of a server that accepts each of the current secrets. */
function acceptKeys(keys: Live<SharedKeys>): TlsOptions {
  return {
    ...SUITE,
    pskCallback: (_, offered) =>
      keys.current.secrets.map(keyOf).find(({ identity }) => identity === offered)?.psk ?? null,
  };
}

/** The identity is sent in the clear. It does not reveal the key. */
function keyOf(secret: string) {
  return { identity: deriveKey(secret, 'identity').toString('hex'), psk: deriveKey(secret, 'key') };
}
