import { isUtf8 } from 'node:buffer';
import { status } from '@grpc/grpc-js';
import {
  type Bytes,
  isInRange,
  type KeyContent,
  type KeyRange,
  rangeOfKey,
} from '../../../machines/register/index.ts';
import { parseJson } from '../../../machines/util/index.ts';
import { findJsonFault, nestsTooDeep } from '../../core/wire/index.ts';
import { KEY_LIMIT_BYTES } from '../http/headers.ts';
import {
  type Comparison,
  type DeleteStep,
  type KeyTransaction,
  MAX_STEPS,
  type PutStep,
  type ReadStep,
  type RevisionBounds,
  type TransactionStep,
} from '../wire/transactions.ts';
import { etcdError, RpcError } from './errors.ts';
import * as pb from './rpc_pb.ts';

/** Checks etcd's requests as etcd does, and converts them to the steps of a transaction. */

/** The most comparisons and steps of a transaction, with all nested ones. */
const MAX_NESTED_STEPS = 4096;
/** How deep messages may be nested. Each level of a transaction takes two, and the limit of steps applies first. */
export const MAX_DEPTH = 4 * MAX_STEPS;
/** These three are in the order of their enums. */
const SORT_FIELDS = ['key', 'version', 'created', 'written', 'value'] as const;
const OPERATORS = ['=', '>', '<', '!='] as const;
const TARGETS = [
  { field: 'version', given: 'version' },
  { field: 'created', given: 'createRevision' },
  { field: 'written', given: 'modRevision' },
  { field: 'value', given: 'value' },
  { field: 'lease', given: 'lease' },
] as const;

/** Text has no control characters but tabs and line breaks. */
const CONTROL = /[^\t\n\r -\uffff]/;
/** Spares most text the cost of an exception in `JSON.parse`. */
const LIKE_JSON = /^\s*(?:[[{"]|(?:-?\d[\d.eE+-]*|true|false|null)\s*$)/;

type Keys = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

export function asBuffer({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}

export function toContent(bytes: Uint8Array): KeyContent {
  const buffer = asBuffer(bytes);
  const text = isUtf8(buffer) ? buffer.toString() : null;
  if (text === null || CONTROL.test(text)) return { value: buffer.toString('latin1'), encoding: 'binary' };
  const parsed = LIKE_JSON.test(text) && !nestsTooDeep(text) ? parseJson(text) : undefined;
  const isJson = parsed !== undefined && findJsonFault(text, parsed, '') === null;
  return { value: text, encoding: isJson ? 'json' : 'text' };
}

export function toKey(key: Uint8Array): Bytes {
  if (key.length === 0) throw etcdError('emptyKey');
  return asBuffer(key).toString('latin1');
}

/** Returns a key that may be written. */
export function checkKeyLength(key: Bytes): Bytes {
  if (key.length > KEY_LIMIT_BYTES) throw etcdError('requestTooLarge');
  return key;
}

export function toRange({ key, rangeEnd }: Keys): KeyRange {
  const from = toKey(key);
  if (rangeEnd.length === 0) return rangeOfKey(from);
  const to = toKey(rangeEnd);
  return { from, to: to === '\0' ? null : to };
}

/** Limits a 64-bit integer to the range that a double holds exactly. No revision or count is beyond it. */
export function toNumber(value: bigint): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number(value), Number.MAX_SAFE_INTEGER));
}

function toLease(id: bigint): string | null {
  return id === 0n ? null : String(id);
}

export function toRead(request: pb.RangeRequest): ReadStep {
  const { revision, limit, sortOrder } = request;
  const range = toRange(request);
  const field = SORT_FIELDS[request.sortTarget];
  if (field === undefined || !(sortOrder in pb.RangeRequest_SortOrderSchema.value))
    throw etcdError('invalidSort');
  const isDescending = sortOrder === pb.RangeRequest_SortOrder.DESCEND;
  const items = request.keysOnly ? 'keys' : 'values';
  const written = toBounds(request.minModRevision, request.maxModRevision);
  const created = toBounds(request.minCreateRevision, request.maxCreateRevision);
  return {
    type: 'get',
    range,
    returns: request.countOnly ? 'count' : items,
    ...(written && { written }),
    ...(created && { created }),
    ...(revision > 0n && { revision: toNumber(revision) }),
    ...(limit > 0n && { limit: toNumber(limit) }),
    ...((field !== 'key' || isDescending) && { sort: { field, isDescending } }),
  };
}

function toBounds(min: bigint, max: bigint): RevisionBounds | null {
  if (min === 0n && max === 0n) return null;
  return [toNumber(min), max === 0n ? Number.MAX_SAFE_INTEGER : toNumber(max)];
}

export function toPut(request: pb.PutRequest): PutStep {
  const { value, lease, ignoreValue, ignoreLease } = request;
  const key = checkKeyLength(toKey(request.key));
  if (ignoreValue && value.length > 0) throw etcdError('valueProvided');
  if (ignoreLease && lease !== 0n) throw etcdError('leaseProvided');
  return {
    type: 'put',
    key,
    content: ignoreValue ? 'keep' : toContent(value),
    lease: ignoreLease ? 'keep' : toLease(lease),
    returnsPrevious: request.prevKv,
  };
}

export function toDelete(request: pb.DeleteRangeRequest): DeleteStep {
  return { type: 'delete', range: toRange(request), returnsPrevious: request.prevKv };
}

export function toTransaction(request: pb.TxnRequest): KeyTransaction {
  const transaction = toNested(request, MAX_STEPS);
  if (countParts(transaction) > MAX_NESTED_STEPS) throw etcdError('tooManyOperations');
  collectWrites(transaction.success);
  collectWrites(transaction.failure);
  return transaction;
}

/** A nested transaction may use what the longest list of its parent leaves of `maxSteps`. */
function toNested({ compare, success, failure }: pb.TxnRequest, maxSteps: number): KeyTransaction {
  const left = maxSteps - Math.max(compare.length, success.length, failure.length);
  if (left < 0) throw etcdError('tooManyOperations');
  return {
    type: 'txn',
    compare: compare.map(toComparison),
    success: success.map((op) => toStep(op, left)),
    failure: failure.map((op) => toStep(op, left)),
  };
}

function toStep({ request }: pb.RequestOp, maxSteps: number): TransactionStep {
  switch (request.case) {
    case 'requestRange':
      return toRead(request.value);
    case 'requestPut':
      return toPut(request.value);
    case 'requestDeleteRange':
      return toDelete(request.value);
    case 'requestTxn':
      return toNested(request.value, maxSteps);
    case undefined:
      throw etcdError('keyNotFound');
  }
}

function toComparison(compare: pb.Compare): Comparison {
  const range = toRange(compare);
  const operator = OPERATORS[compare.result];
  const target = TARGETS[compare.target];
  if (operator === undefined || target === undefined) {
    const text = `a comparison has the result ${compare.result} and the target ${compare.target}; they must be 0 to 3, and 0 to 4`;
    throw new RpcError(status.INVALID_ARGUMENT, text);
  }
  const { field } = target;
  // An operand for another target counts as zero.
  const given = compare.targetUnion.case === target.given ? compare.targetUnion.value : undefined;
  if (field === 'value')
    return {
      range,
      operator,
      field,
      operand: toContent(given instanceof Uint8Array ? given : new Uint8Array()),
    };
  const number = typeof given === 'bigint' ? given : 0n;
  if (field === 'lease') return { range, operator, field, operand: toLease(number) };
  return { range, operator, field, operand: toNumber(number) };
}

function countParts(step: TransactionStep): number {
  if (step.type !== 'txn') return 1;
  return [...step.success, ...step.failure].reduce(
    (sum, one) => sum + countParts(one),
    1 + step.compare.length,
  );
}

/** Collects what a branch may write. Throws if it may put a key twice, or put one that it deletes. */
function collectWrites(steps: readonly TransactionStep[]): {
  readonly puts: Set<Bytes>;
  readonly deletes: KeyRange[];
} {
  const puts = new Set<Bytes>();
  // etcd overlooks deletes without an upper end.
  const deletes = steps.flatMap((step) =>
    step.type === 'delete' && step.range.to !== null ? step.range : [],
  );
  const addPut = (key: Bytes) => {
    if (puts.has(key) || deletes.some((range) => isInRange(range, key))) throw etcdError('duplicateKey');
    puts.add(key);
  };
  for (const step of steps) {
    if (step.type !== 'txn') continue;
    const success = collectWrites(step.success);
    const failure = collectWrites(step.failure);
    for (const key of new Set([...success.puts, ...failure.puts])) addPut(key);
    deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const step of steps) if (step.type === 'put') addPut(step.key);
  return { puts, deletes };
}
