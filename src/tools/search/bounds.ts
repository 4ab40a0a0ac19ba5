/**
 * What a search knows about some moments in time, as a difference bound matrix (Bengtsson and Yi, "Timed Automata:
 * Semantics, Algorithms and Tools", 2004, section 4). `[i][j]` is how many ms moment i can be later than moment j.
 */
export type Bounds = readonly (readonly number[])[];

/** A moment that lies `delayMs` after the moment with the index `base`. */
export type Moment = { readonly base: number; readonly delayMs: number };

/** The bounds of other moments. This adds, drops and reorders moments. */
export function deriveBounds(bounds: Bounds, moments: readonly Moment[]): Bounds {
  return moments.map((a) => moments.map((b) => bounds[a.base]![b.base]! + a.delayMs - b.delayMs));
}

/** Limits how much later one moment is than each other one. Null if that contradicts the bounds. */
export function restrict(bounds: Bounds, later: number, limitOf: (other: number) => number): Bounds | null {
  const row = bounds[later]!.map((ms, other) => Math.min(ms, limitOf(other)));
  if (row.some((ms, other) => ms + bounds[other]![later]! < 0)) return null;
  // The other bounds are tight, so each new shortest path uses one new bound.
  const own = row.map((_, j) =>
    row.reduce((least, ms, via) => Math.min(least, ms + bounds[via]![j]!), Infinity),
  );
  return bounds.map((old) => old.map((ms, j) => Math.min(ms, old[later]! + own[j]!)));
}

/** Replaces the bounds of one moment, and derives all that they imply (Floyd and Warshall). */
export function withRow(given: Bounds, moment: number, own: readonly number[]): Bounds {
  const bounds = given.with(moment, own).map((row) => [...row]);
  for (const [k, via] of bounds.entries())
    for (const row of bounds)
      for (let j = 0; j < row.length; j += 1) row[j] = Math.min(row[j]!, row[k]! + via[j]!);
  return bounds;
}
