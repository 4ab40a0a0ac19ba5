import type { Bytes, KeyRange } from '../../../../machines/keys/values.ts';
import { costOf, type Sliced } from '../../../util/sliced.ts';
import { type SortedMap, sortedMap } from '../../../util/sorted-map.ts';
import type { ItemReader, StateItems } from '../state-items.ts';
import { type KeyEntry, walkKeys } from './key-items.ts';

/** `span/KEY` has the number of keys from KEY up to the next span. The first span begins at the empty key. */
export const SPAN_PREFIX = 'span/';
type SpanItem = readonly [unused: 0, count: number];

/** The maximum number of keys in a span. It shapes the replicated state, so all nodes must agree on it. */
export const MAX_KEYS_PER_SPAN = 512;

/** The number of keys in each span, by its start. */
export type SpanCounts = SortedMap<number>;

/** Divides the key space into spans whose sizes are known, so that a count reads only the keys at the ends of its range. */
export class KeySpans {
  readonly #counts: SpanCounts = sortedMap();
  /** The counts that readers see while `isolate` runs; null at all other times. */
  #visibleCounts: SpanCounts | null = null;
  readonly #items: StateItems;
  readonly #maxKeys: number;
  readonly #overfullSpans = new Set<Bytes>();
  /** The spans that `isolate` stores at its end, once for all their keys. */
  readonly #unstoredSpans = new Set<Bytes>();

  /** Loads the spans that `items` contain. */
  constructor(items: StateItems, maxKeys: number) {
    this.#items = items;
    this.#maxKeys = maxKeys;
    this.#counts.set('', 0);
    for (const [name, [, count]] of items.scan<SpanItem>(SPAN_PREFIX))
      this.#setCountInMemory(name.slice(SPAN_PREFIX.length), count);
  }

  get counts(): SpanCounts {
    return this.#visibleCounts ?? this.#counts;
  }

  get needsSplit(): boolean {
    return this.#overfullSpans.size > 0;
  }

  /** Runs work whose changes readers see only at its end. */
  *isolate(work: Sliced): Sliced {
    this.#visibleCounts = this.#counts.clone();
    yield* work;
    this.#visibleCounts = null;
    for (const start of this.#unstoredSpans) this.#setCount(start, this.#counts.get(start) ?? 0);
    this.#unstoredSpans.clear();
  }

  /** Counts a key that was created or deleted. A span that has become small joins the one before it. */
  countKey(key: Bytes, growth: 1 | -1): void {
    const [start, oldCount] = findSpan(this.#counts, key);
    const count = oldCount + growth;
    const previousSpan = growth < 0 ? this.#counts.nextLowerPair(start) : undefined;
    if (previousSpan === undefined || (count > 0 && previousSpan[1] + count > this.#maxKeys / 2))
      return this.#setCount(start, count);
    this.#setCount(start, 0);
    this.#setCount(previousSpan[0], previousSpan[1] + count);
  }

  /** Splits the spans that have too many keys. All nodes must call it at the same log indexes. */
  *split(): Sliced {
    const half = Math.ceil(this.#maxKeys / 2);
    // The loop also visits an upper part that is still too large.
    for (const start of this.#overfullSpans) {
      let keysSeen = 0;
      for (const [key, item] of walkKeys(this.#items, { from: start, to: null })) {
        yield costOf(key.length);
        if (item !== undefined) keysSeen += 1;
        if (keysSeen <= half) continue;
        this.#setCount(key, (this.#counts.get(start) as number) - half);
        this.#setCount(start, half);
        break;
      }
    }
  }

  #setCount(start: Bytes, count: number): void {
    this.#setCountInMemory(start, count);
    if (this.#visibleCounts !== null) this.#unstoredSpans.add(start);
    else this.#items.set(SPAN_PREFIX + start, count === 0 ? undefined : ([0, count] satisfies SpanItem));
  }

  #setCountInMemory(start: Bytes, count: number): void {
    if (count === 0 && start !== '') this.#counts.delete(start);
    else this.#counts.set(start, count);
    if (count > this.#maxKeys) this.#overfullSpans.add(start);
    else this.#overfullSpans.delete(start);
  }
}

/** Counts the keys of a range. `items` and `counts` must belong to the same state. */
export function* countKeys(items: ItemReader, counts: SpanCounts, { from, to }: KeyRange): Sliced<number> {
  const firstSpanStart = counts.getPairOrNextHigher(from)?.[0];
  const lastSpanStart = to === null ? null : findSpan(counts, to)[0];
  if (firstSpanStart === undefined || (lastSpanStart !== null && firstSpanStart >= lastSpanStart))
    return yield* countEntries(walkKeys(items, { from, to }));
  let total = yield* countEntries(walkKeys(items, { from, to: firstSpanStart }));
  for (const [start, count] of counts.entries(firstSpanStart)) {
    if (start === lastSpanStart)
      return total + (yield* countEntries(walkKeys(items, { from: lastSpanStart, to })));
    total += count;
    yield 1;
  }
  return total;
}

export function* countEntries(entries: Iterable<KeyEntry>): Sliced<number> {
  let count = 0;
  for (const [key, item] of entries) {
    if (item !== undefined) count += 1;
    yield costOf(key.length);
  }
  return count;
}

function findSpan(counts: SpanCounts, key: Bytes): readonly [start: Bytes, count: number] {
  return counts.getPairOrNextLower(key) as [Bytes, number];
}
