import type { Bytes } from '../../../machines/register/values.ts';

/**
 * Keys are bytes, and JSON has only text. The text of a key is its UTF-8. If the bytes are not UTF-8, each byte from
 * 0x80 on appears as a lone surrogate from U+DC80 on, which no valid text contains (as in Python's PEP 383).
 */

const NOT_ASCII = /[\x80-\uffff]/;
/** A run goes on through ASCII, because one call of the encoder costs as much as hundreds of characters. */
const ESCAPE_OR_RUN = /([\udc80-\udcff])|[\x80-\udc7f\udd00-\u{10ffff}][^\udc80-\udcff]{0,1023}/gu;
const ESCAPE_BASE = 0xdc00;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function textToBytes(text: string): Bytes {
  if (!NOT_ASCII.test(text)) return text;
  return text.replace(ESCAPE_OR_RUN, (part, escaped) =>
    escaped === undefined
      ? Reflect.apply(String.fromCharCode, null, encoder.encode(part))
      : String.fromCharCode(part.charCodeAt(0) - ESCAPE_BASE),
  );
}

export function bytesToText(bytes: Bytes): string {
  if (!NOT_ASCII.test(bytes)) return bytes;
  // `Uint8Array.from` would take ten times as long.
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; i += 1) array[i] = bytes.charCodeAt(i);
  try {
    return decoder.decode(array);
  } catch {
    return bytes.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(ESCAPE_BASE + byte.charCodeAt(0)));
  }
}

/** Reports whether `bytesToText` can return this text. Only text with lone surrogates can fail that. */
export function isTextOfBytes(text: string): boolean {
  return !/\p{Surrogate}/u.test(text) || bytesToText(textToBytes(text)) === text;
}

/** Whether each code unit fits into a byte. V8 decides this at once for a string that it stores in bytes. */
export function isBytes(text: string): boolean {
  return !/[\u0100-\uffff]/.test(text);
}
