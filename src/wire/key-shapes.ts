import * as v from 'valibot';
import { parseJson } from '../../machines/json.ts';
import { COUNTERS, OPERATORS } from '../../machines/keys/transactions.ts';
import { ENCODINGS } from '../../machines/keys/values.ts';
import { isBytes } from './key-bytes.ts';
import { type Fields, isCount, isFields, isStorable, MAX_LEVELS, storageFault } from './values.ts';

/** The shapes of keys, transactions and leases in log entries, snapshots and backups. */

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
  const [written, value, created, version, lease, encoding, content, contentBytes] = item;
  if (!isCount(written) || !isCount(created) || !isCount(version)) return false;
  if (content === undefined) return isWritable({ value, lease, encoding });
  const isEncoding = encoding === null || ENCODINGS.includes(encoding);
  return typeof content === 'string' && isCount(contentBytes) && isEncoding && isWritable({ value, lease });
}

const count = v.custom(isCount);
const lease = v.nullable(v.custom(isLeaseId));
const range = v.object({ from: v.string(), to: v.nullable(v.string()) });
const content = v.custom((given) => isFields(given) && given.encoding !== undefined && isWritable(given));
const bounds = v.optional(v.tuple([v.number(), v.number()]));
const compared = { range, operator: v.picklist(OPERATORS) };
const steps = v.array(v.lazy(() => STEP));

const STEP: v.GenericSchema = v.variant('type', [
  v.object({
    type: v.literal('txn'),
    compare: v.array(
      v.variant('field', [
        v.object({ ...compared, field: v.picklist(COUNTERS), operand: v.number() }),
        v.object({ ...compared, field: v.literal('lease'), operand: lease }),
        v.object({ ...compared, field: v.literal('value'), operand: content }),
      ]),
    ),
    success: steps,
    failure: steps,
  }),
  v.object({
    type: v.literal('put'),
    key: v.string(),
    content: v.union([content, v.literal('keep')]),
    lease: v.union([lease, v.literal('keep')]),
    returnsPrevious: v.boolean(),
  }),
  v.object({ type: v.literal('delete'), range, returnsPrevious: v.boolean() }),
  v.object({
    type: v.literal('get'),
    range,
    returns: v.picklist(['values', 'keys', 'count']),
    revision: v.optional(count),
    limit: v.optional(count),
    sort: v.optional(
      v.object({ field: v.picklist(['key', 'value', ...COUNTERS]), isDescending: v.boolean() }),
    ),
    written: bounds,
    created: bounds,
    contenders: v.optional(v.boolean()),
  }),
]);

/** Whether this is an operation on keys or leases that goes through the log. */
export function isKeyOperation(op: Fields): boolean {
  if (!isCount(op.nowMs ?? 0) || !isCount(op.deletionLimit ?? 0)) return false;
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
      // The schema is recursive, so the depth is checked first.
      return storageFault(op, MAX_LEVELS + 8) === null && v.is(STEP, op);
    case 'compact':
      return op.revision === 'all' || Number.isSafeInteger(op.revision);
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
