import type { Socket } from 'node:net';
import type { Subscription } from 'rxjs';
import { NamedTimers, randomId, wallMs } from '../../core/platform/index.ts';
import { ClusterFormat } from '../../core/wire/index.ts';
import type { Live } from '../util/live.ts';
import { Acceptor } from './acceptor.ts';
import { AddressBook } from './address-book.ts';
import { AddressExchange, type ExchangeOptions, reachable } from './address-exchange.ts';
import { KEEPALIVE_MS, type PeerConnection } from './connection.ts';
import { FormatAgreement } from './format-agreement.ts';
import { type Handshake, type Lane, type PeerIdentity, readHandshake } from './handshake.ts';
import { Introductions } from './introductions.ts';
import { Liveness, type Targets } from './liveness.ts';
import type {
  Addresses,
  PeerState,
  PeerTransport,
  TransportMessage,
  TransportOptions,
} from './peer-transport.ts';
import {
  type Credentials,
  formatHostAndPort,
  type HostAndPort,
  type Listener,
  listenForPeers,
  readHostAndPort,
} from './sockets.ts';
import { TcpPeer } from './tcp-peer.ts';
import { rarely } from './warnings.ts';

/**
 * Messages between nodes over TCP. Each node connects to the others to send, and accepts their connections to receive.
 * Large messages have a second connection, so that heartbeats do not wait for them.
 */

export type TcpOptions = TransportOptions &
  ExchangeOptions & {
    /** The host and port where this node accepts connections. Port 0 takes any free port. */
    readonly listen: string;
    /** Where others reach this node, if that is not `listen`. */
    readonly address?: string | undefined;
    /** The addresses of other nodes. */
    readonly peers: Addresses;
    readonly tls: Live<Credentials>;
    /** Called with the addresses of all other nodes when one changes. A node that keeps them finds the others again. */
    readonly onAddresses?: (addresses: Addresses) => void;
    /** The format of the node's messages. The transport raises it when a peer has a newer one. Default: the oldest. */
    readonly format?: ClusterFormat;
    /**
     * The members of the cluster; null while this node's list may be out of date. The transport raises the format when
     * all of them support a newer one.
     */
    readonly listMembers?: () => readonly string[] | null;
    /** The interval of the reports that peers get while this node's event loop is blocked. Default: no reports. */
    readonly heartbeatMs?: number;
  };

export type TcpTransport = PeerTransport & {
  /** Connects to these nodes, and forgets all others that have no connection to this one. For names that are used once. */
  keep(addresses: Addresses): void;
  /** Tries once to meet the nodes to which there is no connection at these other addresses. See `Introductions`. */
  introduce(addresses: Addresses): void;
};

/** How long the last messages may take when the transport closes. */
const CLOSING_MS = 300;
/** Announcements are repeated, because a node cannot check or use them until it has a cluster id. */
const ANNOUNCE_TICKS = 4;

/** The port on which a node listens, and its log of what happens there. */
type Port = {
  readonly listener: Listener;
  /** Where others reach this node. */
  readonly address: string;
  warn(text: string): void;
  onRefusal(host: string, reason: string): void;
};

/** @throws Error when `listen` cannot be used; the message says only why */
export async function openTcp(options: TcpOptions): Promise<TcpTransport> {
  const warn = rarely(options.onWarning);
  const onRefusal = (host: string, reason: string) => warn(`refused a connection from ${host}: ${reason}`);
  const place = requireAddress(options.listen);
  // The first connection arrives in a later turn of the event loop, when `network` exists.
  const accept = (socket: Socket, fault: string | null) => network.acceptor.accept(socket, fault);
  const listener = await listenForPeers(place, options.tls, accept, onRefusal);
  const address = options.address ?? formatHostAndPort({ host: place.host, port: listener.port });
  const network: TcpNetwork = new TcpNetwork(options, { listener, address, warn, onRefusal });
  return network;
}

function requireAddress(text: string): HostAndPort {
  const place = readHostAndPort(text);
  if (place !== null) return place;
  throw new Error(`${text} is not an address: write a host and a port, such as 10.0.0.1:7001`);
}

/** Keeps the set of peers, and tells them this node's format and the addresses that it knows. */
class TcpNetwork implements TcpTransport {
  readonly address: string;
  readonly acceptor: Acceptor;
  readonly #options: TcpOptions;
  readonly #port: Port;
  readonly #identity: PeerIdentity;
  readonly #format: ClusterFormat;
  readonly #timers = new NamedTimers();
  readonly #peers = new Map<string, TcpPeer>();
  readonly #book: AddressBook;
  readonly #exchange: AddressExchange;
  readonly #agreement: FormatAgreement;
  readonly #introductions: Introductions;
  readonly #raises: Subscription;
  readonly #liveness: Liveness | null;
  #ticks = 0;

  constructor(options: TcpOptions, port: Port) {
    const { id, cluster, onMessages, heartbeatMs, format = new ClusterFormat() } = options;
    const { address, listener, warn, onRefusal } = port;
    const identity = { id, start: randomId() };
    this.address = address;
    this.#options = options;
    this.#port = port;
    this.#identity = identity;
    this.#format = format;
    this.#book = new AddressBook(id, address, wallMs());
    this.#exchange = new AddressExchange(this.#book, {
      ...options,
      warn,
      onChange: (moved) => this.#followAddresses(moved),
    });
    this.#agreement = new FormatAgreement({ id, format, listHandshakes: () => this.#listHandshakes() });
    this.#introductions = new Introductions({
      tls: options.tls,
      format,
      sendHandshake: (connection, to, lane) => this.#sendHandshake(connection, to, lane),
      accept: (value, from) => this.#takeResponse(value, from),
    });
    this.#raises = format.raises.subscribe((raised) => this.#tellAll('format', raised));
    this.#liveness =
      heartbeatMs === undefined ? null : new Liveness(heartbeatMs, identity, () => this.#listTargets());
    this.acceptor = new Acceptor({
      identity,
      cluster,
      listener,
      exchange: this.#exchange,
      agreement: this.#agreement,
      peers: this.#peers,
      peerOf: (name) => this.#peerOf(name),
      sendHandshake: (connection, to, lane) => this.#sendHandshake(connection, to, lane),
      onMessages,
      onBlocked: (name) => this.#liveness?.markBlocked(name),
      onRefusal,
      warn,
    });
    this.learn(options.peers);
    for (const name of Object.keys(this.#book.others)) this.#peerOf(name);
    this.#tick();
  }

  send(to: string, message: TransportMessage, inOrder = false): void {
    this.#peerOf(to).send(message, inOrder);
  }

  get isTransferring(): boolean {
    return [...this.#peers.values()].some((peer) => peer.isTransferring);
  }

  isBlocked(node: string): boolean {
    return this.#liveness?.isBlocked(node) ?? false;
  }

  peers(): PeerState[] {
    return [...this.#peers.values()].map((peer) => peer.state);
  }

  learn(addresses: Addresses): void {
    this.#exchange.learn(addresses);
  }

  keep(addresses: Addresses): void {
    this.learn(addresses);
    for (const name of Object.keys(addresses)) if (!this.#peers.has(name)) this.#peerOf(name).connect();
    for (const [name, { links, incoming }] of this.#peers) {
      if (Object.hasOwn(addresses, name) || incoming.size > 0) continue;
      for (const link of links) link.close();
      this.#peers.delete(name);
      this.#book.forget(name);
    }
  }

  introduce(addresses: Addresses): void {
    const untried = Object.entries(addresses).filter(
      ([name, address]) =>
        name !== this.#identity.id && !this.#peers.get(name)?.isConnected && address !== this.#book.of(name),
    );
    this.#introductions.attempt(Object.fromEntries(untried));
  }

  async close(): Promise<void> {
    const { listener } = this.#port;
    this.#raises.unsubscribe();
    this.#liveness?.close();
    this.#introductions.close();
    this.#timers.clearAll();
    const peers = [...this.#peers.values()];
    const links = peers.flatMap((peer) => peer.links);
    for (const link of links) link.close();
    for (const connection of peers.flatMap((peer) => [...peer.incoming.keys()])) connection.end();
    this.acceptor.close();
    this.#timers.set('closing', CLOSING_MS, () => {
      for (const link of links) link.abort();
      listener.abort();
    });
    await listener.close();
    this.#timers.clearAll();
  }

  #peerOf(name: string): TcpPeer {
    const known = this.#peers.get(name);
    if (known !== undefined) return known;
    const { warn } = this.#port;
    const peer = new TcpPeer(name, {
      timers: this.#timers,
      tls: this.#options.tls,
      format: this.#format,
      isMember: (node) => this.#isMember(node),
      addressOf: (node) => this.#book.of(node),
      sendHandshake: (connection, to, lane) => this.#sendHandshake(connection, to, lane),
      accept: (value, from) => this.#takeResponse(value, from),
      onInfo: (text) => this.#options.onInfo?.(text),
      warn,
      onReached: () => this.#liveness?.checkIn(),
    });
    this.#peers.set(name, peer);
    this.#liveness?.start(warn);
    return peer;
  }

  #isMember(node: string): boolean {
    return this.#options.isMember?.(node) ?? true;
  }

  #listHandshakes(): Handshake[] {
    return [...this.#peers].flatMap(([name, { incoming }]) =>
      this.#isMember(name) ? [...incoming.values()] : [],
    );
  }

  #listTargets(): Targets {
    const addresses = [...this.#peers].flatMap(([name, peer]) =>
      peer.isConnected ? (this.#book.of(name) ?? []) : [],
    );
    return { addresses, credentials: this.#options.tls.current };
  }

  #sendHandshake(connection: PeerConnection, to: string, lane: Lane): void {
    connection.say('greeting', {
      format: this.#format.current,
      newestFormat: this.#format.supported.newest,
      cluster: this.#options.cluster,
      from: this.#identity.id,
      to,
      start: this.#identity.start,
      lane,
      ...this.#exchange.buildAnnouncement(),
    } satisfies Handshake);
  }

  /** Takes the response to this node's handshake. Returns why the connection cannot be used, or null. */
  #takeResponse(value: unknown, from: string): string | null {
    const response = readHandshake(value);
    if (typeof response === 'string') return response;
    if (response.from !== from) return `${response.from} responds there: correct the address of ${from}`;
    return this.#exchange.accept(reachable(response, null)) ?? this.#agreement.meet(response);
  }

  #tellAll(word: string, value: unknown): void {
    for (const { links } of this.#peers.values()) for (const link of links) link.say(word, value);
  }

  #announceAddresses(): void {
    if (this.#options.gossips !== false) this.#tellAll('addresses', this.#exchange.buildAnnouncement());
  }

  #followAddresses(moved: readonly string[]): void {
    for (const name of moved) for (const link of this.#peers.get(name)?.links ?? []) link.move();
    this.#announceAddresses();
    this.#options.onAddresses?.(this.#book.others);
  }

  #tick(): void {
    this.#ticks += 1;
    if (this.#ticks % ANNOUNCE_TICKS === 0) this.#announceAddresses();
    for (const [name, peer] of this.#peers) peer.tick(this.isBlocked(name));
    this.acceptor.tick();
    const { current, supported } = this.#format;
    const members = current < supported.newest ? this.#options.listMembers?.() : null;
    if (members) this.#agreement.decide(members);
    this.#timers.set('tick', KEEPALIVE_MS, () => this.#tick());
  }
}
