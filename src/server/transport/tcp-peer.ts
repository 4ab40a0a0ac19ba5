import { monotonicMs } from '../../core/platform/index.ts';
import type { PeerConnection } from './connection.ts';
import type { Handshake, Lane } from './handshake.ts';
import { type LinkDependencies, OutgoingLink, REFUSED } from './link.ts';
import { LARGE_BYTES, type PeerState, type TransportMessage } from './peer-transport.ts';

/** How long a node may be away before the log says so: longer than a restart takes. */
const WARN_AFTER_MS = 3000;

export type TcpPeerDependencies = Omit<LinkDependencies, 'onDropped' | 'onDamage' | 'onUp' | 'onDown'> & {
  onInfo(text: string): void;
  warn(text: string): void;
  /** Called each time the main connection to a peer opens. */
  onReached(): void;
};

/** Another node: the connections to it, those from it, and the counts of their messages. */
export class TcpPeer {
  readonly incoming = new Map<PeerConnection, Handshake>();
  readonly #name: string;
  readonly #deps: TcpPeerDependencies;
  readonly #main: OutgoingLink;
  readonly #large: OutgoingLink;
  readonly #counts = { sent: 0, received: 0, dropped: 0, damaged: 0 };
  #heardMs: number | null = null;
  /** Since when it cannot be reached; null if it can. */
  #downSinceMs: number | null = monotonicMs();
  #hasWarned = false;
  #hasCluster = false;
  #refusal: string | undefined;

  constructor(name: string, deps: TcpPeerDependencies) {
    this.#name = name;
    this.#deps = deps;
    this.#main = this.#createLink('main');
    this.#large = this.#createLink('large');
  }

  get links(): readonly OutgoingLink[] {
    return [this.#main, this.#large];
  }

  get isConnected(): boolean {
    return this.#main.isOpen;
  }

  get isTransferring(): boolean {
    return [...this.links, ...this.incoming.keys()].some((one) => one.isTransferring);
  }

  get state(): PeerState {
    return {
      id: this.#name,
      address: this.#deps.addressOf(this.#name),
      isConnected: this.isConnected,
      refusal: this.#refusal,
      hasCluster: this.#hasCluster,
      waitingBytes: this.#main.waitingBytes + this.#large.waitingBytes,
      ...this.#counts,
      silentMs: this.#heardMs === null ? null : monotonicMs() - this.#heardMs,
    };
  }

  connect(): void {
    this.#main.connect();
  }

  send(message: TransportMessage, inOrder: boolean): void {
    const link = !inOrder && message.length > LARGE_BYTES ? this.#large : this.#main;
    if (link.send(message)) this.#counts.sent += 1;
    else this.#counts.dropped += 1;
  }

  tick(isBlocked: boolean): void {
    for (const one of [...this.links, ...this.incoming.keys()]) one.tick(isBlocked);
  }

  recordHandshake({ clusterId }: Handshake): void {
    this.#hasCluster ||= clusterId !== undefined;
    this.recordHeard(0);
  }

  /** Records that the peer has just sent this many messages. */
  recordHeard(messageCount: number): void {
    this.#counts.received += messageCount;
    this.#heardMs = monotonicMs();
  }

  countDamage(reason: string): void {
    this.#counts.damaged += 1;
    this.#deps.warn(`closed a connection with ${this.#name}: ${reason}`);
  }

  #createLink(lane: Lane): OutgoingLink {
    return new OutgoingLink(this.#name, lane, {
      ...this.#deps,
      onDropped: (count) => (this.#counts.dropped += count),
      onDamage: (reason) => this.countDamage(reason),
      onUp: () => lane === 'main' && this.#reportReached(),
      onDown: (reason, needsHelp) => lane === 'main' && this.#reportMissed(reason, needsHelp),
    });
  }

  #reportReached(): void {
    const { onInfo, addressOf, onReached } = this.#deps;
    onInfo(`connected to ${this.#name} at ${addressOf(this.#name)}`);
    onReached();
    this.#downSinceMs = null;
    this.#refusal = undefined;
    this.#hasWarned = false;
  }

  #reportMissed(reason: string | null, needsHelp: boolean): void {
    const { onInfo, warn, addressOf, isMember } = this.#deps;
    const name = this.#name;
    if (this.#downSinceMs === null) onInfo(`lost the connection to ${name}: ${reason ?? 'it was closed'}`);
    this.#downSinceMs ??= monotonicMs();
    this.#refusal = reason?.startsWith(REFUSED) ? reason.slice(REFUSED.length) : undefined;
    const isLong = monotonicMs() - this.#downSinceMs >= WARN_AFTER_MS;
    if (!isMember(name) || (!needsHelp && (this.#hasWarned || !isLong))) return;
    this.#hasWarned = true;
    warn(`cannot reach ${name} at ${addressOf(name)}: ${reason ?? 'it closes the connection'}`);
  }
}
