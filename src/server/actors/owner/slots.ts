import { DueQueue, TransientMap } from '../../../core/util/index.ts';
import type { SlotRequest, Source } from '../model/sources.ts';

/** The running count and the wait queue of one concurrency key. A source without such keys has only the key null. */
type KeyQueue<T> = { readonly key: string | null; running: number; readonly waiting: WaitQueue<T> };

/** The invocations of one source, or of all that share a `concurrency` counter. */
type SourceQueue<T> = {
  /** Any of its sources. They have the same limits. */
  readonly source: Source;
  running: number;
  /** The keys that have running or waiting items. */
  readonly keys: TransientMap<string | null, KeyQueue<T>>;
  /** The keys that have waiting items and are below their limit, in round-robin order. */
  readonly turns: WaitQueue<KeyQueue<T>>;
};

/**
 * Divides a fixed number of concurrency slots among sources, i.e. invoked actor logics (the bulkhead pattern). A source
 * with no explicit `concurrency` gets another slot only if it holds fewer slots than are still free. Even a very slow
 * source therefore uses at most half of the slots that the other sources are not using. See Choudhury and Hahne,
 * "Dynamic queue length thresholds for shared-memory packet switches", 1998 (with α = 1).
 *
 * A source with a `concurrencyKey` has the same share, but never less than its `concurrency`. Its keys take turns for
 * these slots, and each holds at most `concurrency` of them. No operation visits more than one key.
 */
export class Slots<T extends SlotRequest> {
  readonly #queues = new Map<Source | string, SourceQueue<T>>();
  /** The queues in which a key waits for its turn, in round-robin order: the most recently served one is last. */
  readonly #waitingQueues = new Set<SourceQueue<T>>();
  readonly #totalSlots: number;
  readonly #limitOf: (source: Source) => number;
  readonly #allowsStart: (source: Source, key: string | null) => boolean;
  #runningPromises = 0;
  #runningCallbacks = 0;
  #lastTurn = 0;

  /**
   * @param total the number of slots for promises
   * @param limitOf returns a temporary limit on all promises, or on all other invocations, depending on the source
   * @param allowsStart whether the rate of a source allows a start for a key. Call `review` when that changes
   */
  constructor(
    total: number,
    limitOf: (source: Source) => number,
    allowsStart: (source: Source, key: string | null) => boolean = () => true,
  ) {
    this.#allowsStart = allowsStart;
    this.#totalSlots = total;
    this.#limitOf = limitOf;
  }

  /** Whether an item waits while its temporary limit is reached. */
  get isThrottled(): boolean {
    return [...this.#waitingQueues].some(({ source }) => this.#isAtLimit(source));
  }

  /**
   * Tries to acquire a slot immediately. Returns false if the source or the key is at its limit, or if other promises
   * of the source wait for their turn.
   */
  take(item: T): boolean {
    const queue = this.#getQueue(item.source);
    if ((item.source.isPromise && queue.turns.size > 0) || !this.#hasCapacity(queue)) return false;
    const keyQueue = getKeyQueue(queue, item);
    if (!this.#isBelowLimits(queue.source, keyQueue)) return false;
    this.#addRunning(queue, keyQueue, 1);
    return true;
  }

  release(item: T): void {
    const queue = this.#getQueue(item.source);
    this.#addRunning(queue, getKeyQueue(queue, item), -1);
  }

  /**
   * Adds an item to its key's wait queue.
   * @param sinceMs the time at which the item started waiting. Each queue is served oldest first
   */
  enqueue(item: T, sinceMs: number): void {
    const queue = this.#getQueue(item.source);
    const keyQueue = getKeyQueue(queue, item);
    keyQueue.waiting.add(item, sinceMs);
    this.#update(queue, keyQueue);
  }

  /** Removes an item from its wait queue, if present. */
  remove(item: T): void {
    const queue = this.#getQueue(item.source);
    const keyQueue = getKeyQueue(queue, item);
    keyQueue.waiting.delete(item);
    this.#update(queue, keyQueue);
  }

  /** Asks `allowsStart` again for a key of the sources whose `rate` counter has this id. */
  review(rateId: string, key: string | null): void {
    for (const queue of this.#queues.values()) {
      const keyQueue = queue.source.counters?.rate.id === rateId ? queue.keys.get(key) : undefined;
      if (keyQueue !== undefined) this.#update(queue, keyQueue);
    }
  }

  /**
   * Acquires a slot for the next waiting item and returns that item, or undefined if none can start. Sources are served
   * round-robin, except that among promise sources, the one holding the fewest slots goes first. Among
   * queues that share a rate, the oldest item does.
   * @param isReady reports whether the item at the head of a queue may start now
   */
  next(isReady: (item: T) => boolean): T | undefined {
    let best: SourceQueue<T> | undefined;
    for (const queue of this.#waitingQueues) {
      if (!this.#hasCapacity(queue) || !isReady(queue.turns.peek().waiting.peek())) continue;
      if (best === undefined || precedes(queue, best)) best = queue;
    }
    if (best === undefined) return undefined;
    const keyQueue = best.turns.take();
    const item = keyQueue.waiting.take();
    this.#waitingQueues.delete(best);
    this.#addRunning(best, keyQueue, 1);
    return item;
  }

  #hasCapacity({ source, running }: SourceQueue<T>): boolean {
    if (this.#isAtLimit(source)) return false;
    if (!source.isPromise) return true;
    const free = this.#totalSlots - this.#runningPromises;
    const { concurrency = free, isKeyed } = source;
    return free > 0 && running < (isKeyed ? Math.max(concurrency, free) : concurrency);
  }

  #isBelowLimits(source: Source, { key, running }: KeyQueue<T>): boolean {
    const { isKeyed, concurrency = Infinity, rate } = source;
    return (!isKeyed || running < concurrency) && (rate === undefined || this.#allowsStart(source, key));
  }

  #isAtLimit(source: Source): boolean {
    return (source.isPromise ? this.#runningPromises : this.#runningCallbacks) >= this.#limitOf(source);
  }

  #addRunning(queue: SourceQueue<T>, keyQueue: KeyQueue<T>, change: number): void {
    queue.running += change;
    keyQueue.running += change;
    if (queue.source.isPromise) this.#runningPromises += change;
    else this.#runningCallbacks += change;
    this.#update(queue, keyQueue);
  }

  /** Gives a key that has changed a turn if it can use one, and forgets it if it has no work. */
  #update(queue: SourceQueue<T>, keyQueue: KeyQueue<T>): void {
    const { source, keys, turns } = queue;
    const { key, running, waiting } = keyQueue;
    if (waiting.size === 0 || !this.#isBelowLimits(source, keyQueue)) turns.delete(keyQueue);
    else if (!turns.has(keyQueue)) turns.add(keyQueue, ++this.#lastTurn);
    if (key !== null && running + waiting.size === 0) keys.delete(key);
    if (turns.size > 0) this.#waitingQueues.add(queue);
    else this.#waitingQueues.delete(queue);
  }

  #getQueue(source: Source): SourceQueue<T> {
    return this.#queues.getOrInsertComputed(source.counters?.concurrency.id ?? source, () => ({
      source,
      running: 0,
      keys: new TransientMap(),
      turns: new WaitQueue(),
    }));
  }
}

function precedes<T>(queue: SourceQueue<T>, other: SourceQueue<T>): boolean {
  const rateId = queue.source.counters?.rate.id;
  if (rateId !== undefined && rateId === other.source.counters?.rate.id)
    return queue.turns.peek().waiting.firstRank < other.turns.peek().waiting.firstRank;
  return queue.source.isPromise && other.source.isPromise && queue.running < other.running;
}

function getKeyQueue<T>({ keys }: SourceQueue<T>, { concurrencyKey }: SlotRequest): KeyQueue<T> {
  const key = concurrencyKey ?? null;
  if (!keys.has(key)) keys.set(key, { key, running: 0, waiting: new WaitQueue() });
  return keys.get(key)!;
}

/** A priority queue from which any item can be deleted. */
class WaitQueue<T> {
  readonly #places = new Map<T, { readonly item: T }>();
  /** Deletion is lazy: a place that is no longer in `#places` is skipped later. */
  readonly #order = new DueQueue<{ readonly item: T; readonly rank: number }>();

  get size(): number {
    return this.#places.size;
  }

  /** The queue must not be empty. */
  get firstRank(): number {
    this.peek();
    return this.#order.first!.rank;
  }

  has(item: T): boolean {
    return this.#places.has(item);
  }

  /** @param rank the item with the lowest one is first */
  add(item: T, rank: number): void {
    const place = { item, rank };
    this.#places.set(item, place);
    this.#order.add(rank, place);
  }

  delete(item: T): void {
    if (this.#places.delete(item) && this.#order.size >= 2 * this.size)
      this.#order.retain((place) => this.#places.get(place.item) === place);
  }

  /** Returns the first item. The queue must not be empty. */
  peek(): T {
    while (this.#places.get(this.#order.first!.item) !== this.#order.first) this.#order.takeFirst();
    return this.#order.first!.item;
  }

  /** Removes and returns the first item. The queue must not be empty. */
  take(): T {
    const item = this.peek();
    this.#order.takeFirst();
    this.delete(item);
    return item;
  }
}
