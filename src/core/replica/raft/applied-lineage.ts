import type { Entry } from '../../../../machines/raft/events.ts';
import { CHECKPOINT_TERMS, entryId, joinLineages } from '../../../../machines/raft/lineage.ts';
import type { Checkpoint, TermStart } from '../../../../machines/raft/types.ts';
import { LINEAGE_ITEM } from '../../wire/state-items.ts';
import type { StateItems } from './state-items.ts';

/** The first chunk of a snapshot carries all of these terms, each in about 30 bytes. */
const MAX_TERMS = 10_000;

type LineageItem = readonly [index: number, lineage: readonly TermStart[]];

/**
 * The lineage of the applied entries (`machines/raft/lineage.ts`). A checkpoint has only its latest terms, so a longer one
 * is a state item. With it, a leader shows a follower that has missed many terms that it has the follower's entries.
 */
export class AppliedLineage {
  #terms: TermStart[] = [];
  #lastTerm = 0;
  #isChanged = false;

  get terms(): readonly TermStart[] {
    return this.#terms;
  }

  /** Takes each entry as it is applied. */
  add(index: number, entry: Entry): void {
    if (entry.term === this.#lastTerm) return;
    this.#lastTerm = entry.term;
    this.#isChanged = true;
    if (this.#terms.push([entry.term, index, entryId(entry)]) > MAX_TERMS) this.#terms.shift();
  }

  /** Writes the item. Call it before a checkpoint. */
  flush(items: StateItems, index: number): void {
    if (this.#isChanged && this.#terms.length > CHECKPOINT_TERMS)
      items.set(LINEAGE_ITEM, [index, [...this.#terms]] satisfies LineageItem);
    this.#isChanged = false;
  }

  /** Continues from a checkpoint. A node of format 26 keeps the item, but does not extend it. */
  restore(items: StateItems, { term, lineage = [] }: Checkpoint): void {
    const [, stored = []] = items.peek<LineageItem>(LINEAGE_ITEM) ?? [];
    this.#terms = joinLineages(stored, lineage).slice(-MAX_TERMS);
    this.#lastTerm = term;
    this.#isChanged = this.#terms.length !== stored.length;
  }
}
