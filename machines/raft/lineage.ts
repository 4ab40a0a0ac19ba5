import type { RaftContext } from './context.ts';
import type { Entry } from './events.ts';
import { entryAt, firstIndexOfTerm, lastIndex, termAt } from './log.ts';
import type { Checkpoint, TermStart } from './types.ts';

/**
 * The lineage of a log lists the first entry of each of its terms. That entry has the random incarnation of the term's
 * leader, so the lineage identifies every entry of those terms, even if a majority has forgotten a term and used its
 * number again. A checkpoint keeps the latest terms of the entries that it replaces, and its state keeps the earlier
 * ones. `divergence.ts` compares lineages.
 *
 *     index    1  2  3  4  5  6
 *     term     1  1  1  3  3  4
 *     lineage  [1, 1, id]  [3, 4, id]  [4, 6, id]
 *
 * A lineage may lack the earliest terms, but has no gaps.
 */

/** How many terms a checkpoint keeps. Every write to the disk repeats the latest checkpoint, so it must stay small. */
export const CHECKPOINT_TERMS = 16;

/** A log, and its latest durable checkpoint. The entries after that checkpoint are in memory. */
export type History = { readonly log: RaftContext['log']; readonly checkpoint: Checkpoint | null };

/** Returns the lineage of the log up to `through`, which is not before the checkpoint. */
export function listLineage({ log, checkpoint }: History, through = lastIndex(log)): readonly TermStart[] {
  const lineage = [...(checkpoint?.lineage ?? [])];
  let index = firstIndexOfTerm(log, (checkpoint?.term ?? 0) + 1);
  while (index <= through) {
    const entry = entryAt(log, index);
    lineage.push([entry.term, index, entryId(entry)]);
    index = firstIndexOfTerm(log, entry.term + 1);
  }
  return lineage;
}

/** Returns the lineage that a checkpoint at `index` keeps. */
export function lineageToKeep(history: History, index: number): readonly TermStart[] {
  return listLineage(history, index).slice(-CHECKPOINT_TERMS);
}

/** Extends a lineage backwards by an earlier one of the same log, unless that would leave a gap. */
export function joinLineages(
  earlier: readonly TermStart[],
  later: readonly TermStart[],
): readonly TermStart[] {
  const overlap = earlier.findLastIndex(([term]) => term === later[0]?.[0]);
  return overlap === -1 ? later : [...earlier.slice(0, overlap), ...later];
}

/** Returns the first entry of a term; null if the log has no such term, or its lineage does not reach back to it. */
export function findTermStart({ log, checkpoint }: History, term: number): TermStart | null {
  if (term <= (checkpoint?.term ?? 0)) return checkpoint?.lineage?.findLast(([own]) => own === term) ?? null;
  const index = firstIndexOfTerm(log, term);
  if (index > lastIndex(log) || termAt(log, index) !== term) return null;
  return [term, index, entryId(entryAt(log, index))];
}

/**
 * A whole number that tells apart two entries with the same index and term. Incarnations are random, so different
 * entries rarely have the same id.
 */
export function entryId({ origin, number }: Entry): number {
  return ((origin?.incarnation ?? 0) % 2 ** 52) + (number % 2 ** 52);
}
