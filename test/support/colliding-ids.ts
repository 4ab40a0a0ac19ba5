import { fraction, nextRandom } from '../../machines/util/random.ts';
import { hashPosition } from '../../src/core/replica/gossip/digest-trie.ts';

/**
 * Returns 2^`doublings` ids of items with the same hash. The hash reads an id from left to right. So if two
 * prefixes have the same hash, they still have it after the same suffix, and each pair of prefixes doubles
 * the number of ids (Joux 2004, multicollisions).
 */
export function collidingIds(doublings: number): { readonly range: string; readonly ids: readonly string[] } {
  let ids = ['l'];
  for (let i = 0; i < doublings; i += 1) {
    const [a, b] = collidingPair(ids[0]!);
    ids = ids.flatMap((id) => [id + a, id + b]);
  }
  const index = hashPosition(ids[0]!) >>> 0;
  return { range: index.toString(16).padStart(8, '0'), ids };
}

/** Finds two suffixes with the same hash. By the birthday paradox, about ten thousand attempts are enough. */
function collidingPair(beginning: string): readonly [string, string] {
  const byPlace = new Map<number, string>();
  // The texts are random, because the hash distinguishes all consecutive numbers.
  for (let n = nextRandom(0); ; n = nextRandom(n)) {
    const text = fraction(n).toString(36).slice(2, 10);
    const index = hashPosition(beginning + text);
    const other = byPlace.get(index);
    if (other !== undefined && other !== text) return [other, text];
    byPlace.set(index, text);
  }
}
