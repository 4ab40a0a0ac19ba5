import type { Socket } from 'node:net';
import { isCount } from '../../core/wire/index.ts';
import { type AddressExchange, reachable } from './address-exchange.ts';
import { PeerConnection } from './connection.ts';
import type { FormatAgreement } from './format-agreement.ts';
import {
  type Handshake,
  isIdentity,
  type Lane,
  type PeerIdentity,
  readAnnouncement,
  readHandshake,
} from './handshake.ts';
import type { TransportOptions } from './peer-transport.ts';
import { hostOf, type Listener } from './sockets.ts';
import type { TcpPeer } from './tcp-peer.ts';

/** How long a connection may take for its handshake, in ticks. */
const HANDSHAKE_TICKS = 12;
const NO_HANDSHAKE = 'it sent no handshake: only Actorum nodes may connect here';

type AcceptorDependencies = Pick<TransportOptions, 'cluster' | 'onMessages'> & {
  readonly identity: PeerIdentity;
  readonly listener: Listener;
  readonly exchange: AddressExchange;
  readonly agreement: FormatAgreement;
  readonly peers: ReadonlyMap<string, TcpPeer>;
  /** Returns a peer, which it adds to `peers` if it is new. */
  peerOf(name: string): TcpPeer;
  sendHandshake(connection: PeerConnection, to: string, lane: Lane): void;
  /** Called when a peer reports that its event loop is blocked. */
  onBlocked(name: string): void;
  onRefusal(host: string, reason: string): void;
  warn(text: string): void;
};

/** Takes the connections from other nodes. It checks the handshake of each, and then passes on what arrives there. */
export class Acceptor {
  readonly #deps: AcceptorDependencies;
  /** Connections that have sent no handshake yet, with their age in ticks. */
  readonly #unidentified = new Map<PeerConnection, number>();

  constructor(deps: AcceptorDependencies) {
    this.#deps = deps;
  }

  accept(socket: Socket, certificateFault: string | null): void {
    const { peers, peerOf, onMessages, onRefusal, warn } = this.#deps;
    const host = hostOf(socket);
    let sender: string | null = null;
    const reject = (reason: string): void => {
      onRefusal(host, reason);
      connection.say('refused', reason);
      connection.end();
    };
    const connection: PeerConnection = new PeerConnection(socket, {
      onMessages(lines) {
        const peer = sender === null ? undefined : peers.get(sender);
        if (sender === null || peer === undefined)
          return connection.drop('it sent messages before its handshake');
        peer.recordHeard(lines.length);
        onMessages(lines, sender);
      },
      onWord: (word, value) => {
        if (sender !== null) {
          const fault = this.#hear(word, value, sender);
          return fault === null ? undefined : reject(fault);
        }
        if (word === 'blocked') return this.#takeBlockedReport(connection, value);
        const found = word === 'greeting' ? this.#checkHandshake(value, host) : NO_HANDSHAKE;
        if (typeof found === 'string') return reject(found);
        sender = found.from;
        this.#admit(connection, found);
      },
      onDamage: (reason) => sender !== null && peerOf(sender).countDamage(reason),
      onClose: (reason) => {
        this.#unidentified.delete(connection);
        if (sender !== null) peers.get(sender)?.incoming.delete(connection);
        else if (reason !== null) warn(`closed a connection from ${host}: ${reason}`);
      },
    });
    this.#unidentified.set(connection, 0);
    if (certificateFault !== null) reject(certificateFault);
  }

  /** Drops the connections whose handshake is overdue. */
  tick(): void {
    for (const [connection, age] of this.#unidentified) {
      if (age > HANDSHAKE_TICKS) connection.drop('it sent no handshake');
      this.#unidentified.set(connection, age + 1);
    }
  }

  /** Ends the connections that belong to no peer. */
  close(): void {
    for (const connection of [...this.#unidentified.keys()]) connection.end();
  }

  #takeBlockedReport(connection: PeerConnection, value: unknown): void {
    const { peers, listener, onBlocked } = this.#deps;
    if (!isConnectedPeer(value, peers)) return connection.end();
    listener.identify(connection.socket);
    this.#unidentified.set(connection, 0);
    onBlocked(value.id);
  }

  /** Returns a peer's handshake, or why it is refused. */
  #checkHandshake(value: unknown, host: string): Handshake | string {
    const { identity, cluster, exchange, agreement, peers, peerOf } = this.#deps;
    const read = readHandshake(value);
    if (typeof read === 'string') return read;
    const found = reachable(read, host);
    if (found.cluster !== cluster)
      return `${found.from} belongs to the cluster ${found.cluster}, and ${identity.id} to ${cluster}`;
    const fault = exchange.check(found) ?? refusalOf(found, identity, peers.get(found.from));
    if (fault !== null) return fault;
    // A node without data must learn that its cluster exists, even if it cannot read the cluster's format.
    peerOf(found.from).recordHandshake(found);
    return agreement.meet(found) ?? found;
  }

  #admit(connection: PeerConnection, found: Handshake): void {
    const { listener, exchange, peerOf, sendHandshake } = this.#deps;
    this.#unidentified.delete(connection);
    const peer = peerOf(found.from);
    listener.identify(connection.socket);
    peer.incoming.set(connection, found);
    sendHandshake(connection, found.from, found.lane);
    connection.expectMessages();
    exchange.accept(found);
    // The node is there, so there is no reason to wait.
    peer.connect();
  }

  /** Returns why the connection must be closed, or null. */
  #hear(word: string, value: unknown, from: string): string | null {
    const { identity, exchange, agreement } = this.#deps;
    if (word === 'format') return isCount(value) ? agreement.adopt(from, value) : 'its format is no number';
    const announcement = word === 'addresses' ? readAnnouncement(value) : null;
    return announcement && exchange.accept(reachable({ ...announcement, from, to: identity.id }, null));
  }
}

/** Why this node does not talk to another one; null if it does. */
function refusalOf(
  { from, to, start: theirStart, addresses }: Handshake,
  { id, start }: PeerIdentity,
  peer: TcpPeer | undefined,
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
function isConnectedPeer(value: unknown, peers: ReadonlyMap<string, TcpPeer>): value is PeerIdentity {
  if (!isIdentity(value)) return false;
  return [...(peers.get(value.id)?.incoming.values() ?? [])].some(({ start }) => start === value.start);
}
