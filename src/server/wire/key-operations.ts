import { isLeaseId, isRegisterWrite, isWritable } from '../../wire/key-shapes.ts';
import {
  type Fields,
  isCount,
  isFields,
  isListOf,
  isStorable,
  MAX_LEVELS,
  storageFault,
} from '../../wire/values.ts';
import { COUNTERS, OPERATORS } from './transactions.ts';

/** The shapes of transactions, leases and the other operations on keys in log entries. */

const SORT_FIELDS = ['key', 'value', ...COUNTERS];
const RETURNS = ['values', 'keys', 'count'];

function isStep(step: unknown): boolean {
  if (!isFields(step)) return false;
  switch (step.type) {
    case 'txn':
      return (
        isListOf(step.compare, isComparison) &&
        isListOf(step.success, isStep) &&
        isListOf(step.failure, isStep)
      );
    case 'put':
      return (
        typeof step.key === 'string' &&
        (step.content === 'keep' || isContent(step.content)) &&
        (step.lease === 'keep' || step.lease === null || isLeaseId(step.lease)) &&
        typeof step.returnsPrevious === 'boolean'
      );
    case 'delete':
      return isRange(step.range) && typeof step.returnsPrevious === 'boolean';
    case 'get':
      return isRange(step.range) && isOneOf(step.returns, RETURNS) && hasValidReadOptions(step);
    default:
      return false;
  }
}

function hasValidReadOptions({
  revision = 0,
  limit = 0,
  sort,
  written,
  created,
  contenders = false,
}: Fields) {
  const isSort = isFields(sort) && isOneOf(sort.field, SORT_FIELDS) && typeof sort.isDescending === 'boolean';
  return (
    isCount(revision) &&
    isCount(limit) &&
    (sort === undefined || isSort) &&
    (written === undefined || isBounds(written)) &&
    (created === undefined || isBounds(created)) &&
    typeof contenders === 'boolean'
  );
}

function isComparison(comparison: unknown): boolean {
  if (!isFields(comparison)) return false;
  const { range, operator, field, operand } = comparison;
  if (!isRange(range) || !isOneOf(operator, OPERATORS)) return false;
  if (field === 'value') return isContent(operand);
  if (field === 'lease') return operand === null || isLeaseId(operand);
  return isOneOf(field, COUNTERS) && typeof operand === 'number';
}

function isContent(content: unknown): boolean {
  return isFields(content) && content.encoding !== undefined && isWritable(content);
}

function isRange(range: unknown): boolean {
  return (
    isFields(range) && typeof range.from === 'string' && (range.to === null || typeof range.to === 'string')
  );
}

function isBounds(bounds: unknown): boolean {
  return Array.isArray(bounds) && typeof bounds[0] === 'number' && typeof bounds[1] === 'number';
}

function isOneOf(value: unknown, allowed: readonly unknown[]): boolean {
  return allowed.includes(value);
}

/** Whether this is an operation on keys or leases that goes through the log. */
export function isKeyOperation(op: Fields): boolean {
  if (!isCount(op.nowMs ?? 0) || !isCount(op.leaderDueMs ?? 0) || !isCount(op.deletionLimit ?? 0))
    return false;
  switch (op.type) {
    case 'write':
    case 'cas':
      return isRegisterWrite(op);
    case 'delete':
      return isStorable(op.key);
    case 'txn':
      // The check is recursive, so the depth is checked first.
      return storageFault(op, MAX_LEVELS + 8) === null && isStep(op);
    case 'compact':
      return op.revision === 'all' || Number.isSafeInteger(op.revision);
    case 'purge':
      return isCount(op.from);
    case 'lease':
      return isLeaseId(op.id) && isLeaseAction(op);
    case 'renew_leases':
      return Array.isArray(op.ids) && op.ids.every(isLeaseId);
    default:
      return false;
  }
}

function isLeaseAction({ action, ttlMs, owner = '' }: Fields): boolean {
  if (action === 'grant') return isCount(ttlMs) && typeof owner === 'string';
  return action === 'expire' || action === 'revoke';
}
