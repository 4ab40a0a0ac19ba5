import type { NodeMessage } from '../../../machines/maelstrom/index.ts';
import type { Json } from '../../../machines/util/index.ts';
import type { Line } from '../../core/platform/index.ts';
import type { NodeStreams } from '../../core/replica/index.ts';
import { emit } from '../../core/runtime/index.ts';
import type { Tracer } from '../../core/trace/index.ts';
import {
  decode,
  decodeMessage,
  FORMAT,
  isFields,
  type Protocol,
  pack,
  packList,
  unpack,
} from '../../core/wire/index.ts';
import type { PeerTransport } from '../transport/peer-transport.ts';

/**
 * Encodes and decodes the messages that a node of `actorum serve` exchanges with its peers. It also validates incoming
 * messages, and records all traffic for the `/trace` endpoint.
 */
export class PeerWire {
  readonly tracers = new Set<Tracer>();
  readonly #id: string;
  readonly #transport: PeerTransport;
  readonly #protocol: Protocol;
  readonly #streams: NodeStreams;
  readonly #reported = new Set<string>();

  constructor(id: string, transport: PeerTransport, protocol: Protocol, streams: NodeStreams) {
    this.#id = id;
    this.#transport = transport;
    this.#protocol = protocol;
    this.#streams = streams;
  }

  send(src: string, to: string, body: { readonly [name: string]: Json }): void {
    for (const tracer of this.tracers) tracer.sent(src, to, omitKeys(body as { readonly type: string }));
    // Append and snapshot requests must be delivered in order. A heartbeat must not overtake log entries, and a
    // retransmitted snapshot chunk (which may be truncated) must not overtake the original chunk.
    const isOrdered = body.type === 'append.request' || body.type === 'snapshot.request';
    this.#transport.send(to, packMessage(src, to, body), isOrdered);
  }

  /** Parses a batch of lines from another node, and returns the valid messages. */
  decode(lines: readonly Line[], from: string): NodeMessage[] {
    const messages: NodeMessage[] = [];
    for (const { text, bytes, packed } of lines) {
      const decoded =
        packed === undefined
          ? decode(text, bytes, this.#protocol)
          : decodeMessage(unpackMessage(packed), bytes, text, this.#protocol);
      if (decoded.type !== 'peer' || decoded.src !== from) continue;
      if (typeof decoded.message === 'string') {
        this.#reportUnreadable(decoded.messageType, from, decoded.message);
        continue;
      }
      for (const tracer of this.tracers) {
        const { from: _, ...body } = decoded.message;
        tracer.heard(from, this.#id, omitKeys(body));
      }
      messages.push(decoded.message);
    }
    return messages;
  }

  /** Starts recording this node's state transitions and messages. Returns a function that stops the recording. */
  trace(tracer: Tracer): () => void {
    const steps = this.#streams.steps.subscribe((step) => tracer.step(this.#id, step));
    this.tracers.add(tracer);
    return () => {
      steps.unsubscribe();
      this.tracers.delete(tracer);
    };
  }

  /**
   * Warns about a message that cannot be decoded. The sender retries it forever, so the warning is emitted only once
   * per sender and message type.
   */
  #reportUnreadable(type: string, from: string, fault: string): void {
    const [what, sender] = [type === 'snapshot.request' ? 'a snapshot' : type, JSON.stringify(from)];
    const subject = `${what} from ${sender}`;
    if (this.#reported.has(subject)) return;
    this.#reported.add(subject);
    const text =
      `ignored ${subject}, because this node cannot read it: ${fault}. This node reads up to storage format ${FORMAT}. ` +
      `If ${sender} runs a later version of actorum, upgrade this node`;
    emit(this.#streams.notices, { kind: 'unreadable message', text });
  }
}

/** Removes the conflict store's signing keys from a message. People share traces, and these keys are never replaced. */
function omitKeys<Body extends { readonly type: string }>(body: Body): Body {
  if (!('metadata' in body) || !isFields(body.metadata)) return body;
  const { signingKeys: _, ...metadata } = body.metadata;
  return { ...body, metadata };
}

/** A message with log entries is a list: the rest of the message, and then the entries. */
function packMessage(
  src: string,
  dest: string,
  body: { readonly [name: string]: Json },
): string | Uint8Array {
  const { entries } = body;
  if (body.type !== 'append.request' || !Array.isArray(entries) || entries.length === 0)
    return pack({ src, dest, body });
  return packList(entries, { first: { src, dest, body: { ...body, entries: [] } } });
}

function unpackMessage(packed: Uint8Array): unknown {
  const message = unpack(packed);
  if (!Array.isArray(message)) return message;
  const [envelope, ...entries] = message as unknown[];
  if (!isFields(envelope) || !isFields(envelope.body)) return undefined;
  return { ...envelope, body: { ...envelope.body, entries } };
}
