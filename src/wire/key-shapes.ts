import { parseJson } from '../../machines/json.ts';
import { COUNTERS, OPERATORS } from '../../machines/keys/transactions.ts';
import { ENCODINGS } from '../../machines/keys/values.ts';
import { isBytes } from './key-bytes.ts';
import { encodeRecord, PageReader } from './key-page.ts';
import { type Fields, isCount, isFields, isListOf, isStorable, MAX_LEVELS, storageFault } from './values.ts';

/** The shapes of keys, transactions and leases in log entries, snapshots and backups. Each follower checks every
 * entry, so this needs no schemas: see peer-messages.ts. */

/** Whether this is a 64-bit integer other than 0, in decimal. */
export function isLeaseId(id: unknown): id is string {
  return (
    typeof id === 'string' && /^-?[1-9]\d{0,18}$/.test(id) && BigInt.asIntN(64, BigInt(id)) === BigInt(id)
  );
}

/** Whether a value fits its encoding, and has a valid lease or none. */
export function isWritable({ value, encoding = null, lease = null }: Fields): boolean {
  if (lease !== null && !isLeaseId(lease)) return false;
  if (encoding === null) return isStorable(value);
  if (typeof value !== 'string') return false;
  if (encoding === 'binary') return isBytes(value);
  if (encoding === 'base64') return value.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(value);
  return encoding === 'json' ? isStorable(parseJson(value)) : encoding === 'text';
}

/** Whether this is a `KeyItem`. */
export function isKeyItem(item: unknown): boolean {
  if (!Array.isArray(item)) return false;
  const [written, value, created, version, lease, encoding, valueId, valueBytes] = item;
  if (!isCount(written) || !isCount(created) || !isCount(version)) return false;
  if (valueId === undefined) return isWritable({ value, lease, encoding });
  const isEncoding = encoding === null || ENCODINGS.includes(encoding);
  return isCount(valueId) && isCount(valueBytes) && isEncoding && isWritable({ value, lease });
}

/** Whether this is a `KeyPage` whose keys ascend from `start` on. */
export function isKeyPage(page: unknown, start: string): boolean {
  if (typeof page !== 'string' || !isBytes(page)) return false;
  try {
    const reader = new PageReader(page);
    let lowestKey = start;
    let encoded = '';
    for (let record = 0; record < reader.count; record += 1) {
      const key = reader.keyAt(record);
      const item = reader.itemAt(record);
      if (key < lowestKey || !isKeyItem(item)) return false;
      lowestKey = `${key}\0`;
      encoded += encodeRecord(key, item);
    }
    return encoded === page;
  } catch {
    return false;
  }
}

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
      return isStorable(op.key) && isWritable(op);
    case 'cas':
      return (
        isStorable(op.key) &&
        isStorable(op.from) &&
        isStorable(op.to) &&
        typeof op.createIfNotExists === 'boolean'
      );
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
