import { Packr, RESERVE_START_SPACE } from 'msgpackr/pack';
import type { Json } from '../../machines/json.ts';
import type { Bytes } from '../../machines/keys/values.ts';
import { isBytes } from './key-bytes.ts';

/**
 * The encoding of records on disk, and of messages between served nodes. A value without long strings is JSON text.
 * Any other is a MessagePack array, in which each long string is copied byte for byte, without escapes or Base64:
 *
 *     {"key":"a","value":"(2,000 bytes)"}   is   ['{"key":"a","value":""}', [1], [(2,000 bytes)]]
 *
 * The numbers say which strings of the JSON they are. The rest stays JSON, because MessagePack's codecs do not return
 * every JSON value unchanged, and are no faster than V8's parser.
 */
type Packed = readonly [json: string, positions: readonly number[], strings: readonly Uint8Array[]];

/** From this length on, copying a string is faster than escaping it. */
const LONG = 512;
/** How an array of three begins. No JSON text does. */
const PACKED_MARK = 0x93;
/** Results share buffers of this size, because an allocation takes longer than a copy. */
const BUFFER_BYTES = 256 * 1024;

const packr = new Packr({ useRecords: false });
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
/** Undefined in a browser, where the simulator also runs. */
const NodeBuffer = globalThis.Buffer as typeof Buffer | undefined;

/**
 * Encodes a value.
 * @param headBytes leaves this much free space, up to 255 bytes, at the start of a result in bytes
 */
export function pack(value: Json, headBytes = 0): string | Uint8Array {
  if (!hasLongString(value)) return JSON.stringify(value);
  const positions: number[] = [];
  const strings: Uint8Array[] = [];
  let position = -1;
  const json = JSON.stringify(value, (_name, text: unknown) => {
    if (typeof text !== 'string') return text;
    position += 1;
    if (text.length < LONG || !isBytes(text)) return text;
    positions.push(position);
    strings.push(NodeBuffer?.from(text, 'latin1') ?? Uint8Array.from(text, (unit) => unit.charCodeAt(0)));
    return '';
  });
  if (strings.length === 0) return json;
  const bytes: Uint8Array = packr.pack(
    [json, positions, strings] satisfies Packed,
    RESERVE_START_SPACE | headBytes,
  );
  // msgpackr would size all later buffers for the largest value that it has ever written.
  if (NodeBuffer !== undefined && bytes.buffer.byteLength !== BUFFER_BYTES)
    packr.useBuffer(NodeBuffer.allocUnsafeSlow(BUFFER_BYTES));
  return bytes;
}

/** Decodes a result of `pack`, from the byte `start` on; text must be UTF-8. Returns undefined if it is malformed. */
export function unpack(bytes: Uint8Array, start = 0): Json | undefined {
  try {
    if (bytes[start] !== PACKED_MARK) return JSON.parse(decodeText(bytes, start)) as Json;
    const [json, positions, strings] = packr.unpack(bytes, { start }) as Packed;
    const root = [JSON.parse(json) as Json];
    const cursor = { positions, strings, position: 0, taken: 0 };
    putBack(root, cursor);
    return cursor.taken === strings.length ? root[0] : undefined;
  } catch {
    return undefined;
  }
}

function hasLongString(value: Json): boolean {
  const unseen: object[] = [];
  const isLong = (member: unknown) => {
    if (typeof member === 'object' && member !== null) unseen.push(member);
    return typeof member === 'string' && member.length >= LONG;
  };
  for (let parent: object | undefined = [value]; parent !== undefined; parent = unseen.pop()) {
    if (Array.isArray(parent)) {
      if (parent.some(isLong)) return true;
    } else for (const name in parent) if (isLong((parent as Record<string, Json>)[name])) return true;
  }
  return false;
}

type Cursor = { readonly positions: Packed[1]; readonly strings: Packed[2]; position: number; taken: number };

/** Puts the long strings into a value that was just parsed. It counts the strings in the order of the JSON text. */
function putBack(parent: object, cursor: Cursor): void {
  const isList = Array.isArray(parent);
  const members: unknown[] = isList ? parent : Object.values(parent);
  let names: string[] | undefined;
  for (let i = 0; i < members.length; i += 1) {
    const member = members[i];
    if (typeof member === 'object' && member !== null) putBack(member, cursor);
    if (typeof member !== 'string' || cursor.position++ !== cursor.positions[cursor.taken]) continue;
    if (!isList) names ??= Object.keys(parent);
    (parent as Record<string | number, Json>)[names?.[i] ?? i] = decodeBytes(
      cursor.strings[cursor.taken++] as Uint8Array,
    );
  }
}

function decodeText(bytes: Uint8Array, start: number): string {
  return asBuffer(bytes)?.toString('utf8', start) ?? decoder.decode(bytes.subarray(start));
}

/** Returns a string with one character for each byte. */
export function decodeBytes(bytes: Uint8Array): Bytes {
  return (
    asBuffer(bytes)?.toString('latin1') ?? Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')
  );
}

function asBuffer(bytes: Uint8Array): Buffer | undefined {
  return NodeBuffer?.isBuffer(bytes) ? bytes : NodeBuffer?.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
