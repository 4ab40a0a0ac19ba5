import protobuf from 'protobufjs/minimal.js';
import type { StepResult } from '../../../machines/keys/transactions.ts';
import type { Bytes, Content, KeyValue } from '../../../machines/keys/values.ts';
import type { KeyChange } from '../../replica/raft/keys/history.ts';
import { costOf, type Sliced } from '../../util/sliced.ts';

/**
 * Encodes the responses that are large or frequent, with the field numbers of rpc.proto. The generated code takes several
 * times as long, cannot pause within a large response, and cannot share an encoded event between watches.
 */

const { Writer } = protobuf;
type Writer = protobuf.Writer;

/** Parts of one message. Protobuf allows a message to be encoded field by field. */
type Pieces = readonly Uint8Array[];

export type Header = {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: bigint;
  readonly raftTerm: bigint;
};

const PIECE_BYTES = 64 * 1024;
/** The fields of a `ResponseOp`. */
const RESPONSE_FIELDS = { get: 1, put: 2, delete: 3, txn: 4 } as const;

export function formatKey(key: Bytes): Buffer {
  return Buffer.from(key, 'latin1');
}

/** Encodes a `RangeResponse`, `PutResponse`, `DeleteRangeResponse` or `TxnResponse`. */
export function* encodeResult(header: Header, result: StepResult): Sliced<Buffer> {
  return yield* join(yield* encodeFields(writeHeader(header), result));
}

/** Encodes a `LeaseKeepAliveResponse`. */
export function encodeRenewal(header: Header, id: bigint, ttlSeconds: bigint): Buffer {
  const writer = writeHeader(header);
  writeBigInt(writer, 2, id);
  writeBigInt(writer, 3, ttlSeconds);
  return writer.finish() as Buffer;
}

/** Encodes a `LeaseTimeToLiveResponse`. */
export function* encodeLease(
  header: Header,
  { ID, TTL, grantedTTL }: Record<'ID' | 'TTL' | 'grantedTTL', bigint>,
  keys: readonly Bytes[],
): Sliced<Buffer> {
  const first = writeHeader(header);
  writeBigInt(first, 2, ID);
  writeBigInt(first, 3, TTL);
  writeBigInt(first, 4, grantedTTL);
  return yield* join(
    yield* encodeList(first, keys, (writer, key) => writer.uint32(delimited(5)).bytes(formatKey(key))),
  );
}

/** Encodes a `LeaseLeasesResponse`. */
export function* encodeLeases(header: Header, ids: readonly string[]): Sliced<Buffer> {
  const pieces = yield* encodeList(writeHeader(header), ids, (writer, id) => {
    writeBigInt(begin(writer, 2), 1, BigInt(id));
    writer.ldelim();
  });
  return yield* join(pieces);
}

function* join(pieces: Pieces): Sliced<Buffer> {
  if (pieces.length === 1) return pieces[0] as Buffer;
  const whole = Buffer.allocUnsafe(lengthOf(pieces));
  let position = 0;
  for (const piece of pieces) {
    whole.set(piece, position);
    position += piece.length;
    yield costOf(piece.length / 4);
  }
  return whole;
}

/** Encodes a change as one of the `events` of a `WatchResponse`. */
export function encodeEvent(
  { key, revision, previous, current }: KeyChange,
  withPrevious: boolean,
): Uint8Array {
  const writer = begin(Writer.create(), 11);
  writeNumber(writer, 1, Number(current === null));
  writeKeyValue(writer, 2, current ?? { ...DELETED, key, written: revision });
  if (withPrevious && previous !== null) writeKeyValue(writer, 3, previous);
  return writer.ldelim().finish();
}

const DELETED = { value: '', encoding: 'text', created: 0, version: 0, lease: null } as const;

/** Encodes a `WatchResponse` around results of `encodeEvent`. */
export function encodeEvents(header: Header, watchId: bigint, events: Pieces, isFragment: boolean): Buffer {
  const writer = writeHeader(header);
  writeBigInt(writer, 2, watchId);
  writeNumber(writer, 7, Number(isFragment));
  return Buffer.concat([writer.finish(), ...events]);
}

function* encodeFields(writer: Writer, result: StepResult): Sliced<Pieces> {
  switch (result.type) {
    case 'get':
      writeNumber(writer, 3, Number(result.hasMore));
      writeNumber(writer, 4, result.count);
      return yield* encodeKeys(writer, 2, result.items);
    case 'put':
      return yield* encodeKeys(writer, 2, result.previous === null ? [] : [result.previous]);
    case 'delete':
      writeNumber(writer, 2, result.count);
      return yield* encodeKeys(writer, 3, result.previous);
    case 'txn': {
      writeNumber(writer, 2, Number(result.succeeded));
      const pieces = [writer.finish()];
      for (const step of result.results) {
        // As in etcd, an inner header has only the revision, and that of a nested transaction is empty.
        const header = begin(Writer.create(), 1);
        if (step.type !== 'txn') writeNumber(header, 3, step.revision);
        const response = yield* encodeFields(header.ldelim(), step);
        pieces.push(...nest(3, nest(RESPONSE_FIELDS[step.type], response)));
      }
      return pieces;
    }
  }
}

function encodeKeys(first: Writer, field: number, items: readonly KeyValue[]): Sliced<Pieces> {
  return encodeList(first, items, (writer, item) => writeKeyValue(writer, field, item));
}

function* encodeList<T>(
  first: Writer,
  items: readonly T[],
  write: (writer: Writer, item: T) => void,
): Sliced<Pieces> {
  const pieces: Uint8Array[] = [];
  let writer = first;
  let count = 0;
  for (const item of items) {
    if (writer.len >= PIECE_BYTES) {
      pieces.push(writer.finish());
      yield (count + costOf(writer.len)) / 2;
      writer = Writer.create();
      count = 0;
    }
    write(writer, item);
    count += 1;
  }
  pieces.push(writer.finish());
  yield (count + costOf(writer.len)) / 2;
  return pieces;
}

function writeHeader({ clusterId, memberId, revision, raftTerm }: Header): Writer {
  const writer = begin(Writer.create(), 1);
  writeBigInt(writer, 1, clusterId);
  writeBigInt(writer, 2, memberId);
  writeNumber(writer, 3, Number(revision));
  writeNumber(writer, 4, Number(raftTerm));
  return writer.ldelim();
}

function writeKeyValue(writer: Writer, field: number, item: KeyValue): void {
  begin(writer, field).uint32(delimited(1)).bytes(formatKey(item.key));
  writeNumber(writer, 2, item.created);
  writeNumber(writer, 3, item.written);
  writeNumber(writer, 4, item.version);
  if (item.value !== '' || item.encoding === null) writer.uint32(delimited(5)).bytes(formatContent(item));
  if (item.lease !== null) writeBigInt(writer, 6, BigInt(item.lease));
  writer.ldelim();
}

export function formatContent({ value, encoding }: Content): Buffer {
  if (encoding === null) return Buffer.from(JSON.stringify(value));
  return Buffer.from(value as string, encoding === 'base64' || encoding === 'binary' ? encoding : 'utf8');
}

function writeNumber(writer: Writer, field: number, value: number): void {
  if (value !== 0) writer.uint32(field << 3).uint64(value);
}

function writeBigInt(writer: Writer, field: number, value: bigint): void {
  if (value === 0n) return;
  const low = Number(BigInt.asUintN(32, value));
  writer.uint32(field << 3).uint64({ low, high: Number(value >> 32n), unsigned: false });
}

/** Begins a field that holds a message. `ldelim` ends it. */
function begin(writer: Writer, field: number): Writer {
  return writer.uint32(delimited(field)).fork();
}

/** Makes an encoded message a field of another. */
function nest(field: number, pieces: Pieces): Pieces {
  return [Writer.create().uint32(delimited(field)).uint32(lengthOf(pieces)).finish(), ...pieces];
}

/** The tag of a field whose length follows. */
function delimited(field: number): number {
  return (field << 3) | 2;
}

function lengthOf(pieces: Pieces): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}
