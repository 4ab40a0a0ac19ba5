import { freshSeed, type NamedTimers } from '../../core/platform/index.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';
import type { Live } from '../util/live.ts';
import { KEEPALIVE_MS, PeerConnection } from './connection.ts';
import type { Lane } from './handshake.ts';
import { QUEUE_LIMIT_BYTES, type TransportMessage } from './peer-transport.ts';
import { type Credentials, explainSocketError, isLasting, openSocket, readHostAndPort } from './sockets.ts';

/** Precedes the reason that another node has given for refusing a connection. */
export const REFUSED = 'it refused: ';

/** What a link needs of the transport. */
export type LinkDependencies = {
  readonly timers: NamedTimers;
  readonly tls: Live<Credentials>;
  readonly format: ClusterFormat;
  /** The address of the other node; null if it is unknown. */
  addressOf(node: string): string | null;
  isMember(node: string): boolean;
  sendHandshake(connection: PeerConnection, to: string, lane: Lane): void;
  /** Takes the response to the handshake. Returns why the connection cannot be used, or null. */
  accept(value: unknown, from: string): string | null;
  /** Messages were dropped. */
  onDropped(count: number): void;
  /** A frame from the other node had a wrong checksum. */
  onDamage(reason: string): void;
  onUp(): void;
  /**
   * @param reason null if the other node has closed the connection in order
   * @param needsHelp whether trying again will not help
   */
  onDown(reason: string | null, needsHelp: boolean): void;
};

const FIRST_PAUSE_MS = 20;
/** So that a node is found soon after its network works again. */
const LONGEST_PAUSE_MS = 500;
/** A connection that is not open after so many ticks is tried again, because its first packet may be lost. */
const OPENING_TICKS = 4;
const HANDSHAKE_TICKS = 12;

/**
 * Keeps one connection to another node, for messages in one direction. Messages wait for at most one attempt to
 * connect, so that the other node never gets a heap of old ones.
 */
export class OutgoingLink {
  readonly #to: string;
  readonly #lane: Lane;
  readonly #deps: LinkDependencies;
  #connection: PeerConnection | null = null;
  #state: 'idle' | 'waiting' | 'opening' | 'handshake' | 'open' | 'closed' = 'idle';
  #queue: TransportMessage[] = [];
  #queueLength = 0;
  #failures = 0;
  /** Since the attempt to connect began. */
  #ticks = 0;
  #reason: string | null = null;

  constructor(to: string, lane: Lane, deps: LinkDependencies) {
    this.#to = to;
    this.#lane = lane;
    this.#deps = deps;
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  get isTransferring(): boolean {
    return this.#state === 'open' && this.#connection?.isTransferring === true;
  }

  get waitingBytes(): number {
    return this.#queueLength + (this.#connection?.waitingBytes ?? 0);
  }

  /** @returns false if the message was dropped */
  send(message: TransportMessage): boolean {
    const length = message.length;
    const waiting = this.waitingBytes;
    if (this.#state === 'closed' || (waiting > 0 && waiting + length > QUEUE_LIMIT_BYTES)) return false;
    if (this.#state === 'open') {
      this.#connection?.send(message);
      return true;
    }
    this.#queue.push(message);
    this.#queueLength += length;
    if (this.#state === 'idle') this.connect();
    return true;
  }

  /** Tells the other node something, if there is a connection. */
  say(word: string, value: unknown): void {
    if (this.#state === 'open') this.#connection?.say(word, value);
  }

  /** Connects now, unless there is a connection or a fresh attempt. */
  connect(): void {
    const isBusy = this.#state === 'open' || this.#state === 'closed';
    const isFresh = (this.#state === 'opening' || this.#state === 'handshake') && this.#ticks < 2;
    if (isBusy || isFresh) return;
    this.#deps.timers.clear(this.#timer);
    this.#connection?.drop('another attempt');
    const address = this.#deps.addressOf(this.#to);
    const place = address === null ? null : readHostAndPort(address);
    if (place === null) {
      this.#state = 'idle';
      this.#forget();
      return;
    }
    this.#state = 'opening';
    this.#ticks = 0;
    this.#reason = null;
    const socket = openSocket(place, this.#deps.tls, this.#failures, () => {
      this.#state = 'handshake';
      this.#deps.sendHandshake(connection, this.#to, this.#lane);
    });
    const connection: PeerConnection = new PeerConnection(socket, {
      onMessages: () => connection.drop('it sent messages in the wrong direction'),
      onWord: (word, value) => this.#hear(connection, word, value),
      onDamage: this.#deps.onDamage,
      onClose: (reason) => {
        if (this.#connection === connection) this.#closed(reason);
      },
    });
    this.#connection = connection;
  }

  /** The address has changed. */
  move(): void {
    if (this.#state === 'closed' || this.#state === 'idle') return;
    this.#connection?.drop('the address has changed');
  }

  tick(isPeerBlocked: boolean): void {
    this.#ticks += 1;
    if (this.#state === 'idle' && this.#lane === 'main') this.#connectIfNeeded();
    if (this.#state === 'open') this.#connection?.tick(isPeerBlocked);
    const limit = this.#state === 'opening' ? OPENING_TICKS : HANDSHAKE_TICKS;
    const isConnecting = this.#state === 'opening' || this.#state === 'handshake';
    if (isConnecting && this.#ticks > limit) this.#connection?.drop('no response');
  }

  close(): void {
    const wasOpen = this.#state === 'open';
    this.#state = 'closed';
    this.#deps.timers.clear(this.#timer);
    this.#forget();
    if (wasOpen) this.#connection?.end();
    else this.#connection?.drop('closed');
  }

  /** Closes the connection without waiting for the other node. */
  abort(): void {
    this.#connection?.drop('closed');
  }

  get #timer(): string {
    return `${this.#lane} ${this.#to}`;
  }

  /** What a connection that is closed before the handshake can mean. */
  get #noResponseReason(): string {
    const tls = this.#deps.tls.current;
    const lack = tls !== null && 'secrets' in tls ? 'it has no --token-file' : 'it does not use TLS';
    const difference = tls === null ? 'it uses TLS or a --token-file, and this node does not' : lack;
    return `it closes the connection at once: perhaps ${difference}`;
  }

  #hear(connection: PeerConnection, word: string, value: unknown): void {
    if (connection !== this.#connection) return;
    if (word === 'refused') {
      this.#reason = REFUSED + (typeof value === 'string' ? value : 'it gave no reason');
    } else if (this.#state === 'handshake') {
      this.#reason = word === 'greeting' ? this.#deps.accept(value, this.#to) : `it responded with ${word}`;
      if (this.#reason === null) this.#opened(connection);
      else connection.drop(this.#reason);
    }
  }

  #opened(connection: PeerConnection): void {
    this.#state = 'open';
    this.#failures = 0;
    // The format may have risen since the handshake was sent.
    connection.say('format', this.#deps.format.current);
    for (const message of this.#queue) connection.send(message);
    this.#queue = [];
    this.#queueLength = 0;
    this.#deps.onUp();
  }

  #closed(reason: string | null): void {
    this.#connection = null;
    if (this.#state === 'closed') return;
    const lacksResponse = this.#state !== 'open' && (reason === null || reason === 'ECONNRESET');
    const why = this.#reason ?? (lacksResponse ? this.#noResponseReason : reason);
    this.#deps.onDown(
      why === null ? null : explainSocketError(why, this.#deps.tls.current),
      this.#reason !== null || isLasting(why),
    );
    this.#forget();
    this.#state = 'waiting';
    this.#failures += 1;
    const pauseMs = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** Math.min(this.#failures - 1, 20));
    // Nodes that were cut off together do not come back at the same moment.
    const jitter = 0.5 + freshSeed() / 2 ** 33;
    // An attempt that has taken long needs no further pause.
    const restMs = Math.max(FIRST_PAUSE_MS, pauseMs - this.#ticks * KEEPALIVE_MS);
    this.#deps.timers.set(this.#timer, restMs * jitter, () => this.#connectIfNeeded());
  }

  #connectIfNeeded(): void {
    if (this.#queue.length > 0 || this.#deps.isMember(this.#to)) this.connect();
    else this.#state = 'idle';
  }

  #forget(): void {
    if (this.#queue.length > 0) this.#deps.onDropped(this.#queue.length);
    this.#queue = [];
    this.#queueLength = 0;
  }
}
