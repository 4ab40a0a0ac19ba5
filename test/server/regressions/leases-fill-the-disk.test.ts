import { expect, it } from 'vitest';
import { pack } from '../../../src/core/wire/packing.ts';
import { createLeasedKeyStore } from './leased-key-store.ts';

/**
 * A node refused writes when keys with leases took a tenth of its disk.
 *
 * Cause: each lease, its due time and each of its keys were items of their own, with long names. The soak of
 * `disk-space.model.soak.test.ts` fills real disks with them.
 */

const KEYS = Array.from({ length: 2000 }, (_, i) => `services/${10_000 + i}`);

function measureState(leaseAt: (position: number) => string | null) {
  const { items, keys } = createLeasedKeyStore(KEYS, 'x'.repeat(100), leaseAt);
  keys.validate();
  const stored = [...items.scan('')];
  return { itemCount: stored.length, bytes: Buffer.byteLength(pack(stored), 'latin1') };
}

it.each([
  { keysPerLease: 1, maxBytesPerKey: 100 },
  { keysPerLease: KEYS.length, maxBytesPerKey: 45 },
])('leases with $keysPerLease keys each share pages', ({ keysPerLease, maxBytesPerKey }) => {
  const plain = measureState(() => null);
  const leased = measureState((position) => String(2n ** 62n + BigInt(Math.floor(position / keysPerLease))));
  expect(leased.itemCount).toBeLessThan(2 * plain.itemCount);
  expect((leased.bytes - plain.bytes) / KEYS.length).toBeLessThan(maxBytesPerKey);
});
