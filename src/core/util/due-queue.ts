import TinyQueue from 'tinyqueue';

/** An item with its due time. */
type Due<T> = { readonly dueMs: number; readonly sequence: number; readonly item: T };

/** More items than a queue ever gets. */
const LAST = 2 ** 50;

/** A queue ordered by due time. Items with the same due time keep the order in which they were added. */
export class DueQueue<T> {
  #heap = heapOf<T>();
  #sequence = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** All items, ordered by the time at which they were added. */
  get items(): T[] {
    return this.#heap.data.toSorted((a, b) => a.sequence - b.sequence).map(({ item }) => item);
  }

  /** Undefined when the queue is empty. */
  get first(): T | undefined {
    return this.#heap.peek()?.item;
  }

  /** The due time of the first item; undefined when the queue is empty. */
  get firstDueMs(): number | undefined {
    return this.#heap.peek()?.dueMs;
  }

  /** @param isLast the item comes after all ordinary ones with the same due time, also those that are added later */
  add(dueMs: number, item: T, isLast = false): void {
    this.#heap.push({ dueMs, sequence: isLast ? this.#sequence + LAST : this.#sequence, item });
    this.#sequence += 1;
  }

  /** Removes and returns the first item; undefined when the queue is empty. */
  takeFirst(): T | undefined {
    return this.#heap.pop()?.item;
  }

  /** Removes all items but these. */
  retain(isKept: (item: T, dueMs: number) => boolean): void {
    const { data } = this.#heap;
    this.clear();
    for (const due of data) if (isKept(due.item, due.dueMs)) this.#heap.push(due);
  }

  clear(): void {
    this.#heap = heapOf();
  }
}

function heapOf<T>(): TinyQueue<Due<T>> {
  return new TinyQueue<Due<T>>([], (a, b) => a.dueMs - b.dueMs || a.sequence - b.sequence);
}
