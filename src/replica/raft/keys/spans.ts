import type { Bytes, KeyRange } from '../../../../machines/keys/values.ts';
import { costOf, type Sliced } from '../../../util/sliced.ts';
import { type SortedMap, sortedMap } from '../../../util/sorted-map.ts';
import type { ItemReader, StateItems } from '../state-items.ts';
import { type KeyEntry, walkKeys } from './key-items.ts';

/** `span/KEY` has the number of keys from KEY up to the next span. The first span begins at the empty key. */
export const SPANS = 'span/';
type SpanItem = readonly [unused: 0, count: number];

/** The most keys of a span. It shapes the replicated state, so all nodes must agree on it. */
export const SPAN_KEYS = 512;

/** The number of keys in each span, by its start. */
export type SpanCounts = SortedMap<number>;

/** Divides the key space into spans whose sizes are known, so that a count reads only the keys at the ends of its range. */
export class KeySpans {
  readonly #counts: SpanCounts = sortedMap();
  /** During `isolate`: the counts before it. */
  #held: SpanCounts | null = null;
  readonly #items: StateItems;
  readonly #maxKeys: number;
  readonly #overfull = new Set<Bytes>();
  /** The spans that `isolate` stores at its end, once for all their keys. */
  readonly #unstored = new Set<Bytes>();

  /** Loads the spans that `items` contain. */
  constructor(items: StateItems, maxKeys: number) {
    this.#items = items;
    this.#maxKeys = maxKeys;
    this.#counts.set('', 0);
    for (const [name, [, count]] of items.scan<SpanItem>(SPANS))
      this.#remember(name.slice(SPANS.length), count);
  }

  get counts(): SpanCounts {
    return this.#held ?? this.#counts;
  }

  get needsSplit(): boolean {
    return this.#overfull.size > 0;
  }

  /** Runs work whose changes readers see only at its end. */
  *isolate(work: Sliced): Sliced {
    this.#held = this.#counts.clone();
    yield* work;
    this.#held = null;
    for (const start of this.#unstored) this.#set(start, this.#counts.get(start) ?? 0);
    this.#unstored.clear();
  }

  /** Counts a key that was created or deleted. A span that has become small joins the one before it. */
  count(key: Bytes, growth: 1 | -1): void {
    const [start, before] = findSpan(this.#counts, key);
    const count = before + growth;
    const previous = growth < 0 ? this.#counts.nextLowerPair(start) : undefined;
    if (previous === undefined || (count > 0 && previous[1] + count > this.#maxKeys / 2))
      return this.#set(start, count);
    this.#set(start, 0);
    this.#set(previous[0], previous[1] + count);
  }

  /** Splits the spans that have too many keys. All nodes must call it at the same places in the log. */
  *split(): Sliced {
    const half = Math.ceil(this.#maxKeys / 2);
    // The loop also visits an upper part that is still too large.
    for (const start of this.#overfull) {
      let passed = 0;
      for (const [key, item] of walkKeys(this.#items, { from: start, to: null })) {
        yield costOf(key.length);
        if (item !== undefined) passed += 1;
        if (passed <= half) continue;
        this.#set(key, (this.#counts.get(start) as number) - half);
        this.#set(start, half);
        break;
      }
    }
  }

  #set(start: Bytes, count: number): void {
    this.#remember(start, count);
    if (this.#held !== null) this.#unstored.add(start);
    else this.#items.set(SPANS + start, count === 0 ? undefined : ([0, count] satisfies SpanItem));
  }

  #remember(start: Bytes, count: number): void {
    if (count === 0 && start !== '') this.#counts.delete(start);
    else this.#counts.set(start, count);
    if (count > this.#maxKeys) this.#overfull.add(start);
    else this.#overfull.delete(start);
  }
}

/** Counts the keys of a range. `items` and `counts` must belong to the same state. */
export function* countKeys(items: ItemReader, counts: SpanCounts, { from, to }: KeyRange): Sliced<number> {
  const first = counts.getPairOrNextHigher(from)?.[0];
  const last = to === null ? null : findSpan(counts, to)[0];
  if (first === undefined || (last !== null && first >= last))
    return yield* countEntries(walkKeys(items, { from, to }));
  let total = yield* countEntries(walkKeys(items, { from, to: first }));
  for (const [start, count] of counts.entries(first)) {
    if (start === last) return total + (yield* countEntries(walkKeys(items, { from: last, to })));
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
