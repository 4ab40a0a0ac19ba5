import type { NodeMessage } from '../../machines/maelstrom/events.ts';
import type { PeerMessage } from '../../machines/raft/events.ts';
import { hasLog } from '../../machines/workloads.ts';
import { GOSSIP_SHAPES } from './gossip-messages.ts';
import type { Protocol } from './messages.ts';
import { isStateItem } from './state-items.ts';
import type { StateMachineShapes } from './state-machine-shapes.ts';
import {
  type Fields,
  isCount,
  isFields,
  isFlag,
  isListOf,
  isNullOr,
  isOptionalCount,
  isStorable,
  isText,
} from './values.ts';

/**
 * The shapes of the messages between nodes. They are checked by hand for speed: an append.request has dozens of
 * entries and arrives thousands of times a second. 64 entries take 3 µs here and 35 µs with a schema; JSON.parse
 * takes 31 µs. The error texts of schemas are not needed, because malformed messages of nodes get no reply.
 */

type BodyCheck = (body: Fields, src: string, shapes: StateMachineShapes) => boolean;

/** Checks the fields of each type of message between the nodes of a log, except for `term`. */
const LOG_SHAPES: { readonly [T in PeerMessage['type']]: BodyCheck } = {
  'append.request': (body, _src, shapes) =>
    isCount(body.prevIndex) &&
    isCount(body.prevTerm) &&
    isListOf(body.entries, (entry) => isEntry(entry, shapes) && entry.term <= (body.term as number)) &&
    isCount(body.commitIndex) &&
    isCount(body.round) &&
    isOptionalCount(body.match) &&
    isOptionalCount(body.readmits),
  'append.response': (body) =>
    isFlag(body.success) &&
    isCount(body.index) &&
    isNullOr(body.conflict, isConflict) &&
    isCount(body.round) &&
    isOptionalCount(body.recovering) &&
    isOptionalCount(body.awaited),
  'prevote.request': (body) =>
    isCount(body.lastIndex) && isCount(body.lastTerm) && isOptionalCount(body.nonce),
  'prevote.response': (body) =>
    isFlag(body.granted) && isOptionalCount(body.nonce) && isOptionalCount(body.recovering),
  'vote.request': (body) =>
    isCount(body.lastIndex) &&
    isCount(body.lastTerm) &&
    isFlag(body.transfer) &&
    isOptionalCount(body.nonce) &&
    isOptionalCount(body.readmits),
  'vote.response': (body) => isFlag(body.granted) && isOptionalCount(body.nonce),
  'campaign.request': () => true,
  'snapshot.request': (body, _src, shapes) =>
    isCheckpoint(body.checkpoint) &&
    isNullOr(body.after, isText) &&
    isListOf(body.items, (item) => isStateItem(item, shapes.items)) &&
    isNullOr(body.next, isText) &&
    isCount(body.round),
  'snapshot.response': (body) =>
    isCount(body.index) &&
    isCount(body.snapshotTerm) &&
    isNullOr(body.next, isText) &&
    isFlag(body.done) &&
    isCount(body.round) &&
    isOptionalCount(body.recovering),
  'forward.request': (body, src, shapes) =>
    isListOf(body.entries, (entry) => isProposed(entry, body.term, src, shapes)) &&
    isListOf(body.reads, (read) => isQueuedRead(read, src, shapes)) &&
    isListOf(body.actors ?? [], (request) => isLeaderCall(request, src, shapes)) &&
    (body.awaitsCommit ?? true) === true,
  'admin.request': (body) =>
    isCount(body.incarnation) &&
    isCount(body.floor) &&
    isCount(body.number) &&
    isAtMostOnceOperation(body.op),
  'forward.refusal': (body) => isCount(body.incarnation) && isCount(body.index),
  'forward.response': (body, _src, shapes) =>
    isCount(body.incarnation) && isListOf(body.outcomes, (outcome) => isForwardedOutcome(outcome, shapes)),
};

const logShapes: ReadonlyMap<string, BodyCheck> = new Map(Object.entries(LOG_SHAPES));

/** Whether only nodes send messages of this type, in any workload. */
export function isPeerType(type: string): boolean {
  return logShapes.has(type) || GOSSIP_SHAPES.has(type);
}

/**
 * The message in a body; null if the body does not have the shape of its type, or the type belongs to another
 * workload.
 *
 * @param src the sender in the envelope. A `from` in the body is ignored
 */
export function peerMessage(
  src: string,
  body: Fields & { readonly type: string },
  { workload, shapes }: Protocol,
): NodeMessage | null {
  const isStore = !hasLog(workload);
  const shape: BodyCheck | undefined = (isStore ? GOSSIP_SHAPES : logShapes).get(body.type);
  if (shape === undefined || !(isStore || isCount(body.term)) || !shape(body, src, shapes)) return null;
  // No other code uses the parsed body, so it becomes the message without a copy.
  const message = body as { from?: unknown };
  message.from = src;
  return message as unknown as NodeMessage;
}

function isConflict(value: unknown): boolean {
  return isFields(value) && isCount(value.term) && isCount(value.index);
}

function isCheckpoint(value: unknown): boolean {
  return isFields(value) && isCount(value.index) && isCount(value.term) && isMembership(value.membership);
}

function isEntry(value: unknown, shapes: StateMachineShapes): value is Fields & { readonly term: number } {
  return (
    isFields(value) &&
    isCount(value.term) &&
    (value.op === null || isEntryOperation(value.op, shapes)) &&
    isNullOr(value.origin, isOrigin) &&
    isCount(value.number) &&
    isCount(value.bytes)
  );
}

function isOrigin(value: unknown): value is { readonly node: string } {
  return (
    isFields(value) &&
    isText(value.node) &&
    isCount(value.incarnation) &&
    isCount(value.floor) &&
    (value.previous === undefined || isCount(value.previous))
  );
}

/** An entry that the leader of `term` may append: it has this term, and comes from a client of the sending node. */
function isProposed(value: unknown, term: unknown, src: string, shapes: StateMachineShapes): boolean {
  return (
    isEntry(value, shapes) &&
    value.term === term &&
    isOrigin(value.origin) &&
    value.origin.node === src &&
    isFields(value.op) &&
    shapes.isClientCommand(value.op)
  );
}

/** A read that the leader serves for the sending node. */
function isQueuedRead(value: unknown, src: string, shapes: StateMachineShapes): boolean {
  if (!isFields(value) || !isOrigin(value.origin) || value.origin.node !== src) return false;
  if (value.needsRound !== undefined && value.needsRound !== true) return false;
  const { op } = value;
  if (!isCount(value.number) || !isOptionalCount(value.bytes) || !isFields(op)) return false;
  return op.type === 'members' ? isFlag(op.local) : shapes.isQuery(op);
}

function isEntryOperation(op: unknown, shapes: StateMachineShapes): boolean {
  if (!isFields(op)) return false;
  if (op.type === 'members') return isMembership(op.membership);
  return shapes.isLeaderCommand(op) || shapes.isClientCommand(op);
}

function isMembership(value: unknown): boolean {
  return (
    isFields(value) &&
    isSet(value.voters) &&
    value.voters.length > 0 &&
    isSet(value.outgoing) &&
    isSet(value.learners)
  );
}

/** Distinct names in ascending order. */
function isSet(value: unknown): value is readonly string[] {
  return (
    Array.isArray(value) &&
    value.every((name, i) => typeof name === 'string' && (i === 0 || value[i - 1] < name))
  );
}

/** A request that the leader's application executes, from a client of the sending node. */
function isLeaderCall(value: unknown, src: string, shapes: StateMachineShapes): boolean {
  if (!isFields(value) || !isOrigin(value.origin) || value.origin.node !== src) return false;
  return isCount(value.number) && isCount(value.ageMs) && isFields(value.op) && shapes.isCall(value.op);
}

function isAtMostOnceOperation(value: unknown): boolean {
  if (!isFields(value)) return false;
  if (value.type === 'transfer_leadership') return typeof value.to === 'string';
  return (
    value.type === 'change_members' &&
    isSet(value.add) &&
    isSet(value.learners) &&
    isSet(value.remove) &&
    isNullOr(value.ifIndex, isCount)
  );
}

function isForwardedOutcome(value: unknown, shapes: StateMachineShapes): boolean {
  return isFields(value) && isCount(value.number) && isCount(value.index) && isOutcome(value.outcome, shapes);
}

/** Whether this is an outcome of Raft itself, or of the state machine with these shapes. */
export function isOutcome(value: unknown, shapes: StateMachineShapes): boolean {
  if (!isFields(value)) return false;
  switch (value.type) {
    case 'read_large':
      return isCount(value.bytes);
    case 'transfer_leadership_ok':
      return true;
    case 'change_members_ok':
      return isMembership(value.membership) && isCount(value.index);
    case 'members_ok':
      return (
        isMembership(value.membership) &&
        isNullOr(value.leader, (leader) => typeof leader === 'string') &&
        isCount(value.index) &&
        isFields(value.match) &&
        Object.values(value.match).every(isCount) &&
        (value.recovering === undefined || isSet(value.recovering))
      );
    case 'error':
      return (
        isCount(value.code) &&
        isText(value.text) &&
        Object.values(value).every((field) => field === undefined || isStorable(field))
      );
    default:
      return shapes.isOutcome(value);
  }
}
