import { isRequestType, REQUESTS } from '../../machines/durable/requests.ts';
import type { NodeMessage } from '../../machines/maelstrom/events.ts';
import { hasLog, SCRUB, SCRUB_OK } from '../../machines/operations.ts';
import type { PeerMessage } from '../../machines/raft/events.ts';
import { isTextDelta } from '../server/wire/delta.ts';
import {
  isEncodedRow,
  isOutboxMessage,
  isRestoreOperation,
  isStateItem,
} from '../server/wire/state-items.ts';
import { GOSSIP_SHAPES } from './gossip-messages.ts';
import { isKeyOperation, isLeaseId } from './key-shapes.ts';
import type { Protocol } from './messages.ts';
import { type Fields, isCount, isFields, isListOf, isStorable } from './values.ts';

/**
 * The shapes of the messages between nodes. They are checked by hand for speed: an append.request has dozens of
 * entries and arrives thousands of times a second. 64 entries take 3 µs here and 35 µs with a schema; JSON.parse
 * takes 31 µs. The error texts of schemas are not needed, because malformed messages of nodes get no reply.
 */

type Check = (value: unknown) => boolean;

/** Checks the fields of each type of message between the nodes of a log, except for `term`. */
const LOG_SHAPES: { readonly [T in PeerMessage['type']]: (body: Fields, src: string) => boolean } = {
  'append.request': (body) =>
    isCount(body.prevIndex) &&
    isCount(body.prevTerm) &&
    isListOf(body.entries, (entry) => isEntry(entry) && entry.term <= (body.term as number)) &&
    isCount(body.commitIndex) &&
    isCount(body.round) &&
    isOptionalCount(body.match) &&
    isOptionalCount(body.readmits),
  'append.response': (body) =>
    isFlag(body.success) &&
    isCount(body.index) &&
    isNullOr(body.conflict, isConflict) &&
    isCount(body.round) &&
    isOptionalCount(body.recovering),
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
  'snapshot.request': (body) =>
    isCheckpoint(body.checkpoint) &&
    isNullOr(body.after, isText) &&
    isListOf(body.items, isStateItem) &&
    isNullOr(body.next, isText) &&
    isCount(body.round),
  'snapshot.response': (body) =>
    isCount(body.index) &&
    isCount(body.snapshotTerm) &&
    isNullOr(body.next, isText) &&
    isFlag(body.done) &&
    isCount(body.round) &&
    isOptionalCount(body.recovering),
  'forward.request': (body, src) =>
    isListOf(body.entries, (entry) => isProposed(entry, body.term, src)) &&
    isListOf(body.reads, (read) => isQueuedRead(read, src)) &&
    isListOf(body.actors ?? [], (request) => isOwnerRequest(request, src)) &&
    (body.awaitsCommit ?? true) === true,
  'admin.request': (body) =>
    isCount(body.incarnation) &&
    isCount(body.floor) &&
    isCount(body.number) &&
    isAtMostOnceOperation(body.op),
  'forward.refusal': (body) => isCount(body.incarnation) && isCount(body.index),
  'forward.response': (body) => isCount(body.incarnation) && isListOf(body.outcomes, isForwardedOutcome),
};

const logShapes: ReadonlyMap<string, (body: Fields, src: string) => boolean> = new Map(
  Object.entries(LOG_SHAPES),
);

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
  { workload }: Protocol,
): NodeMessage | null {
  const isStore = !hasLog(workload);
  const shape = (isStore ? GOSSIP_SHAPES : logShapes).get(body.type);
  if (shape === undefined || !(isStore || isCount(body.term)) || !shape(body, src)) return null;
  // No other code uses the parsed body, so it becomes the message without a copy.
  const message = body as { from?: unknown };
  message.from = src;
  return message as unknown as NodeMessage;
}

function isOptionalCount(value: unknown): boolean {
  return value === undefined || isCount(value);
}

function isFlag(value: unknown): boolean {
  return typeof value === 'boolean';
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}

function isNullOr(value: unknown, check: Check): boolean {
  return value === null || check(value);
}

function isConflict(value: unknown): boolean {
  return isFields(value) && isCount(value.term) && isCount(value.index);
}

function isCheckpoint(value: unknown): boolean {
  return isFields(value) && isCount(value.index) && isCount(value.term) && isMembership(value.membership);
}

function isEntry(value: unknown): value is Fields & { readonly term: number } {
  return (
    isFields(value) &&
    isCount(value.term) &&
    isNullOr(value.op, isEntryOperation) &&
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
function isProposed(value: unknown, term: unknown, src: string): boolean {
  return (
    isEntry(value) &&
    isFields(value) &&
    value.term === term &&
    isOrigin(value.origin) &&
    value.origin.node === src &&
    isLoggedOperation(value.op)
  );
}

/** A read that the leader serves for the sending node. */
function isQueuedRead(value: unknown, src: string): boolean {
  if (!isFields(value) || !isOrigin(value.origin) || value.origin.node !== src) return false;
  if (value.needsRound !== undefined && value.needsRound !== true) return false;
  return isCount(value.number) && isUnloggedOperation(value.op) && isOptionalCount(value.bytes);
}

function isEntryOperation(value: unknown): boolean {
  if (!isFields(value)) return false;
  if (value.type === 'commit') return isActorChange(value);
  if (value.type === 'recovery') return isRecoveryOperation(value);
  return value.type === 'members' ? isMembership(value.membership) : isLoggedOperation(value);
}

function isRecoveryOperation({ action, wallMs, unconfirmed, name }: Fields): boolean {
  if (action === 'skip') return isCount(wallMs) && isCount(unconfirmed);
  return (action === 'renumberKey' || action === 'renumberActor') && isText(name);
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

function isLoggedOperation(value: unknown): boolean {
  if (!isFields(value)) return false;
  if (value.type === 'restore') return isRestoreOperation(value);
  if (value.type === SCRUB) return true;
  if (value.type === 'expire_keys') return isOptionalCount(value.minute);
  return hasValidConditions(value) && isKeyOperation(value);
}

function hasValidConditions({ ifIndex, idempotencyKey }: Fields): boolean {
  return isOptionalCount(ifIndex) && (idempotencyKey === undefined || isIdempotencyKey(idempotencyKey));
}

/** A request for a durable actor, from a client of the sending node. */
function isOwnerRequest(value: unknown, src: string): boolean {
  if (!isFields(value) || !isOrigin(value.origin) || value.origin.node !== src) return false;
  const { op } = value;
  if (!isCount(value.number) || !isCount(value.ageMs)) return false;
  if (!isFields(op) || !isActor(op) || !hasValidConditions(op)) return false;
  if (!isRequestType(op.type)) return false;
  const { payload } = REQUESTS[op.type];
  if (payload === undefined) return true;
  return op[payload.field] === undefined ? !payload.isRequired : isText(op[payload.field]);
}

function isActorChange(change: Fields): boolean {
  const { name, timeMs, row, emitted, step, sent, taken, kept, discarded, request, cause } = change;
  return (
    isText(name) &&
    isClock(timeMs) &&
    (row == null || isEncodedRow(row)) &&
    (change.delta === undefined || (row != null && isRowDelta(change.delta))) &&
    isText(emitted ?? '') &&
    (step === undefined || (Array.isArray(step) && isText(step[0]) && isCount(step[1]))) &&
    isText(cause ?? '') &&
    (change.isNewKey === undefined || change.isNewKey === true) &&
    (sent === undefined || isListOf(sent, isOutboxMessage)) &&
    (taken === undefined || isListOf(taken, isText)) &&
    (kept === undefined || isListOf(kept, isText)) &&
    (change.isRefused === undefined || change.isRefused === true) &&
    (discarded === undefined || discarded === 'deadLetters' || discarded === 'all') &&
    (request === undefined ||
      (isFields(request) &&
        isIdempotencyKey(request.idempotencyKey) &&
        isCount(request.hash) &&
        isOptionalCount(request.retentionMs) &&
        (request.outcome === undefined || isOutcome(request.outcome))))
  );
}

function isRowDelta(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every((one) => one === null || isTextDelta(one));
}

function isActor({ actor, id }: Fields): boolean {
  return isText(actor) && isText(id);
}

function isClock(value: unknown): boolean {
  return typeof value === 'number' && Number.isFinite(value);
}

function isIdempotencyKey(value: unknown): boolean {
  return isFields(value) && isText(value.clientId) && isCount(value.number) && isCount(value.ackedBelow);
}

function isUnloggedOperation(value: unknown): boolean {
  if (!isFields(value)) return false;
  if (value.type === 'read_lease') return isLeaseId(value.id);
  if (value.type === 'keep_alive') return isListOf(value.ids, isLeaseId);
  if (value.type === 'read_actor') return isActor(value);
  return value.type === 'read' ? isStorable(value.key) : value.type === 'members' && isFlag(value.local);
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

function isForwardedOutcome(value: unknown): boolean {
  return isFields(value) && isCount(value.number) && isCount(value.index) && isOutcome(value.outcome);
}

function isOutcome(value: unknown): boolean {
  if (!isFields(value)) return false;
  switch (value.type) {
    case 'read_ok':
      return isStorable(value.value) && isOptionalCount(value.written);
    case 'read_large':
      return isCount(value.bytes);
    case 'step_attempt':
      return isText(value.kind);
    case 'send_ok':
      return isText(value.view) && isText(value.emitted);
    case 'read_actor_ok':
      return (
        isNullOr(value.view, isText) &&
        isListOf(value.accepts, isText) &&
        isText(value.details ?? '') &&
        isOptionalCount(value.written)
      );
    case 'txn_ok':
      return isText(value.result);
    case 'lease_ok':
      return isLeaseId(value.id) && isCount(value.ttlMs) && isCount(value.revision);
    case 'renew_leases_ok':
      return isListOf(value.ttlsMs, isCount);
    case 'keep_alive_ok':
      return isListOf(value.ttlsMs, (ttlMs) => isNullOr(ttlMs, isCount));
    case 'read_lease_ok':
      return isCount(value.ttlMs) && isCount(value.remainingMs);
    case 'purge_ok':
      return isNullOr(value.next, isCount);
    case 'compact_ok':
    case 'write_ok':
    case 'cas_ok':
    case 'delete_ok':
    case 'expire_keys_ok':
    case SCRUB_OK:
    case 'restore_ok':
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
        (value.refusal === undefined || isStorable(value.refusal))
      );
    default:
      return false;
  }
}
