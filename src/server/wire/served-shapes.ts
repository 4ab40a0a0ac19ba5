import type { LinKvOperation } from '../../../machines/operations.ts';
import type { AdminOutcome } from '../../../machines/raft/index.ts';
import { isRequestType, REQUESTS } from '../../../machines/server/actor-requests.ts';
import type { Workload } from '../../../machines/workloads.ts';
import {
  type Fields,
  indexOperations,
  isCount,
  isFields,
  isLeaseId,
  isListOf,
  isNullOr,
  isOptionalCount,
  isOutcome,
  isText,
  keyValueProtocol,
  type OperationShape,
  type Protocol,
  REGISTER_SHAPES,
  type StateMachineShapes,
} from '../../core/wire/index.ts';
import { isTextDelta } from './delta.ts';
import { KEY_OPERATIONS } from './key-operations.ts';
import { type LoggedOperation, type Outcome, SCRUB, SCRUB_OK, type UnloggedOperation } from './operations.ts';
import { isEncodedRow, isOutboxMessage, isRestoreOperation, SERVED_ITEMS } from './state-items.ts';

/** The commands and queries of `ServedState`. An operation without an entry does not compile. */
export const servedOperations = indexOperations({
  ...KEY_OPERATIONS,
  expire_keys: { kind: 'command', isValid: ({ minute }) => isOptionalCount(minute) },
  trim_keys: {
    kind: 'command',
    isValid: ({ clients, bytes, finishes }) =>
      isListOf(clients, isText) && isCount(bytes) && isText(finishes ?? ''),
  },
  retain_keys: { kind: 'command', isValid: ({ prefix, minutes }) => isText(prefix) && isCount(minutes) },
  [SCRUB]: { kind: 'command', isValid: () => true },
  restore: { kind: 'command', isValid: isRestoreOperation },
  read_actor: { kind: 'query', isValid: isActor },
} satisfies { readonly [Type in (LoggedOperation | UnloggedOperation)['type']]: OperationShape });

/** The outcomes that neither Raft nor `REGISTER_SHAPES` validates. */
type OwnOutcome = Exclude<Outcome, AdminOutcome | { type: 'error' | `${LinKvOperation['type']}_ok` }>;

const hasNoFields = () => true;

/** The check of each outcome, by its type. An outcome without a check does not compile. */
const OUTCOME_CHECKS: ReadonlyMap<unknown, (outcome: Fields) => boolean> = new Map(
  Object.entries({
    delete_ok: hasNoFields,
    txn_ok: ({ result }) => isText(result),
    lease_ok: ({ id, ttlMs, revision }) => isLeaseId(id) && isCount(ttlMs) && isCount(revision),
    renew_leases_ok: ({ ttlsMs }) => isListOf(ttlsMs, isCount),
    keep_alive_ok: ({ ttlsMs }) => isListOf(ttlsMs, (ttlMs) => isNullOr(ttlMs, isCount)),
    read_lease_ok: ({ ttlMs, remainingMs }) => isCount(ttlMs) && isCount(remainingMs),
    compact_ok: hasNoFields,
    purge_ok: ({ next }) => isNullOr(next, isCount),
    expire_keys_ok: hasNoFields,
    [SCRUB_OK]: hasNoFields,
    restore_ok: hasNoFields,
    step_attempt: ({ kind }) => isText(kind),
    send_ok: ({ view, emitted }) => isText(view) && isText(emitted),
    read_actor_ok: ({ view, accepts, details, written }) =>
      isNullOr(view, isText) &&
      isListOf(accepts, isText) &&
      isText(details ?? '') &&
      isOptionalCount(written),
  } satisfies { readonly [Type in OwnOutcome['type']]: (outcome: Fields) => boolean }),
);

/** The shapes of `ServedState`. They include those of a Maelstrom node. */
export const SERVED_SHAPES: StateMachineShapes = {
  isClientCommand: (op) =>
    hasValidConditions(op) && hasValidStamps(op) && servedOperations.isValid(op, 'command'),
  isLeaderCommand,
  isQuery: (op) => servedOperations.isValid(op, 'query'),
  isCall,
  isOutcome: (outcome) => OUTCOME_CHECKS.get(outcome.type)?.(outcome) ?? REGISTER_SHAPES.isOutcome(outcome),
  items: SERVED_ITEMS,
};

/** The protocol of a node of `actorum serve`. Only the simulator also sends it the requests of a workload. */
export function servedProtocol(workload: Workload = 'lin-kv'): Protocol {
  return { ...keyValueProtocol(workload), shapes: SERVED_SHAPES };
}

function isLeaderCommand(op: Fields): boolean {
  if (op.type === 'commit') return isActorChange(op);
  if (op.type === 'recovery' && op.action === 'renumberActor') return isText(op.name);
  return REGISTER_SHAPES.isLeaderCommand(op);
}

/** A request for a durable actor. */
function isCall(op: Fields): boolean {
  if (!isActor(op) || !hasValidConditions(op) || !isRequestType(op.type)) return false;
  if (op.input !== undefined && !isText(op.input)) return false;
  if (!isText(op.caller ?? '') || !isText(op.selection ?? '')) return false;
  const { payload } = REQUESTS[op.type];
  if (payload === undefined) return true;
  return op[payload.field] === undefined ? !payload.isRequired : isText(op[payload.field]);
}

function hasValidStamps({ nowMs, leaderDueMs, deletionLimit }: Fields): boolean {
  return isCount(nowMs ?? 0) && isCount(leaderDueMs ?? 0) && isCount(deletionLimit ?? 0);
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
  return (
    isFields(value) &&
    isText(value.clientId) &&
    isCount(value.number) &&
    isCount(value.ackedBelow) &&
    isOptionalCount(value.retentionMs)
  );
}
