import { createHash } from 'node:crypto';
import type { DeltaPiece, TextDelta } from '../../../machines/durable/changes.ts';
import { composeDeltas, measureDelta } from '../../protocol/delta.ts';

/**
 * The views in the table `steps`. A step holds its whole view, or the delta from the whole view of an earlier step, its
 * base. The SQL function `apply_delta` rebuilds it. PostgreSQL cannot count UTF-16 code units, so these deltas count the
 * bytes of UTF-8, and have a checksum that SQL can compute.
 */

/** The step that the next views of an actor can rest on. Only the cache has it, so the first step after a load is whole. */
export type Base = {
  readonly index: number;
  readonly number: number;
  /** Leads from the base to the present view; null if they are the same. Each character of a literal stands for a byte. */
  readonly delta: TextDelta | null;
  /** The total length of the deltas that have been stored for this base. */
  readonly weight: number;
};

/**
 * Follows a step with a delta.
 * @param before the view before the step
 */
export function extendBase(
  base: Base,
  before: string,
  step: TextDelta,
): Base & { readonly delta: TextDelta } {
  const own = countInBytes(before, step);
  const delta = base.delta === null ? own : composeDeltas(base.delta, own);
  return { index: base.index, number: base.number, delta, weight: base.weight + measureDelta(delta) };
}

/** Returns the argument with which `apply_delta` makes `view` of the base. */
export function formatDelta([, pieces]: TextDelta, view: string): string {
  const checksum = createHash('sha256').update(view).digest('hex').slice(0, 8);
  const toUtf8 = (piece: DeltaPiece) =>
    typeof piece === 'string' ? Buffer.from(piece, 'latin1').toString() : piece;
  return checksum + JSON.stringify(pieces.map(toUtf8));
}

function countInBytes(before: string, [checksum, pieces]: TextDelta): TextDelta {
  const offsets = pieces.flatMap((piece) => (typeof piece === 'string' ? [] : piece)).sort((a, b) => a - b);
  const bytesAt = new Map<number, number>();
  let [previous, bytes] = [0, 0];
  for (const offset of offsets) {
    bytes += Buffer.byteLength(before.slice(previous, offset));
    bytesAt.set(offset, bytes);
    previous = offset;
  }
  const convert = (piece: DeltaPiece): DeltaPiece => {
    if (typeof piece === 'string') return Buffer.from(piece).toString('latin1');
    return [bytesAt.get(piece[0]) as number, bytesAt.get(piece[1]) as number];
  };
  return [checksum, pieces.map(convert)];
}
