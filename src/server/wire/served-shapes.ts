import { isRequestType, REQUESTS } from '../../../machines/server/actor-requests.ts';
import type { Workload } from '../../../machines/workloads.ts';
import { isLeaseId } from '../../wire/key-shapes.ts';
import { keyValueProtocol, type Protocol } from '../../wire/messages.ts';
import { isOutcome } from '../../wire/peer-messages.ts';
import { REGISTER_SHAPES, type StateMachineShapes } from '../../wire/state-machine-shapes.ts';
import {
  type Fields,
  isCount,
  isFields,
  isListOf,
  isNullOr,
  isOptionalCount,
  isText,
} from '../../wire/values.ts';
import { isTextDelta } from './delta.ts';
import { isKeyOperation } from './key-operations.ts';
import { SCRUB, SCRUB_OK } from './operations.ts';
import { isEncodedRow, isOutboxMessage, isRestoreOperation, SERVED_ITEMS } from './state-items.ts';

/** The shapes of `ServedState`. They include those of a Maelstrom node. */
export const SERVED_SHAPES: StateMachineShapes = {
  isClientCommand,
  isLeaderCommand,
  isQuery,
  isCall,
  isOutcome: isServedOutcome,
  items: SERVED_ITEMS,
};

/** The protocol of a node of `actorum serve`. Only the simulator also sends it the requests of a workload. */
export function servedProtocol(workload: Workload = 'lin-kv'): Protocol {
  return { ...keyValueProtocol(workload), shapes: SERVED_SHAPES };
}

function isClientCommand(op: Fields): boolean {
  if (op.type === 'restore') return isRestoreOperation(op);
  if (op.type === SCRUB) return true;
  if (op.type === 'expire_keys') return isOptionalCount(op.minute);
  return hasValidConditions(op) && isKeyOperation(op);
}

function isLeaderCommand(op: Fields): boolean {
  if (op.type === 'commit') return isActorChange(op);
  if (op.type === 'recovery' && op.action === 'renumberActor') return isText(op.name);
  return REGISTER_SHAPES.isLeaderCommand(op);
}

function isQuery(op: Fields): boolean {
  if (op.type === 'read_lease') return isLeaseId(op.id);
  if (op.type === 'keep_alive') return isListOf(op.ids, isLeaseId);
  return op.type === 'read_actor' ? isActor(op) : REGISTER_SHAPES.isQuery(op);
}

/** A request for a durable actor. */
function isCall(op: Fields): boolean {
  if (!isActor(op) || !hasValidConditions(op) || !isRequestType(op.type)) return false;
  const { payload } = REQUESTS[op.type];
  if (payload === undefined) return true;
  return op[payload.field] === undefined ? !payload.isRequired : isText(op[payload.field]);
}

function isServedOutcome(value: Fields): boolean {
  switch (value.type) {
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
    case 'delete_ok':
    case 'expire_keys_ok':
    case SCRUB_OK:
    case 'restore_ok':
      return true;
    default:
      return REGISTER_SHAPES.isOutcome(value);
  }
}

function hasValidConditions({ ifIndex, idempotencyKey }: Fields): boolean {
  return isOptionalCount(ifIndex) && (idempotencyKey === undefined || isIdempotencyKey(idempotencyKey));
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
        (request.outcome === undefined || isOutcome(request.outcome, SERVED_SHAPES))))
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
