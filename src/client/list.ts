/** Items that are read page by page. Await it for an array of all items, or loop over it with `for await`. */
export class List<T> implements AsyncIterable<T>, PromiseLike<T[]> {
  #isStale = false;
  readonly #start: (onStale: () => void) => AsyncGenerator<T, void>;
  #all: Promise<T[]> | undefined;

  constructor(start: (onStale: () => void) => AsyncGenerator<T, void>) {
    this.#start = start;
  }

  /** Conflict store only: whether a page read so far was `stale`, even an empty one. */
  get stale(): boolean {
    return this.#isStale;
  }

  [Symbol.asyncIterator](): AsyncGenerator<T, void> {
    return this.#start(() => {
      this.#isStale = true;
    });
  }

  // biome-ignore lint/suspicious/noThenProperty: `await` calls it
  then<A = T[], B = never>(
    onItems?: ((items: T[]) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#all ??= this.#readAll();
    return this.#all.then(onItems, onError);
  }

  async #readAll(): Promise<T[]> {
    const items: T[] = [];
    for await (const item of this) items.push(item);
    return items;
  }
}
