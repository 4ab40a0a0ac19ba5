import type { Json } from './json.ts';

/**
 * JSON with long strings, from and to UTF-8. `JSON.parse` and `JSON.stringify` go through a string unit by unit, and
 * allocate it several times. For a value of 200 KB that takes most of a node's time. So long strings are taken out first,
 * and only the rest is parsed or written:
 *
 *     {"key":"a","value":"(200,000 letters)"}   is   {"key":"a","value":"~string 0~"}   and   (200,000 letters)
 *
 * This works for strings without escapes. For all others the functions return null, and the caller takes the usual way.
 */

/** From this length on, it pays to take a string out. */
const LONG = 8 * 1024;
/** `JSON.parse` reads what is nested deeper than the call stack. */
const MAX_LEVELS = 600;
const MARK = '~string ';
const PLACEHOLDER = /~string \d+~/;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** JSON text in which placeholders stand for the long strings. */
export type Shortened = { readonly text: string; readonly strings: readonly string[] };

/** Takes the long strings out of JSON text. */
export function shorten(json: Uint8Array): Shortened | null {
  const pieces: string[] = [];
  const strings: string[] = [];
  let done = 0;
  try {
    // Every long string covers at least one of these places.
    for (let position = LONG; position < json.length; position += LONG) {
      const start = json.lastIndexOf(QUOTE, position) + 1;
      const end = json.indexOf(QUOTE, position + 1);
      if (start <= done || end - start < LONG) continue;
      const content = json.subarray(start, end);
      if (content.includes(BACKSLASH) || hasControls(content)) return null;
      pieces.push(decoder.decode(json.subarray(done, start)));
      strings.push(decoder.decode(content));
      done = end;
      position = end;
    }
    pieces.push(decoder.decode(json.subarray(done)));
  } catch {
    // It is not UTF-8.
    return null;
  }
  // If there are no escapes, each quote begins or ends a string, and only these placeholders read like placeholders.
  const isClear = pieces.every((piece) => !piece.includes('\\') && !piece.includes(MARK));
  if (strings.length === 0 || !isClear) return null;
  return { text: pieces.reduce((text, piece, i) => text + placeholder(i - 1) + piece), strings };
}

/** The value of the whole text; undefined if it is not JSON, or has a long string that is not a value. */
export function parseShortened({ text, strings }: Shortened): Json | undefined {
  try {
    const root = [JSON.parse(text) as Json];
    return putBack(root, strings, 0) === strings.length ? root[0] : undefined;
  } catch {
    return undefined;
  }
}

/** The whole text. */
export function lengthen({ text, strings }: Shortened): string {
  return text.split(PLACEHOLDER).reduce((longer, piece, i) => `${longer}${strings[i - 1]}${piece}`);
}

/**
 * Whether a list has a long string, or an entry with one. To cost short messages little, it looks only into entries
 * whose `bytes` allow that.
 */
export function hasLong(list: readonly Json[]): boolean {
  for (const one of list) {
    if (typeof one === 'string' && one.length >= LONG) return true;
    const isLarge =
      typeof one === 'object' && one !== null && 'bytes' in one && (one.bytes as number) >= LONG;
    if (isLarge && containsLong(one)) return true;
  }
  return false;
}

function containsLong(value: Json): boolean {
  if (typeof value === 'string') return value.length >= LONG;
  if (value === null || typeof value !== 'object') return false;
  return (Array.isArray(value) ? value : Object.values(value)).some(containsLong);
}

/**
 * The JSON text of a value in pieces, to be written one after the other.
 * @returns null if the value has no long string
 */
export function serializeInPieces(value: Json): Uint8Array[] | null {
  const strings: string[] = [];
  const text = JSON.stringify(takeOut(value, strings));
  if (strings.length === 0) return null;
  const pieces = text.split(PLACEHOLDER);
  // A short string reads like a placeholder.
  if (pieces.length !== strings.length + 1) return null;
  return pieces.flatMap((piece, i) => {
    const rest = encoder.encode(piece);
    return i === 0 ? [rest] : [contentOf(strings[i - 1] as string), rest];
  });
}

function placeholder(number: number): string {
  return `${MARK}${number}~`;
}

/** Replaces the placeholders in a value that was just parsed. @returns how many there were */
function putBack(parent: Json, strings: readonly string[], level: number): number {
  if (parent === null || typeof parent !== 'object' || level === MAX_LEVELS) return 0;
  const members = parent as { [name: string]: Json };
  let count = 0;
  for (const name of Object.keys(members)) {
    const member = members[name] as Json;
    if (typeof member !== 'string') {
      count += putBack(member, strings, level + 1);
    } else if (member.startsWith(MARK)) {
      members[name] = strings[Number.parseInt(member.slice(MARK.length), 10)] as string;
      count += 1;
    }
  }
  return count;
}

/** The value with placeholders for its long strings, which are added to `strings`. */
function takeOut(value: Json, strings: string[]): Json {
  if (typeof value === 'string') {
    return value.length < LONG ? value : placeholder(strings.push(value) - 1);
  }
  if (value === null || typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map((one) => takeOut(one, strings));
  const members = Object.entries(value).map(([name, member]) => [name, takeOut(member, strings)]);
  return Object.fromEntries(members) as Json;
}

/** The strings that were written last. A leader writes each for every follower, and for its disk. */
let written: readonly { readonly string: string; readonly content: Uint8Array }[] = [];
const WRITTEN_BYTES = 1024 * 1024;

/** The JSON text of a string, without its quotes. */
function contentOf(string: string): Uint8Array {
  const known = written.find((one) => one.string === string);
  if (known !== undefined) return known.content;
  const content = serializeContent(string);
  let bytes = 0;
  written = [{ string, content }, ...written].filter((one) => {
    bytes += one.content.length;
    return bytes <= WRITTEN_BYTES;
  });
  return content;
}

function serializeContent(string: string): Uint8Array {
  const bytes = new Uint8Array(string.length);
  const isAscii = encoder.encodeInto(string, bytes).read === string.length;
  const isPlain = isAscii && !string.includes('"') && !string.includes('\\') && !hasControls(bytes);
  return isPlain ? bytes : encoder.encode(JSON.stringify(string)).subarray(1, -1);
}

/** Whether there are control characters, which JSON strings contain only as escapes. */
function hasControls(bytes: Uint8Array): boolean {
  // Four bytes at a time: the highest bit of each tells whether it is an ASCII character below 0x20.
  const before = -bytes.byteOffset & 3;
  const count = Math.max(0, (bytes.length - before) >> 2);
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset + before, count);
  let found = 0;
  for (let i = 0; i < count; i += 1) {
    const word = words[i] as number;
    found |= (word - 0x20202020) & ~word;
  }
  const isControl = (byte: number) => byte < 0x20;
  const ends = [bytes.subarray(0, before), bytes.subarray(before + 4 * count)];
  return (found & 0x80808080) !== 0 || ends.some((end) => end.some(isControl));
}
