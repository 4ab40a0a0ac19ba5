import { LRUCache } from 'lru-cache';
import type { Bytes } from '../../../machines/register/values.ts';
import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { isBytes } from './key-bytes.ts';

/**
 * The encoding of records on disk, and of messages between served nodes. A value without long strings is JSON text.
 * In any other, each long string follows the JSON byte for byte, without escapes or Base64:
 *
 *     STRINGS_MARK  count  length  (position length)…  {"key":"a","value":""}  (2,000 bytes)…
 *
 * A position says which string of the JSON it is. A list may also consist of parts, each of which is a packed array:
 *
 *     PARTS_MARK  (length part)…
 *
 * Numbers have four bytes, big-endian. No JSON text begins with either mark.
 */
const STRINGS_MARK = 1;
const PARTS_MARK = 2;
const NUMBER_BYTES = 4;
const STRINGS_HEAD_BYTES = 1 + 2 * NUMBER_BYTES;

/** From this length on, copying a string is faster than escaping it. */
const LONG = 256;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
/** Undefined in a browser, where the simulator also runs. */
const NodeBuffer = globalThis.Buffer as typeof Buffer | undefined;

/** The long strings of a value, and how many strings of any length a traversal has passed. */
type LongStrings = { readonly positions: number[]; readonly strings: Bytes[]; passed: number };

/**
 * Encodes a value.
 * @param headBytes leaves this much free space at the start of a result in bytes
 */
export function pack(value: Json, headBytes = 0): string | Uint8Array {
  const found: LongStrings = { positions: [], strings: [], passed: 0 };
  const text = JSON.stringify(takeLongStrings(value, found));
  const { positions, strings } = found;
  if (strings.length === 0) return text;
  const json = encodeText(text);
  const jsonStart = headBytes + STRINGS_HEAD_BYTES + 2 * NUMBER_BYTES * strings.length;
  const bytes = allocate(strings.reduce((sum, { length }) => sum + length, jsonStart + json.length));
  bytes[headBytes] = STRINGS_MARK;
  let tableEnd = writeNumber(bytes, headBytes + 1, strings.length);
  tableEnd = writeNumber(bytes, tableEnd, json.length);
  bytes.set(json, jsonStart);
  let end = jsonStart + json.length;
  for (const [i, string] of strings.entries()) {
    tableEnd = writeNumber(bytes, tableEnd, positions[i]!);
    tableEnd = writeNumber(bytes, tableEnd, string.length);
    writeBytes(bytes, end, string);
    end += string.length;
  }
  return bytes;
}

/** Consecutive elements of a list, and their encoding. */
type Part = { readonly elements: readonly Json[]; readonly bytes: Uint8Array };

/** The parts that this process has packed or unpacked last, by their first element. */
const recentParts = new LRUCache<object, Part>({
  max: 256,
  maxSize: 2 * 1024 * 1024,
  sizeCalculation: ({ bytes }) => bytes.length,
});

/**
 * Encodes a list of objects that never change, such as log entries. Those that this process has just packed or unpacked
 * are copied instead of encoded again. So a leader encodes an entry once for its disk and all followers, and a
 * follower stores the bytes that it has received.
 * @param options.first an element that precedes the list, and is encoded each time
 * @param options.headBytes leaves this much free space at the start of the result
 */
export function packList(
  list: readonly Json[],
  { first, headBytes = 0 }: { readonly first?: Json; readonly headBytes?: number } = {},
): Uint8Array {
  const parts = first === undefined ? [] : [packToBytes([first])];
  for (let start = 0; start < list.length;) {
    const { elements, bytes } = findPart(list, start) ?? packPart(list, start);
    parts.push(bytes);
    start += elements.length;
  }
  const packed = allocate(parts.reduce((sum, { length }) => sum + NUMBER_BYTES + length, headBytes + 1));
  packed[headBytes] = PARTS_MARK;
  let end = headBytes + 1;
  for (const part of parts) {
    packed.set(part, writeNumber(packed, end, part.length));
    end += NUMBER_BYTES + part.length;
  }
  return packed;
}

function findPart(list: readonly Json[], start: number): Part | undefined {
  const part = recentParts.peek(list[start] as object);
  return part?.elements.every((element, i) => element === list[start + i]) ? part : undefined;
}

/** Packs the elements from `start` up to the next known part. */
function packPart(list: readonly Json[], start: number): Part {
  let end = start + 1;
  while (end < list.length && findPart(list, end) === undefined) end += 1;
  const elements = list.slice(start, end);
  const part = { elements, bytes: packToBytes(elements) };
  recentParts.set(elements[0] as object, part);
  return part;
}

function packToBytes(value: Json): Uint8Array {
  const packed = pack(value);
  return typeof packed === 'string' ? encodeText(packed) : packed;
}

/**
 * Decodes a result of `pack` or `packList`, from the byte `start` on; text must be UTF-8. Returns undefined if it is
 * malformed. The bytes must not change afterwards.
 */
export function unpack(bytes: Uint8Array, start = 0): Json | undefined {
  try {
    return bytes[start] === PARTS_MARK ? unpackParts(bytes, start + 1) : unpackValue(bytes, start);
  } catch {
    return undefined;
  }
}

function unpackParts(packed: Uint8Array, start: number): Json | undefined {
  const list: Json[] = [];
  for (let position = start; position < packed.length;) {
    const end = position + NUMBER_BYTES + readNumber(packed, position);
    const bytes = packed.subarray(position + NUMBER_BYTES, end);
    const elements = end <= packed.length ? unpackValue(bytes, 0) : undefined;
    if (!Array.isArray(elements)) return undefined;
    if (typeof elements[0] === 'object') recentParts.set(elements[0] as object, { elements, bytes });
    for (const element of elements) list.push(element);
    position = end;
  }
  return list;
}

function unpackValue(bytes: Uint8Array, start: number): Json | undefined {
  if (bytes[start] !== STRINGS_MARK) return fromJson(decodeText(bytes, start, bytes.length)) as Json;
  const locations = locateStrings(bytes, start).reverse();
  if (locations[0]?.end !== bytes.length) return undefined;
  const found: LongStrings = {
    positions: locations.map(({ position }) => position),
    strings: locations.map((location) => decodeBytes(bytes, location.start, location.end)),
    passed: 0,
  };
  const value = putLongStrings(unpackOutline(bytes, start), found);
  return found.strings.length === 0 ? value : undefined;
}

/** Where a long string is in a packed value. `position` says which of all its strings it is. */
export type StringLocation = { readonly position: number; readonly start: number; readonly end: number };

/** Lists the long strings of a result of `pack` that begins at the byte `start`. */
export function locateStrings(bytes: Uint8Array, start: number): StringLocation[] {
  const locations: StringLocation[] = [];
  if (bytes[start] !== STRINGS_MARK) return locations;
  const { jsonStart, jsonEnd } = locateJson(bytes, start);
  let end = jsonEnd;
  for (
    let row = start + STRINGS_HEAD_BYTES;
    row < jsonStart && end <= bytes.length;
    row += 2 * NUMBER_BYTES
  ) {
    const length = readNumber(bytes, row + NUMBER_BYTES);
    locations.push({ position: readNumber(bytes, row), start: end, end: end + length });
    end += length;
  }
  return locations;
}

/** Returns a packed value that has long strings, with an empty string for each of them. */
export function unpackOutline(bytes: Uint8Array, start: number): Json {
  const { jsonStart, jsonEnd } = locateJson(bytes, start);
  return fromJson(decodeText(bytes, jsonStart, jsonEnd)) as Json;
}

function locateJson(
  bytes: Uint8Array,
  start: number,
): { readonly jsonStart: number; readonly jsonEnd: number } {
  const jsonStart = start + STRINGS_HEAD_BYTES + 2 * NUMBER_BYTES * readNumber(bytes, start + 1);
  return { jsonStart, jsonEnd: jsonStart + readNumber(bytes, start + 1 + NUMBER_BYTES) };
}

/** Returns the value with an empty string for each long one. It copies only the arrays and objects that contain one. */
function takeLongStrings(value: Json, found: LongStrings): Json {
  if (typeof value === 'string') {
    found.passed += 1;
    if (value.length < LONG || !isBytes(value)) return value;
    found.positions.push(found.passed - 1);
    found.strings.push(value);
    return '';
  }
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    let copy: Json[] | undefined;
    for (let i = 0; i < value.length; i += 1) {
      const element = takeLongStrings(value[i], found);
      if (Object.is(element, value[i])) continue;
      copy ??= value.slice();
      copy[i] = element;
    }
    return copy ?? value;
  }
  const fields = value as Record<string, Json>;
  let copy: Record<string, Json> | undefined;
  // With `for…in`, V8 optimizes this function and discards the result again, hundreds of times.
  for (const name of Object.keys(fields)) {
    const original = fields[name] as Json;
    const field = takeLongStrings(original, found);
    if (Object.is(field, original)) continue;
    copy ??= { ...fields };
    copy[name] = field;
  }
  return copy ?? value;
}

/** Puts the long strings, which are listed from last to first, into a value that was just parsed. */
function putLongStrings(value: Json, found: LongStrings): Json {
  if (typeof value === 'string') {
    found.passed += 1;
    if (found.passed - 1 !== found.positions.at(-1)) return value;
    found.positions.pop();
    return found.strings.pop()!;
  }
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i += 1) {
      const element = putLongStrings(value[i], found);
      if (element !== value[i]) (value as Json[])[i] = element;
    }
    return value;
  }
  const fields = value as Record<string, Json>;
  for (const name in fields) {
    const field = putLongStrings(fields[name] as Json, found);
    if (field !== fields[name]) fields[name] = field;
  }
  return value;
}

/** Returns the UTF-8 of a value's JSON text. */
export function toJsonBytes(value: Json): Bytes {
  return decodeBytes(encodeText(JSON.stringify(value)));
}

export function fromJsonBytes(json: Bytes | Uint8Array): Json {
  if (typeof json !== 'string') return fromJson(decodeText(json, 0, json.length)) as Json;
  const bytes = allocate(json.length);
  writeBytes(bytes, 0, json);
  return fromJsonBytes(bytes);
}

/** Returns a string with one character for each byte. */
export function decodeBytes(bytes: Uint8Array, start = 0, end = bytes.length): Bytes {
  return (
    asBuffer(bytes)?.toString('latin1', start, end) ??
    Array.from(bytes.subarray(start, end), (byte) => String.fromCharCode(byte)).join('')
  );
}

function writeBytes(target: Uint8Array, start: number, bytes: Bytes): void {
  if (asBuffer(target)?.write(bytes, start, 'latin1') !== undefined) return;
  for (let i = 0; i < bytes.length; i += 1) target[start + i] = bytes.charCodeAt(i);
}

function decodeText(bytes: Uint8Array, start: number, end: number): string {
  return asBuffer(bytes)?.toString('utf8', start, end) ?? decoder.decode(bytes.subarray(start, end));
}

function encodeText(text: string): Uint8Array {
  return NodeBuffer?.from(text) ?? encoder.encode(text);
}

/** @returns the position after the number */
function writeNumber(bytes: Uint8Array, position: number, value: number): number {
  for (let i = 0; i < NUMBER_BYTES; i += 1) bytes[position + i] = value >>> (24 - 8 * i);
  return position + NUMBER_BYTES;
}

function readNumber(bytes: Uint8Array, position: number): number {
  let value = 0;
  for (let i = 0; i < NUMBER_BYTES; i += 1) value = value * 256 + (bytes[position + i] ?? 0);
  return value;
}

function allocate(length: number): Uint8Array {
  return NodeBuffer?.allocUnsafe(length) ?? new Uint8Array(length);
}

function asBuffer(bytes: Uint8Array): Buffer | undefined {
  return NodeBuffer?.isBuffer(bytes) ? bytes : NodeBuffer?.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
