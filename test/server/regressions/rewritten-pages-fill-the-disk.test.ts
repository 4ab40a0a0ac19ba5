import { expect, it } from 'vitest';
import type { Snapshots } from '../../../machines/raft/context.ts';
import type { StateChange, Timers } from '../../../src/core/runtime/ports.ts';
import type { DiskUse } from '../../../src/core/storage/files/disk-space.ts';
import { pack } from '../../../src/core/wire/packing.ts';
import { GrowthGate } from '../../../src/server/stores/raft/growth-gate.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';
import { createLeasedKeyStore, deleteKey } from './leased-key-store.ts';

/**
 * A node with a full disk accepted the revocation of a lease, ran out of space, and did so again at each start. Purges
 * and short writes used up the reserve, too.
 *
 * Cause: these write whole pages and blocks again, which the estimates left out, or counted in characters.
 */

const KEYS = Array.from({ length: 400 }, (_, i) => `key${1000 + i}`);
/** The keys with a lease. */
const SCATTERED_KEYS = KEYS.filter((_, i) => i % 8 === 0);

function measureRecords(changes: readonly StateChange[]): number {
  return changes.reduce((sum, { value = null }) => sum + Buffer.byteLength(pack(value)), 0);
}

it.each([
  transactionOf(...SCATTERED_KEYS.map(deleteKey)),
  { type: 'lease', action: 'revoke', id: '1' } as const,
])('a deletion counts the large pages that it writes again: $type', (op) => {
  const { keys, apply, checkpoint } = createLeasedKeyStore(KEYS, '漢'.repeat(500));
  expect(apply({ ...op, deletionLimit: 400_000 })).toMatchObject({ reason: 'noRoomToDelete' });
  expect(apply({ ...op, deletionLimit: 1_000_000 }).type).not.toBe('error');
  const writtenBytes = measureRecords(checkpoint());
  expect(writtenBytes).toBeGreaterThan(400_000);
  expect(keys.deletedBytes.unsavedBytes).toBeGreaterThan(writtenBytes);
});

it('a purge counts the bytes of the values that it writes again', () => {
  const { keys, apply, checkpoint } = createLeasedKeyStore(KEYS, '漢'.repeat(2000));
  apply({ type: 'lease', action: 'revoke', id: '1' });
  checkpoint();
  apply({ type: 'purge', from: 0, deletionLimit: keys.deletedBytes.unsavedBytes + 500_000 });
  const writtenBytes = measureRecords(checkpoint());
  expect(writtenBytes).toBeGreaterThan(300_000);
  expect(writtenBytes).toBeLessThan(500_000);
});

it('short writes wait while the pages that they change could fill the disk', () => {
  const { keys, apply, checkpoint } = createLeasedKeyStore(KEYS, 'x'.repeat(500));
  const snapshots = { checkpointing: null as object | null, appliedBytes: 0 };
  const countAdmitted = () => {
    const gate = new GrowthGate({
      explainUse: () => '',
      keys,
      timers: { set: () => {} } as unknown as Timers,
      nowMs: () => 0,
      findLimitingDisk: () => ({ id: 'n1', disk: { isFull: false, headroomBytes: 300_000 } as DiskUse }),
      isClusterFull: () => false,
      snapshots: () => snapshots as Snapshots,
    });
    let count = 0;
    const run = () => {
      count += 1;
    };
    for (const key of SCATTERED_KEYS) gate.admit({ type: 'write', key, value: 1 }, 50, run, () => {});
    return count;
  };
  expect(countAdmitted()).toBe(24);
  for (const key of SCATTERED_KEYS) apply({ type: 'write', key, value: 1 });
  snapshots.checkpointing = {};
  expect(countAdmitted()).toBe(0);
  checkpoint();
  expect(countAdmitted()).toBe(0);
  snapshots.checkpointing = null;
  expect(countAdmitted()).toBe(24);
});
