import { crc32, fmix32 } from '../../util/hash.ts';
import type { Sliced } from '../../util/sliced.ts';
import { pack } from '../../wire/packing.ts';
import type { FrozenItems } from './state-items.ts';

/**
 * Computes a 32-bit hash of the replicated state, and verifies the checksums of all items on the way. All nodes get the
 * same hash at the same log index. It is a sum of item hashes, so it does not depend on which items are on disk and
 * which are still in memory. The work can pause after each chunk of `readAll`.
 * @param prefixes only the items whose names begin with one of these are hashed
 * @throws StorageError if an item is corrupt or missing
 */
export function* hashState(items: FrozenItems, prefixes: readonly string[]): Sliced<number> {
  let sum = 0;
  for (const chunk of items.readAll()) {
    for (const [name, value] of chunk)
      if (prefixes.some((prefix) => name.startsWith(prefix)))
        sum = (sum + fmix32(crc32(pack([name, value])))) >>> 0;
    yield chunk.length;
  }
  return sum;
}
