/** A position in the queue of a gate. */
export type Link<T> = { readonly item: T; previous: Link<T> | null; next: Link<T> | null };

/** The state of one semaphore of the window. Its queue is a linked list, because a call may leave from any position. */
export class Gate<T> {
  /** The calls that will pass this gate, or have passed it. */
  users = 0;
  /** The calls that have passed it, and those of them that have also passed all later gates. */
  passed = 0;
  open = 0;
  /** The characters that its open calls are expected to transfer. */
  openLength = 0;
  waiting = 0;
  /** When one of its calls last got a response. */
  servedAtMs = Number.NEGATIVE_INFINITY;
  /** The serial number of its latest call that may have been applied. */
  lastApplied = 0;
  #first: Link<T> | null = null;
  #last: Link<T> | null = null;

  get first(): T | undefined {
    return this.#first?.item;
  }

  /** Adds an item at the end, or else before the first one that it `precedes`. */
  enqueue(item: T, precedes?: (other: T) => boolean): Link<T> {
    let next = precedes === undefined ? null : this.#first;
    while (next !== null && !precedes!(next.item)) next = next.next;
    const link = { item, previous: next === null ? this.#last : next.previous, next };
    this.#join(link.previous, link);
    this.#join(link, link.next);
    this.waiting += 1;
    return link;
  }

  remove({ previous, next }: Link<T>): void {
    this.#join(previous, next);
    this.waiting -= 1;
  }

  #join(previous: Link<T> | null, next: Link<T> | null): void {
    if (previous === null) this.#first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
  }
}
