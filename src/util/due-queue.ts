/** An item with its due time. */
type Due<T> = { readonly dueMs: number; readonly sequence: number; readonly item: T };

/** More items than a queue ever gets. */
const LAST = 2 ** 50;

/**
 * A queue ordered by due time. Items with the same due time keep the order in which they were added. It is a binary
 * heap.
 */
export class DueQueue<T> {
  readonly #heap: Due<T>[] = [];
  #sequence = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** All items, ordered by the time at which they were added. */
  get items(): T[] {
    return this.#heap.toSorted((a, b) => a.sequence - b.sequence).map(({ item }) => item);
  }

  /** Undefined when the queue is empty. */
  get first(): T | undefined {
    return this.#heap[0]?.item;
  }

  /** The due time of the first item; undefined when the queue is empty. */
  get firstDueMs(): number | undefined {
    return this.#heap[0]?.dueMs;
  }

  /** @param isLast the item comes after all ordinary ones with the same due time, also those that are added later */
  add(dueMs: number, item: T, isLast = false): void {
    const due: Due<T> = { dueMs, sequence: isLast ? this.#sequence + LAST : this.#sequence, item };
    this.#sequence += 1;
    const heap = this.#heap;
    let place = heap.length;
    heap.push(due);
    while (place > 0) {
      const parent = (place - 1) >>> 1;
      const above = heap[parent] as Due<T>;
      if (!isBefore(due, above)) break;
      heap[place] = above;
      place = parent;
    }
    heap[place] = due;
  }

  /** Removes and returns the first item; undefined when the queue is empty. */
  takeFirst(): T | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (first === undefined || last === undefined || heap.length === 0) return first?.item;
    let place = 0;
    for (;;) {
      let child = place * 2 + 1;
      if (child >= heap.length) break;
      const right = heap[child + 1];
      if (right !== undefined && isBefore(right, heap[child] as Due<T>)) child += 1;
      const below = heap[child] as Due<T>;
      if (!isBefore(below, last)) break;
      heap[place] = below;
      place = child;
    }
    heap[place] = last;
    return first.item;
  }

  /** Removes all items but these. Items with the same due time may change their order. */
  retain(isKept: (item: T, dueMs: number) => boolean): void {
    for (const due of this.#heap.splice(0)) if (isKept(due.item, due.dueMs)) this.add(due.dueMs, due.item);
  }

  clear(): void {
    this.#heap.length = 0;
  }
}

function isBefore<T>(a: Due<T>, b: Due<T>): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.sequence < b.sequence);
}
