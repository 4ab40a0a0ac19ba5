/** A position in the queue of a gate. */
export type Link<T> = { readonly item: T; previous: Link<T> | null; next: Link<T> | null };

/** A semaphore for calls and their characters. Its queue is a linked list, because a call may leave from any position. */
export class Gate<T> {
  /** The calls that will pass this gate, or have passed it. */
  users = 0;
  /** The calls that have passed it, and the characters that they are expected to transfer. */
  passed = 0;
  length = 0;
  maxCalls: number;
  readonly #maxLength: number;
  #first: Link<T> | null = null;
  #last: Link<T> | null = null;

  constructor(maxCalls: number, maxLength = Number.POSITIVE_INFINITY) {
    this.maxCalls = maxCalls;
    this.#maxLength = maxLength;
  }

  get hasRoom(): boolean {
    return this.passed < this.maxCalls && this.length < this.#maxLength;
  }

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
    return link;
  }

  remove({ previous, next }: Link<T>): void {
    this.#join(previous, next);
  }

  #join(previous: Link<T> | null, next: Link<T> | null): void {
    if (previous === null) this.#first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
  }
}
