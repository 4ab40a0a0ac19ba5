import { LEASE_INDEXES, LEASE_PREFIX } from '../../server/stores/raft/keys/lease-items.ts';
import { ACTOR_PREFIXES } from '../../server/stores/raft/state/actor-tables.ts';
import { crc32, fmix32 } from '../../util/hash.ts';
import type { Sliced } from '../../util/sliced.ts';
import { pack } from '../../wire/packing.ts';
import { JSON_KEY_PREFIX } from './registers/key-items.ts';
import { PAGE_PREFIX } from './registers/pages.ts';
import { BLOCK_PREFIX } from './registers/value-blocks.ts';
import type { FrozenItems } from './state-items.ts';

/**
 * The hash covers keys, leases and actors, with their indexes. The other items are buffered until a checkpoint, or
 * contain error messages, which may differ between versions.
 */
const HASHED_PREFIXES = [
  PAGE_PREFIX,
  BLOCK_PREFIX,
  JSON_KEY_PREFIX,
  LEASE_PREFIX,
  ...LEASE_INDEXES,
  ...ACTOR_PREFIXES,
];

/**
 * Verifies all items, and returns a hash of 32 bits that all nodes share at one index. It is a sum, so it does not depend
 * on which items are in a checkpoint yet. It yields after each chunk of `readAll`.
 * @throws StorageError if an item is corrupt or missing
 */
export function* hashState(items: FrozenItems): Sliced<number> {
  let sum = 0;
  for (const chunk of items.readAll()) {
    for (const [name, value] of chunk)
      if (HASHED_PREFIXES.some((prefix) => name.startsWith(prefix)))
        sum = (sum + fmix32(crc32(pack([name, value])))) >>> 0;
    yield chunk.length;
  }
  return sum;
}
