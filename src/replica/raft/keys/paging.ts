import { LRUCache } from 'lru-cache';
import type {
  Bounds,
  ReadStep,
  Transaction,
  TransactionResult,
} from '../../../../machines/keys/transactions.ts';
import type { KeyRange } from '../../../../machines/keys/values.ts';
import type { KeyReader, Refusal } from './transaction.ts';

/** The most lists in progress whose counts a node remembers. */
const MAX_LISTS = 256;

type Page = ReadStep & { readonly limit: number };

/** Returns the only step of a transaction if it reads the first keys of a range; otherwise null. */
export function findPage({ compare, success }: Transaction): Page | null {
  const [step] = success;
  if (compare.length > 0 || success.length > 1 || step?.type !== 'get') return null;
  const { limit, sort, returns, written, created } = step;
  if (limit === undefined || sort !== undefined || returns === 'count') return null;
  return isUnbounded(written) && isUnbounded(created) ? { ...step, limit } : null;
}

function isUnbounded(bounds: Bounds | undefined): boolean {
  return bounds === undefined || (bounds[0] <= 0 && bounds[1] >= Number.MAX_SAFE_INTEGER);
}

/**
 * Each page of a list reports how many keys are left in its range. Counting them for each page would take quadratic
 * time. The keys at a revision never change, so each page leaves the count for the page after it.
 */
export class Pager {
  readonly #keys: KeyReader;
  readonly #counts = new LRUCache<string, number>({ max: MAX_LISTS });

  constructor(keys: KeyReader) {
    this.#keys = keys;
  }

  /** @param evaluate runs the transaction of the page on the given keys */
  read(page: Page, evaluate: (keys: KeyReader) => TransactionResult | Refusal): TransactionResult | Refusal {
    const { range, limit, revision = this.#keys.revision } = page;
    const knownCount = this.#counts.get(nameOf(range, revision));
    // One more key shows whether the page is the last.
    const result = evaluate(knownCount === undefined ? this.#keys : truncate(this.#keys, limit + 1));
    if (result.type === 'error' || result.results[0]?.type !== 'get') return result;
    const found = result.results[0];
    const count = knownCount ?? found.count;
    const last = found.items.at(-1);
    if (found.hasMore && last !== undefined)
      this.#counts.set(nameOf({ ...range, from: `${last.key}\0` }, revision), count - limit);
    return { ...result, results: [{ ...found, count }] };
  }
}

function nameOf({ from, to }: KeyRange, revision: number): string {
  return JSON.stringify([from, to, revision]);
}

function truncate(keys: KeyReader, length: number): KeyReader {
  const { revision, history, leases } = keys;
  return {
    revision,
    history,
    leases,
    *scan(range, at) {
      let left = length;
      for (const item of keys.scan(range, at)) {
        yield item;
        left -= 1;
        if (left === 0) return;
      }
    },
  };
}
