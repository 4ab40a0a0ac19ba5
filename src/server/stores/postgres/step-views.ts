import { hash } from 'node:crypto';
import type { DeltaPiece, TextDelta } from '../../../../machines/durable/changes.ts';
import { composeDeltas, measureDelta } from '../../../wire/delta.ts';

/**
 * This file delta-encodes the views (client-visible actor states) in the table `steps`. A step stores either its full
 * view, or a delta from an earlier full view, called its base. The SQL function `apply_delta` decodes it. Offsets are
 * in UTF-8 bytes, because PostgreSQL cannot count UTF-16 code units. A long view has its base in `long-texts.ts`.
 */

const CHECKSUM_DIGITS = 8;

/** The step from which an actor's next views are delta-encoded. It is only cached, so a load starts a new base. */
export type Base = {
  readonly index: number;
  readonly number: number;
  /** The delta from the base to the current view, or null if equal. Its literals hold one character per byte. */
  readonly delta: TextDelta | null;
  /** The total size of the deltas stored for this base. Once it reaches the view's size, a new base is written. */
  readonly weight: number;
};

/** Adds one step's delta to the accumulated delta of a base. `before` is the actor's view before that step. */
export function extendBase(
  base: Base,
  before: string,
  step: TextDelta,
): Base & { readonly delta: TextDelta } {
  const own = countInBytes(before, step);
  const delta = base.delta === null ? own : composeDeltas(base.delta, own);
  return { index: base.index, number: base.number, delta, weight: base.weight + measureDelta(delta) };
}

/** Serializes a delta for the SQL function `apply_delta`, with a checksum of the resulting `view`. */
export function formatDelta([, pieces]: TextDelta, view: string | Buffer): string {
  const checksum = hash('sha256', view).slice(0, CHECKSUM_DIGITS);
  const toUtf8 = (piece: DeltaPiece) =>
    isAscii(piece) ? piece : Buffer.from(piece as string, 'latin1').toString();
  return checksum + JSON.stringify(pieces.map(toUtf8));
}

/** The reverse of `formatDelta`. It drops the checksum, which only the database verifies. */
export function parseDelta(column: string): TextDelta {
  const pieces: readonly DeltaPiece[] = JSON.parse(column.slice(CHECKSUM_DIGITS));
  return [0, pieces.map((piece) => (typeof piece === 'string' ? toBytes(piece) : piece))];
}

/** Converts a delta from the text `before` to offsets in bytes, and to literals with one character per byte. */
export function countInBytes(before: string, delta: TextDelta): TextDelta {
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
    return [bytesAt.get(piece[0]) as number, bytesAt.get(piece[1]) as number];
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
