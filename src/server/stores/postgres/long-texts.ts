import { hash } from 'node:crypto';
import { fromJson } from '../../../../machines/util/index.ts';
import type { DeltaPiece, TextDelta } from '../../wire/actor-changes.ts';
import { appendPiece, composeDeltas, joinPieces, lengthAfter, lengthOfPiece } from '../../wire/delta.ts';

/**
 * PostgreSQL writes a changed value whole, also to the WAL. So a long view or long details are a piece table (Crowley
 * 1998, "Data Structures for Text Sequences", section 6.4). The table `long_texts` has a base to which steps only append.
 * The actor's row and its steps have short deltas from that base, which the SQL function `apply_delta` decodes. Their
 * offsets are in UTF-8 bytes, because PostgreSQL cannot count UTF-16 code units.
 */

/** A long text as it is stored. */
export type LongText = {
  /** The commit index at which its base began. */
  readonly base: number;
  /** The length of the base, with all that was appended. */
  readonly baseBytes: number;
  /** The delta from the base, and the same for the SQL function `apply_delta`. */
  readonly delta: TextDelta;
  readonly column: string;
  /** The total length of the deltas that were written for this base since the actor was loaded. */
  readonly weight: number;
};

/** A long text as the SQL function `load_actors` describes it. */
export type LoadedText = readonly [base: number, baseBytes: number, column: string];

/** A text before and after a change, and the delta between the two if there is one. */
export type TextChange = {
  readonly field: keyof typeof MIN_LONG_LENGTH;
  readonly before: string;
  readonly after: string;
  readonly delta: TextDelta | null | undefined;
};

/** How a changed text is stored, and what must be appended to its base for that. */
export type TextWrite = { readonly text: LongText; readonly appended: string };

/** A shorter text is stored whole. A base saves more for a view, because each step would store that a second time. */
const MIN_LONG_LENGTH = { view: 1000, details: 8000 } as const;
const CHECKSUM_DIGITS = 8;
/** New text stays in the delta until this much of it is adjacent. That limits the number of rows in a base. */
const MIN_APPENDED_BYTES = 512;
/** A shorter range is appended again with the new text after it, so that a growing list needs few pieces. */
const MIN_RANGE_BYTES = 256;

export function loadLongText([base, baseBytes, column]: LoadedText): LongText {
  return { base, baseBytes, delta: parseDelta(column), column, weight: 0 };
}

/**
 * Returns how to store a text after a change, or undefined if it is short.
 * @param stored how it was stored before, if it was long
 * @param index the commit index of the change
 */
export function writeLongText(
  stored: LongText | undefined,
  change: TextChange,
  index: number,
): TextWrite | undefined {
  const { field, before, after } = change;
  if (stored !== undefined && after === before) return { text: stored, appended: '' };
  if (after.length < MIN_LONG_LENGTH[field]) return undefined;
  const bytes = Buffer.from(after);
  return (stored && continueBase(stored, change, bytes)) ?? startBase(after, bytes, index);
}

function startBase(text: string, bytes: Buffer, index: number): TextWrite {
  const delta: TextDelta = [0, [[0, bytes.length]]];
  const column = formatDelta(delta, bytes);
  return { text: { base: index, baseBytes: bytes.length, delta, column, weight: 0 }, appended: text };
}

/** Returns undefined if a new base is cheaper: half of this one is unused, or its deltas have become long. */
function continueBase(stored: LongText, change: TextChange, bytes: Buffer): TextWrite | undefined {
  const { before, after, delta: step } = change;
  // A delta from any other text would commit a state that cannot be read.
  if (step == null || joinPieces(before, step) !== after) return undefined;
  const [checksum, composed] = composeDeltas(stored.delta, countInBytes(before, step));
  const { pieces, appended } = moveNewText(composed, bytes, stored.baseBytes);
  const delta: TextDelta = [checksum, pieces];
  const column = formatDelta(delta, bytes);
  const [baseBytes, weight] = [stored.baseBytes + appended.length, stored.weight + column.length];
  if (baseBytes > 2 * bytes.length || weight > bytes.length || 4 * column.length > bytes.length)
    return undefined;
  return { text: { base: stored.base, baseBytes, delta, column, weight }, appended: appended.toString() };
}

/** Replaces each long run of literals and short ranges with one range of the bytes that it appends to the base. */
function moveNewText(composed: readonly DeltaPiece[], bytes: Buffer, baseBytes: number) {
  const pieces: DeltaPiece[] = [];
  const parts: Buffer[] = [];
  let [offset, stop] = [0, baseBytes];
  for (const run of splitIntoRuns(composed)) {
    const length = lengthAfter([0, run]);
    if (typeof run.at(-1) === 'string' && length >= MIN_APPENDED_BYTES) {
      parts.push(bytes.subarray(offset, offset + length));
      appendPiece(pieces, [stop, stop + length]);
      stop += length;
    } else for (const piece of run) appendPiece(pieces, piece);
    offset += length;
  }
  return { pieces, appended: Buffer.concat(parts) };
}

/** Each long range ends two runs: the pieces up to the last literal before it, and then the ranges up to itself. */
function* splitIntoRuns(pieces: readonly DeltaPiece[]): Iterable<readonly DeltaPiece[]> {
  let [start, afterLiteral] = [0, 0];
  for (const [at, piece] of pieces.entries()) {
    if (typeof piece === 'string') afterLiteral = at + 1;
    const isLong = typeof piece !== 'string' && lengthOfPiece(piece) >= MIN_RANGE_BYTES;
    if (!isLong && at < pieces.length - 1) continue;
    yield pieces.slice(start, afterLiteral);
    yield pieces.slice(afterLiteral, at + 1);
    [start, afterLiteral] = [at + 1, at + 1];
  }
}

/** Serializes a delta for the SQL function `apply_delta`, with a checksum of the resulting text. */
function formatDelta([, pieces]: TextDelta, bytes: Buffer): string {
  const checksum = hash('sha256', bytes).slice(0, CHECKSUM_DIGITS);
  const toUtf8 = (piece: DeltaPiece) =>
    isAscii(piece) ? piece : Buffer.from(piece as string, 'latin1').toString();
  return checksum + JSON.stringify(pieces.map(toUtf8));
}

/** The reverse of `formatDelta`. It drops the checksum, which only the database verifies. */
function parseDelta(column: string): TextDelta {
  const pieces = fromJson(column.slice(CHECKSUM_DIGITS)) as readonly DeltaPiece[];
  return [0, pieces.map((piece) => (typeof piece === 'string' ? toBytes(piece) : piece))];
}

/** Converts a delta from the text `before` to offsets in bytes, and to literals with one character per byte. */
function countInBytes(before: string, delta: TextDelta): TextDelta {
  const [checksum, pieces] = delta;
  if (isAscii(before) && pieces.every(isAscii)) return delta;
  const offsets = pieces.flatMap((piece) => (typeof piece === 'string' ? [] : piece)).sort((a, b) => a - b);
  const bytesAt = new Map<number, number>();
  let [previous, bytes] = [0, 0];
  for (const offset of offsets) {
    bytes += Buffer.byteLength(before.slice(previous, offset));
    bytesAt.set(offset, bytes);
    previous = offset;
  }
  const convert = (piece: DeltaPiece): DeltaPiece => {
    if (typeof piece === 'string') return toBytes(piece);
    return [bytesAt.get(piece[0])!, bytesAt.get(piece[1])!];
  };
  return [checksum, pieces.map(convert)];
}

function toBytes(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** False if the piece is literal text with a non-ASCII character. A range of the old text counts as ASCII. */
function isAscii(piece: DeltaPiece): boolean {
  return typeof piece !== 'string' || Buffer.byteLength(piece) === piece.length;
}
