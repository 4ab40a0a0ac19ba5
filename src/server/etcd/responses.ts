import { isAscii } from 'node:buffer';
import type { Bytes, KeyContent, KeyValue } from '../../../machines/register/index.ts';
import { estimateSize } from '../../core/replica/raft/index.ts';
import { valueSizeOf } from '../../core/replica/raft/registers/index.ts';
import { costOf, type Sliced } from '../../core/util/index.ts';
import { decodeBytes, decodeKey, type KeyItem } from '../../core/wire/index.ts';
import type { KeyChange } from '../stores/raft/keys/history.ts';
import type { KeyView } from '../stores/raft/keys/key-view.ts';
import type { UnreadKey } from '../stores/raft/keys/transaction.ts';
import type { StepResult } from '../wire/transactions.ts';
import { ReverseWriter } from './reverse-writer.ts';

/**
 * Encodes the responses that are large or frequent, with the field numbers of rpc.proto. The generated code takes several
 * times as long, cannot pause within a large response, and cannot share an encoded event between watches. Each function
 * writes its last field first.
 */

export type Header = {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: bigint;
  readonly raftTerm: bigint;
};

/** The usual size of a header, and of a key without its name and value. */
const OVERHEAD_BYTES = 48;
/** A list pauses after this many bytes. */
const STEP_BYTES = 16 * 1024;
/** The fields of a `ResponseOp`. */
const RESPONSE_FIELDS = { get: 1, put: 2, delete: 3, txn: 4 } as const;

export function formatKey(key: Bytes): Buffer {
  return Buffer.from(key, 'latin1');
}

export function formatContent(content: KeyContent): Buffer {
  return Buffer.from(textOf(content), characterEncodingOf(content));
}

function textOf({ value, encoding }: KeyContent): string {
  return encoding === null ? JSON.stringify(value) : (value as string);
}

function characterEncodingOf({ encoding }: KeyContent): BufferEncoding {
  if (encoding === 'binary') return 'latin1';
  return encoding === 'base64' ? 'base64' : 'utf8';
}

/**
 * Encodes a `RangeResponse`, `PutResponse`, `DeleteRangeResponse` or `TxnResponse`.
 * @param keys the view from which the result's unread keys come
 */
export function* encodeResult(header: Header, result: StepResult, keys?: KeyView): Sliced<Buffer> {
  const writer = new ReverseWriter(estimateResult(result));
  yield* writeResult(writer, result, keys);
  return finishResponse(writer, header);
}

/** Encodes a `LeaseKeepAliveResponse`. */
export function encodeRenewal(header: Header, id: bigint, ttlSeconds: bigint): Buffer {
  const writer = new ReverseWriter(2 * OVERHEAD_BYTES);
  writer.writeBigInt(3, ttlSeconds);
  writer.writeBigInt(2, id);
  return finishResponse(writer, header);
}

/** Encodes a `LeaseTimeToLiveResponse`. */
export function* encodeLease(
  header: Header,
  { ID, TTL, grantedTTL }: Record<'ID' | 'TTL' | 'grantedTTL', bigint>,
  keys: readonly Bytes[],
): Sliced<Buffer> {
  const writer = new ReverseWriter(2 * OVERHEAD_BYTES);
  yield* writeList(writer, keys, (key) => writer.writeString(5, key, 'latin1'));
  writer.writeBigInt(4, grantedTTL);
  writer.writeBigInt(3, TTL);
  writer.writeBigInt(2, ID);
  return finishResponse(writer, header);
}

/** Encodes a `LeaseLeasesResponse`. */
export function* encodeLeases(header: Header, ids: readonly string[]): Sliced<Buffer> {
  const writer = new ReverseWriter(OVERHEAD_BYTES);
  yield* writeList(writer, ids, (id) => {
    const end = writer.length;
    writer.writeBigInt(1, BigInt(id));
    writer.wrap(2, end);
  });
  return finishResponse(writer, header);
}

/** Encodes a change as one of the `events` of a `WatchResponse`. */
export function encodeEvent({ key, revision, previous, current }: KeyChange, withPrevious: boolean): Buffer {
  const written = current ?? { ...DELETED, key, written: revision };
  const replaced = withPrevious ? previous : null;
  const writer = new ReverseWriter(estimateKeys(replaced === null ? [written] : [written, replaced]));
  if (replaced !== null) writeKeyValue(writer, 3, replaced);
  writeKeyValue(writer, 2, written);
  writer.writeNumber(1, Number(current === null));
  writer.wrap(11, 0);
  return writer.finish();
}

const DELETED = { value: '', encoding: 'text', created: 0, version: 0, lease: null } as const;

/** Encodes a `WatchResponse` around results of `encodeEvent`. Protobuf allows a message to be joined from its fields. */
export function encodeEvents(
  header: Header,
  watchId: bigint,
  events: readonly Uint8Array[],
  isFragment: boolean,
): Buffer {
  const writer = new ReverseWriter(2 * OVERHEAD_BYTES);
  writer.writeNumber(7, Number(isFragment));
  writer.writeBigInt(2, watchId);
  return Buffer.concat([finishResponse(writer, header), ...events]);
}

function* writeResult(writer: ReverseWriter, result: StepResult, keys: KeyView | undefined): Sliced {
  switch (result.type) {
    case 'get':
      writer.writeNumber(4, result.count);
      writer.writeNumber(3, Number(result.hasMore));
      return yield* writeList(writer, result.items, (item) => writeKeyValue(writer, 2, item, keys));
    case 'put':
      if (result.previous !== null) writeKeyValue(writer, 2, result.previous);
      return;
    case 'delete':
      yield* writeList(writer, result.previous, (item) => writeKeyValue(writer, 3, item));
      return writer.writeNumber(2, result.count);
    case 'txn':
      for (const step of result.results.toReversed()) {
        const end = writer.length;
        yield* writeResult(writer, step, keys);
        // As in etcd, an inner header has only the revision, and that of a nested transaction is empty.
        const headerEnd = writer.length;
        if (step.type !== 'txn') writer.writeNumber(3, step.revision);
        writer.wrap(1, headerEnd);
        writer.wrap(RESPONSE_FIELDS[step.type], end);
        writer.wrap(3, end);
      }
      return writer.writeNumber(2, Number(result.succeeded));
  }
}

function* writeList<T>(writer: ReverseWriter, items: readonly T[], write: (item: T) => void): Sliced {
  let i = items.length;
  while (i > 0) {
    const [firstItem, end] = [i, writer.length];
    for (; i > 0 && writer.length < end + STEP_BYTES; i -= 1) write(items[i - 1]!);
    yield (firstItem - i + costOf(writer.length - end)) / 4;
  }
}

function finishResponse(writer: ReverseWriter, { clusterId, memberId, revision, raftTerm }: Header): Buffer {
  const end = writer.length;
  writer.writeNumber(4, Number(raftTerm));
  writer.writeNumber(3, Number(revision));
  writer.writeBigInt(2, memberId);
  writer.writeBigInt(1, clusterId);
  writer.wrap(1, end);
  return writer.finish();
}

function writeKeyValue(writer: ReverseWriter, field: number, item: KeyValue, keys?: KeyView): void {
  const end = writer.length;
  if (item.lease !== null) writer.writeBigInt(6, BigInt(item.lease));
  if (keys !== undefined && isUnread(item)) writeStoredValue(writer, keys, item.item);
  else writeValue(writer, item);
  writer.writeNumber(4, item.version);
  writer.writeNumber(3, item.written);
  writer.writeNumber(2, item.created);
  writer.writeString(1, item.key, 'latin1');
  writer.wrap(field, end);
}

function writeValue(writer: ReverseWriter, content: KeyContent): void {
  const text = textOf(content);
  if (text !== '') writer.writeString(5, text, characterEncodingOf(content));
}

function writeStoredValue(writer: ReverseWriter, keys: KeyView, item: KeyItem): void {
  const value = keys.peekValue(item);
  const { encoding } = decodeKey(item);
  if (!(value instanceof Uint8Array)) writeValue(writer, { value, encoding });
  // The bytes of a text are its code units, which are its UTF-8 only if they are ASCII.
  else if (encoding === 'binary' || (encoding !== 'base64' && isAscii(value))) writer.writeBytes(5, value);
  else writeValue(writer, { value: decodeBytes(value), encoding });
}

/** Estimates the size of a response, so that its buffer seldom has to grow. */
function estimateResult(result: StepResult): number {
  switch (result.type) {
    case 'get':
      return estimateKeys(result.items);
    case 'put':
      return estimateKeys(result.previous === null ? [] : [result.previous]);
    case 'delete':
      return estimateKeys(result.previous);
    case 'txn':
      return result.results.reduce((sum, step) => sum + estimateResult(step), OVERHEAD_BYTES);
  }
}

function estimateKeys(items: readonly KeyValue[]): number {
  let bytes = OVERHEAD_BYTES;
  for (const item of items)
    bytes +=
      OVERHEAD_BYTES + item.key.length + (isUnread(item) ? valueSizeOf(item.item) : estimateSize(item.value));
  return bytes;
}

function isUnread(item: KeyValue): item is UnreadKey {
  return 'item' in item;
}
