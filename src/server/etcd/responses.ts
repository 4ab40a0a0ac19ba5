import type { MessageInitShape as Init } from '@bufbuild/protobuf';
import type { StepResult } from '../../../machines/keys/transactions.ts';
import type { Bytes, Content, KeyValue } from '../../../machines/keys/values.ts';
import type * as pb from './rpc_pb.ts';

/** Converts the results of the store to etcd's responses, without their headers. */

export type ResultOf<Type extends StepResult['type']> = Extract<StepResult, { type: Type }>;

export function formatKey(key: Bytes): Buffer {
  return Buffer.from(key, 'latin1');
}

function formatContent({ value, encoding }: Content): Buffer {
  if (encoding === null) return Buffer.from(JSON.stringify(value));
  return Buffer.from(value as string, encoding === 'base64' || encoding === 'binary' ? encoding : 'utf8');
}

export function formatKeyValue(item: KeyValue) {
  return {
    key: formatKey(item.key),
    value: formatContent(item),
    createRevision: BigInt(item.created),
    modRevision: BigInt(item.written),
    version: BigInt(item.version),
    lease: BigInt(item.lease ?? 0),
  };
}

export function formatRange({ items, count, hasMore }: ResultOf<'get'>) {
  return { kvs: items.map(formatKeyValue), count: BigInt(count), more: hasMore };
}

export function formatPut({ previous }: ResultOf<'put'>) {
  return previous === null ? {} : { prevKv: formatKeyValue(previous) };
}

export function formatDelete({ count, previous }: ResultOf<'delete'>) {
  return { deleted: BigInt(count), prevKvs: previous.map(formatKeyValue) };
}

export function formatTransaction({ succeeded, results }: ResultOf<'txn'>) {
  return { succeeded, responses: results.map(formatStep) };
}

function formatStep(result: StepResult): Init<typeof pb.ResponseOpSchema> {
  const header = { revision: BigInt(result.revision) };
  switch (result.type) {
    case 'get':
      return { response: { case: 'responseRange', value: { header, ...formatRange(result) } } };
    case 'put':
      return { response: { case: 'responsePut', value: { header, ...formatPut(result) } } };
    case 'delete':
      return { response: { case: 'responseDeleteRange', value: { header, ...formatDelete(result) } } };
    case 'txn':
      return { response: { case: 'responseTxn', value: { header: {}, ...formatTransaction(result) } } };
  }
}
