import {
  type Fields,
  isCount,
  isFields,
  isLeaseId,
  isListOf,
  isStorable,
  isWritable,
  MAX_LEVELS,
  type OperationShape,
  REGISTER_OPERATIONS,
  storageFault,
} from '../../core/wire/index.ts';
import type { KeyOperation } from './operations.ts';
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

/** The shape of each operation on keys or leases. An operation without an entry does not compile. */
export const KEY_OPERATIONS: { readonly [Type in KeyOperation['type']]: OperationShape } = {
  ...REGISTER_OPERATIONS,
  delete: { kind: 'command', isValid: ({ key }) => isStorable(key) },
  // The check of the steps is recursive, so the depth is checked first.
  txn: { kind: 'command', isValid: (op) => storageFault(op, MAX_LEVELS + 8) === null && isStep(op) },
  compact: {
    kind: 'command',
    isValid: ({ revision }) => revision === 'all' || Number.isSafeInteger(revision),
  },
  purge: { kind: 'command', isValid: ({ from }) => isCount(from) },
  lease: { kind: 'command', isValid: (op) => isLeaseId(op.id) && isLeaseAction(op) },
  renew_leases: { kind: 'command', isValid: ({ ids }) => isListOf(ids, isLeaseId) },
  keep_alive: { kind: 'query', isValid: ({ ids }) => isListOf(ids, isLeaseId) },
  read_lease: { kind: 'query', isValid: ({ id }) => isLeaseId(id) },
};

function isLeaseAction({ action, ttlMs, owner = '' }: Fields): boolean {
  if (action === 'grant') return isCount(ttlMs) && typeof owner === 'string';
  return action === 'expire' || action === 'revoke';
}
