import { crc32, fmix32 } from '../../util/hash.ts';
import type { Sliced } from '../../util/sliced.ts';
import { pack } from '../../wire/packing.ts';
import type { FrozenItems } from './state-items.ts';

/**
 * Verifies all items, and returns a hash of 32 bits that all nodes share at one index. It is a sum, so it does not depend
 * on which items are in a checkpoint yet. It yields after each chunk of `readAll`.
 * @param prefixes those of the items to hash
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
