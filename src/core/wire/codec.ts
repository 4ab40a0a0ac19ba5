import { ERROR } from '../../../machines/error-codes.ts';
import type {
  ClientRequest,
  MaelstromEvent,
  NodeMessage,
  ReplyTo,
} from '../../../machines/maelstrom/events.ts';
import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { quoted } from '../util/format.ts';
import {
  ECHO,
  INIT,
  keyValueProtocol,
  type OperationSchemas,
  type Protocol,
  parseWithSchema,
  unknownType,
} from './messages.ts';
import { isPeerType, peerMessage } from './peer-messages.ts';
import {
  type Fields,
  inBrief,
  inexactField,
  inexactNumber,
  isCount,
  isFields,
  MAX_LINE_LEVELS,
  nestsTooDeep,
  wrongField,
} from './values.ts';

/** Converts between lines of text and messages. */

/** The sender and the receiver of a message. */
type Envelope = { readonly src: string; readonly dest: string };

/** The events for the I/O chart that come from one message of a client. */
type ClientEvent = Extract<
  MaelstromEvent,
  { type: 'init.received' | 'init.malformed' | 'echo.received' | 'invalid.received' }
>;

/** A message that cannot be carried out. `text` is for the error reply. */
export type RefusedMessage = Extract<ClientEvent, { readonly text: string }>;

/** One line, parsed and classified. */
export type Decoded =
  | ClientEvent
  | { readonly type: 'request'; readonly dest: string; readonly request: ClientRequest }
  /**
   * A message whose type only nodes use. The codec does not know whether `src` is a node; if it is a client,
   * `unknownToClients` gives the error. `message` is null when the body does not have the shape of its type.
   */
  | (Envelope & {
      readonly type: 'peer';
      readonly msgId: ReplyTo;
      readonly messageType: string;
      /** Whether the message names a cluster, as only those of nodes do. */
      readonly namesCluster: boolean;
      /** The message, or a sentence that names its malformed part. */
      readonly message: NodeMessage | string;
    })
  /** A reply. Nodes send no requests that get such a reply, so it is ignored. */
  | { readonly type: 'reply' }
  /** Not a valid message. */
  | { readonly type: 'garbage'; readonly warning: string };

type Body = Fields & { readonly type: string };

/** The messages between its nodes are also those of ryw-kv. */
const LIN_KV = keyValueProtocol('lin-kv');
/** A whole line, for hints. */
export const EXAMPLE_MESSAGE = encode('c0', 'n1', {
  type: 'init',
  msg_id: 1,
  node_id: 'n1',
  node_ids: ['n1'],
});
const MSG_ID_RULE = `an integer from 0 to ${Number.MAX_SAFE_INTEGER}`;

/**
 * Parses one line. Never throws.
 *
 * @param text the line without its terminator
 * @param bytes its length on the wire
 * @param protocol selects the known requests
 * @param onParsed called with the line as an object, before it is validated
 */
export function decode(
  text: string,
  bytes: number,
  protocol: Protocol = LIN_KV,
  onParsed?: (message: Fields) => void,
): Decoded {
  if (nestsTooDeep(text)) return garbage(`nested deeper than ${MAX_LINE_LEVELS} levels`, text);
  let message: unknown;
  try {
    message = fromJson(text);
  } catch {
    return garbage('not JSON', text);
  }
  if (isFields(message)) onParsed?.(message);
  return decodeMessage(message, bytes, text, protocol);
}

/** Does the same for a parsed message. `text` is its line, if it had one. */
export function decodeMessage(message: unknown, bytes: number, text: string, protocol: Protocol): Decoded {
  if (!isFields(message)) return garbage('a message must be an object', text);
  const { src, dest, body } = message;
  if (body === undefined && typeof message.type === 'string')
    return garbage(`a body needs an envelope, as in ${EXAMPLE_MESSAGE}`, text);
  if (typeof src !== 'string') return garbage('"src" must be a string', text);
  if (typeof dest !== 'string') return garbage('"dest" must be a string', text);
  if (!isFields(body)) return garbage('"body" must be an object', text);
  if (typeof body.type !== 'string') return garbage('"body.type" must be a string', text);
  const decoded = decodeBody({ src, dest }, body as Body, bytes, text, protocol);
  return decoded.type === 'init.received' && isCount(message.id)
    ? { ...decoded, envelopeId: message.id }
    : decoded;
}

/**
 * Decodes a message that was never serialized, as in the simulator. It is JSON, and its numbers were
 * not rounded. The body is not copied: it becomes the message itself.
 */
export function decodeParsed(
  { src, dest, body }: Envelope & { readonly body: { readonly [name: string]: Json } },
  protocol: Protocol,
): Decoded {
  if (typeof body.type !== 'string') return garbage('"body.type" must be a string', encode(src, dest, body));
  // The length of messages between nodes is not needed.
  const bytes = isPeerType(body.type) ? 0 : encode(src, dest, body).length;
  return decodeBody({ src, dest }, body as Body, bytes, '', protocol);
}

function decodeBody(
  { src, dest }: Envelope,
  body: Body,
  bytes: number,
  text: string,
  protocol: Protocol,
): Decoded {
  if (isReply(body)) return { type: 'reply' };
  const msgId = replyTo(body.msg_id);
  if (msgId === undefined) {
    return garbage(`"body.msg_id" must be ${MSG_ID_RULE}, not ${inBrief(body.msg_id)}`, text);
  }
  if (isPeerType(body.type)) {
    return {
      type: 'peer',
      src,
      dest,
      msgId,
      messageType: body.type,
      namesCluster: typeof body.cluster === 'string',
      message: peerMessage(src, body, protocol),
    };
  }
  const known = protocol.operations;
  if (!known.has(body.type) && body.type !== 'init' && body.type !== 'echo') {
    return unknown({ src, dest }, msgId, body.type, protocol);
  }
  if (msgId !== null && !isCount(msgId))
    return refused({ src, dest }, msgId, describeWrongMsgId(msgId), body.type === 'init');
  if (body.type === 'init') return decodeInit({ src, dest }, body, msgId);
  return decodeRequest({ src, dest }, body, msgId, bytes, text, known);
}

function decodeInit({ src, dest }: Envelope, body: Body, msgId: number | null): Decoded {
  const init = parseWithSchema(INIT, body);
  if (!init.ok) return refused({ src, dest }, msgId, init.text, true);
  const { node_id: nodeId, node_ids: nodeIds } = init.value;
  return { type: 'init.received', client: src, msgId, nodeId, nodeIds };
}

function decodeRequest(
  { src, dest }: Envelope,
  body: Body,
  msgId: number | null,
  bytes: number,
  text: string,
  known: OperationSchemas,
): Decoded {
  const op = known.get(body.type);
  const result = op === undefined ? parseWithSchema(ECHO, body) : parseWithSchema(op, body);
  if (!result.ok) return refused({ src, dest }, msgId, result.text);
  const inexact = inexactNumber(text);
  if (inexact !== null) return refused({ src, dest }, msgId, inexactField(inexact));
  if ('echo' in result.value) {
    return { type: 'echo.received', client: src, dest, msgId, echo: result.value.echo };
  }
  return { type: 'request', dest, request: { client: src, msgId, op: result.value, bytes } };
}

/**
 * Writes one message as one line, without its terminator. Strings that are not well-formed Unicode are written with
 * escapes, and so arrive unchanged.
 */
export function encode(src: string, dest: string, body: { readonly [name: string]: Json }): string {
  return JSON.stringify({ src, dest, body });
}

/** The error for a client that sends a message whose type only nodes use. */
export function unknownToClients(
  { src, dest, msgId, messageType }: Extract<Decoded, { type: 'peer' }>,
  protocol: Protocol = LIN_KV,
): RefusedMessage {
  return unknown({ src, dest }, msgId, messageType, protocol);
}

function unknown({ src, dest }: Envelope, msgId: ReplyTo, type: string, protocol: Protocol): RefusedMessage {
  const text = unknownType(type, protocol);
  return { type: 'invalid.received', client: src, dest, msgId, code: ERROR.notSupported, text };
}

/** The error 12 for a malformed message of a known type. */
function refused({ src, dest }: Envelope, msgId: ReplyTo, text: string, isInit = false): RefusedMessage {
  if (isInit) return { type: 'init.malformed', client: src, dest, msgId, text };
  return { type: 'invalid.received', client: src, dest, msgId, code: ERROR.malformedRequest, text };
}

function garbage(problem: string, text: string): Decoded {
  return { type: 'garbage', warning: `ignored a line (${problem}): ${quoted(text)}` };
}

/**
 * The `in_reply_to` for a reply to this message; undefined if a reply is impossible. A `msg_id` that is a string, a
 * fraction or negative is wrong, but the error reply can repeat it. Other wrong values cannot be repeated.
 */
export function replyTo(msgId: unknown): ReplyTo | undefined {
  if (msgId === undefined) return null;
  return typeof msgId === 'string' || Number.isFinite(msgId) ? (msgId as string | number) : undefined;
}

export function describeWrongMsgId(msgId: string | number): string {
  return wrongField('msg_id', MSG_ID_RULE, inBrief(msgId));
}

/**
 * Whether a message is a reply: an error or a `…_ok` message with `in_reply_to`. A node never replies to one, because
 * two nodes could then exchange replies for ever.
 */
export function isReply(body: Body): boolean {
  return body.in_reply_to !== undefined && (body.type === 'error' || body.type.endsWith('_ok'));
}
