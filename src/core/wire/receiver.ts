import { ERROR } from '../../../machines/error-codes.ts';
import type {
  ClientRequest,
  MaelstromEvent,
  NodeMessage,
  RawMessage,
  ReplyTo,
} from '../../../machines/maelstrom/events.ts';
import type { JsonEvent, NodeOperation } from '../../../machines/operations.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { hasLog, type Workload } from '../../../machines/workloads.ts';
import { quoted } from '../util/format.ts';
import {
  type Decoded,
  decode,
  decodeParsed,
  describeWrongMsgId,
  encode,
  isReply,
  type RefusedMessage,
  replyTo,
  unknownToClients,
} from './codec.ts';
import { LESSON_REQUESTS } from './lesson-requests.ts';
import { keyValueProtocol, parseWithSchema, unknownType } from './messages.ts';
import type { InitReceived } from './node-start.ts';
import { bytesOfJson, type Fields, isCount, KEY_LIMIT_BYTES, nestsTooDeep, wrongField } from './values.ts';

/**
 * Turns the lines that arrived together into events for the I/O chart. All messages of nodes become one event, and
 * all requests of clients another, so that a burst costs one proposal. Messages of nodes come first, so that the node
 * knows the latest term when it handles the requests. A network does not order messages of different senders, and the
 * order of each sender's messages is kept. No message is moved across an `init`.
 */

/** One line of input, without its terminator, and its length in bytes on the wire. */
export type Line = { readonly text: string; readonly bytes: number };

/** A message of another node that was never written as a line. Only the simulator uses this. */
export type ParsedMessage = Parameters<typeof decodeParsed>[0];

/** The longest line that a node accepts: 16 MiB. */
export const LINE_LIMIT_BYTES = 16 * 1024 * 1024;

/**
 * The space around one operation in a message between nodes: the envelope, the fields of the message, and the entry's
 * origin with three node names of MAX_NAME_LENGTH, each unit of which may be an escape of six bytes.
 */
const ENVELOPE_BYTES = 64 * 1024;

/** The space around one value in a chunk of a snapshot, including its keys and the members. */
const CHUNK_ENVELOPE_BYTES = 2 * 1024 * 1024;

/** The largest operation of the conflict store that fits into a line between nodes, in bytes of JSON. */
export const STORE_OPERATION_LIMIT_BYTES = LINE_LIMIT_BYTES - ENVELOPE_BYTES;

/**
 * The largest operation of a log that fits into a line between nodes, both as an entry and as an item of a snapshot.
 */
export const OPERATION_LIMIT_BYTES = LINE_LIMIT_BYTES - CHUNK_ENVELOPE_BYTES;

/**
 * A key or value can become this many times longer when it is written again: `1e20` becomes 21 digits. So only
 * operations that may exceed a limit are measured.
 */
const MAX_GROWTH = 5.25;

export type Receiver = {
  /** Returns the events for a batch of lines, in the order in which the chart must take them. */
  receive(lines: readonly (Line | ParsedMessage)[]): MaelstromEvent[];
};

/** Gets each line that is a JSON object, and the `init` that has initialized the node, if there was one. */
export type OnMessage = (message: Fields, init: InitReceived | undefined) => void;

type Peer = Extract<Decoded, { type: 'peer' }>;

type Batch = {
  readonly events: MaelstromEvent[];
  dest: string;
  peers: NodeMessage[];
  requests: ClientRequest[];
};

/**
 * Creates a receiver. It takes the nodes of the cluster from the first valid init, as the chart does.
 *
 * @param warn called with one sentence for each line that cannot get a reply
 * @param workload selects the requests that clients may send
 * @param protocol replaces the protocol of the workload, for a node with another state machine
 */
export function createReceiver(
  warn: (text: string) => void,
  workload: Workload = 'lin-kv',
  protocol = keyValueProtocol(workload),
  onMessage?: OnMessage,
): Receiver {
  let peers: ReadonlySet<string> | null = null;
  let init: InitReceived | undefined;
  const onParsed = onMessage && ((message: Fields) => onMessage(message, init));
  const isStore = !hasLog(workload);

  function take(batch: Batch, decoded: Decoded): void {
    switch (decoded.type) {
      case 'garbage':
        return warn(decoded.warning);
      case 'reply':
        return;
      case 'peer':
        return takePeer(batch, decoded);
      case 'request':
        return takeRequest(batch, decoded.dest, decoded.request);
      case 'init.received':
        flush(batch);
        init ??= decoded;
        peers ??= new Set(decoded.nodeIds.filter((name) => name !== decoded.nodeId));
        batch.events.push(decoded);
        return;
      case 'echo.received':
        batch.events.push(decoded);
        return;
      default:
        refuse(batch, decoded);
    }
  }

  function refuse(batch: Batch, event: RefusedMessage): void {
    const { client, msgId, text } = event;
    if (msgId === null) warn(`ignored a message without msg_id from ${quoted(client)}: ${text}`);
    batch.events.push(event);
  }

  function takePeer(batch: Batch, decoded: Peer): void {
    if (!isFromNode(decoded)) refuse(batch, unknownToClients(decoded, protocol));
    else if (typeof decoded.message !== 'string') batch.peers.push(decoded.message);
    else warn(`ignored a malformed ${decoded.messageType} from ${quoted(decoded.src)}: ${decoded.message}`);
  }

  /**
   * Whether a message comes from a node. Before `init` this is unknown, and the chart ignores these messages anyway.
   * Afterwards the conflict store knows its nodes. In a log, members change, and this node may not know the new ones
   * yet (thesis section 4.1). So every sender that names a cluster counts as a node, and `src/core/replica/member.ts` checks
   * the cluster.
   */
  function isFromNode({ src, namesCluster }: Peer): boolean {
    return peers === null || (namesCluster && (peers.has(src) || (!isStore && src !== init!.nodeId)));
  }

  function takeRequest(batch: Batch, dest: string, request: ClientRequest): void {
    // Requests of one event share their `dest`. In practice it is always the name of this node.
    if (batch.requests.length > 0 && batch.dest !== dest) flush(batch);
    batch.dest = dest;
    const { client, msgId } = request;
    // A node of a log may get further members later, so its limits hold even while it is alone.
    const staysHere = peers === null || (isStore && peers.size === 0);
    if (request.bytes * MAX_GROWTH <= KEY_LIMIT_BYTES || staysHere) {
      batch.requests.push(request);
      return;
    }
    const keyBytes = isStore || !('key' in request.op) ? 0 : bytesOfJson(request.op.key);
    if (keyBytes > KEY_LIMIT_BYTES) {
      const found = `one of ${keyBytes} bytes`;
      const text = wrongField('key', `a value of at most ${KEY_LIMIT_BYTES} bytes as JSON`, found);
      refuse(batch, { type: 'invalid.received', client, dest, msgId, code: ERROR.malformedRequest, text });
      return;
    }
    const limit = isStore ? STORE_OPERATION_LIMIT_BYTES : OPERATION_LIMIT_BYTES;
    const bytes =
      request.bytes * MAX_GROWTH <= limit ? request.bytes : largestPart(request.op as NodeOperation);
    if (bytes <= limit) {
      batch.requests.push({ ...request, bytes: Math.max(bytes, request.bytes) });
      return;
    }
    const text = `${request.op.type} takes ${bytes} bytes as JSON; a message between nodes can carry at most ${limit}`;
    refuse(batch, { type: 'invalid.received', client, dest, msgId, code: ERROR.malformedRequest, text });
  }

  function flush(batch: Batch): void {
    if (batch.peers.length > 0) batch.events.push({ type: 'peers.received', messages: batch.peers });
    if (batch.requests.length > 0) {
      batch.events.push({ type: 'requests.received', dest: batch.dest, requests: batch.requests });
    }
    batch.peers = [];
    batch.requests = [];
  }

  return {
    receive(lines) {
      const batch: Batch = { events: [], dest: '', peers: [], requests: [] };
      for (const line of lines) {
        take(
          batch,
          'body' in line ? decodeParsed(line, protocol) : decode(line.text, line.bytes, protocol, onParsed),
        );
      }
      flush(batch);
      return batch.events;
    },
  };
}

/**
 * The receiver for a protocol. After `init`, it passes on every message as it is.
 * @param workload for our own solutions: clients get an error for anything but the requests of this workload
 */
export function createRawReceiver(
  warn: (text: string) => void,
  workload?: Workload,
  onMessage?: OnMessage,
): Receiver {
  const usual = createReceiver(warn, undefined, undefined, onMessage);
  let init: InitReceived | undefined;

  function take(line: Line | ParsedMessage): MaelstromEvent[] {
    const text = 'body' in line ? encode(line.src, line.dest, line.body) : line.text;
    const message = init === undefined ? null : parseRaw(text, (parsed) => onMessage?.(parsed, init));
    if (init === undefined || message === null) {
      const events = usual.receive([line]);
      init ??= events.find((event) => event.type === 'init.received');
      return events;
    }
    const { from, body } = message;
    const isTrusted = workload === undefined || from === 'lin-kv' || init.nodeIds.includes(from);
    if (isTrusted) return [{ type: 'peers.received', messages: [message] }];
    const msgId = replyTo(body.msg_id);
    if (msgId === undefined) return usual.receive([line]);
    const error = findRequestError(workload, body, msgId);
    if (error === null) return [{ type: 'peers.received', messages: [message] }];
    // The I/O chart replies to echo in every workload, and ignores replies.
    if (body.type === 'echo' || isReply(body)) return usual.receive([line]);
    return [{ type: 'invalid.received', client: from, dest: init.nodeId, msgId, ...error }];
  }

  return { receive: (lines) => lines.flatMap(take) };
}

function findRequestError(workload: Workload, body: JsonEvent, msgId: ReplyTo) {
  const [, schema] =
    Object.entries(LESSON_REQUESTS[workload] ?? {}).find(([type]) => type === body.type) ?? [];
  if (schema === undefined)
    return { code: ERROR.notSupported, text: unknownType(body.type, { workload, operations: new Map() }) };
  if (msgId !== null && !isCount(msgId))
    return { code: ERROR.malformedRequest, text: describeWrongMsgId(msgId) };
  const result = parseWithSchema(schema, body);
  return result.ok ? null : { code: ERROR.malformedRequest, text: result.text };
}

/** Null for Maelstrom's `init`, and for a line that is not a message. */
function parseRaw(text: string, onParsed: (message: Fields) => void): RawMessage | null {
  try {
    const message = fromJson(text) as Fields & { body: JsonEvent };
    onParsed(message);
    const { src, body } = message;
    const isMessage = typeof src === 'string' && typeof body.type === 'string' && !nestsTooDeep(text);
    // Protocols such as Bracha's broadcast have an "init" of their own.
    const isInit = body.type === 'init' && 'node_ids' in body;
    return isMessage && !isInit ? { type: 'raw', from: src, body } : null;
  } catch {
    return null;
  }
}

/** The size of the largest part of an operation that one message must carry. Merged entries are sent separately. */
function largestPart(op: NodeOperation): number {
  const parts = op.type === 'kv_merge' ? op.entries : [op];
  return parts.reduce((largest, part) => Math.max(largest, bytesOfJson(part)), 0);
}
