/** This file counts majorities. Raft is safe because any two majorities of the same voters share a voter. */

/** How many of `size` voters make a majority: 1 of 1, 2 of 2, 2 of 3, 3 of 4, 3 of 5. */
export function majority(size: number): number {
  return Math.floor(size / 2) + 1;
}

/** Whether this many refusals rule out a majority. */
export function isLost(refusals: number, size: number): boolean {
  return size - refusals < majority(size);
}

/**
 * The highest number that a majority has reached. For example, with three voters:
 *
 *     match index of each voter  7  5  9
 *     reached by a majority      7
 *
 * For match indexes this is the last entry that a majority has (paper section 5.3), and for rounds of reads the last
 * round that a majority has acknowledged (thesis section 6.4).
 *
 * @param reached one number for each voter, in any order; not empty
 */
export function reachedByMajority(reached: readonly number[]): number {
  const quorumSize = majority(reached.length);
  // For a few numbers, counting is several times faster than sorting.
  let highest = Number.NEGATIVE_INFINITY;
  for (const candidate of reached) {
    if (candidate <= highest) continue;
    let voterCount = 0;
    for (const other of reached) if (other >= candidate) voterCount += 1;
    if (voterCount >= quorumSize) highest = candidate;
  }
  return highest;
}
