import type { VectorEntry } from '../clocks/version-vector.ts';
import { canonical, type Json } from '../util/json.ts';

/** The entry of a key under last-writer-wins: its latest write or deletion. */
export type LwwEntry = {
  /** The timestamp of the write or deletion, in seconds since 1970, from 0 to 8.64e12. */
  readonly ts: number;
  readonly deleted: boolean;
  /** Null if `deleted`. */
  readonly value: Json;
  /**
   * The unique id of the write: its node's incarnation and event number. It lets nodes recognize a write that was
   * deleted, even after its tombstone is gone. Only nodes with a disk and peers set it, and clients never see it.
   */
  readonly event?: VectorEntry;
};

/**
 * Compares two entries, and returns a positive number if `a` wins. The higher timestamp wins. At the same timestamp, a
 * deletion wins over a write, and of two writes the one whose canonical JSON sorts later (in code units). Only equal
 * entries compare as 0. So all replicas end with the same entry, in whatever order they get them.
 *
 * The order does not use the names of nodes, although textbooks suggest them as the tie-break: an entry may arrive
 * without its origin. Let "a" from n3, "c" from n1 and "b" without an origin have one timestamp. If names decide
 * where both are known, and values otherwise, then "a" beats "c", "c" beats "b", and "b" beats "a". Each replica
 * would keep the entry that it got last.
 */
export function compareEntries(a: LwwEntry, b: LwwEntry): number {
  if (a.ts !== b.ts) return a.ts < b.ts ? -1 : 1;
  if (a.deleted !== b.deleted) return a.deleted ? 1 : -1;
  return compareTexts(a.value, b.value) || compareTexts(a.event ?? 0, b.event ?? 0);
}

function compareTexts(a: Json, b: Json): number {
  const [first, second] = [canonical(a), canonical(b)];
  if (first === second) return 0;
  return first < second ? -1 : 1;
}
