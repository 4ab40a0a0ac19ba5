import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { quoted } from '../util/format.ts';

export type Fields = { readonly [name: string]: unknown };

/** Whether a parsed JSON value is an object. */
export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function isTuple(value: unknown, length: number): value is readonly unknown[] {
  return Array.isArray(value) && value.length === length;
}

/** Whether a value is an integer from 0 that a double holds exactly: a term, an index or a count. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export function isOptionalCount(value: unknown): boolean {
  return value === undefined || isCount(value);
}

export function isFlag(value: unknown): boolean {
  return typeof value === 'boolean';
}

export function isText(value: unknown): boolean {
  return typeof value === 'string';
}

export function isNullOr(value: unknown, check: (value: unknown) => boolean): boolean {
  return value === null || check(value);
}

export function isListOf(value: unknown, check: (element: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(check);
}

/** Texts of errors and warnings: each names the field, the offending value and what is allowed. */

/**
 * Describes a value of unknown size in a few words. Does not look into arrays and objects, because they may be too
 * large to print or nested too deeply for the stack.
 */
export function inBrief(value: unknown): string {
  if (typeof value === 'string') return quoted(value);
  if (Array.isArray(value)) return value.length === 0 ? 'an empty array' : `an array of ${value.length}`;
  if (typeof value === 'object' && value !== null) return 'an object';
  // `String`, not `JSON.stringify`, so that a number beyond the range of a double becomes "Infinity", not "null".
  return String(value);
}

/** The text of error 12 for a field with a wrong value. `allowed` completes "must be …", `found` "not …". */
export function wrongField(field: string, allowed: string, found: string): string {
  return `field "${field}" must be ${allowed}, not ${found}`;
}

/** The text of error 12 for a missing field. `allowed` completes "must be …". */
export function missingField(field: string, allowed: string): string {
  return `field "${field}" is missing: it must be ${allowed}`;
}

/**
 * Finds JSON values that the system cannot return unchanged. These are numbers beyond the range of a double (`1e999`
 * would come back as null), and values that are nested so deeply that writing them overflows the stack.
 * JSON.parse accepts any depth.
 */

/** How deep arrays and objects may be nested in a key or a value: `1` is level 0, `[]` is level 1. */
export const MAX_LEVELS = 512;

/** What a storable value is, in words that complete "must be …". */
export const STORABLE = `any JSON value of at most ${MAX_LEVELS} levels and finite numbers`;

/** Describes why a parsed JSON value cannot be stored, in words that complete "not …"; null if it can. */
export function storageFault(value: unknown, levels = MAX_LEVELS): string | null {
  return faultWithin(value, levels);
}

/** Whether a parsed JSON value can be stored. A missing value (undefined) cannot. */
export function isStorable(value: unknown): value is Json {
  return value !== undefined && faultWithin(value, MAX_LEVELS) === null;
}

function faultWithin(value: unknown, levels: number): string | null {
  if (typeof value === 'number') {
    return Number.isFinite(value) ? null : 'a number beyond 1.8e308';
  }
  if (typeof value !== 'object' || value === null) return null;
  if (levels === 0) return `one nested deeper than ${MAX_LEVELS} levels`;
  // Object.values covers a member named "__proto__" like any other: JSON.parse makes it an own property.
  for (const part of Array.isArray(value) ? value : Object.values(value)) {
    const fault = faultWithin(part, levels - 1);
    if (fault !== null) return fault;
  }
  return null;
}

/**
 * The longest key in a log, in bytes of JSON: 128 KiB. A chunk of a snapshot (machines/raft/events.ts) contains three
 * keys and a value, and every byte of a key may need an escape there.
 */
export const KEY_LIMIT_BYTES = 128 * 1024;

const UTF8 = new TextEncoder();

/** The length of a value as JSON, in bytes. */
export function bytesOfJson(value: unknown): number {
  return UTF8.encode(JSON.stringify(value)).length;
}

/** Deeper lines are not parsed. */
export const MAX_LINE_LEVELS = 1_000_000;

/**
 * Whether a line is nested too deeply for JSON.parse, which needs seconds and a gigabyte for 16 MiB of `[`. A line
 * that is shorter than the limit cannot be, so ordinary lines are not searched.
 */
export function nestsTooDeep(text: string): boolean {
  if (text.length <= MAX_LINE_LEVELS) return false;
  let levels = 0;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === QUOTE) at = stringEnd(text, at);
    else if (unit === OPEN_ARRAY || unit === OPEN_OBJECT) {
      levels += 1;
      if (levels > MAX_LINE_LEVELS) return true;
    } else if (unit === CLOSE_ARRAY || unit === CLOSE_OBJECT) levels -= 1;
  }
  return false;
}

/**
 * The position of the quote that ends the string which starts at `start`. Uses `indexOf`, because strings may be
 * long.
 */
function stringEnd(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes += 1;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/**
 * Finds numbers that a double cannot hold: `9007199254740993` becomes …992, and `1e-400` becomes 0. Values must come
 * back unchanged, and two keys that differ only in such a number would become equal, so the node refuses them.
 * Only a reviver of JSON.parse would see them, and it slows down every request. So this reads the text again.
 */

/** Fields whose values are stored or compared, and so must be exact. */
const KEPT_FIELDS: ReadonlySet<string> = new Set([
  'key',
  'value',
  'from',
  'to',
  'echo',
  'message',
  'element',
  'msg',
  'txn',
]);
/** The field with entries by their keys. The `value` of each entry is stored. */
const ENTRIES = 'entries';

/**
 * Every inexact number has at least 16 digits or an exponent of at least three digits, because 15 significant digits
 * always fit into a double. Ordinary requests match neither, and are not read again.
 */
const SUSPICIOUS = /[\d.]{16}|[eE][-+]?\d{3}/;

/** Whether a JSON text is too short to be nested too deeply, and has only numbers that a double holds. */
function isPlainlyStorable(text: string): boolean {
  return text.length <= 2 * MAX_LEVELS && !SUSPICIOUS.test(text);
}

/**
 * Explains why a JSON text would not come back unchanged; null if it would.
 * @param value the parsed text
 * @param name what the explanation calls the text, such as `the body`
 */
export function findJsonFault(text: string, value: unknown, name: string): string | null {
  if (isPlainlyStorable(text)) return null;
  const fault = storageFault(value);
  if (fault !== null) return `${name} must not contain ${fault}`;
  const literal = inexactNumber(`{"body":{"value":${text}}}`)?.literal;
  if (literal === undefined) return null;
  return `the number ${literal.slice(0, 60)} would be rounded to ${Number(literal)}, because numbers are doubles; send it as a string`;
}

/** A number that a double cannot hold, and the field of the body that contains it. */
type InexactNumber = { readonly field: string; readonly literal: string };

/**
 * The first number in the stored fields of a message that a double cannot hold exactly; null if there is none.
 *
 * @param text a message as well-formed JSON
 */
export function inexactNumber(text: string): InexactNumber | null {
  if (!SUSPICIOUS.test(text)) return null;
  // The names of the current members, from the outside in: `names[1]` is a member of the message, `names[2]` one of
  // its body.
  const names = ['', '', '', '', ''];
  let level = 0;
  let at = 0;
  while (at < text.length) {
    const unit = text.charAt(at);
    if (unit === '"') {
      const end = stringEnd(text, at) + 1;
      if (level < names.length && isName(text, end)) names[level] = fromJson(text.slice(at, end)) as string;
      at = end;
    } else if (unit === '-' || isDigit(unit)) {
      const end = numberEnd(text, at);
      if (level >= 2 && isKept(names, level) && !isExact(text.slice(at, end))) {
        return { field: names[2] ?? '', literal: text.slice(at, end) };
      }
      at = end;
    } else {
      if (unit === '{' || unit === '[') level += 1;
      else if (unit === '}' || unit === ']') level -= 1;
      at += 1;
    }
  }
  return null;
}

/** Whether the value of this member is stored or compared. */
function isKept([, part, field = '', , member]: readonly string[], level: number): boolean {
  if (part !== 'body') return false;
  return KEPT_FIELDS.has(field) || (field === ENTRIES && level >= 4 && member === 'value');
}

/** The text of error 12 for such a number. */
export function inexactField({ field, literal }: InexactNumber): string {
  const number = quoted(literal).slice(1, -1);
  return `field "${field}" must hold numbers that a double can hold, not ${number} (it would be rounded to ${Number(literal)}); send it as a string`;
}

/** Whether a number has the same value after it was converted to a double and back. */
function isExact(literal: string): boolean {
  const written = String(Number(literal));
  return written === literal || decimal(written) === decimal(literal);
}

/** Writes equal decimal numbers in the same way: sign, significant digits, exponent. */
function decimal(literal: string): string {
  const negative = literal.startsWith('-');
  const [mantissa = '', exponent = '0'] = literal
    .slice(negative ? 1 : 0)
    .toLowerCase()
    .split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  const digits = whole + fraction;
  let start = 0;
  let end = digits.length;
  while (start < end && digits[start] === '0') start += 1;
  if (start === end) return '0';
  while (digits[end - 1] === '0') end -= 1;
  const scale = Number(exponent) - fraction.length + (digits.length - end);
  return `${negative ? '-' : ''}${digits.slice(start, end)}e${scale}`;
}

/** Whether the string that ends at `end` is the name of a member, which a colon follows. */
function isName(text: string, end: number): boolean {
  let at = end;
  while (' \t\n\r'.includes(text.charAt(at)) && at < text.length) at += 1;
  return text[at] === ':';
}

function numberEnd(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && (isDigit(text.charAt(at)) || '+-.eE'.includes(text.charAt(at)))) at += 1;
  return at;
}

function isDigit(unit: string): boolean {
  return unit >= '0' && unit <= '9';
}
