import type { VectorEntry } from '../clocks/version-vector.ts';
import { canonical, type Json } from '../json.ts';

/** The latest write or deletion of a key, where the last writer wins. */
export type LwwEntry = {
  /** Seconds since 1970, in [0, 8.64e12]. */
  readonly ts: number;
  readonly deleted: boolean;
  /** Null if `deleted`. */
  readonly value: Json;
  /** Identifies a write of a node with a disk, so that nodes recognize it after its deletion. Clients never see it. */
  readonly event?: VectorEntry;
};

/**
 * Orders entries: positive if `a` wins. The later one wins. At the same timestamp, a deletion wins over a write, and
 * of two writes the one whose value has the later text (in code units). Only equal entries compare as 0. So all
 * replicas end with the same entry, in whatever order they get them.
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
