import { vectorToObject } from '../clocks/version-vector.ts';
import { type NodeOutcome, type Opaque, REGISTER_REPLY_FIELDS, type RegisterOutcome } from '../operations.ts';
import type { Membership } from '../raft/types.ts';
import type { RywOutcome } from '../session/operations.ts';
import type { Json } from '../util/json.ts';
import type { ClientRequest, ClientResponse, MaelstromEffect, MaelstromEvent, ReplyTo } from './events.ts';

/** This file builds the bodies of Maelstrom replies, and counts messages for the I/O chart. */

/** The body of a reply. */
type ReplyBody = { [name: string]: Json };

/** The sender of a request. */
type Sender = { readonly client: string; readonly msgId: ReplyTo };

/** Whether a message has a `msg_id`, and so gets a reply. */
export function expectsReply<T extends { readonly msgId: ReplyTo }>(
  message: T,
): message is T & { readonly msgId: NonNullable<T['msgId']> } {
  return message.msgId !== null;
}

/** Counts the requests that have no `msg_id`, and so get no reply. */
export function countOneWay(requests: readonly ClientRequest[]): number {
  return requests.length - requests.filter(expectsReply).length;
}

/** How many messages an event contains. */
export function messageCount(event: MaelstromEvent): number {
  switch (event.type) {
    case 'requests.received':
      return event.requests.length;
    case 'peers.received':
      return event.messages.length;
    case 'responses.ready':
      return event.responses.length;
    default:
      return 1;
  }
}

/**
 * An error reply.
 *
 * @param src the name of this node
 * @param msgId the reply's own `msg_id`; null before `init`
 */
export function errorReply(
  src: string,
  { client, msgId: inReplyTo }: Sender,
  msgId: number | null,
  code: number,
  text: string,
): MaelstromEffect {
  const body = { type: 'error', code, text, in_reply_to: inReplyTo };
  return { type: 'reply', src, dest: client, body: msgId === null ? body : { ...body, msg_id: msgId } };
}

/**
 * Builds the replies for these responses, in order, with consecutive `msg_id`s. A request without a `msg_id` gets no
 * reply, and uses up no number.
 *
 * @param firstMsgId the number of the first reply
 * @param showsIndex whether replies to `read`, `write` and `cas` contain the log index of the operation
 */
export function repliesFor(
  src: string,
  responses: readonly ClientResponse[],
  firstMsgId: number,
  showsIndex: boolean,
): MaelstromEffect[] {
  return responses.filter(expectsReply).map(({ client, msgId, outcome, index }, position) => {
    const body = outcomeFields(outcome);
    if (showsIndex && index !== null && !WITHOUT_COMMIT_INDEX.has(outcome.type)) body.commit_index = index;
    body.in_reply_to = msgId;
    body.msg_id = firstMsgId + position;
    return { type: 'reply', src, dest: client, body };
  });
}

/**
 * The replies to these outcomes never get the log index as an extra `commit_index` field. They do not come from an
 * operation on the state machine, and have an index field of their own or none.
 */
const WITHOUT_COMMIT_INDEX: ReadonlySet<string> = new Set<NodeOutcome['type']>([
  'error',
  'ryw_read_ok',
  'members_ok',
  'change_members_ok',
  'transfer_leadership_ok',
]);

/**
 * Converts an outcome to the body of its reply. It keeps only the fields that the workload allows, because Maelstrom
 * rejects a reply with any other. An outcome of an unknown type, as from a custom state machine, is copied unchanged.
 */
export function outcomeFields(opaque: Opaque): ReplyBody {
  const outcome = opaque as NodeOutcome;
  switch (outcome.type) {
    case 'transfer_leadership_ok':
      return { type: outcome.type };
    case 'ryw_read_ok':
      return rywFields(outcome);
    case 'members_ok':
      return membersFields(outcome);
    case 'change_members_ok':
      return { type: outcome.type, ...membershipFields(outcome.membership), index: outcome.index };
    case 'error':
      return { type: 'error', code: outcome.code, text: outcome.text };
    case 'stamped':
      return { type: outcome.reply, ts: outcome.ts };
    case 'versioned':
      return { type: outcome.reply, vc: vectorToObject(outcome.vc) };
    case 'entry':
      return { type: 'kv_read_ok', key: outcome.key, value: outcome.value, ts: outcome.ts };
    case 'siblings':
      return siblingsFields(outcome);
    case 'merged':
      return { type: 'kv_merge_ok', updated: outcome.updated };
    case 'mode.set':
      return { type: 'set_mode_ok' };
    default:
      // Every other outcome of our own stores has a case above.
      return Object.hasOwn(REGISTER_REPLY_FIELDS, outcome.type) ? registerFields(outcome) : { ...opaque };
  }
}

function registerFields(outcome: RegisterOutcome & Opaque): ReplyBody {
  const body: ReplyBody = { type: outcome.type };
  for (const field of REGISTER_REPLY_FIELDS[outcome.type]) body[field] = outcome[field]!;
  return body;
}

function membersFields({
  type,
  membership,
  leader,
  index,
  match,
  recovering,
}: Extract<NodeOutcome, { type: 'members_ok' }>): ReplyBody {
  const body = { type, ...membershipFields(membership), leader, index, match };
  return recovering === undefined ? body : { ...body, recovering };
}

function membershipFields({ voters, outgoing, learners }: Membership): ReplyBody {
  return { voters, outgoing, learners };
}

function siblingsFields({ reply, key, values }: Extract<NodeOutcome, { type: 'siblings' }>): ReplyBody {
  const siblings = {
    values: values.map(({ value, vc }) => ({ value, vc: vectorToObject(vc) })),
    conflict: values.length > 1,
  };
  return reply === 'kv_read_ok' ? { type: reply, key, ...siblings } : { type: reply, ...siblings };
}

function rywFields({ value, servedBy, index, waitedMs, reason }: RywOutcome): ReplyBody {
  const type = 'ryw_read_ok';
  if (reason !== null) return { type, value, served_by: servedBy, reason, commit_index: index };
  return { type, value, served_by: servedBy, follower_applied_index: index, waited_ms: waitedMs };
}
