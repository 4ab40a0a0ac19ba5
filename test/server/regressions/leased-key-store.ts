import { rangeOfKey } from '../../../machines/register/values.ts';
import type { Json } from '../../../machines/util/json.ts';
import { StateItems } from '../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import type { TransactionStep } from '../../../src/server/wire/transactions.ts';

/**
 * Creates a store in memory with these keys, and takes a checkpoint.
 * @param leaseAt returns the lease for the key at a position. By default, every eighth key has the lease 1
 */
export function createLeasedKeyStore(
  names: readonly string[],
  value: Json,
  leaseAt = (position: number): string | null => (position % 8 === 0 ? '1' : null),
) {
  const items = new StateItems();
  const keys = new KeyStore(items, 0);
  let revision = 0;
  const apply = (op: Parameters<KeyStore['apply']>[0]) => {
    revision += 1;
    return runToEnd(keys.apply(op, revision));
  };
  /** Returns the items that have changed since the previous checkpoint. */
  const checkpoint = () => {
    keys.flush();
    return items.takeChanges();
  };
  for (const [position, key] of names.entries()) {
    const lease = leaseAt(position);
    if (lease !== null && !keys.leases.has(lease))
      apply({ type: 'lease', action: 'grant', id: lease, ttlMs: 5000 });
    apply({ type: 'write', key, value, lease });
  }
  checkpoint();
  return { items, keys, apply, checkpoint };
}

export function deleteKey(key: string): TransactionStep {
  return { type: 'delete', range: rangeOfKey(key), returnsPrevious: false };
}
