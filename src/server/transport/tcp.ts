import type { Socket } from 'node:net';
import { monotonicMs, NamedTimers, wallMs } from '../../core/host/clock.ts';
import { randomId } from '../../core/host/entropy.ts';
import { ClusterFormat } from '../../core/wire/format.ts';
import { isCount } from '../../core/wire/values.ts';
import type { Live } from '../util/live.ts';
import { AddressBook } from './address-book.ts';
import { AddressExchange, type ExchangeOptions } from './address-exchange.ts';
import { KEEPALIVE_MS, PeerConnection } from './connection.ts';
import { FormatAgreement } from './format-agreement.ts';
import {
  type Handshake,
  isIdentity,
  type Lane,
  type PeerIdentity,
  readAnnouncement,
  readHandshake,
} from './handshake.ts';
import { OutgoingLink, REFUSED } from './link.ts';
import { Liveness, type Targets } from './liveness.ts';
import {
  type Addresses,
  LARGE_BYTES,
  type PeerState,
  type PeerTransport,
  type TransportOptions,
} from './peer-transport.ts';
import {
  type Credentials,
  formatHostAndPort,
  type HostAndPort,
  hostOf,
  listenForPeers,
  readHostAndPort,
} from './sockets.ts';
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
};

/** Another node: the connections to it, and those from it. */
type Peer = {
  readonly main: OutgoingLink;
  readonly large: OutgoingLink;
  readonly incoming: Map<PeerConnection, Handshake>;
  sent: number;
  received: number;
  dropped: number;
  damaged: number;
  heardMs: number | null;
  /** Since when it cannot be reached; null if it can. */
  downSinceMs: number | null;
  hasWarned: boolean;
  refusal?: string | undefined;
};

/** How long a node may be away before the log says so: longer than a restart takes. */
const WARN_AFTER_MS = 3000;
/** How long the last messages may take when the transport closes. */
const CLOSING_MS = 300;
/** How long a connection may take for its handshake, in ticks. */
const HANDSHAKE_TICKS = 12;
/** Announcements are repeated, because a node cannot check or use them until it has a cluster id. */
const ANNOUNCE_TICKS = 4;
const NO_HANDSHAKE = 'it sent no handshake: only Actorum nodes may connect here';
const ANY_HOST: readonly string[] = ['0.0.0.0', '::'];

/** @throws Error when `listen` cannot be used; the message says only why */
export async function openTcp(options: TcpOptions): Promise<TcpTransport> {
  const { id, cluster, tls, onMessages, heartbeatMs, format = new ClusterFormat() } = options;
  const { onInfo = () => {}, onAddresses = () => {}, isMember = () => true, gossips = true } = options;
  const warn = rarely(options.onWarning);
  const refuse = (host: string, reason: string) => warn(`refused a connection from ${host}: ${reason}`);
  const identity = { id, start: randomId() };
  const timers = new NamedTimers();
  const peers = new Map<string, Peer>();
  /** Connections that have sent no handshake yet, with their age in ticks. */
  const unidentified = new Map<PeerConnection, number>();
  let ticks = 0;

  const place = requireAddress(options.listen);
  const listener = await listenForPeers(place, tls, accept, refuse);
  const address = options.address ?? formatHostAndPort({ host: place.host, port: listener.port });
  const book = new AddressBook(id, address, wallMs());
  const exchange = new AddressExchange(book, { ...options, warn, onChange: followAddresses });
  const agreement = new FormatAgreement({
    id,
    format,
    listHandshakes: () =>
      [...peers].flatMap(([name, { incoming }]) => (isMember(name) ? [...incoming.values()] : [])),
  });
  const raises = format.raises.subscribe((raised) => tellAll('format', raised));
  const liveness = heartbeatMs === undefined ? null : new Liveness(heartbeatMs, identity, listTargets);
  const isBlocked = (node: string) => liveness?.isBlocked(node) ?? false;

  function listTargets(): Targets {
    const addresses = [...peers].flatMap(([name, { main }]) => (main.isOpen ? (book.of(name) ?? []) : []));
    return { addresses, credentials: tls.current };
  }

  function peerOf(name: string): Peer {
    const known = peers.get(name);
    if (known !== undefined) return known;
    const peer = createPeer(linkTo(name, 'main'), linkTo(name, 'large'));
    peers.set(name, peer);
    liveness?.start(warn);
    return peer;
  }

  function linkTo(name: string, lane: Lane): OutgoingLink {
    return new OutgoingLink(name, lane, {
      timers,
      tls,
      format,
      isMember,
      addressOf: (node) => book.of(node),
      sendHandshake: (connection, to) => connection.say('greeting', handshakeTo(to, lane)),
      accept: (value, from) => {
        const response = readHandshake(value);
        if (typeof response === 'string') return response;
        if (response.from !== from) return `${response.from} responds there: correct the address of ${from}`;
        return exchange.accept(reachable(response, null)) ?? agreement.meet(response);
      },
      onDropped: (count) => (peerOf(name).dropped += count),
      onDamage: (reason) => countDamage(name, reason),
      onUp: () => lane === 'main' && reached(name, peerOf(name)),
      onDown: (reason, needsHelp) => lane === 'main' && missed(name, peerOf(name), reason, needsHelp),
    });
  }

  function handshakeTo(to: string, lane: Lane): Handshake {
    return {
      format: format.current,
      newestFormat: format.supported.newest,
      cluster,
      from: id,
      to,
      start: identity.start,
      lane,
      ...exchange.buildAnnouncement(),
    };
  }

  function tellAll(word: string, value: unknown): void {
    for (const { main, large } of peers.values()) for (const link of [main, large]) link.say(word, value);
  }

  function reached(name: string, peer: Peer): void {
    onInfo(`connected to ${name} at ${book.of(name)}`);
    liveness?.checkIn();
    peer.downSinceMs = null;
    peer.refusal = undefined;
    peer.hasWarned = false;
  }

  function missed(name: string, peer: Peer, reason: string | null, needsHelp: boolean): void {
    if (peer.downSinceMs === null) onInfo(`lost the connection to ${name}: ${reason ?? 'it was closed'}`);
    peer.downSinceMs ??= monotonicMs();
    peer.refusal = reason?.startsWith(REFUSED) ? reason.slice(REFUSED.length) : undefined;
    const isLong = monotonicMs() - peer.downSinceMs >= WARN_AFTER_MS;
    if (!isMember(name) || (!needsHelp && (peer.hasWarned || !isLong))) return;
    peer.hasWarned = true;
    warn(`cannot reach ${name} at ${book.of(name)}: ${reason ?? 'it closes the connection'}`);
  }

  function countDamage(name: string, reason: string): void {
    peerOf(name).damaged += 1;
    warn(`closed a connection with ${name}: ${reason}`);
  }

  /** Takes a new connection of another node. */
  function accept(socket: Socket, certificateFault: string | null): void {
    const host = hostOf(socket);
    let sender: string | null = null;
    const connection: PeerConnection = new PeerConnection(socket, {
      onMessages(lines) {
        const peer = sender === null ? undefined : peers.get(sender);
        if (sender === null || peer === undefined)
          return connection.drop('it sent messages before its handshake');
        peer.received += lines.length;
        peer.heardMs = monotonicMs();
        onMessages(lines, sender);
      },
      onWord(word, value) {
        if (sender !== null) {
          const fault = hear(word, value, sender);
          return fault === null ? undefined : reject(fault);
        }
        if (word === 'blocked') {
          if (!isConnectedPeer(value, peers)) return connection.end();
          listener.identify(socket);
          unidentified.set(connection, 0);
          return liveness?.markBlocked(value.id);
        }
        const read = word === 'greeting' ? readHandshake(value) : NO_HANDSHAKE;
        if (typeof read === 'string') return reject(read);
        const found = reachable(read, host);
        if (found.cluster !== cluster)
          return reject(`${found.from} belongs to the cluster ${found.cluster}, and ${id} to ${cluster}`);
        const fault = exchange.check(found) ?? refusalOf(found, identity, peers.get(found.from));
        if (fault !== null) return reject(fault);
        // A node without data must learn that its cluster exists, even if it cannot read the cluster's format.
        peerOf(found.from).heardMs = monotonicMs();
        const mismatch = agreement.meet(found);
        if (mismatch !== null) return reject(mismatch);
        sender = found.from;
        unidentified.delete(connection);
        admit(connection, found);
      },
      onDamage: (reason) => sender !== null && countDamage(sender, reason),
      onClose(reason) {
        unidentified.delete(connection);
        if (sender !== null) peers.get(sender)?.incoming.delete(connection);
        else if (reason !== null) warn(`closed a connection from ${host}: ${reason}`);
      },
    });
    unidentified.set(connection, 0);
    if (certificateFault !== null) reject(certificateFault);

    function reject(reason: string): void {
      refuse(host, reason);
      connection.say('refused', reason);
      connection.end();
    }
  }

  function admit(connection: PeerConnection, found: Handshake): void {
    const peer = peerOf(found.from);
    listener.identify(connection.socket);
    peer.incoming.set(connection, found);
    connection.say('greeting', handshakeTo(found.from, found.lane));
    connection.expectMessages();
    exchange.accept(found);
    // The node is there, so there is no reason to wait.
    peer.main.connect();
  }

  /** Returns why the connection must be closed, or null. */
  function hear(word: string, value: unknown, from: string): string | null {
    if (word === 'format') return isCount(value) ? agreement.adopt(from, value) : 'its format is no number';
    const announcement = word === 'addresses' ? readAnnouncement(value) : null;
    return announcement && exchange.accept(reachable({ ...announcement, from, to: id }, null));
  }

  function followAddresses(moved: readonly string[]): void {
    for (const name of moved) {
      peers.get(name)?.main.move();
      peers.get(name)?.large.move();
    }
    if (gossips) tellAll('addresses', exchange.buildAnnouncement());
    onAddresses(book.others);
  }

  function tick(): void {
    ticks += 1;
    if (gossips && ticks % ANNOUNCE_TICKS === 0) tellAll('addresses', exchange.buildAnnouncement());
    for (const [name, peer] of peers) tickPeer(peer, isBlocked(name));
    for (const [connection, age] of unidentified) {
      if (age > HANDSHAKE_TICKS) connection.drop('it sent no handshake');
      unidentified.set(connection, age + 1);
    }
    const members = format.current < format.supported.newest ? options.listMembers?.() : null;
    if (members) agreement.decide(members);
    timers.set('tick', KEEPALIVE_MS, tick);
  }

  exchange.learn(options.peers);
  for (const name of Object.keys(book.others)) peerOf(name);
  tick();

  return {
    address,
    send(to, message, inOrder = false) {
      const peer = peerOf(to);
      const link = !inOrder && message.length > LARGE_BYTES ? peer.large : peer.main;
      if (link.send(message)) peer.sent += 1;
      else peer.dropped += 1;
    },
    get isTransferring() {
      return [...peers.values()].some(isTransferring);
    },
    isBlocked,
    peers: () => [...peers].map(([name, peer]) => stateOf(name, book.of(name), peer)),
    learn: (addresses) => exchange.learn(addresses),
    keep(addresses) {
      exchange.learn(addresses);
      for (const name of Object.keys(addresses)) if (!peers.has(name)) peerOf(name).main.connect();
      for (const [name, { main, large, incoming }] of peers) {
        if (Object.hasOwn(addresses, name) || incoming.size > 0) continue;
        main.close();
        large.close();
        peers.delete(name);
        book.forget(name);
      }
    },
    async close() {
      raises.unsubscribe();
      liveness?.close();
      timers.clearAll();
      const links = [...peers.values()].flatMap(({ main, large }) => [main, large]);
      for (const link of links) link.close();
      const incoming = [...peers.values()].flatMap((peer) => [...peer.incoming.keys()]);
      for (const connection of [...incoming, ...unidentified.keys()]) connection.end();
      timers.set('closing', CLOSING_MS, () => {
        for (const link of links) link.abort();
        listener.abort();
      });
      await listener.close();
      timers.clearAll();
    },
  };
}

function requireAddress(text: string): HostAndPort {
  const place = readHostAndPort(text);
  if (place !== null) return place;
  throw new Error(`${text} is not an address: write a host and a port, such as 10.0.0.1:7001`);
}

function tickPeer({ main, large, incoming }: Peer, isBlocked: boolean): void {
  for (const one of [main, large, ...incoming.keys()]) one.tick(isBlocked);
}

function createPeer(main: OutgoingLink, large: OutgoingLink): Peer {
  return {
    main,
    large,
    incoming: new Map(),
    sent: 0,
    received: 0,
    dropped: 0,
    damaged: 0,
    heardMs: null,
    downSinceMs: monotonicMs(),
    hasWarned: false,
  };
}

/** Why this node does not talk to another one; null if it does. */
function refusalOf(
  { from, to, start: theirStart, addresses }: Handshake,
  { id, start }: PeerIdentity,
  peer: Peer | undefined,
): string | null {
  const there = addresses[from]?.address;
  if (from === id) {
    return theirStart === start
      ? `the address of ${to} points to ${id} itself: correct it`
      : `another node at ${there} is also called ${id}: stop one of them, or give it another --id`;
  }
  if (to !== id) return `this is ${id}, and not ${to}: correct the address of ${to}`;
  const others = [...(peer?.incoming ?? [])].filter(([, other]) => other.start !== theirStart);
  for (const [connection, other] of others) {
    const place = other.addresses[from]?.address;
    // Only one process can listen at an address, so the earlier one is gone.
    if (place === there || !connection.isLively) connection.drop('the peer has restarted');
    else return `${from} runs at ${place} and at ${there}: stop one of them, or give it another --id`;
  }
  return null;
}

/** Only the handshakes of a peer reveal its start, so a stranger cannot name it. */
function isConnectedPeer(value: unknown, peers: ReadonlyMap<string, Peer>): value is PeerIdentity {
  if (!isIdentity(value)) return false;
  return [...(peers.get(value.id)?.incoming.values() ?? [])].some(({ start }) => start === value.start);
}

function isTransferring({ main, large, incoming }: Peer): boolean {
  return [main, large, ...incoming.keys()].some((one) => one.isTransferring);
}

function stateOf(
  id: string,
  address: string | null,
  { main, large, sent, received, dropped, damaged, heardMs, refusal }: Peer,
): PeerState {
  const waitingBytes = main.waitingBytes + large.waitingBytes;
  const silentMs = heardMs === null ? null : monotonicMs() - heardMs;
  return {
    id,
    address,
    isConnected: main.isOpen,
    refusal,
    waitingBytes,
    sent,
    received,
    dropped,
    damaged,
    silentMs,
  };
}

/**
 * A node that listens on all interfaces does not know its own address. Others reach it where its connections come from.
 * @param host where a connection comes from; null to leave the address out
 */
function reachable<T extends Pick<Handshake, 'from' | 'addresses'>>(found: T, host: string | null): T {
  const { [found.from]: own, ...others } = found.addresses;
  const place = own === undefined ? null : readHostAndPort(own.address);
  if (own === undefined || place === null || !ANY_HOST.includes(place.host)) return found;
  if (host === null) return { ...found, addresses: others };
  const address = formatHostAndPort({ host, port: place.port });
  return { ...found, addresses: { ...others, [found.from]: { ...own, address } } };
}
