/**
 * An entry in the store's timer index, which orders actors by the due time of their next timer. `name` is the actor's
 * name, and `position` is the entry's place in the index. An entry without a name ends a scan that has passed many
 * removed timers.
 */
export type IndexedTimer<P> = { readonly name: string | null; readonly dueMs: number; readonly position: P };

/**
 * A cursor over the store's timer index that finds actors with due timers. Once reported, an actor is not reported
 * again until its row is rewritten.
 */
export class DueTimers<P> {
  /** The cursor's position in the index. Every timer up to this position has been reported or is in `#passed`. */
  position: P | null = null;
  /** The due time of the timer at `position`. */
  #positionMs = -1;
  /** Maps actor names to due times, for timers that were inserted behind the cursor and that the scan would miss. */
  readonly #passed = new Map<string, number>();

  /** Records the due time of an actor's next timer after a commit. `dueMs` is null if the actor has no timers. */
  follow(name: string, dueMs: number | null): void {
    if (dueMs !== null && dueMs <= this.#positionMs) this.#passed.set(name, dueMs);
    else this.#passed.delete(name);
  }

  /**
   * Returns up to `limit` actors with due timers, and advances the cursor. See `ActorStore.dueTimers`.
   * @param index the index entries after `position`, in order
   */
  take(
    nowMs: number,
    limit: number,
    index: Iterable<IndexedTimer<P>>,
  ): [names: readonly string[], nextMs: number | null] {
    const names = new Set<string>();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [name, dueMs] of this.#passed) {
      if (dueMs > nowMs || names.size >= limit) nextMs = Math.min(nextMs, dueMs);
      else if (this.#passed.delete(name)) names.add(name);
    }
    for (const { name, dueMs, position } of index) {
      if (dueMs > nowMs || names.size >= limit) {
        nextMs = Math.min(nextMs, dueMs);
        break;
      }
      [this.position, this.#positionMs] = [position, dueMs];
      if (name === null) return [[...names], Math.min(nextMs, dueMs)];
      names.add(name);
      this.#passed.delete(name);
    }
    return [[...names], nextMs === Number.POSITIVE_INFINITY ? null : nextMs];
  }
}
