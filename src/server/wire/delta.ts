import { bisect } from '../../../machines/util/index.ts';
import { crc32 } from '../../core/util/index.ts';
import { isCount } from '../../core/wire/index.ts';
import type { ActorRow, DeltaPiece, RowDelta, TextDelta } from './actor-changes.ts';

/**
 * Deltas between the texts of an actor. As in VCDIFF (RFC 3284), a delta builds the new text from ranges of the old one
 * and from literal text. Offsets count UTF-16 code units, and no piece ends within a surrogate pair.
 * docs/storage.md#why-actors-are-stored-as-deltas has the reasons.
 */

/** A text up to this length gets no delta. */
export const SHORT_TEXT = 256;
/** A match begins with this many equal characters. Shorter ranges would save nothing. */
const ANCHOR = 24;
/** A match is first sought within this many characters after the previous one. */
const NEAR = 1024;
/** The most searches through the whole old text. With the limit on probes, this keeps a diff linear in time. */
const FAR_SEARCHES = 12;
/** About the length of a checksum or of a range, as JSON. */
const FIELD_LENGTH = 12;

/** Returns the deltas from one row to the next, or undefined if neither text has a short one. */
export function diffRows(before: ActorRow, after: ActorRow): RowDelta | undefined {
  const view = diffTexts(before.view, after.view);
  const details = diffTexts(before.details, after.details);
  return view === null && details === null ? undefined : { view, details };
}

/** Returns the delta from one text to another, or null unless it is less than half as long as the new text. */
export function diffTexts(before: string, after: string): TextDelta | null {
  if (before.length <= SHORT_TEXT || after.length <= SHORT_TEXT) return null;
  const pieces = findPieces(before, after);
  return 2 * measurePieces(pieces) < after.length ? [crc32(after), pieces] : null;
}

/** Returns the text that a delta makes of `before`, or null if that text does not have the delta's checksum. */
export function applyDelta(before: string, delta: TextDelta): string | null {
  const text = joinPieces(before, delta);
  return crc32(text) === delta[0] ? text : null;
}

/** Like `applyDelta`, without verifying the checksum. */
export function joinPieces(before: string, [, pieces]: TextDelta): string {
  return pieces.map((piece) => (typeof piece === 'string' ? piece : before.slice(...piece))).join('');
}

/** Returns one delta that has the effect of `first` and then `second`. It needs none of the texts. */
export function composeDeltas([, first]: TextDelta, [checksum, second]: TextDelta): TextDelta {
  const starts = [0];
  for (const piece of first) starts.push(starts.at(-1)! + lengthOfPiece(piece));
  const pieces: DeltaPiece[] = [];
  for (const piece of second) {
    if (typeof piece === 'string') {
      appendPiece(pieces, piece);
      continue;
    }
    const [from, to] = piece;
    const after = bisect(1, starts.length, (at) => starts[at]! <= from);
    for (let at = after - 1; at < first.length && starts[at]! < to; at += 1) {
      const start = starts[at]!;
      appendPiece(pieces, slicePiece(first[at]!, Math.max(0, from - start), to - start));
    }
  }
  return [checksum, pieces];
}

/** About the length of a delta as JSON. */
export function measureDelta([, pieces]: TextDelta): number {
  return measurePieces(pieces);
}

/** Returns the length of the text that a delta builds. */
export function lengthAfter([, pieces]: TextDelta): number {
  return pieces.reduce((sum, piece) => sum + lengthOfPiece(piece), 0);
}

export function isTextDelta(value: unknown): value is TextDelta {
  if (!Array.isArray(value) || value.length !== 2 || !isCount(value[0]) || !Array.isArray(value[1]))
    return false;
  const isRange = (piece: unknown) => Array.isArray(piece) && piece.length === 2 && piece.every(isCount);
  return value[1].every((piece) => typeof piece === 'string' || isRange(piece));
}

/** Matches greedily from left to right. The longer no match is found, the more characters lie between two probes. */
function findPieces(before: string, after: string): DeltaPiece[] {
  const pieces: DeltaPiece[] = [];
  /** The ends of the latest match in the old text and in the new one. */
  let [from, done] = [0, 0];
  const copy = (source: number, target: number, length: number) => {
    const first = isSurrogate(after, target, LOW) ? 1 : 0;
    const end = isSurrogate(after, target + length - 1, HIGH) ? length - 1 : length;
    if (end <= first) return;
    appendPiece(pieces, after.slice(done, target + first));
    appendPiece(pieces, [source + first, source + end]);
    [from, done] = [source + end, target + end];
  };
  const shorter = Math.min(before.length, after.length);
  const prefix = countEqual(before, 0, after, 0, shorter, 1);
  const suffix = countEqual(before, before.length, after, after.length, shorter - prefix, -1);
  const end = after.length - suffix;
  copy(0, 0, prefix);
  let probes = 64 + after.length / 256;
  let farSearches = FAR_SEARCHES;
  for (let at = done; at + ANCHOR <= end && probes > 0; probes -= 1) {
    const anchor = after.slice(at, at + ANCHOR);
    let source = before.slice(from, from + NEAR).indexOf(anchor);
    if (source !== -1) source += from;
    else if (at - done >= ANCHOR && farSearches > 0) {
      farSearches -= 1;
      source = before.indexOf(anchor);
    }
    if (source === -1) {
      at += Math.max(ANCHOR / 2, at - done);
      continue;
    }
    const back = countEqual(before, source, after, at, Math.min(source, at - done), -1);
    const ahead = countEqual(before, source, after, at, Math.min(before.length - source, end - at), 1);
    copy(source - back, at - back, back + ahead);
    at = done;
  }
  copy(before.length - suffix, end, suffix);
  appendPiece(pieces, after.slice(done));
  return pieces;
}

/**
 * Counts the equal characters of two texts, up to `most`: those after the two offsets, or those before them. It compares
 * long slices first, because V8 does that far faster than a loop over characters.
 */
function countEqual(a: string, aAt: number, b: string, bAt: number, most: number, direction: 1 | -1): number {
  let count = 0;
  for (let length = 4096; length >= 1; length /= 8) {
    while (count + length <= most) {
      const offset = direction === 1 ? count : -count - length;
      if (a.slice(aAt + offset, aAt + offset + length) !== b.slice(bAt + offset, bAt + offset + length))
        break;
      count += length;
    }
  }
  return count;
}

const HIGH = 0xd800;
const LOW = 0xdc00;

function isSurrogate(text: string, at: number, half: typeof HIGH | typeof LOW): boolean {
  return (text.charCodeAt(at) & 0xfc00) === half;
}

/** Appends a piece, or extends the last one if the new one continues it. */
export function appendPiece(pieces: DeltaPiece[], piece: DeltaPiece): void {
  if (lengthOfPiece(piece) === 0) return;
  const last = pieces.at(-1);
  if (typeof last === 'string' && typeof piece === 'string') pieces[pieces.length - 1] = last + piece;
  else if (typeof last === 'object' && typeof piece === 'object' && last[1] === piece[0])
    pieces[pieces.length - 1] = [last[0], piece[1]];
  else pieces.push(piece);
}

function slicePiece(piece: DeltaPiece, from: number, to: number): DeltaPiece {
  if (typeof piece === 'string') return piece.slice(from, to);
  return [piece[0] + from, Math.min(piece[1], piece[0] + to)];
}

export function lengthOfPiece(piece: DeltaPiece): number {
  return typeof piece === 'string' ? piece.length : piece[1] - piece[0];
}

function measurePieces(pieces: readonly DeltaPiece[]): number {
  let length = FIELD_LENGTH;
  for (const piece of pieces) length += typeof piece === 'string' ? piece.length + 3 : FIELD_LENGTH;
  return length;
}
