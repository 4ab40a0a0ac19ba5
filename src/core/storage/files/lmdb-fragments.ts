import { createHash } from 'node:crypto';
import type { Key } from '../engine.ts';

/**
 * LMDB stores a large value in consecutive pages. If no run of unused pages is long enough, it grows the file, however
 * many pages are unused. So the engine splits each value into fragments of at most one page, and any unused page can
 * take any fragment.
 *
 * The first fragment has the key of the record. Each fragment that fills its page is followed by another one, so the
 * last one may be empty.
 */

/** Ends the key of each fragment after the first. The key of a record never contains it. */
export const FRAGMENT_MARK = 0;
/** Each fragment repeats its record's key, so a longer key than this is replaced by its hash. */
const MAX_REPEATED_KEY_BYTES = 256;

/** Returns the key of a record's fragment. Unless the record's key is long, its fragments follow it directly. */
export function fragmentKey(key: Key, fragment: number): Key {
  if (fragment === 0) return key;
  const stem =
    key.length <= MAX_REPEATED_KEY_BYTES ? key : `\0${createHash('sha256').update(key).digest('base64')}`;
  const digitAt = (shift: number) => 0x80 | ((fragment >> shift) & 0x7f);
  return stem + String.fromCharCode(digitAt(14), digitAt(7), digitAt(0), FRAGMENT_MARK);
}

/** Returns the fragments of a value in order, without copying them. */
export function splitValue(value: Uint8Array, fragmentBytes: number): Uint8Array[] {
  if (value.length < fragmentBytes) return [value];
  const fragments: Uint8Array[] = [];
  for (let start = 0; start <= value.length; start += fragmentBytes)
    fragments.push(value.subarray(start, start + fragmentBytes));
  return fragments;
}
