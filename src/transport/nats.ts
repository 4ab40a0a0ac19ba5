import { credsAuthenticator } from '@nats-io/transport-node';
import { parseJson } from '../../machines/json.ts';
import { shorten } from '../../machines/long-strings.ts';
import { monotonicMs, NamedTimers } from '../host/clock.ts';
import { randomId } from '../host/entropy.ts';
import { createLineSplitter, type LineSplitter } from '../host/lines.ts';
import { LINE_LIMIT_BYTES } from '../protocol/receiver.ts';
import { isFields } from '../protocol/values.ts';
import { NATS_RULE, natsTls, readNatsAddress } from './nats-address.ts';
import { NatsLane } from './nats-connection.ts';
import { Joiner } from './parts.ts';
import {
  LARGE_BYTES,
  lengthOf,
  type Message,
  type PeerState,
  type PeerTransport,
  type TransportOptions,
} from './peer-transport.ts';
import type { Tls } from './sockets.ts';
import { rarely } from './warnings.ts';

/**
 * Messages between nodes over NATS. They go to these subjects, so that the permissions of a NATS account can keep each
 * node to its own name:
 *
 *     actorum.CLUSTER.TO.FROM          messages
 *     actorum.CLUSTER.TO.FROM.large    large messages, over a second connection, so that heartbeats do not wait for them
 *     actorum.CLUSTER.alive            each node once a second, and more often while it receives a long message
 */

export type NatsOptions = TransportOptions & {
  /** See `NATS_RULE`. */
  readonly url: string;
  /** The text of a credentials file (`.creds`). */
  readonly credentials?: string | undefined;
  /** Used with `tls://`. */
  readonly tls: Tls | null;
};

type Peer = {
  readonly joiners: { readonly main: Joiner; readonly large: Joiner };
  /** Messages of this turn, which leave together. */
  batch: Message[];
  batchLength: number;
  sent: number;
  received: number;
  dropped: number;
  heardMs: number | null;
  /** When it last said that it had received only a part of a message. */
  receivingMs: number;
};

const ALIVE_MS = 1000;
const RECEIVING_MS = 250;
/** After this time without a further part, a long message does not move any more. */
const STUCK_MS = 750;
const NEVER = Number.NEGATIVE_INFINITY;
/** A node that has been silent for so long is not connected. */
const SILENT_MS = 3500;
const CLOSING_MS = 300;
const NEWLINE = Uint8Array.of(0x0a);

/**
 * Begins to connect, and continues until a server answers.
 * @throws Error when the URL is malformed; the message says what is allowed
 */
export function openNats(options: NatsOptions): PeerTransport {
  const { id, cluster, url, credentials, tls, onMessages, onInfo = () => {} } = options;
  const warn = rarely(options.onWarning);
  const found = readNatsAddress(url);
  if (found === null) throw new Error(`${url} is not the address of a NATS server: write ${NATS_RULE}`);
  const { servers, needsTls, ...login } = found;
  const start = randomId();
  const timers = new NamedTimers();
  const peers = new Map<string, Peer>();
  const root = `actorum.${token(cluster)}`;
  const aliveSubject = `${root}.alive`;
  const connectionOptions = {
    servers,
    ...login,
    ...natsTls(tls, needsTls),
    ...(credentials === undefined ? {} : { authenticator: credsAuthenticator(Buffer.from(credentials)) }),
  };
  let shownMs = NEVER;
  const splitter: LineSplitter = createLineSplitter({ limitBytes: LINE_LIMIT_BYTES, warn, shorten });

  const main = new NatsLane(`actorum ${id}`, connectionOptions, timers, {
    subjects: [`${root}.${token(id)}.*`, aliveSubject],
    onPayload: (subject, payload) =>
      subject === aliveSubject ? hear(payload) : receive(subject, payload, 'main'),
    onUp(server) {
      onInfo(`connected to the NATS server ${server}`);
      sendHeartbeat();
    },
    onDown: (reason) => warn(`no connection to NATS at ${servers.join(', ')}: ${reason}`),
    onRefusal: (reason) => warn(`NATS refuses: ${reason}`),
  });
  const large = new NatsLane(`actorum ${id} large`, connectionOptions, timers, {
    subjects: [`${root}.${token(id)}.*.large`],
    onPayload: (subject, payload) => receive(subject, payload, 'large'),
    onUp() {},
    onDown() {},
    onRefusal: (reason) => warn(`NATS refuses: ${reason}`),
  });

  function peerOf(name: string): Peer {
    let peer = peers.get(name);
    if (peer === undefined) {
      const joiners = { main: new Joiner(), large: new Joiner() };
      peer = {
        joiners,
        batch: [],
        batchLength: 0,
        sent: 0,
        received: 0,
        dropped: 0,
        heardMs: null,
        receivingMs: NEVER,
      };
      peers.set(name, peer);
    }
    return peer;
  }

  function receive(subject: string, payload: Uint8Array, lane: keyof Peer['joiners']): void {
    const from = nameIn(subject.slice(root.length).split('.')[2] ?? '');
    if (from === null) return;
    const peer = peerOf(from);
    peer.heardMs = monotonicMs();
    const whole = peer.joiners[lane].take(payload);
    if (whole === null) {
      if (monotonicMs() - shownMs > RECEIVING_MS) sendHeartbeat();
      return;
    }
    const lines = [...splitter.push(whole), ...splitter.end()];
    peer.received += lines.length;
    if (lines.length > 0) onMessages(lines, from);
  }

  function sendHeartbeat(): void {
    shownMs = monotonicMs();
    main.publish(aliveSubject, Buffer.from(JSON.stringify({ id, start, isReceiving: isReceiving() })));
    timers.set('alive', ALIVE_MS, sendHeartbeat);
  }

  function isReceiving(): boolean {
    const sinceMs = monotonicMs() - STUCK_MS;
    return [...peers.values()].some(
      ({ joiners, heardMs }) =>
        (joiners.main.isWithinMessage || joiners.large.isWithinMessage) && (heardMs ?? NEVER) > sinceMs,
    );
  }

  function hear(payload: Uint8Array): void {
    const other = readHeartbeat(payload);
    if (other === null || other.start === start) return;
    if (other.id === id) {
      const advice = 'stop one of them, or give it another --id';
      return warn(`another node of the cluster ${cluster} is also called ${id}: ${advice}`);
    }
    const peer = peerOf(other.id);
    peer.heardMs = monotonicMs();
    peer.receivingMs = other.isReceiving ? peer.heardMs : NEVER;
  }

  /** Sends the messages for one node that belong together. */
  function flush(to: string, peer: Peer): void {
    const { batch } = peer;
    if (batch.length === 0) return;
    peer.batch = [];
    peer.batchLength = 0;
    count(peer, batch.length, main.publish(`${root}.${token(to)}.${token(id)}`, bytesOf(batch)));
  }

  function count(peer: Peer, messages: number, wasSent: boolean): void {
    if (wasSent) peer.sent += messages;
    else peer.dropped += messages;
  }

  return {
    address: `${root}.${token(id)}`,
    send(to, message, inOrder = false) {
      const peer = peerOf(to);
      const length = lengthOf(message);
      if (!inOrder && length > LARGE_BYTES) {
        count(peer, 1, large.publish(`${root}.${token(to)}.${token(id)}.large`, bytesOf([message])));
        return;
      }
      if (peer.batchLength + length > LARGE_BYTES) flush(to, peer);
      if (peer.batch.length === 0) queueMicrotask(() => flush(to, peer));
      peer.batch.push(message);
      peer.batchLength += length;
    },
    get isTransferring() {
      const sinceMs = monotonicMs() - STUCK_MS;
      const isOtherReceiving = [...peers.values()].some(({ receivingMs }) => receivingMs > sinceMs);
      return main.isSending || large.isSending || isReceiving() || isOtherReceiving;
    },
    peers: () =>
      [...peers].map(([name, { sent, received, dropped, heardMs }]): PeerState => {
        const subject = `${root}.${token(name)}.${token(id)}`;
        const silentMs = heardMs === null ? null : monotonicMs() - heardMs;
        return {
          id: name,
          address: `${root}.${token(name)}`,
          isConnected: main.isUp && silentMs !== null && silentMs < SILENT_MS,
          waitingBytes: main.waitingBytes(subject) + large.waitingBytes(`${subject}.large`),
          sent,
          received,
          dropped,
          silentMs,
        };
      }),
    learn() {},
    async close() {
      for (const [name, peer] of peers) flush(name, peer);
      timers.clear('alive');
      await Promise.all([main.close(CLOSING_MS), large.close(CLOSING_MS)]);
      timers.clearAll();
    },
  };
}

/** A name as a part of a subject, which may contain neither spaces nor `.`, `*` and `>`. */
function token(name: string): string {
  return encodeURIComponent(name).replaceAll('.', '%2E').replaceAll('*', '%2A');
}

function bytesOf(messages: readonly Message[]): Uint8Array {
  if (messages.every((message) => typeof message === 'string')) return Buffer.from(messages.join('\n'));
  return Buffer.concat(
    messages.flatMap((message) => [
      ...(typeof message === 'string' ? [Buffer.from(message)] : message),
      NEWLINE,
    ]),
  );
}

function readHeartbeat(payload: Uint8Array) {
  const heartbeat = parseJson(Buffer.from(payload).toString());
  const { id, start, isReceiving } = isFields(heartbeat) ? heartbeat : {};
  const isValid = typeof id === 'string' && typeof start === 'string';
  return isValid ? { id, start, isReceiving: isReceiving === true } : null;
}

/** The name of a node in a subject; null if no node can have written it. */
function nameIn(token: string): string | null {
  try {
    return decodeURIComponent(token);
  } catch {
    return null;
  }
}
