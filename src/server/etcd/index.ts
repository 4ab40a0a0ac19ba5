import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { type ConnectionInjector, ServerCredentials } from '@grpc/grpc-js';
import type { Registry } from 'prom-client';
import { type Logger, NamedTimers, pollUntil } from '../../core/platform/index.ts';
import { AuditLog } from '../http/audit-log.ts';
import { ByteBudget } from '../http/byte-budget.ts';
import { NO_CREDENTIALS, type NodeCredentials } from '../http/credential-files.ts';
import { IdleConnections } from '../http/idle-connections.ts';
import { LIMITS, type Limits } from '../http/limits.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import {
  BACKLOG,
  createMutualTlsServer,
  formatHostAndPort,
  type HostAndPort,
  peerOf,
  readHostAndPort,
  type Tls,
} from '../transport/sockets.ts';
import { constant, derive, type Live } from '../util/live.ts';
import { Calls } from './calls.ts';
import { createGateway } from './gateway.ts';
import { createGrpcServer } from './grpc.ts';
import { EtcdMember } from './member.ts';

/** etcd's v3 protocol on the keys of the Raft store: gRPC and the JSON gateway on one port. See docs/etcd.md. */

export type EtcdOptions = HostAndPort & {
  /** With TLS, each client must have a certificate that `etcdClientCa` has signed. */
  readonly credentials?: Live<NodeCredentials>;
  /** Whether the gateway also serves the visitors of a proxy without TLS. */
  readonly isInsecure?: boolean;
  readonly log: Logger;
  readonly auditLog?: AuditLog;
  readonly budget?: ByteBudget;
  readonly limits?: Partial<Limits>;
};

export type EtcdServer = {
  /** Where clients reach the port, such as `http://10.0.0.1:2379`. */
  readonly url: string;
  readonly metrics: Registry;
  /** Ends all streams, and waits for the other calls to finish. */
  close(): Promise<void>;
};

/** How each HTTP/2 connection begins. No method of HTTP/1 does. */
const PREFACE = 'PRI';
/** The whole preface of a client, and the head of its first frame (RFC 9113, section 3.4). */
const HANDSHAKE_BYTES = 24 + 9;

/** @throws Error if it cannot listen on the address */
export async function openEtcd(node: ServedNode, options: EtcdOptions): Promise<EtcdServer> {
  const { host, port, credentials = constant(NO_CREDENTIALS), log, auditLog = new AuditLog(log) } = options;
  const tls = credentials.current.tls && derive(credentials, selectTls);
  const limits = { ...LIMITS, ...options.limits };
  const { budget = new ByteBudget(limits) } = options;
  const calls = new Calls(new EtcdMember(node), limits, log, auditLog, budget);
  const sockets = new Map<string, Socket>();
  const grpc = acceptGrpc(calls, sockets, budget);
  const listener = createListener(tls, limits, (socket, isHttp2) => {
    // With TLS, this socket wraps the one of the `connection` event, and has the client's certificate.
    if (sockets.has(peerOf(socket))) sockets.set(peerOf(socket), socket);
    if (!isHttp2) return void gateway.emit('connection', socket);
    idle.markBusy(socket);
    awaitSettings(socket, limits);
    grpc.accept(socket);
  });
  const idle = new IdleConnections(listener, budget);
  const gateway = createGateway(calls, { limits, budget, idle, refusesProxies: !tls && !options.isInsecure });
  listener.maxConnections = limits.connections;
  listener.on('connection', (socket) => {
    const peer = peerOf(socket);
    sockets.set(peer, socket);
    socket.on('error', () => socket.destroy()).on('close', () => sockets.delete(peer));
  });
  listener.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    // A TCP probe closes its connection before the handshake.
    if (error.code !== 'ECONNRESET' || socket.authorizationError) auditLog.denials.certificate += 1;
  });
  const interruptions = node.interruptions.subscribe((reason) => {
    calls.interruptStreams(reason);
    if (calls.member.isRemoved) grpc.disconnect();
  });
  const close = async () => {
    interruptions.unsubscribe();
    listener.close();
    calls.endStreams();
    grpc.disconnect();
    await pollUntil(() => calls.open === 0, limits.requestMs);
    gateway.close();
    await pollUntil(() => sockets.size === 0, limits.drainMs);
    for (const socket of sockets.values()) socket.destroy();
  };
  await once(listener.listen(port, host, BACKLOG), 'listening').catch(async (error) => {
    await close();
    throw error;
  });
  listener.on('error', (error) => log.warn(`the etcd port cannot accept a connection: ${error.message}`));
  const address = { host: findPublicHost(node, host), port: (listener.address() as AddressInfo).port };
  return {
    url: `${tls === null ? 'http' : 'https'}://${formatHostAndPort(address)}`,
    metrics: calls.metrics.registry,
    close,
  };
}

/**
 * Takes gRPC connections while the node is a member. etcd's Go client sends its calls to all connected endpoints in turn,
 * and repeats no write after an error, so a removed node must not stay connected.
 */
function acceptGrpc(calls: Calls, sockets: ReadonlyMap<string, Socket>, budget: ByteBudget) {
  const server = createGrpcServer(calls, sockets, budget);
  let injector: ConnectionInjector | null = null;
  return {
    accept(socket: Socket): void {
      if (calls.member.isRemoved) return void socket.destroy();
      injector ??= server.createConnectionInjector(ServerCredentials.createInsecure());
      injector.injectConnection(socket);
    },
    /** Closes each connection as soon as its calls have ended. */
    disconnect(): void {
      injector?.destroy();
      injector = null;
    },
  };
}

function selectTls({ tls, etcdClientCa }: NodeCredentials): Tls {
  if (tls === null || etcdClientCa === null) throw new Error('TLS needs a certificate and a client CA');
  return { ...tls, ca: etcdClientCa };
}

function createListener(
  tls: Live<Tls> | null,
  limits: Limits,
  accept: (socket: Socket, isHttp2: boolean) => void,
): Server {
  const tcp = { noDelay: true, keepAlive: true, keepAliveInitialDelay: limits.keepAliveMs };
  if (tls !== null) {
    // Most clients that offer both, such as curl, want the gateway. Some Go programs speak gRPC all the same.
    const ALPNProtocols = ['http/1.1', 'h2'];
    const options = {
      ...tcp,
      ALPNProtocols,
      requestCert: true,
      rejectUnauthorized: true,
      handshakeTimeout: limits.headersMs,
    };
    const server = createMutualTlsServer(tls, (current) => ({ ...options, ...current }));
    server.on('secureConnection', (socket) => {
      if (socket.alpnProtocol === 'h2') return accept(socket, true);
      socket.on('error', () => socket.destroy());
      sniffProtocol(socket, limits, (isHttp2) => {
        // The HTTP/2 server of Node.js refuses a socket that has negotiated anything else.
        if (isHttp2) socket.alpnProtocol = 'h2';
        accept(socket, isHttp2);
      });
    });
    return server.on('tlsClientError', (_error, socket) => socket.destroy());
  }
  return createServer(tcp, (socket) => sniffProtocol(socket, limits, (isHttp2) => accept(socket, isHttp2)));
}

/** Looks at the first bytes of a connection, and puts them back. */
function sniffProtocol(socket: Socket, limits: Limits, done: (isHttp2: boolean) => void): void {
  const drop = () => socket.destroy();
  const sniff = () => {
    const start = socket.read(PREFACE.length) as Buffer | null;
    if (start === null) return;
    socket.off('readable', sniff).setTimeout(0, drop).unshift(start);
    done(start.toString() === PREFACE);
  };
  socket.setTimeout(limits.headersMs, drop).on('readable', sniff);
}

/** Closes an HTTP/2 connection whose handshake does not arrive in time. Node.js has no such deadline. */
function awaitSettings(socket: Socket, limits: Limits): void {
  const timers = new NamedTimers();
  timers.set('handshake', limits.headersMs, () => socket.bytesRead < HANDSHAKE_BYTES && socket.destroy());
  socket.once('close', () => timers.clearAll());
}

/** A port on all interfaces is announced under the host at which the other nodes reach this one. */
function findPublicHost(node: ServedNode, host: string): string {
  if (host !== '0.0.0.0' && host !== '::') return host;
  return readHostAndPort(node.invitation().addresses[node.id] ?? '')?.host ?? host;
}
