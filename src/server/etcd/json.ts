import { type DescField, type DescMessage, fromBinary, toJsonString } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import type { Sliced } from '../../core/util/index.ts';
import { MAX_DEPTH } from './requests.ts';

/** A larger message is converted field by field. */
const WHOLE_BYTES = 16 * 1024;
/** Converting so many bytes costs about as much as reading a key. */
const BYTES_PER_COST = 16;
const PIECE_LENGTH = 64 * 1024;

/** Converts an encoded message to the gateway's JSON, between two texts. */
export function* convertToJson(
  schema: DescMessage,
  bytes: Uint8Array,
  before: string,
  after: string,
): Sliced<Buffer> {
  const pieces: Buffer[] = [];
  let text = before;
  yield* writeMessage(schema, bytes, (more) => {
    text += more;
    if (text.length < PIECE_LENGTH) return;
    pieces.push(Buffer.from(text));
    text = '';
  });
  return Buffer.concat([...pieces, Buffer.from(text + after)]);
}

function* writeMessage(schema: DescMessage, bytes: Uint8Array, write: (text: string) => void): Sliced {
  const { scalars, nested } =
    bytes.length <= WHOLE_BYTES ? { scalars: bytes, nested: [] } : yield* split(schema, bytes);
  const text = toJsonString(schema, fromBinary(schema, scalars, { recursionLimit: MAX_DEPTH }), {
    useProtoFieldName: true,
  });
  write(text.slice(0, -1));
  yield 1 + scalars.length / BYTES_PER_COST;
  let separator = text === '{}' ? '' : ',';
  for (const [field, messages] of nested) {
    const isList = field.fieldKind === 'list';
    write(`${separator}"${field.name}":${isList ? '[' : ''}`);
    for (const [position, message] of messages.entries()) {
      if (position > 0) write(',');
      yield* writeMessage(field.message!, message, write);
    }
    if (isList) write(']');
    separator = ',';
  }
  write('}');
}

/** Separates the fields that hold messages from the others. */
function* split(schema: DescMessage, bytes: Uint8Array) {
  const reader = new BinaryReader(bytes);
  const nested = new Map<DescField, Uint8Array[]>();
  const scalars: Uint8Array[] = [];
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    const field = schema.fields.find((one) => one.number === number);
    if (field?.message === undefined) {
      reader.skip(wireType);
      scalars.push(bytes.subarray(start, reader.pos));
    } else nested.getOrInsert(field, []).push(reader.bytes());
    yield 1;
  }
  return { scalars: Buffer.concat(scalars), nested };
}
